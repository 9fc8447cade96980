// SPDX-License-Identifier: Apache-2.0
// Builds the mutation of `doc insert`, `put`, `update` or `delete` from the command line.
#include "api/cli/doc/doc.h"
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/document.h"
#include "api/toolkit/base/json_text.h"
#include "api/toolkit/formats/input.h"
#include "api/toolkit/session/lifetime.h"
#include "api/toolkit/session/read_options.h"
#include "dataplane/codec/json_scan.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

// Indentation may make a file much larger than the 1 MiB that a document can have.
enum { FILE_SIZE_MAX = 16 << 20 };

// --- The document or the patch

static enum status read_file(struct cli *cli, const char *path, struct buf *out, struct err *err) {
    const bool is_stdin = strcmp(path, "-") == 0;
    FILE *file = is_stdin ? cli->in : fopen(path, "re");
    if (file == NULL) { return err_set(err, STATUS_IO, "%s", strerror(errno)); }
    struct input input;
    input_init(&input, file, FILE_SIZE_MAX);
    while (input_more(&input)) {}
    text_add(out, input_view(&input));
    enum status st = input_status(&input, err);
    if (st == STATUS_RESOURCE_EXHAUSTED) {
        st = err_set(err, STATUS_INVALID_ARGUMENT, "a document must be at most 1 MiB");
    }
    input_deinit(&input);
    if (!is_stdin) { (void)fclose(file); }
    return st;
}

// Leaves `out` empty if the line has neither the operand nor --file.
static enum cli_exit read_json(struct cli *cli, const char *name, struct slice *out) {
    const char *text = args_operand(&cli->args, 3);
    const char *path = args_text(&cli->args, "file");
    if (text != NULL && path != NULL) {
        return cli_usage(cli, "specify either %s or --file", name);
    }
    if (text != NULL && strcmp(text, "-") == 0) { path = text; }
    if (text == NULL && path == NULL) { return CLI_OK; }
    struct buf *given = doc_buffer();
    struct err err = {0};
    if (path == NULL) { text_add_string(given, text); }
    if ((path != NULL && read_file(cli, path, given, &err) != STATUS_OK) ||
        document_check(buf_slice(given), &err) != STATUS_OK) {
        err_wrap(&err, "%.100s", path != NULL ? path : name);
        return path != NULL ? cli_fail_err(cli, &err, NULL) : cli_usage(cli, "%s", err.message);
    }
    struct buf *compact = doc_buffer();
    document_add_compact(compact, buf_slice(given));
    *out = buf_slice(compact);
    return CLI_OK;
}

// --- Fields

struct fields {
    struct lc_doc_field *items;
    uint32_t count;
};

static bool is_path(const char *path) {
    return path[0] != '\0' && path[0] != '.' && path[strlen(path) - 1] != '.' &&
           strstr(path, "..") == NULL;
}

// A value that is not JSON is a string, unless it was clearly meant to be JSON.
static enum cli_exit read_value(struct cli *cli, const char *option, const char *text,
                                struct slice *out) {
    struct buf *json = doc_buffer();
    const struct slice value = json_scan_value(slice_from_string(text));
    if (strcmp(option, "add") == 0 && json_kind_of(value) != JSON_KIND_NUMBER) {
        return cli_usage(cli, "--add: \"%.40s\" is not a number", text);
    }
    if (value.size > 0) {
        document_add_compact(json, value);
    } else if (text[0] == '{' || text[0] == '[' || text[0] == '"') {
        return cli_usage(cli, "--%s: %.40s is not valid JSON; write a string in JSON quotes",
                         option, text);
    } else {
        json_text_quote(json, slice_from_string(text));
    }
    *out = buf_slice(json);
    return CLI_OK;
}

// Appends each PATH=VALUE of a repeated option. --unset has only paths.
static enum cli_exit read_fields(struct cli *cli, const char *option, struct fields *out) {
    const bool has_values = strcmp(option, "unset") != 0;
    if (out->items == NULL) {
        out->items = arena_alloc(cli->args.value_count, sizeof(*out->items));
    }
    const char *text = NULL;
    for (size_t i = 0; (text = args_list(&cli->args, option, i)) != NULL; i++) {
        const size_t size = has_values ? strcspn(text, "=") : strlen(text);
        struct lc_doc_field *field = &out->items[out->count++];
        *field =
            (struct lc_doc_field){arena_format("%.*s", (int)size, text), SLICE_LITERAL("null")};
        if (!utf8_is_valid(slice_from_string(text)) || !is_path(field->path) ||
            (has_values && text[size] != '=')) {
            return cli_usage(cli, "--%s: expected %s, not \"%.40s\"", option,
                             has_values ? "PATH=VALUE" : "a path such as address.city", text);
        }
        if (strcmp(option, "add") == 0 && text[size + 1] == '+') { text++; }
        if (has_values && read_value(cli, option, text + size + 1, &field->json) != CLI_OK) {
            return CLI_USAGE;
        }
    }
    return CLI_OK;
}

