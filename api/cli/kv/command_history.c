// SPDX-License-Identifier: Apache-2.0
// How a key came to its value: its versions from the leader of its shard, newest first.
#include "api/client/history.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/change_json.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/home.h"
#include "api/toolkit/session/read_options.h"
#include "dataplane/base/minmax.h"
#include "dataplane/codec/codec.h"
#include "dataplane/hlc/hlc.h"
#include "txn/command/command_versions.h"

#include <string.h>

static const char *kind_name(Lightcone__V1__VersionKind kind) {
    static const char *const names[] = {"?",        "put", "delete",  "counter", "grow_counter",
                                        "grow_set", "set", "register"};
    return (size_t)kind < sizeof(names) / sizeof(names[0]) ? names[kind] : "?";
}

static bool is_set(const Lightcone__V1__KeyVersion *version) {
    return version->kind == LIGHTCONE__V1__VERSION_KIND__VERSION_KIND_SET ||
           version->kind == LIGHTCONE__V1__VERSION_KIND__VERSION_KIND_GROW_SET;
}

// "{a, b, ...}": elements stand behind their sizes; the last may be cut off.
static void add_elements(const Lightcone__V1__KeyVersion *version, struct buf *out) {
    struct codec_reader r;
    codec_reader_init(&r, slice_make(version->value.data, version->value.len));
    text_add_string(out, "{");
    bool first = true;
    while (codec_remaining(&r) > 0) {
        const struct slice element = codec_get_slice(&r, version->value.len);
        if (r.status != STATUS_OK) { break; }
        text_add_string(out, first ? "" : ", ");
        text_add(out, element);
        first = false;
    }
    text_add_string(out,
                    r.status != STATUS_OK || version->size > version->value.len ? ", ...}" : "}");
}

static void add_value(const Lightcone__V1__KeyVersion *version, struct buf *out) {
    if (is_set(version)) {
        add_elements(version, out);
        return;
    }
    text_add(out, slice_make(version->value.data, version->value.len));
    if (version->size > version->value.len) { text_add_string(out, "..."); }
}

static struct lc_writers writers_of(const Lightcone__V1__KeyVersion *version) {
    return lc_history_writers(version,
                              arena_alloc(version->n_writers + 1, sizeof(struct lc_writer)));
}

// --- Text and JSON

static void describe(const struct cli *cli, struct columns *out,
                     const Lightcone__V1__KeyVersion *version) {
    columns_text(out, "KIND", "kind", kind_name(version->kind));
    columns_fields(out, version,
                   "timestamp:time[COMMITTED] prepared:time expires_at?:time[EXPIRES] size[SIZE]");
    columns_number(out, "HLC", NULL, version->timestamp);
    char text[TEXT_SIZE];
    const uint64_t after_us = hlc_wall_us((struct hlc_ts){version->timestamp}) -
                              hlc_wall_us((struct hlc_ts){version->prepared});
    if (version->timestamp == version->prepared) {
        columns_cell(out, "PREPARED", "same");
    } else {
        columns_cell(out, "PREPARED", "%s before", units_format_duration(after_us * 1000, text));
    }
    struct buf cell;
    buf_init(&cell, TEXT_BUF_MAX);
    add_value(version, &cell);
    columns_bytes(out, "VALUE", NULL, buf_slice(&cell));
    if (version->kind != LIGHTCONE__V1__VERSION_KIND__VERSION_KIND_DELETE) {
        cli_json_bytes(out->json, "value", slice_make(version->value.data, version->value.len));
    }
    buf_reset(&cell);
    change_text_writers(&cell, writers_of(version));
    if (version->n_writers > 0) { columns_cell_escaped(out, "WRITERS", buf_slice(&cell)); }
    change_json_writers(out->json, writers_of(version));
    buf_reset(&cell);
    for (size_t i = 0; i < version->n_homes; i++) {
        text_addf(&cell, "%s%s", i > 0 ? "," : "", version->homes[i]);
    }
    if (cli->session->home != NULL) {
        columns_bytes(out, "HOME|(catch-up)", NULL, buf_slice(&cell));
    }
    columns_fields(out, version, "homes?");
    buf_deinit(&cell);
}

