// SPDX-License-Identifier: Apache-2.0
// `kv get` and `kv members`.
// The value alone goes to out, so that it can be captured; version and certificate are remarks.
#include "api/cli/kv/elements.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/home.h"
#include "api/toolkit/session/lifetime.h"
#include "api/toolkit/session/read_options.h"
#include "dataplane/hlc/hlc.h"

extern const struct cli_command commands_kv_members;

static void print_value(struct cli *cli, struct slice value) {
    if (args_flag(&cli->args, "raw") || !(cli->out_terminal || cli->escapes)) {
        if (value.size > 0) { (void)fwrite(value.data, 1, value.size, cli->out); }
        return;
    }
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    text_escape(&text, value, TEXT_BLOCK);
    if (text.size != value.size) {
        cli_note(cli, "shown with escapes; use a pipe or --raw for the exact bytes");
    }
    if (text.size == 0 || text.data[text.size - 1] != '\n') { text_add_string(&text, "\n"); }
    (void)fwrite(text.data, 1, text.size, cli->out);
    buf_deinit(&text);
}

static void print_elements(struct cli *cli, struct slice set) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    for (struct slice element; elements_next(&set, &element);) {
        cli_add_field(cli, &text, element, '\n');
    }
    if (text.size > 0) { (void)fwrite(text.data, 1, text.size, cli->out); }
    buf_deinit(&text);
}

static json_t *elements_json(struct slice set) {
    json_t *list = json_array();
    for (struct slice element; elements_next(&set, &element);) {
        json_t *item = json_object();
        cli_json_bytes(item, "value", element);
        (void)json_array_append_new(list, item);
    }
    return list;
}

static bool wants_set(const struct cli *cli) {
    return cli->command == &commands_kv_members;
}

static void print_json(struct cli *cli, const struct session *session, struct slice key,
                       const struct lc_result *result) {
    const struct lc_row *row = &result->rows[0];
    json_t *object = json_object();
    cli_json_string(object, "keyspace", args_operand(&cli->args, 0));
    key_add_json(cli, object, "key", key);
    cli_json_bool(object, "found", row->found);
    if (wants_set(cli)) {
        (void)json_object_set_new(object, "members", elements_json(row->value));
    } else if (row->found) {
        cli_json_bytes(object, "value", row->value);
    }
    cli_json_timestamp(object, "version", row->version);
    lifetime_json(object, lc_row_expires_at(row));
    home_json_others(object, "others", row);
    session_json_token(object, session);
    (void)json_object_set_new(object, "header", session_header_json(result));
    cli_print_json(cli, object);
}

// Counts the time that is left from the snapshot.
static void note_end(struct cli *cli, const struct lc_result *result) {
    static const uint64_t units_ms[] = {86400000, 3600000, 60000, 1000, 1};
    const struct hlc_ts end = {lc_row_expires_at(&result->rows[0])};
    const struct hlc_ts read = {result->certificate.timestamp};
    char texts[2][TEXT_SIZE];
    if (!hlc_before(read, end)) { return; }
    const uint64_t ms = (hlc_wall_us(end) - hlc_wall_us(read)) / 1000 + 1;
    const uint64_t *unit = units_ms;
    while (*unit > 1 && ms < 2 * *unit) {
        unit++;
    }
    cli_note(cli, "expires at %s, in about %s", text_format_timestamp(end.v, texts[0]),
             text_format_retention((ms + *unit / 2) / *unit * *unit, texts[1]));
}

// A stale read keeps its level, so that the command still needs no leader.
static struct lc_snapshot snapshot_of(const struct lc_read *read, const struct lc_result *result) {
    if (read->consistency == LC_ANY || read->consistency == LC_BOUNDED) {
        return (struct lc_snapshot){.consistency = LC_ANY, .at_least = result->rows[0].version};
    }
    return (struct lc_snapshot){.consistency = LC_AT, .at = result->certificate.timestamp};
}

