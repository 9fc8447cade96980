// SPDX-License-Identifier: Apache-2.0
#include "api/cli/doc/doc.h"

#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/document.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/change_json.h"
#include "api/toolkit/session/range.h"

static void destroy_buffer(void *buffer) {
    buf_deinit(buffer);
}

struct buf *doc_buffer(void) {
    struct buf *buffer = arena_alloc(1, sizeof(*buffer));
    buf_init(buffer, TEXT_BUF_MAX);
    return arena_own(buffer, destroy_buffer);
}

enum cli_exit doc_connect(struct cli *cli, struct lc_collection *out) {
    const char *name = args_operand(&cli->args, 1);
    struct err err = {0};
    if (document_prefix(name, doc_buffer(), &err) != STATUS_OK) {
        return cli_usage(cli, "%s", err.message);
    }
    const enum cli_exit exit =
        session_connect(cli, &(struct session_options){.keyspace = args_operand(&cli->args, 0)});
    if (exit != CLI_OK) { return exit; }
    *out = (struct lc_collection){cli->session->keyspace, name, cli->timeout_ms};
    return CLI_OK;
}

// --- Keys

enum cli_exit doc_read_key(struct cli *cli, const char *text, struct lc_doc_key *out) {
    struct buf *primary = doc_buffer();
    const enum cli_exit exit = range_read_primary(cli, text, primary);
    *out = lc_doc_key_tuple(buf_slice(primary));
    return exit;
}

void doc_add_primary(struct buf *out, struct lc_doc_key key) {
    struct lc_tuple tuple = {0};
    lc_tuple_add_doc_key(&tuple, key);
    text_add(out, slice_make(tuple.data, tuple.size));
}

const char *doc_key_text(struct lc_doc_key key) {
    struct buf *primary = doc_buffer();
    struct buf *text = doc_buffer();
    doc_add_primary(primary, key);
    document_key_add_text(text, buf_slice(primary));
    return text_string(text);
}

static const char *type_of(struct slice primary) {
    struct lc_element *element = arena_alloc(1, sizeof(*element));
    if (lc_tuple_get(primary, 0, element) == STATUS_OK && element->type == LC_ELEMENT_STRING) {
        return "string";
    }
    return doc_key_text(lc_doc_key_tuple(primary))[0] == '{' ? "UUID" : "integer";
}

const char *doc_find_twin(struct cli *cli, struct lc_doc_key key, struct lc_snapshot snapshot) {
    struct buf *primary = doc_buffer();
    if (!document_key_twin(key.bytes, primary)) { return NULL; }
    const struct lc_doc_key twin = lc_doc_key_tuple(buf_slice(primary));
    const struct lc_doc_get get = {cli->session->keyspace, args_operand(&cli->args, 1), &twin, 1,
                                   snapshot};
    struct lc_doc_reply reply;
    const bool exists =
        lc_doc_get_wait(cli->session->client, &get, cli->timeout_ms, &reply) == STATUS_OK &&
        reply.doc.document_count == 1 && reply.doc.documents[0].json.size > 0;
    lc_doc_reply_free(&reply);
    if (!exists) { return NULL; }
    const char *text = doc_key_text(twin);
    const char *quote = text[0] == '"' || text[0] == '{' ? "'" : "";
    return arena_format("a document exists under the %s key: write it as %s%s%s%s",
                        type_of(twin.bytes), quote, text, quote,
                        args_flag(&cli->args, "literal") ? ", without --literal" : "");
}

enum cli_exit doc_fail_missing(struct cli *cli, struct lc_doc_key key, struct lc_snapshot snapshot,
                               const char *hint) {
    if (hint == NULL) { hint = doc_find_twin(cli, key, snapshot); }
    return cli_fail_text(cli, STATUS_NOT_FOUND,
                         arena_format("collection \"%.100s\" has no document %.200s",
                                      args_operand(&cli->args, 1), doc_key_text(key)),
                         hint != NULL ? hint : "lightcone doc find lists the existing documents");
}

// --- Printing

void doc_print(struct cli *cli, struct slice json) {
    struct buf *text = doc_buffer();
    if (!document_is_object(json)) {
        cli_warn(cli, "warning: the stored value is not a JSON object");
        cli_add_field(cli, text, json, '\n');
        text->size--;
    } else if (cli->out_terminal) {
        document_add_indented(text, json);
    } else {
        (cli->escapes ? document_add_safely : document_add_line)(text, json);
    }
    text_add_string(text, "\n");
    (void)fwrite(text->data, 1, text->size, cli->out);
}

struct buf *doc_json_open(struct cli *cli, struct lc_doc_key key) {
    json_t *members = json_object();
    cli_json_string(members, "keyspace", args_operand(&cli->args, 0));
    cli_json_string(members, "collection", args_operand(&cli->args, 1));
    struct buf *object = doc_buffer();
    change_json_dump(object, members, JSON_COMPACT);
    object->size--;
    if (key.form != 0) { document_add_key_member(object, key.bytes); }
    return object;
}

void doc_json_print(struct cli *cli, struct buf *object, json_t *members) {
    change_json_close(object, members);
    struct buf *text = doc_buffer();
    document_add_indented(text, buf_slice(object));
    (void)fprintf(cli->out, "%s\n", text_string(text));
}