static void print_table(struct cli *cli, const Lightcone__V1__KeyHistoryResponse *history) {
    struct columns *out = columns_create(cli);
    const char *elastic = "~";
    for (size_t i = 0; i < history->n_versions; i++) {
        describe(cli, columns_row(out), history->versions[i]);
        if (history->versions[i]->n_writers > 0) { elastic = ""; }
    }
    const char *optional = cli->quiet ? "?HOME, ?WRITERS" : "?EXPIRES, ?HOME, ?WRITERS";
    // Full values come last, so that no row is padded to the longest.
    columns_print(out,
                  args_flag(&cli->args, "full")
                      ? arena_format("COMMITTED, HLC, PREPARED, KIND, >SIZE, %s, VALUE", optional)
                      : arena_format("COMMITTED, %sHLC, PREPARED, KIND, >SIZE, %sVALUE, %s",
                                     elastic, elastic, optional));
}

static json_t *header_json(const Lightcone__V1__ResponseHeader *header) {
    const Lightcone__V1__Certificate *from = header->certificate;
    struct lc_result result = {.hlc = header->hlc, .served_by = header->served_by};
    if (from != NULL) {
        result.certificate.method = (uint32_t)from->method;
        result.certificate.shard = from->shard;
        result.certificate.config_epoch = from->config_epoch;
        result.certificate.term = from->term;
        result.certificate.index = from->index;
        result.certificate.timestamp = from->timestamp;
        result.certificate.closed = from->closed;
        result.certificate.age_us = from->age_us;
    }
    return session_header_json(&result);
}

static void print_indented(struct cli *cli, json_t *value, const char *indent) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    change_json_dump(&text, value, JSON_INDENT(2) | JSON_REAL_PRECISION(9));
    const char *line = text_string(&text);
    for (const char *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
        (void)fprintf(cli->out, "%.*s\n%s", (int)(end - line), line, indent);
    }
    (void)fputs(line, cli->out);
    buf_deinit(&text);
}

// All pages make up one object, which is printed as they arrive.
static void print_json(struct cli *cli, const Lightcone__V1__KeyHistoryResponse *page,
                       uint64_t shown) {
    if (shown == 0) { (void)fputs("{\n  \"versions\": [", cli->out); }
    for (size_t i = 0; i < page->n_versions; i++) {
        (void)fputs(shown++ > 0 ? ",\n    " : "\n    ", cli->out);
        json_t *object = json_object();
        describe(cli, COLUMNS_MEMBERS_OF(object), page->versions[i]);
        print_indented(cli, object, "    ");
    }
}

static void end_json(struct cli *cli, uint64_t shown, bool more, json_t *header) {
    (void)fprintf(cli->out, "%s],\n  \"more\": %s,\n  \"header\": ", shown > 0 ? "\n  " : "",
                  more ? "true" : "false");
    print_indented(cli, header, "  ");
    (void)fputs("\n}\n", cli->out);
}

// --- The command

struct listing {
    Lightcone__V1__KeyHistoryRequest request;
    uint64_t limit;
    uint64_t shown;
    bool more;
    json_t *header;  // of the last page that was printed as JSON
};

static enum cli_exit show_page(struct cli *cli, struct listing *self) {
    ARENA_SCOPE;
    struct err err = {0};
    self->request.limit = (uint32_t)min_u64(self->limit - self->shown, COMMAND_VERSIONS_MAX);
    const Lightcone__V1__KeyHistoryResponse *page =
        CALL(cli->session, KeyHistory, &self->request, &err);
    if (page == NULL || lc_history_check(&self->request, page, &err) != STATUS_OK) {
        const bool waited =
            err.status == STATUS_DEADLINE_EXCEEDED || err.status == STATUS_UNAVAILABLE;
        return cli_fail_err(
            cli, &err,
            waited ? "a prepared transaction may be blocking the read: lightcone txn list" : NULL);
    }
    self->more = page->more != 0;
    if (cli->format == CLI_JSON) {
        print_json(cli, page, self->shown);
        json_decref(self->header);
        self->header = header_json(page->header);
    } else if (page->n_versions > 0) {
        print_table(cli, page);
    } else if (self->shown == 0) {
        (void)fprintf(cli->out, "no versions: %s\n",
                      args_has(&cli->args, "before")
                          ? "no older one is retained"
                          : "the key was never written, or its history is no longer retained");
    }
    self->shown += page->n_versions;
    if (self->more) { self->request.before = page->versions[page->n_versions - 1]->timestamp; }
    return cli_written(cli);
}

