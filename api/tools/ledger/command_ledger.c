// SPDX-License-Identifier: Apache-2.0
// The `ledger` commands. Only `follow` and `verify --live` connect to a cluster.
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/change_json.h"
#include "api/toolkit/session/read_options.h"
#include "api/toolkit/store/store.h"
#include "api/tools/ledger/ledger.h"
#include "api/tools/ledger/ledger_internal.h"
#include "dataplane/base/plural.h"

#include <inttypes.h>
#include <libgen.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

enum { ERASE_REASON_SIZE_MAX = 1024 };

static void release_buf(void *text) {
    buf_deinit(text);
}

// The buffer lives until the command ends.
static struct buf *scratch(size_t size_max) {
    struct buf *text = arena_alloc(1, sizeof(*text));
    buf_init(text, size_max);
    return arena_own(text, release_buf);
}

// Keys, checkpoints and proofs pass through email and editors, which change their line endings.
static enum status read_saved(const char *path, struct buf *out, struct err *err) {
    const enum status st = ledger_file_read(AT_FDCWD, path, out, err);
    if (st != STATUS_OK) { return st; }
    size_t size = 0;
    for (size_t i = 0; i < out->size; i++) {
        const bool is_crlf = out->data[i] == '\r' && i + 1 < out->size && out->data[i + 1] == '\n';
        if (!is_crlf) { out->data[size++] = out->data[i]; }
    }
    while (size > 0 && (out->data[size - 1] == '\n' || out->data[size - 1] == '\r')) {
        size--;
    }
    buf_reset(out);
    buf_filled(out, size);
    (void)!buf_append(out, SLICE_LITERAL("\n"));  // a file of the maximum size is invalid anyway
    return STATUS_OK;
}

static enum cli_exit read_key(struct cli *cli, bool signing, struct ledger_key *out) {
    const char *option = signing ? "signing-key" : "public-key";
    const char *path = args_text(&cli->args, option);
    struct buf *text = scratch(LEDGER_NOTE_SIZE_MAX);
    struct err err = {0};
    if (path == NULL) { return cli_usage(cli, "specify the key with --%s FILE", option); }
    enum status st = read_saved(path, text, &err);
    if (st == STATUS_OK) {
        st = ledger_file_blame(path, ledger_key_parse(buf_slice(text), signing, out, &err), &err);
    }
    return st == STATUS_OK ? CLI_OK : cli_fail_err(cli, &err, NULL);
}

static bool is_bucket(const char *location) {
    return strncasecmp(location, LEDGER_S3, strlen(LEDGER_S3)) == 0;
}

static enum status open_store(struct cli *cli, const char *location, enum ledger_role role,
                              struct ledger_store **out, struct err *err) {
    const char *config = args_text(&cli->args, "s3-config");
    if (is_bucket(location)) { return ledger_bucket_open(location, config, role, out, err); }
    if (config == NULL) { return ledger_dir_open(location, role, out, err); }
    (void)err_set(err, STATUS_INVALID_ARGUMENT, "--s3-config requires s3://BUCKET/PREFIX");
    return STATUS_INVALID_ARGUMENT;
}

static void close_store(struct ledger_store *store) {
    if (store != NULL) { store->close(store); }
}

// Read it before the ledger, since it may be a file that a running follower replaces.
static enum status read_since(struct cli *cli, const struct ledger_key *key,
                              struct ledger_checkpoint *out, struct err *err) {
    const char *path = args_text(&cli->args, "since");
    if (path == NULL) { return STATUS_OK; }
    struct buf *text = scratch(LEDGER_NOTE_SIZE_MAX);
    const enum status st = read_saved(path, text, err);
    if (st != STATUS_OK) { return st; }
    return ledger_file_blame(path, ledger_checkpoint_parse(buf_slice(text), key, out, err), err);
}

// --- keygen

static enum status write_key(const struct ledger_key *key, bool signing, const char *path,
                             struct err *err) {
    struct buf *text = scratch(TEXT_BUF_MAX);
    const uint32_t flags = LEDGER_FILE_NEW | LEDGER_FILE_SYNC | (signing ? LEDGER_FILE_PRIVATE : 0);
    ledger_key_format(key, signing, text);
    return ledger_file_write(AT_FDCWD, path, buf_slice(text), flags, err);
}

