// SPDX-License-Identifier: Apache-2.0
// `doc insert`, `doc put`, `doc update` and `doc delete`. The id is chosen before the write is
// sent, so that after an unknown outcome the user can repeat the very same write.
#include "api/cli/doc/doc.h"
#include "api/cli/kv/write.h"
#include "api/client/lightcone_warning.h"
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/document.h"
#include "api/toolkit/session/home.h"

#include <string.h>

static const struct lc_snapshot latest = {LC_STRONG};

static void print_json(struct cli *cli, const struct lc_doc_mutation *mutation,
                       const struct lc_doc_result *written, const char *txn) {
    struct buf *object = doc_json_open(cli, mutation->key);
    json_t *members = json_object();
    if (written->document_count > 0) {
        document_add_member(object, "document", written->documents[0].json);
        lifetime_json(members, written->documents[0].expires_at);
    }
    cli_json_string(members, "txn_id", txn);
    cli_json_timestamp(members, "timestamp", written->result.timestamp);
    session_json_token(members, cli->session);
    cli_json_set(members, "header", session_header_json(&written->result));
    doc_json_print(cli, object, members);
}

static void report(struct cli *cli, const struct lc_doc_mutation *mutation,
                   const struct lc_doc_result *written, const char *txn) {
    char time[TEXT_SIZE];
    (void)text_format_timestamp(written->result.timestamp, time);
    if (cli->format == CLI_JSON) {
        print_json(cli, mutation, written, txn);
    } else if (written->document_count > 0) {
        doc_print(cli, written->documents[0].json);
        cli_note(cli, "committed at %s", time);
    } else {
        (void)fprintf(cli->out, "committed at %s\n", time);
    }
    cli_note(cli, "transaction %s", txn);
    if (mutation->expiry == LC_DOC_EXPIRES_AT && mutation->expiry_value != 0 &&
        mutation->expiry_value <= written->result.timestamp) {
        cli_warn(cli, "the expiry time is in the past: the document has already expired");
    }
    // These writes succeed without a document, so nothing else shows that the key has a wrong type.
    const bool is_blind = mutation->action <= LC_DOC_PUT || mutation->missing_ok;
    const char *twin = is_blind && !cli->quiet ? doc_find_twin(cli, mutation->key, latest) : NULL;
    if (twin != NULL) { cli_warn(cli, "warning: if you meant another document, %s", twin); }
}

static enum cli_exit fail_rejected(struct cli *cli, const struct lc_doc_mutation *mutation,
                                   const struct lc_result *result) {
    static const char *const hints[][2] = {
        {"ALREADY_EXISTS", "`doc put` replaces it, and `doc update` changes some fields"},
        {"CONDITION_FAILED", "`doc get` shows the document and its version"},
        {"DUPLICATE", "`doc find` with that index shows the other document"},
        {"WRONG_TYPE", "`doc index list` shows the types of the indexed fields"},
    };
    const struct slice reason = lc_result_reason(result);
    const char *stored = write_stored_failure_hint(cli, result);
    if (slice_equal(reason, SLICE_LITERAL("NOT_FOUND"))) {
        return doc_fail_missing(cli, mutation->key, latest, stored);
    }
    if (stored != NULL) {
        return session_fail(cli, result, arena_format("nothing was changed; %s", stored));
    }
    const char *hint = "nothing was changed";
    for (size_t i = 0; i < sizeof(hints) / sizeof(hints[0]); i++) {
        if (!slice_equal(reason, slice_from_string(hints[i][0]))) { continue; }
        hint = arena_format("nothing was changed; %s", hints[i][1]);
    }
    return session_fail(cli, result, hint);
}

static enum cli_exit fail_unknown(struct cli *cli, const struct lc_doc_mutation *mutation,
                                  const struct lc_result *result, const char *txn) {
    const struct lc_tuple row = lc_doc_row_key(mutation->collection, mutation->key);
    struct buf *hint = doc_buffer();
    text_add_string(hint, "lightcone ");
    write_add_status_command(hint, home_full_name(cli->session, args_operand(&cli->args, 0)),
                             slice_make(row.data, row.size), txn);
    text_addf(hint, ", or retry with --txn-id %s", txn);
    return session_fail(cli, result, text_string(hint));
}

