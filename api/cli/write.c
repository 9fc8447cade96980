// SPDX-License-Identifier: Apache-2.0
// The id is chosen here, before the commit is sent: when the outcome is unknown, the user gets it
// and can ask, or repeat the very same commit.
#include "api/cli/write.h"

#include "api/cli/base/text.h"

#include <inttypes.h>
#include <string.h>

enum { WRITE_HINT_SIZE = 512, WRITE_VALUE_SHOWN = 40 };

static enum cli_exit unknown(struct cli *cli, const struct write *write,
                             const struct lc_result *result, const char *txn) {
    struct buf key;
    buf_init(&key, TEXT_BUF_MAX);
    text_escape(&key, write->mutation.key, TEXT_LINE);
    char hint[WRITE_HINT_SIZE];
    (void)snprintf(hint, sizeof(hint),
                   "lightcone txn status %.127s '%.*s' %s, or retry with --txn-id %s",
                   args_operand(&cli->args, 0), (int)(key.size < 160 ? key.size : 160),
                   (const char *)key.data, txn, txn);
    buf_deinit(&key);
    return session_fail(cli, result, hint);
}

// The value as of the commit. It has been written whatever comes of this read, so that is no
// failure: the value is left out.
static bool read_value(struct cli *cli, const struct session *session, const struct write *write,
                       uint64_t timestamp, struct lc_reply *out) {
    struct lc_read read = {.keyspace = session->keyspace,
                           .keys = &write->mutation.key,
                           .key_count = 1,
                           .consistency = LC_AT,
                           .at = timestamp};
    return lc_read_wait(session->client, &read, cli->timeout_ms, out) == STATUS_OK &&
           out->result.rows[0].found;
}

// `value` is NULL when there is none to show.
static void report_json(struct cli *cli, const struct session *session, const struct write *write,
                        const struct lc_result *result, const struct slice *value) {
    char txn[2 * LC_TXN_ID_SIZE + 1];
    json_t *object = json_object();
    session_txn_text(result->txn, txn);
    cli_json_string(object, "keyspace", args_operand(&cli->args, 0));
    cli_json_bytes(object, "key", write->mutation.key);
    if (write->shows_value && value == NULL) { cli_json_string(object, "value", NULL); }
    if (value != NULL) { cli_json_bytes(object, "value", *value); }
    cli_json_string(object, "txn_id", txn);
    cli_json_timestamp(object, "timestamp", result->timestamp);
    session_json_token(object, session);
    (void)json_object_set_new(object, "header", session_header_json(result));
    cli_print_json(cli, object);
}

static void report_text(struct cli *cli, const struct lc_result *result,
                        const struct slice *value) {
    char timestamp[TEXT_SIZE];
    char txn[2 * LC_TXN_ID_SIZE + 1];
    session_txn_text(result->txn, txn);
    (void)text_format_timestamp(result->timestamp, timestamp);
    if (value != NULL) {
        struct buf text;
        buf_init(&text, TEXT_BUF_MAX);
        text_escape(&text, *value, TEXT_LINE);
        (void)fprintf(cli->out, "%.*s\n", (int)text.size, (const char *)text.data);
        buf_deinit(&text);
        cli_note(cli, "committed at %s", timestamp);
    } else {
        (void)fprintf(cli->out, "committed at %s\n", timestamp);
    }
    cli_note(cli, "transaction %s", txn);
    session_note_header(cli, result);
}

static void report(struct cli *cli, const struct session *session, const struct write *write,
                   const struct lc_result *result) {
    struct lc_reply reply = {0};
    bool known = write->shows_value && read_value(cli, session, write, result->timestamp, &reply);
    const struct slice *value = known ? &reply.result.rows[0].value : NULL;
    if (cli->format == CLI_JSON) {
        report_json(cli, session, write, result, value);
    } else {
        report_text(cli, result, value);
    }
    if (write->ends_at != 0 && write->ends_at <= result->timestamp) {
        cli_warn(cli, "the expiry time is in the past: the key has already expired");
    }
    lc_reply_free(&reply);
}