static int by_path(const void *left, const void *right) {
    return strcmp(((const struct lc_doc_field *)left)->path,
                  ((const struct lc_doc_field *)right)->path);
}

// Makes a merge patch of --set and --unset.
static enum cli_exit build_patch(struct cli *cli, struct fields changes, struct slice *out) {
    qsort(changes.items, changes.count, sizeof(*changes.items), by_path);
    struct document_builder builder = {.out = doc_buffer()};
    for (uint32_t i = 0; i < changes.count; i++) {
        const struct slice path = slice_from_string(changes.items[i].path);
        for (uint32_t k = 0; k < i; k++) {
            if (!document_paths_overlap(path, slice_from_string(changes.items[k].path))) {
                continue;
            }
            return cli_usage(cli, "--set and --unset change %.60s twice", changes.items[i].path);
        }
        document_builder_member(&builder, path, true);
        text_add(builder.out, changes.items[i].json);
    }
    document_builder_finish(&builder);
    *out = buf_slice(builder.out);
    return CLI_OK;
}

static enum cli_exit read_update(struct cli *cli, struct lc_doc_mutation *out) {
    struct fields changes = {0};
    struct fields adds = {0};
    enum cli_exit exit = read_fields(cli, "set", &changes);
    if (exit == CLI_OK) { exit = read_fields(cli, "unset", &changes); }
    if (exit == CLI_OK) { exit = read_fields(cli, "add", &adds); }
    if (exit == CLI_OK) { exit = read_json(cli, "PATCH", &out->json); }
    if (exit != CLI_OK) { return exit; }
    out->adds = adds.items;
    out->add_count = adds.count;
    out->returns_document = true;
    if (changes.count > 0) {
        return out->json.size > 0 ? cli_usage(cli, "a patch cannot be used with --set or --unset")
                                  : build_patch(cli, changes, &out->json);
    }
    return out->json.size > 0 || adds.count > 0 || out->expiry != 0
               ? CLI_OK
               : cli_usage(cli, "specify a change: PATCH, --file, --set, --unset, --add or --ttl");
}

// --- The rest

static enum cli_exit read_conditions(struct cli *cli, struct lc_doc_mutation *out) {
    struct fields conditions = {0};
    enum cli_exit exit = read_fields(cli, "if", &conditions);
    out->if_fields = conditions.items;
    out->if_field_count = conditions.count;
    if (exit == CLI_OK) { exit = read_options_timestamp(cli, "if-version", &out->if_version); }
    // To the node, 0 means no condition.
    if (exit == CLI_OK && out->if_version == 0 && args_has(&cli->args, "if-version")) {
        return cli_usage(cli, "--if-version: 0 is not a version; `doc insert` creates a document");
    }
    return exit;
}

static enum cli_exit read_expiry(struct cli *cli, struct lc_doc_mutation *out) {
    struct lifetime lifetime;
    const enum cli_exit exit = lifetime_take(cli, &lifetime);
    if (exit != CLI_OK || lifetime.kind == LIFETIME_DEFAULT) { return exit; }
    out->expiry = lifetime.kind == LIFETIME_FOR ? LC_DOC_TTL_MS : LC_DOC_EXPIRES_AT;
    out->expiry_value = lifetime.amount;
    return CLI_OK;
}

enum cli_exit doc_read_mutation(struct cli *cli, enum lc_doc_action action,
                                struct lc_doc_mutation *out) {
    *out = (struct lc_doc_mutation){action, .collection = args_operand(&cli->args, 1)};
    enum cli_exit exit = doc_read_key(cli, args_operand(&cli->args, 2), &out->key);
    if (exit == CLI_OK && action != LC_DOC_INSERT) { exit = read_conditions(cli, out); }
    if (exit != CLI_OK) { return exit; }
    if (action == LC_DOC_DELETE) {
        out->missing_ok = args_flag(&cli->args, "missing-ok");
        return CLI_OK;
    }
    exit = read_expiry(cli, out);
    if (exit != CLI_OK) { return exit; }
    if (action == LC_DOC_UPDATE) { return read_update(cli, out); }
    exit = read_json(cli, "DOCUMENT", &out->json);
    return exit != CLI_OK || out->json.size > 0
               ? exit
               : cli_usage(cli, "specify DOCUMENT, --file FILE, or - for standard input");
}