static enum cli_exit run_keygen(struct cli *cli) {
    const char *prefix = args_text(&cli->args, "out");
    char paths[3][PATH_MAX + 1];
    struct ledger_key key;
    struct err err = {0};
    if (prefix == NULL) { return cli_usage(cli, "specify the files with --out PREFIX"); }
    if (ledger_key_generate(args_operand(&cli->args, 0), &key, &err) != STATUS_OK) {
        return cli_usage(cli, "NAME: %s", err.message);
    }
    for (size_t i = 0; i < 3; i++) {  // dirname modifies the third
        (void)snprintf(paths[i], sizeof(paths[i]), "%s.%s", prefix, i == 0 ? "key" : "pub");
    }
    enum status st = write_key(&key, true, paths[0], &err);
    if (st != STATUS_OK) { return cli_fail_err(cli, &err, NULL); }
    st = write_key(&key, false, paths[1], &err);
    if (st != STATUS_OK) { (void)unlink(paths[0]); }
    if (st == STATUS_OK) { st = ledger_file_sync(AT_FDCWD, dirname(paths[2]), &err); }
    if (st != STATUS_OK) { return cli_fail_err(cli, &err, NULL); }
    if (cli->format == CLI_JSON) {
        json_t *object = json_object();
        cli_json_bytes(object, "signing_key", slice_from_string(paths[0]));
        cli_json_bytes(object, "public_key", slice_from_string(paths[1]));
        cli_print_json(cli, object);
    } else {
        (void)fprintf(cli->out, "wrote %s (keep it secret) and %s\n", paths[0], paths[1]);
    }
    return CLI_OK;
}

// --- follow

static enum cli_exit run_follow(struct cli *cli) {
    const struct args *args = &cli->args;
    struct ledger_key key;
    struct err err = {0};
    struct ledger_follow follow = {.cli = cli,
                                   .keyspace = args_operand(args, 0),
                                   .key = &key,
                                   .interval_ms = args_number(args, "interval") / 1000,
                                   .once = args_flag(args, "once"),
                                   .accepts_gap = args_flag(args, "accept-gap"),
                                   .must_exist = args_flag(args, "no-create")};
    const struct session_options options = {
        .keyspace = follow.keyspace, .patient = !follow.once, .needs_full_name = true};
    if (!args_has(args, "to")) { return cli_usage(cli, "specify a directory or bucket with --to"); }
    enum cli_exit exit = read_key(cli, true, &key);
    if (exit == CLI_OK) { exit = session_connect(cli, &options); }
    if (exit != CLI_OK) { return exit; }
    enum status st = read_since(cli, &key, &follow.since, &err);
    if (st == STATUS_OK) {
        st = open_store(cli, args_text(args, "to"), LEDGER_FOLLOWER, &follow.store, &err);
    }
    if (st == STATUS_OK) { st = ledger_follow(&follow, &err); }
    close_store(follow.store);
    if (st == STATUS_OK) { return CLI_OK; }
    // The first calls need only that role, but granting it would not help.
    if (st == STATUS_PERMISSION_DENIED && strstr(err.message, "operator role") != NULL) {
        (void)err_set(&err, st, "following a ledger requires the admin role");
    }
    return cli_fail_err(cli, &err,
                        st == STATUS_SNAPSHOT_TOO_OLD
                            ? "if the address and keyspace are right, use --accept-gap to record a "
                              "gap and continue from a new snapshot"
                            : NULL);
}

// --- verify

// Escapes what a terminal would interpret, and releases the value.
static void print_line(struct cli *cli, json_t *value) {
    struct buf *text = scratch(TEXT_BUF_MAX);
    change_json_dump(text, value, JSON_COMPACT | JSON_ENCODE_ANY);
    (void)fprintf(cli->out, "%s\n", text_string(text));
}

static enum cli_exit verify_proof(struct cli *cli, const char *path, const struct ledger_key *key) {
    struct buf *text = scratch(LEDGER_FILE_SIZE_MAX);
    struct ledger_proof proof = {0};
    struct err err = {0};
    if (args_has(&cli->args, "since") || args_has(&cli->args, "live")) {
        return cli_usage(cli, "--since and --live need a ledger, not a proof");
    }
    enum status st = read_saved(path, text, &err);
    if (st == STATUS_OK) {
        st = ledger_file_blame(path, ledger_proof_check(buf_slice(text), key, &proof, &err), &err);
    }
    if (st == STATUS_OK && cli->format == CLI_JSON) {
        print_line(cli, json_pack("{s:I,s:I,s:O}", "index", (json_int_t)proof.index, "records",
                                  (json_int_t)proof.checkpoint.count, "record", proof.record.json));
    } else if (st == STATUS_OK) {
        (void)fprintf(cli->out, "verified record %" PRIu64 " of %s:\n", proof.index, key->name);
        print_line(cli, json_incref(proof.record.json));
    }
    ledger_record_deinit(&proof.record);
    return st == STATUS_OK ? CLI_OK : cli_fail_err(cli, &err, NULL);
}