static const char *refusal(const struct write *write) {
    if (write->refusal != NULL) { return write->refusal; }
    return write->condition.kind == LC_ABSENT ? "the key already has a value"
                                              : "the key has no value";
}

// A refusal carries no value, so this reads the current one. It adds nothing if the read fails.
static void add_current_value(const struct session *session, struct slice key, struct buf *out) {
    const struct lc_read read = {.keyspace = session->keyspace, .keys = &key, .key_count = 1};
    struct lc_reply reply = {0};
    if (lc_read_wait(session->client, &read, 0, &reply) == STATUS_OK) {
        const struct lc_row *row = &reply.result.rows[0];
        if (!row->found) {
            text_add_string(out, "; it has no value now");
        } else if (row->value.size <= WRITE_VALUE_SHOWN) {
            text_add_string(out, "; its value is now ");
            text_escape(out, row->value, TEXT_LINE);
        }
    }
    lc_reply_free(&reply);
}

static enum cli_exit refused(struct cli *cli, const struct session *session,
                             const struct write *write) {
    struct buf message;
    buf_init(&message, TEXT_BUF_MAX);
    text_add_string(&message, refusal(write));
    if (write->shows_value) { add_current_value(session, write->mutation.key, &message); }
    text_add(&message, slice_make("", 1));
    const enum cli_exit exit =
        cli_fail_text(cli, STATUS_CONDITION_FAILED, (const char *)message.data,
                      "nothing was changed; lightcone kv get");
    buf_deinit(&message);
    return exit;
}

static enum cli_exit commit(struct cli *cli, const struct write *write, const uint8_t *txn) {
    char txn_text[2 * LC_TXN_ID_SIZE + 1];
    struct session session;
    enum cli_exit exit = session_open(
        cli, &(struct session_options){.keyspace = args_operand(&cli->args, 0)}, &session);
    if (exit != CLI_OK) { return exit; }
    session_txn_text(txn, txn_text);
    struct lc_commit body = {
        .keyspace = session.keyspace,
        .txn = txn,
        .mutations = &write->mutation,
        .mutation_count = 1,
        .conditions = &write->condition,
        .condition_count = write->conditional ? 1 : 0,
    };
    struct lc_reply reply = {0};
    enum status st = lc_commit_wait(session.client, &body, cli->timeout_ms, &reply);
    if (st == STATUS_OK) {
        report(cli, &session, write, &reply.result);
    } else if (reply.result.outcome == LC_UNKNOWN) {
        exit = unknown(cli, write, &reply.result, txn_text);
    } else if (st == STATUS_CONDITION_FAILED) {
        exit = refused(cli, &session, write);
    } else {
        exit = session_fail(cli, &reply.result, NULL);
    }
    lc_reply_free(&reply);
    session_close(&session);
    return exit;
}

enum cli_exit write_run(struct cli *cli, struct write write) {
    uint8_t txn[LC_TXN_ID_SIZE];
    const char *given = args_text(&cli->args, "txn-id");
    struct buf key;
    struct buf value;
    buf_init(&key, TEXT_BUF_MAX);
    buf_init(&value, TEXT_BUF_MAX);
    enum cli_exit exit =
        session_key(cli, args_operand(&cli->args, 1), args_flag(&cli->args, "literal"), &key);
    if (exit == CLI_OK && write.take_value != NULL) { exit = write.take_value(cli, &value); }
    lc_txn_id_make(txn);
    if (exit == CLI_OK && given != NULL) { exit = session_txn_id(cli, given, txn); }
    write.mutation.key = write.condition.key = buf_slice(&key);
    write.mutation.value = buf_slice(&value);
    if (exit == CLI_OK) { exit = commit(cli, &write, txn); }
    buf_deinit(&key);
    buf_deinit(&value);
    return exit;
}
