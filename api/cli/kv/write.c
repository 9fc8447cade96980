// SPDX-License-Identifier: Apache-2.0
// The id is chosen here, before the commit is sent: when the outcome is unknown, the user gets it
// and can ask, or repeat the very same commit.
#include "api/cli/kv/write.h"

#include "api/client/lightcone_history.h"
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/home.h"
#include "txn/command/command_merge.h"

#include <inttypes.h>
#include <string.h>

enum { WRITE_VALUE_SHOWN = 40 };

// The key must be exact, because another key's shard could settle the transaction as aborted.
void write_add_status_command(struct buf *out, const char *keyspace, struct slice key,
                              const char *txn) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    text_escape(&text, key, TEXT_LINE);
    text_addf(out, "txn status %s '", keyspace);
    for (size_t i = 0; i < text.size; i++) {
        const uint8_t c = text.data[i];
        const bool opens_option_or_tuple = i == 0 && strchr("-([ ", c) != NULL;
        text_addf(out, c == '\'' || opens_option_or_tuple ? "\\x%02x" : "%c", c);
    }
    text_addf(out, "' %s", txn);
    buf_deinit(&text);
}

const char *write_stored_failure_hint(const struct cli *cli, const struct lc_result *result) {
    char timestamp[TEXT_SIZE];
    if (!args_has(&cli->args, "txn-id") || result->outcome != LC_ABORTED) { return NULL; }
    // A stored refusal arrives as a plain error, like one that the node has not stored.
    if (result->status == STATUS_FAILED_PRECONDITION) {
        return "if an earlier run with this --txn-id failed in the same way, this may be its "
               "stored outcome; a new attempt then needs a new ID";
    }
    if (result->status != STATUS_CONDITION_FAILED || result->timestamp == 0) { return NULL; }
    return arena_format("this is the stored outcome of the --txn-id, from %s; to make a new "
                        "attempt, use a new ID",
                        text_format_timestamp(result->timestamp, timestamp));
}

static enum cli_exit unknown(struct cli *cli, const struct session *session,
                             const struct write *write, const struct lc_result *result,
                             const char *txn) {
    struct buf hint;
    buf_init(&hint, TEXT_BUF_MAX);
    text_add_string(&hint, "lightcone ");
    write_add_status_command(&hint, home_full_name(session, args_operand(&cli->args, 0)),
                             write->mutation.key, txn);
    text_addf(&hint, ", or retry with --txn-id %s%s%s", txn, session->home != NULL ? " on " : "",
              home_full_name(session, ""));
    const enum cli_exit exit = session_fail(cli, result, text_string(&hint));
    buf_deinit(&hint);
    return exit;
}

// Gets the counter as of the commit. A merge does not return it, so it is read; if that fails, the
// commit has still succeeded.
static bool get_counter(struct cli *cli, const struct session *session, const struct write *write,
                        const struct lc_result *result, struct lc_counter *out) {
    if (lc_result_counter(result, write->mutation.key, out) == STATUS_OK) { return true; }
    struct lc_read read = {.keyspace = session->keyspace,
                           .keys = &write->mutation.key,
                           .key_count = 1,
                           .consistency = LC_AT,
                           .at = result->timestamp};
    struct lc_reply reply = {0};
    const bool found =
        lc_read_wait(session->client, &read, cli->timeout_ms, &reply) == STATUS_OK &&
        command_merge_number(reply.result.rows[0].value, true, &out->value) == STATUS_OK;
    if (found) { out->expires_at = lc_row_expires_at(&reply.result.rows[0]); }
    lc_reply_free(&reply);
    return found;
}

// `counter` is NULL when there is none to show.
static void report_json(struct cli *cli, const struct session *session, const struct write *write,
                        const struct lc_result *result, const struct lc_counter *counter) {
    char txn[2 * LC_TXN_ID_SIZE + 1];
    json_t *object = json_object();
    session_txn_text(result->txn, txn);
    cli_json_string(object, "keyspace", args_operand(&cli->args, 0));
    key_add_json(cli, object, "key", write->mutation.key);
    if (write->shows_value && counter == NULL) { cli_json_string(object, "value", NULL); }
    if (counter != NULL) {
        (void)json_object_set_new(object, "value", json_sprintf("%" PRId64, counter->value));
        lifetime_json(object, counter->expires_at);
    }
    cli_json_string(object, "txn_id", txn);
    cli_json_timestamp(object, "timestamp", result->timestamp);
    session_json_token(object, session);
    (void)json_object_set_new(object, "header", session_header_json(result));
    cli_print_json(cli, object);
}

static void report_text(struct cli *cli, const struct lc_result *result,
                        const struct lc_counter *counter) {
    char timestamp[TEXT_SIZE];
    char txn[2 * LC_TXN_ID_SIZE + 1];
    session_txn_text(result->txn, txn);
    (void)text_format_timestamp(result->timestamp, timestamp);
    if (counter != NULL) {
        (void)fprintf(cli->out, "%" PRId64 "\n", counter->value);
        cli_note(cli, "committed at %s", timestamp);
        if (counter->expires_at != 0) {
            cli_note(cli, "expires at %s", text_format_timestamp(counter->expires_at, timestamp));
        }
    } else {
        (void)fprintf(cli->out, "committed at %s\n", timestamp);
    }
    cli_note(cli, "transaction %s", txn);
    session_note_header(cli, result);
}