static enum status open_since(struct cli *cli, struct ledger_tree *tree,
                              const struct ledger_key *key, struct err *err) {
    struct ledger_checkpoint older = {0};
    enum status st = read_since(cli, key, &older, err);
    if (st == STATUS_OK) { st = ledger_tree_open(tree, LEDGER_CHECKPOINT, key, err); }
    if (st != STATUS_OK || older.count == 0) { return st; }
    st = ledger_tree_extends(tree, &older, err);
    return st == STATUS_FAILED_PRECONDITION
               ? ledger_file_blame(args_text(&cli->args, "since"), st, err)
               : st;
}

static void print_gap(struct cli *cli, const json_t *gap) {
    (void)fprintf(cli->out,
                  "gap from %s to %s: ", json_string_value(json_object_get(gap, "after_text")),
                  json_string_value(json_object_get(gap, "until_text")));
    print_line(cli, json_incref(json_object_get(gap, "reason")));
}

static void print_report(struct cli *cli, uint64_t count, const struct ledger_report *report,
                         const struct ledger_live *live) {
    char time[TEXT_SIZE];
    if (report->unfinished > 0) {
        cli_warn_always(cli, "warning: an erasure is unfinished: run `ledger erase` again");
    }
    if (report->has_tail) {
        cli_warn_always(cli, "the lines after the first %" PRIu64 " are not covered by this check",
                        count);
    }
    if (cli->format == CLI_JSON) {
        json_t *object = json_pack("{s:I,s:I,s:I,s:O}", "records", (json_int_t)count, "erased",
                                   (json_int_t)report->erased, "unfinished",
                                   (json_int_t)report->unfinished, "gaps", report->gaps);
        cli_json_timestamp(object, "sealed_until", report->sealed_until);
        if (live->keyspace != NULL) { cli_json_u64(object, "live_rows", live->rows); }
        cli_print_json(cli, object);
        return;
    }
    const size_t gaps = json_array_size(report->gaps);
    (void)fprintf(cli->out,
                  "verified %" PRIu64 " record%s up to %s: %" PRIu64 " erased, %zu gap%s\n", count,
                  plural(count), text_format_timestamp(report->sealed_until, time), report->erased,
                  gaps, plural(gaps));
    for (size_t i = 0; i < gaps; i++) {
        print_gap(cli, json_array_get(report->gaps, i));
    }
    if (live->keyspace != NULL) {
        (void)fprintf(cli->out, "keyspace %s matches: %" PRIu64 " row%s\n", live->keyspace,
                      live->rows, plural(live->rows));
    }
}

static enum cli_exit verify_ledger(struct cli *cli, struct ledger_store *store,
                                   const struct ledger_key *key) {
    struct ledger_live live = {cli->session, .keyspace = args_text(&cli->args, "live")};
    const struct session_options options = {.keyspace = live.keyspace, .needs_full_name = true};
    const enum cli_exit exit = live.keyspace != NULL ? session_connect(cli, &options) : CLI_OK;
    if (exit != CLI_OK) { return exit; }
    struct ledger_tree *tree = ledger_tree_create(store);
    struct ledger_report report = {0};
    struct err err = {0};
    enum status st = open_since(cli, tree, key, &err);
    if (st == STATUS_OK) {
        st = live.keyspace != NULL ? ledger_live_verify(&live, tree, key, &report, &err)
                                   : ledger_verify(tree, key, &report, &err);
    }
    if (st == STATUS_OK) { print_report(cli, tree->count, &report, &live); }
    json_decref(report.gaps);
    ledger_tree_destroy(tree);
    return st == STATUS_OK ? CLI_OK : cli_fail_err(cli, &err, NULL);
}

static enum cli_exit run_verify(struct cli *cli) {
    const char *path = args_operand(&cli->args, 0);
    struct ledger_store *store = NULL;
    struct ledger_key key;
    struct stat info;
    struct err err = {0};
    enum cli_exit exit = read_key(cli, false, &key);
    if (exit != CLI_OK) { return exit; }
    if (!is_bucket(path) && stat(path, &info) == 0 && !S_ISDIR(info.st_mode)) {
        return verify_proof(cli, path, &key);
    }
    exit = open_store(cli, path, LEDGER_AUDITOR, &store, &err) == STATUS_OK
               ? verify_ledger(cli, store, &key)
               : cli_fail_err(cli, &err, NULL);
    close_store(store);
    return exit;
}

// --- prove and erase