static enum cli_exit run(struct cli *cli, enum lc_doc_action action) {
    struct lc_doc_mutation mutation;
    struct lc_collection collection;
    uint8_t txn[LC_TXN_ID_SIZE];
    const char *given = args_text(&cli->args, "txn-id");
    lc_txn_id_make(txn);
    enum cli_exit exit = doc_read_mutation(cli, action, &mutation);
    if (exit == CLI_OK && given != NULL) { exit = session_txn_id(cli, given, txn); }
    if (exit == CLI_OK) { exit = doc_connect(cli, &collection); }
    if (exit != CLI_OK) { return exit; }
    char txn_text[2 * LC_TXN_ID_SIZE + 1];
    session_txn_text(txn, txn_text);
    const struct lc_doc_write write = {collection.keyspace, &mutation, 1, txn,
                                       .note = args_text(&cli->args, "note")};
    struct lc_doc_reply reply;
    const enum status st = lc_doc_write_wait(cli->session->client, &write, cli->timeout_ms, &reply);
    if (st == STATUS_OK) {
        report(cli, &mutation, &reply.doc, txn_text);
    } else if (reply.doc.result.outcome == LC_UNKNOWN) {
        exit = fail_unknown(cli, &mutation, &reply.doc.result, txn_text);
    } else if (st == STATUS_CONDITION_FAILED) {
        exit = fail_rejected(cli, &mutation, &reply.doc.result);
    } else {
        exit = session_fail(cli, &reply.doc.result, NULL);
    }
    lc_doc_reply_free(&reply);
    return exit;
}

static enum cli_exit run_insert(struct cli *cli) {
    return run(cli, LC_DOC_INSERT);
}

static enum cli_exit run_put(struct cli *cli) {
    return run(cli, LC_DOC_PUT);
}

static enum cli_exit run_update(struct cli *cli) {
    return run(cli, LC_DOC_UPDATE);
}

static enum cli_exit run_delete(struct cli *cli) {
    return run(cli, LC_DOC_DELETE);
}

// --- The table

#define TEXT(option, value, text) \
    { .name = (option), .kind = ARGS_TEXT, .placeholder = (value), .help = (text) }
#define LIST(option, value, text) \
    { .name = (option), .kind = ARGS_LIST, .placeholder = (value), .help = (text) }
#define FILE_OPTION TEXT("file", "FILE|-", "read the JSON from a file or standard input")
#define EXPIRY_OPTIONS                                                                         \
    LIFETIME_TTL_OPTION("expire the document this long after the commit, such as 90s or 30d"), \
        TEXT("expires-at", "TIMESTAMP",                                                        \
             "expire the document at this time, such as 2030-01-01T00:00:00Z")
#define CONDITION_OPTIONS                                                                \
    LIST("if", "PATH=VALUE",                                                             \
         "write only if the field has this value, which is JSON or else a string; null " \
         "matches a missing field"),                                                     \
        TEXT("if-version", "VERSION",                                                    \
             "write only if the document still has this version, as "                    \
             "shown by `doc get`")
#define COMMON_OPTIONS DOC_OPTION_LITERAL, WRITE_OPTION_TXN_ID, WRITE_OPTION_NOTE
#define EXIT_DETAILS                                                                              \
    "Exit code 1 means that nothing was changed, for example because an index rejected the "      \
    "document. Exit code 3 means that the write may or may not have been applied, and the error " \
    "message explains how to find out."

static const struct args_option insert_options[] = {FILE_OPTION, EXPIRY_OPTIONS, COMMON_OPTIONS};