static void report(struct cli *cli, const struct session *session, const struct write *write,
                   const struct lc_result *result) {
    struct lc_counter counter = {0};
    const bool known = write->shows_value && get_counter(cli, session, write, result, &counter);
    const struct lc_counter *value = known ? &counter : NULL;
    if (cli->format == CLI_JSON) {
        report_json(cli, session, write, result, value);
    } else {
        report_text(cli, result, value);
        if (session->home != NULL) { cli_note(cli, "home %s", session->home); }
    }
    if (write->ends_at != 0 && write->ends_at <= result->timestamp) {
        cli_warn(cli, "the expiry time is in the past: the key has already expired");
    }
    if (write->ttl.kind == LIFETIME_UNTIL && counter.expires_at != 0) {
        cli_warn(cli, "--ttl never has no effect: an existing counter keeps its expiry time");
    }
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

// Explains a failed sale from a stock whose value was sufficient. Otherwise returns NULL.
static const char *shortage(struct cli *cli, const struct session *session,
                            const struct write *write, const struct lc_result *result) {
    const int64_t amount = write->mutation.merge.amount;
    struct lc_counter stock = {0};
    if (session->home == NULL || !write->mutation.merge.has_min || amount >= 0 ||
        !get_counter(cli, session, write, result, &stock) || stock.value < 0 ||
        stock.value + amount < 0) {
        return NULL;
    }
    // The part that no other home holds would cover the sale, so not all of it is this home's.
    if ((uint64_t)(stock.value + amount) >= lc_result_stock_elsewhere(result)) {
        return "this home's share of the stock is too small, and a removed home's share is frozen "
               "(see `keyspace alter --heir`)";
    }
    return "this home's share of the stock is too small, and it could not borrow enough";
}

static enum cli_exit refused(struct cli *cli, const struct session *session,
                             const struct write *write, const struct lc_result *result) {
    const uint64_t elsewhere = lc_result_stock_elsewhere(result);
    const char *cause = shortage(cli, session, write, result);
    const char *stored = write_stored_failure_hint(cli, result);
    const char *hint =
        arena_format("nothing was changed; %s", stored != NULL ? stored : "lightcone kv get");
    struct buf message;
    buf_init(&message, TEXT_BUF_MAX);
    text_add_string(&message, cause != NULL ? cause : refusal(write));
    if (write->shows_value) { add_current_value(session, write->mutation.key, &message); }
    if (elsewhere != 0) { text_addf(&message, "; other homes hold %" PRIu64, elsewhere); }
    const enum cli_exit exit =
        cli_fail(cli, &(struct cli_error){STATUS_CONDITION_FAILED, .message = text_string(&message),
                                          .hint = hint, .stock_elsewhere = elsewhere});
    buf_deinit(&message);
    return exit;
}

// No condition tests an expiry time, and one on the version would make increments conflict. So a
// counter can still be created with a TTL after this check, and `report` then warns.
static enum cli_exit check_permanent(struct cli *cli, const struct write *write) {
    if (write->ttl.kind != LIFETIME_UNTIL || cli->session->home != NULL) { return CLI_OK; }
    const struct lc_read read = {
        .keyspace = cli->session->keyspace, .keys = &write->mutation.key, .key_count = 1};
    struct lc_reply reply = {0};
    enum cli_exit exit = CLI_OK;
    if (lc_read_wait(cli->session->client, &read, cli->timeout_ms, &reply) != STATUS_OK) {
        exit = session_fail(cli, &reply.result, NULL);
    } else if (lc_row_expires_at(&reply.result.rows[0]) != 0) {
        exit = cli_fail_text(cli, STATUS_FAILED_PRECONDITION,
                             "--ttl never: the key exists, and keeps its expiry time",
                             "omit --ttl, or delete the key first");
    }
    lc_reply_free(&reply);
    return exit;
}

static enum cli_exit commit(struct cli *cli, const struct write *write, const uint8_t *txn) {
    char txn_text[2 * LC_TXN_ID_SIZE + 1];
    enum cli_exit exit =
        session_connect(cli, &(struct session_options){.keyspace = args_operand(&cli->args, 0)});
    if (exit == CLI_OK) { exit = check_permanent(cli, write); }
    if (exit != CLI_OK) { return exit; }
    session_txn_text(txn, txn_text);
    struct lc_commit body = {
        .keyspace = cli->session->keyspace,
        .txn = txn,
        .mutations = &write->mutation,
        .mutation_count = 1,
        .conditions = &write->condition,
        .condition_count = write->conditional ? 1 : 0,
    };
    struct lc_reply reply = {0};
    const char *note = args_text(&cli->args, "note");
    enum status st =
        lc_commit_noted_wait(cli->session->client, &body, note, cli->timeout_ms, &reply);
    if (st == STATUS_OK) {
        report(cli, cli->session, write, &reply.result);
    } else if (reply.result.outcome == LC_UNKNOWN) {
        exit = unknown(cli, cli->session, write, &reply.result, txn_text);
    } else if (st == STATUS_CONDITION_FAILED) {
        exit = refused(cli, cli->session, write, &reply.result);
    } else {
        exit = session_fail(cli, &reply.result, write_stored_failure_hint(cli, &reply.result));
    }
    lc_reply_free(&reply);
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
