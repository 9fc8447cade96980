// SPDX-License-Identifier: Apache-2.0
// Exit code 0 says that the outcome is known, whichever it is; 3 that it is not: prepared and on
// its way, or never heard of, which a copy of the request may still change.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/session.h"

static const char *outcome_name(const struct lc_result *result) {
    if (result->pending) { return "pending"; }
    if (!result->known) { return "unknown"; }
    if (result->outcome == LC_COMMITTED) { return "committed"; }
    if (result->status == STATUS_CONDITION_FAILED) { return "condition_failed"; }
    return result->status == STATUS_CANCELLED ? "aborted" : "refused";
}

static void print_json(struct cli *cli, const struct lc_result *result) {
    json_t *object = json_object();
    cli_json_string(object, "txn_id", args_operand(&cli->args, 2));
    cli_json_string(object, "outcome", outcome_name(result));
    cli_json_timestamp(object, "timestamp", result->timestamp);
    (void)json_object_set_new(object, "header", session_header_json(result));
    cli_print_json(cli, object);
}

static enum cli_exit report(struct cli *cli, const struct lc_result *result) {
    char timestamp[TEXT_SIZE];
    if (cli->format == CLI_JSON) {
        print_json(cli, result);
    } else if (!result->known) {
        return session_fail(
            cli,
            &(struct lc_result){
                .outcome = LC_UNKNOWN,
                .status = STATUS_UNKNOWN_OUTCOME,
                .message =
                    result->pending
                        ? SLICE_LITERAL("prepared but not yet resolved")
                        : SLICE_LITERAL(
                              "no outcome is recorded: the transaction has not committed so far"),
            },
            "check again, retry the commit with the same --txn-id, or abort it with --settle");
    } else {
        (void)fprintf(cli->out, "%s at %s\n", outcome_name(result),
                      text_format_timestamp(result->timestamp, timestamp));
        session_note_header(cli, result);
    }
    return result->known ? CLI_OK : CLI_UNKNOWN;
}

static enum cli_exit ask(struct cli *cli, const uint8_t *txn, struct slice key) {
    enum cli_exit exit =
        session_connect(cli, &(struct session_options){.keyspace = args_operand(&cli->args, 0),
                                                       .needs_full_name = true});
    if (exit != CLI_OK) { return exit; }
    struct lc_reply reply = {0};
    enum status st =
        args_flag(&cli->args, "settle")
            ? lc_txn_settle_wait(cli->session->client, cli->session->keyspace, txn, key, &reply)
            : lc_txn_status_wait(cli->session->client, cli->session->keyspace, txn, key, &reply);
    exit = st == STATUS_OK || reply.result.known ? report(cli, &reply.result)
                                                 : session_fail(cli, &reply.result, NULL);
    lc_reply_free(&reply);
    return exit;
}

static enum cli_exit run(struct cli *cli) {
    struct buf key;
    uint8_t txn[LC_TXN_ID_SIZE];
    buf_init(&key, TEXT_BUF_MAX);
    enum cli_exit exit =
        session_key(cli, args_operand(&cli->args, 1), args_flag(&cli->args, "literal"), &key);
    if (exit == CLI_OK) { exit = session_txn_id(cli, args_operand(&cli->args, 2), txn); }
    if (exit == CLI_OK) { exit = ask(cli, txn, buf_slice(&key)); }
    buf_deinit(&key);
    return exit;
}

static const struct args_option options[] = {
    {.name = "settle",
     .kind = ARGS_FLAG,
     .help = "if the outcome is unknown, abort the transaction so that a delayed request "
             "cannot commit it"},
    SESSION_OPTION_LITERAL,
};

const struct cli_command commands_txn_status = {
    .noun = "txn",
    .verb = "status",
    .operands = "KEYSPACE KEY TXN_ID",
    .summary = "look up the outcome of a transaction",
    .details =
        "KEY is the first key that the transaction wrote or, if it wrote none, the first key that "
        "it tested or read. That key's shard records the outcome: committed, condition_failed, "
        "refused, or aborted (after --settle). Exits with code 3 if the outcome is unknown "
        "or pending, or if it is too old to know: outcomes are kept for 24 hours.",
    .examples = "  lightcone txn status users 42 6f9619ff8b86d011b42d00cf4fc964ff\n"
                "  lightcone txn status users 42 6f9619ff8b86d011b42d00cf4fc964ff --settle\n",
    .takes_data = true,
    .operand_min = 3,
    .operand_max = 3,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};