static enum cli_exit run_prove(struct cli *cli) {
    const struct args *args = &cli->args;
    struct buf *key = scratch(TEXT_BUF_MAX);
    struct buf *proof = scratch(TEXT_BUF_MAX);
    struct err err = {0};
    uint64_t at = UINT64_MAX;
    enum cli_exit exit = session_key(cli, args_operand(args, 1), args_flag(args, "literal"), key);
    if (exit == CLI_OK && args_has(args, "at")) { exit = read_options_timestamp(cli, "at", &at); }
    if (exit != CLI_OK) { return exit; }
    struct ledger_store *store = NULL;
    enum status st = open_store(cli, args_operand(args, 0), LEDGER_AUDITOR, &store, &err);
    struct ledger_tree *tree = ledger_tree_create(store);
    if (st == STATUS_OK) { st = ledger_tree_open(tree, LEDGER_CHECKPOINT, NULL, &err); }
    if (st == STATUS_OK) { st = ledger_prove(tree, buf_slice(key), at, proof, &err); }
    ledger_tree_destroy(tree);
    close_store(store);
    if (st != STATUS_OK) { return cli_fail_err(cli, &err, NULL); }
    if (cli->format == CLI_JSON) {
        json_t *object = json_object();
        cli_json_bytes(object, "proof", buf_slice(proof));
        cli_print_json(cli, object);
    } else {
        (void)fwrite(proof->data, 1, proof->size, cli->out);
    }
    return cli_written(cli);
}

static enum cli_exit run_erase(struct cli *cli) {
    const struct args *args = &cli->args;
    const char *reason = args_text(args, "reason");
    const struct slice text = reason != NULL ? slice_from_string(reason) : SLICE_EMPTY;
    struct buf *key = scratch(TEXT_BUF_MAX);
    struct ledger_key signer;
    struct ledger_store *store = NULL;
    struct err err = {0};
    uint64_t count = 0;
    if (text.size == 0 || text.size > ERASE_REASON_SIZE_MAX || !utf8_is_valid(text)) {
        return cli_usage(cli, "specify --reason TEXT, with up to 1024 bytes of UTF-8");
    }
    enum cli_exit exit = session_key(cli, args_operand(args, 1), args_flag(args, "literal"), key);
    if (exit == CLI_OK) { exit = read_key(cli, true, &signer); }
    if (exit != CLI_OK) { return exit; }
    enum status st = open_store(cli, args_operand(args, 0), LEDGER_ERASER, &store, &err);
    if (st == STATUS_OK && !store->is_claimed && !args_flag(args, "moved")) {
        st = err_set(&err, STATUS_FAILED_PRECONDITION,
                     "the follower used another path, and erasing in a copy would fork the "
                     "ledger; if this is the original, use --moved");
    }
    if (st == STATUS_OK) {
        const struct ledger_erasure request = {buf_slice(key), reason, args_flag(args, "force")};
        struct ledger_writer writer;
        st = ledger_writer_open(&writer, store, &signer, &err);
        if (st == STATUS_OK) { st = ledger_erase(&writer, request, &count, &err); }
        ledger_writer_close(&writer);
    }
    if (st == STATUS_OK && store->keeps_versions) {
        st = err_set(&err, STATUS_FAILED_PRECONDITION,
                     "the key is erased from the current objects, but the bucket has versioning: "
                     "delete the noncurrent versions under records/, which still hold its data");
    }
    close_store(store);
    if (st != STATUS_OK) { return cli_fail_err(cli, &err, NULL); }
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_pack("{s:I}", "erased", (json_int_t)count));
    } else {
        (void)fprintf(cli->out, "erased %" PRIu64 " record%s\n", count, plural(count));
    }
    return CLI_OK;
}

// --- The table

#define TEXT_OPTION(option, value, text) \
    { .name = (option), .kind = ARGS_TEXT, .placeholder = (value), .help = (text) }
#define SIGNING_KEY_OPTION TEXT_OPTION("signing-key", "FILE", "the ledger's .key file")

static const struct args_option keygen_options[] = {
    TEXT_OPTION("out", "PREFIX", "write PREFIX.key and PREFIX.pub, which must not exist"),
};

const struct cli_command commands_ledger_keygen = {
    .noun = "ledger",
    .verb = "keygen",
    .operands = "NAME",
    .summary = "create the key pair for a new ledger",
    .details = "NAME identifies the ledger in its checkpoints. Use each key for only one ledger.",
    .examples = "  lightcone ledger keygen example.com/books --out books\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {keygen_options, sizeof(keygen_options) / sizeof(keygen_options[0])},
    .run = run_keygen,
};