static enum cli_exit report(struct cli *cli, const struct session *session,
                            const struct lc_read *read, const struct lc_result *result) {
    const struct slice key = read->keys[0];
    struct err err = {0};
    const struct elements_read how = {session, snapshot_of(read, result), cli->timeout_ms,
                                      SLICE_EMPTY};
    if (wants_set(cli) && elements_check(&how, key, &result->rows[0], &err) != STATUS_OK) {
        return cli_fail_err(cli, &err,
                            err.status == STATUS_CONDITION_FAILED ? "lightcone kv get" : NULL);
    }
    if (cli->format == CLI_JSON) {
        print_json(cli, session, key, result);
        return result->rows[0].found ? CLI_OK : CLI_FAILED;
    }
    read_options_note(cli, session, &result->certificate);
    if (!result->rows[0].found) {
        return cli_fail_text(cli, STATUS_NOT_FOUND, "the key has no value",
                             "lightcone kv scan lists the existing keys");
    }
    char version[TEXT_SIZE];
    cli_note(cli, "version %s", text_format_timestamp(result->rows[0].version, version));
    note_end(cli, result);
    if (session->home != NULL) { cli_note(cli, "home %s", session->home); }
    home_warn_of_others(cli, key, &result->rows[0]);
    if (!cli->verbose) { session_note_header(cli, result); }
    (wants_set(cli) ? print_elements : print_value)(cli, result->rows[0].value);
    return CLI_OK;
}

static enum cli_exit get(struct cli *cli, struct lc_read *read) {
    enum cli_exit exit =
        session_connect(cli, &(struct session_options){.keyspace = args_operand(&cli->args, 0)});
    if (exit != CLI_OK) { return exit; }
    struct lc_reply reply = {0};
    read->keyspace = cli->session->keyspace;
    enum status st = lc_read_wait(cli->session->client, read, cli->timeout_ms, &reply);
    exit = st == STATUS_OK ? report(cli, cli->session, read, &reply.result)
                           : session_fail(cli, &reply.result, NULL);
    lc_reply_free(&reply);
    return exit;
}

static enum cli_exit take_read(struct cli *cli, struct lc_read *out) {
    struct lc_snapshot read;
    enum cli_exit exit = read_options_take(cli, &read);
    if (exit != CLI_OK) { return exit; }
    if (!wants_set(cli) && args_flag(&cli->args, "read-index")) {
        if (read.consistency != LC_STRONG && read.consistency != LC_STRONG_READ_INDEX) {
            return cli_usage(cli, "--read-index cannot be used with another consistency level");
        }
        read.consistency = LC_STRONG_READ_INDEX;
    }
    *out = (struct lc_read){.key_count = 1, LC_SNAPSHOT_OF(read)};
    return CLI_OK;
}

static enum cli_exit run(struct cli *cli) {
    struct buf key;
    struct lc_read read = {0};
    buf_init(&key, TEXT_BUF_MAX);
    enum cli_exit exit =
        session_key(cli, args_operand(&cli->args, 1), args_flag(&cli->args, "literal"), &key);
    if (exit == CLI_OK) { exit = take_read(cli, &read); }
    if (exit == CLI_OK) {
        struct slice bytes = buf_slice(&key);
        read.keys = &bytes;
        exit = get(cli, &read);
    }
    buf_deinit(&key);
    return exit;
}

static const struct args_option options[] = {
    {.name = "raw", .kind = ARGS_FLAG, .help = "print the value without escaping"},
    SESSION_OPTION_LITERAL,
    {.name = "read-index", .kind = ARGS_FLAG, .help = "short for --consistency read-index"},
    READ_OPTIONS,
};

const struct cli_command commands_kv_get = {
    .noun = "kv",
    .verb = "get",
    .operands = "KEYSPACE KEY",
    .summary = "print the value of a key",
    .details =
        "KEY may contain the escapes \\xNN, \\n, \\t, \\r and \\\\ (a backslash). Output to a pipe "
        "or file is the exact value, with nothing added. On a terminal, control characters are "
        "escaped. Exits with code 1 if the key does not exist.",
    .examples = "  lightcone kv get packages 'bash=5.2.15-2+b8'\n"
                "  lightcone kv get blobs logo > logo.png\n"
                "  lightcone kv get users 42 --format json   # with version, expiry, read proof\n"
                "  lightcone kv get users 42 --at -5m   # the value five minutes ago\n"
                "  lightcone kv get users 42 --max-staleness 5s   # from a nearby replica\n"
                "  lightcone kv get users 42 --session 7296400384221184   # read your writes\n",
    .takes_data = true,
    .operand_min = 2,
    .operand_max = 2,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
};

static const struct args_option members_options[] = {SESSION_OPTION_LITERAL, READ_OPTIONS};

const struct cli_command commands_kv_members = {
    .noun = "kv",
    .verb = "members",
    .operands = "KEYSPACE KEY",
    .summary = "print the elements of a set",
    .details = "Prints one element per line, in sorted order. Exits with code 1 if the key does "
               "not exist or is not a set.",
    .examples = "  lightcone kv members users 42/roles\n",
    .takes_data = true,
    .operand_min = 2,
    .operand_max = 2,
    .options = {members_options, sizeof(members_options) / sizeof(members_options[0])},
    .uses_data = true,
    .run = run,
};