const struct cli_command commands_doc_insert = {
    .noun = "doc",
    .verb = "insert",
    .operands = "KEYSPACE COLLECTION KEY [DOCUMENT|-]",
    .summary = "create a document, unless its key exists",
    .details = DOC_KEY_DETAILS "DOCUMENT is a JSON object. " EXIT_DETAILS,
    .examples = "  lightcone doc insert shop users 42 '{\"email\":\"ada@example.com\"}'\n"
                "  lightcone doc insert shop carts 7f3a --file cart.json --ttl 30d\n",
    .takes_data = true,
    .operand_min = 3,
    .operand_max = 4,
    .options = {insert_options, sizeof(insert_options) / sizeof(insert_options[0])},
    .uses_data = true,
    .run = run_insert,
};

static const struct args_option put_options[] = {FILE_OPTION, EXPIRY_OPTIONS, CONDITION_OPTIONS,
                                                 COMMON_OPTIONS};

const struct cli_command commands_doc_put = {
    .noun = "doc",
    .verb = "put",
    .operands = "KEYSPACE COLLECTION KEY [DOCUMENT|-]",
    .summary = "create or replace a document",
    .details = DOC_KEY_DETAILS
    "DOCUMENT is a JSON object. A put also replaces the expiry time: without --ttl or "
    "--expires-at, the keyspace's default TTL applies. " EXIT_DETAILS,
    .examples = "  lightcone doc put shop users 42 '{\"email\":\"ada@example.com\"}'\n"
                "  lightcone doc get shop users 42 --at -1h | lightcone doc put shop users 42 -\n",
    .takes_data = true,
    .operand_min = 3,
    .operand_max = 4,
    .options = {put_options, sizeof(put_options) / sizeof(put_options[0])},
    .uses_data = true,
    .run = run_put,
};

static const struct args_option update_options[] = {
    LIST("set", "PATH=VALUE",
         "set a field, such as address.city=Oslo; the value is JSON, or else a string"),
    LIST("unset", "PATH", "remove a field"),
    LIST("add", "PATH=NUMBER", "add to a field; a missing one counts as 0"),
    FILE_OPTION,
    EXPIRY_OPTIONS,
    CONDITION_OPTIONS,
    COMMON_OPTIONS,
};

const struct cli_command commands_doc_update = {
    .noun = "doc",
    .verb = "update",
    .operands = "KEYSPACE COLLECTION KEY [PATCH|-]",
    .summary = "change fields of a document, and print the result",
    .details = DOC_KEY_DETAILS
    "PATCH is a JSON merge patch (RFC 7396): objects are merged, and null removes a field. --set "
    "and --unset build one for you. All changes apply atomically, and the document keeps its "
    "other fields and its expiry time. " EXIT_DETAILS,
    .examples = "  lightcone doc update shop users 42 --set address.city=Oslo --unset phone\n"
                "  lightcone doc update shop orders 7 --set status=paid --if status=open\n"
                "  lightcone doc update shop wallets 42 --add cents=-250 --note 'ticket 81'\n"
                "  lightcone doc update shop users 42 '{\"zip\":\"0150\",\"phone\":null}'\n",
    .takes_data = true,
    .operand_min = 3,
    .operand_max = 4,
    .options = {update_options, sizeof(update_options) / sizeof(update_options[0])},
    .uses_data = true,
    .run = run_update,
};

static const struct args_option delete_options[] = {
    {.name = "missing-ok", .kind = ARGS_FLAG, .help = "succeed if there is no such document"},
    CONDITION_OPTIONS,
    COMMON_OPTIONS,
};

const struct cli_command commands_doc_delete = {
    .noun = "doc",
    .verb = "delete",
    .operands = "KEYSPACE COLLECTION KEY",
    .summary = "delete a document",
    .details = DOC_KEY_DETAILS EXIT_DETAILS,
    .examples = "  lightcone doc delete shop users 42\n"
                "  lightcone doc delete shop orders 7 --if status=cancelled\n",
    .takes_data = true,
    .operand_min = 3,
    .operand_max = 3,
    .options = {delete_options, sizeof(delete_options) / sizeof(delete_options[0])},
    .uses_data = true,
    .run = run_delete,
};