static const struct args_option follow_options[] = {
    TEXT_OPTION("to", "LOCATION", "a directory (created if missing) or s3://BUCKET/PREFIX"),
    SIGNING_KEY_OPTION,
    STORE_S3_OPTION,
    TEXT_OPTION("since", "CHECKPOINT",
                "refuse to continue a ledger that does not extend this checkpoint file"),
    {.name = "interval",
     .kind = ARGS_NUMBER,
     .placeholder = "DURATION",
     .unit = UNITS_US,
     .number_min = ARGS_SECOND_US,
     .number_max = ARGS_HOUR_US,
     .help = "how often to seal changes, from 1s to 1h",
     .fallback = "1m"},
    {.name = "once", .kind = ARGS_FLAG, .help = "seal all commits acknowledged so far, and exit"},
    {.name = "no-create", .kind = ARGS_FLAG, .help = "refuse to start a new ledger"},
    {.name = "accept-gap",
     .kind = ARGS_FLAG,
     .help = "if changes may be missing, record a gap and continue from a new snapshot"},
};

const struct cli_command commands_ledger_follow = {
    .noun = "ledger",
    .verb = "follow",
    .operands = "KEYSPACE",
    .summary = "record every change in a signed ledger",
    .details = "Starts with a snapshot, retries during outages, and resumes from the "
               "last seal after a restart. A pin retains unsealed changes for seven "
               "days. JSON output has one line per seal.",
    .examples = "  lightcone ledger follow books --to /srv/ledger --signing-key books.key\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {follow_options, sizeof(follow_options) / sizeof(follow_options[0])},
    .run = run_follow,
    .runs_until_stopped = true,
};

static const struct args_option verify_options[] = {
    TEXT_OPTION("public-key", "FILE", "the ledger's .pub file"),
    TEXT_OPTION("since", "CHECKPOINT", "also check that the ledger extends this checkpoint file"),
    TEXT_OPTION("live", "KEYSPACE", "also compare the ledger with the keyspace at the last seal"),
    STORE_S3_OPTION,
};

const struct cli_command commands_ledger_verify = {
    .noun = "ledger",
    .verb = "verify",
    .operands = "LOCATION|PROOF",
    .summary = "check a ledger or a proof",
    .details = "For a ledger, checks every sealed record, counts the erased ones and "
               "lists the gaps. For a proof, prints its record. Only --live needs a "
               "cluster.",
    .examples = "  lightcone ledger verify /srv/ledger --public-key books.pub --since saved\n"
                "  lightcone ledger verify a.tlog-proof --public-key books.pub\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {verify_options, sizeof(verify_options) / sizeof(verify_options[0])},
    .run = run_verify,
};

static const struct args_option prove_options[] = {
    TEXT_OPTION("at", "TIMESTAMP", "prove the key's last record up to this time"),
    STORE_S3_OPTION,
    SESSION_OPTION_LITERAL,
};

const struct cli_command commands_ledger_prove = {
    .noun = "ledger",
    .verb = "prove",
    .operands = "LOCATION KEY",
    .summary = "print a proof of a key's last record",
    .details = "Anyone with the public key can check the proof. It reveals no other record.",
    .examples = "  lightcone ledger prove /srv/ledger invoice/7\n",
    .operand_min = 2,
    .operand_max = 2,
    .options = {prove_options, sizeof(prove_options) / sizeof(prove_options[0])},
    .run = run_prove,
};

static const struct args_option erase_options[] = {
    SIGNING_KEY_OPTION,
    TEXT_OPTION("reason", "TEXT", "stays in the ledger forever, so leave out personal data"),
    {.name = "force",
     .kind = ARGS_FLAG,
     .help = "also erase a key that still exists at the last seal"},
    {.name = "moved",
     .kind = ARGS_FLAG,
     .help = "LOCATION is not a copy, although its path has changed"},
    STORE_S3_OPTION,
    SESSION_OPTION_LITERAL,
};

const struct cli_command commands_ledger_erase = {
    .noun = "ledger",
    .verb = "erase",
    .operands = "LOCATION KEY",
    .summary = "erase all records of a deleted key",
    .details = "Records the erasure, and keeps all checkpoints valid. A running "
               "follower first seals all commits so far, and pauses meanwhile. Never "
               "erase in a copy, which would fork the ledger.",
    .examples = "  lightcone ledger erase ledger/ user/7 --signing-key books.key --reason req-12\n",
    .operand_min = 2,
    .operand_max = 2,
    .options = {erase_options, sizeof(erase_options) / sizeof(erase_options[0])},
    .run = run_erase,
};
