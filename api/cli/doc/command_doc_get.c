// SPDX-License-Identifier: Apache-2.0
// Only the document goes to out, so that it can be piped; its version and expiry time are remarks.
#include "api/cli/doc/doc.h"
#include "api/toolkit/base/document.h"
#include "api/toolkit/session/lifetime.h"
#include "api/toolkit/session/read_options.h"

static void print_json(struct cli *cli, struct lc_doc_key key, const struct lc_doc_result *got) {
    const struct lc_document *document = &got->documents[0];
    const bool found = document->json.size > 0;
    struct buf *object = doc_json_open(cli, key);
    text_add_string(object, found ? ",\"found\":true" : ",\"found\":false");
    json_t *members = json_object();
    if (found) {
        document_add_member(object, "document", document->json);
        cli_json_timestamp(members, "version", document->version);
        lifetime_json(members, document->expires_at);
    }
    session_json_token(members, cli->session);
    cli_json_set(members, "header", session_header_json(&got->result));
    doc_json_print(cli, object, members);
}

static enum cli_exit report(struct cli *cli, const struct lc_doc_get *get,
                            const struct lc_doc_result *got) {
    if (got->document_count != 1) {
        return cli_fail_text(cli, STATUS_CORRUPT, "the response does not match the request", NULL);
    }
    const struct lc_document *document = &got->documents[0];
    if (cli->format == CLI_JSON) { print_json(cli, get->keys[0], got); }
    read_options_note(cli, cli->session, &got->result.certificate);
    if (document->json.size == 0) {
        return doc_fail_missing(cli, get->keys[0], get->snapshot, NULL);
    }
    if (cli->format == CLI_JSON) { return CLI_OK; }
    char text[TEXT_SIZE];
    cli_note(cli, "version %s", text_format_timestamp(document->version, text));
    if (document->expires_at != 0) {
        cli_note(cli, "expires at %s", text_format_timestamp(document->expires_at, text));
    }
    doc_print(cli, document->json);
    return CLI_OK;
}

static enum cli_exit run(struct cli *cli) {
    struct lc_doc_key key;
    struct lc_collection collection;
    struct lc_doc_get get = {.keys = &key, .key_count = 1};
    enum cli_exit exit = doc_read_key(cli, args_operand(&cli->args, 2), &key);
    if (exit == CLI_OK) { exit = read_options_take(cli, &get.snapshot); }
    if (exit == CLI_OK) { exit = doc_connect(cli, &collection); }
    if (exit != CLI_OK) { return exit; }
    get.keyspace = collection.keyspace;
    get.collection = collection.name;
    struct lc_doc_reply reply;
    exit = lc_doc_get_wait(cli->session->client, &get, cli->timeout_ms, &reply) == STATUS_OK
               ? report(cli, &get, &reply.doc)
               : session_fail(cli, &reply.doc.result, NULL);
    lc_doc_reply_free(&reply);
    return exit;
}

static const struct args_option options[] = {DOC_OPTION_LITERAL, READ_OPTIONS};

const struct cli_command commands_doc_get = {
    .noun = "doc",
    .verb = "get",
    .operands = "KEYSPACE COLLECTION KEY",
    .summary = "print a document",
    .details = DOC_KEY_DETAILS "The document is indented on a terminal, and is one line in a "
                               "pipe. Exits with code 1 if there is no such document.",
    .examples = "  lightcone doc get shop users 42\n"
                "  lightcone doc get shop orders '[\"eu\",7]' --format json   # with its version\n"
                "  lightcone doc get shop users 42 --at -5m   # as it was five minutes ago\n",
    .takes_data = true,
    .operand_min = 3,
    .operand_max = 3,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
};