static enum cli_exit ask(struct cli *cli, struct slice key) {
    const bool all = args_flag(&cli->args, "all");
    if (all && args_has(&cli->args, "limit")) {
        return cli_usage(cli, "--all cannot be combined with --limit");
    }
    struct listing self = {LIGHTCONE__V1__KEY_HISTORY_REQUEST__INIT,
                           .limit = all ? UINT64_MAX : args_number(&cli->args, "limit"),
                           .more = true};
    uint64_t before = 0;
    enum cli_exit exit = read_options_timestamp(cli, "before", &before);
    if (exit == CLI_OK) { exit = session_connect(cli, NULL); }
    if (exit != CLI_OK) { return exit; }
    struct err err = {0};
    const char *name = args_operand(&cli->args, 0);
    // The id keeps all pages in one keyspace. If there is none, the call reports why.
    if (home_resolve(cli->session, name, &err) == STATUS_OK) {
        self.request.keyspace_id = cli->session->keyspace;
    } else {
        self.request.keyspace = (char *)(uintptr_t)name;
    }
    self.request.key = (ProtobufCBinaryData){key.size, (uint8_t *)(uintptr_t)key.data};
    self.request.before = args_has(&cli->args, "before") ? max_u64(before, 1) : UINT64_MAX;
    self.request.full = args_flag(&cli->args, "full");
    while (exit == CLI_OK && self.more && self.shown < self.limit) {
        exit = show_page(cli, &self);
    }
    if (self.header != NULL) { end_json(cli, self.shown, self.more, self.header); }
    if (exit == CLI_OK && self.more) {
        char time[TEXT_SIZE];
        cli_warn(cli,
                 "older versions are not shown; --limit shows more, or use --all or --before %s",
                 text_format_timestamp(self.request.before, time));
    }
    return exit;
}

static enum cli_exit run(struct cli *cli) {
    struct buf key;
    buf_init(&key, TEXT_BUF_MAX);
    enum cli_exit exit =
        session_key(cli, args_operand(&cli->args, 1), args_flag(&cli->args, "literal"), &key);
    if (exit == CLI_OK) { exit = ask(cli, buf_slice(&key)); }
    buf_deinit(&key);
    return exit;
}

static const struct args_option options[] = {
    {.name = "limit",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "maximum number of versions to show",
     .fallback = "20",
     .number_min = 1,
     .number_max = 1000},
    {.name = "all", .kind = ARGS_FLAG, .help = "show all retained versions"},
    {.name = "before",
     .kind = ARGS_TEXT,
     .placeholder = "TIMESTAMP",
     .help = "show only versions older than this timestamp"},
    {.name = "full", .kind = ARGS_FLAG, .help = "show whole values, not their first 256 bytes"},
    SESSION_OPTION_LITERAL,
};

const struct cli_command commands_history = {
    .noun = "history",
    .verb = NULL,
    .operands = "KEYSPACE KEY",
    .summary = "list the versions of a key, newest first",
    .details =
        "Performs a strong read at the leader, which waits for transactions prepared on the key. "
        "PREPARED shows how long before its commit timestamp the transaction prepared on this "
        "shard, or \"same\" for a single-shard transaction. EXPIRES appears if any version has an "
        "expiry time, and WRITERS if any has a recorded writer. A long history is printed as "
        "several tables, or as one JSON object.",
    .examples = "  lightcone history users 42\n"
                "  lightcone history users 42 --all --full --format json\n",
    .takes_data = true,
    .operand_min = 2,
    .operand_max = 2,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
};
