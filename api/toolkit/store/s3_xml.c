// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/text.h"
#include "api/toolkit/store/s3_internal.h"
#include "dataplane/base/assert.h"

#include <expat.h>

#include <ctype.h>
#include <string.h>

// Gets an element's path, such as /Error/Code, and its text.
typedef void (*element_fn)(void *ctx, const char *path, const char *text);

struct walk {
    XML_Parser parser;
    struct buf path;
    struct buf text;
    element_fn visit;
    void *ctx;
};

static void on_start(void *ctx, const char *name, const char **attributes) {
    struct walk *self = ctx;
    (void)attributes;
    text_add_string(&self->path, "/");
    text_add_string(&self->path, name);
    buf_reset(&self->text);
}

static void on_text(void *ctx, const char *text, int size) {
    text_add(&((struct walk *)ctx)->text, slice_make(text, (size_t)size));
}

static void on_end(void *ctx, const char *name) {
    struct walk *self = ctx;
    const size_t parent_size = self->path.size - strlen(name) - 1;
    self->visit(self->ctx, text_string(&self->path), text_string(&self->text));
    buf_reset(&self->text);
    buf_reset(&self->path);
    buf_filled(&self->path, parent_size);
}

// S3 sends no DTD, and its entities could expand to any size.
static void on_doctype(void *ctx) {
    (void)XML_StopParser(((struct walk *)ctx)->parser, XML_FALSE);
}

static enum status walk(struct slice xml, element_fn visit, void *ctx) {
    struct walk self = {.parser = XML_ParserCreate(NULL), .visit = visit, .ctx = ctx};
    if (self.parser == NULL) { FATAL("out of memory"); }
    buf_init(&self.path, TEXT_BUF_MAX);
    buf_init(&self.text, TEXT_BUF_MAX);
    XML_SetUserData(self.parser, &self);
    XML_SetElementHandler(self.parser, on_start, on_end);
    XML_SetCharacterDataHandler(self.parser, on_text);
    XML_SetEndDoctypeDeclHandler(self.parser, on_doctype);
    const enum XML_Status result = XML_Parse(self.parser, (const char *)xml.data, (int)xml.size, 1);
    XML_ParserFree(self.parser);
    buf_deinit(&self.path);
    buf_deinit(&self.text);
    return result == XML_STATUS_OK ? STATUS_OK : STATUS_CORRUPT;
}

struct page {
    json_t *names;
    struct buf *token;
    bool last;
};

static void add_name(json_t *names, const char *key, bool folder) {
    size_t end = strlen(key);
    if (folder && end > 0 && key[end - 1] == '/') { end--; }
    const char *slash = memrchr(key, '/', end);
    const char *name = slash != NULL ? slash + 1 : key;
    const size_t size = (size_t)(key + end - name);
    if (size > 0 && !json_is_true(json_object_getn(names, name, size))) {
        (void)json_object_setn_new(names, name, size, json_boolean(folder));
    }
}

static void visit_listing(void *ctx, const char *path, const char *text) {
    struct page *page = ctx;
    if (strcmp(path, "/ListBucketResult/Contents/Key") == 0) {
        add_name(page->names, text, false);
    } else if (strcmp(path, "/ListBucketResult/CommonPrefixes/Prefix") == 0) {
        add_name(page->names, text, true);
    } else if (strcmp(path, "/ListBucketResult/NextContinuationToken") == 0) {
        text_add_string(page->token, text);
    } else if (strcmp(path, "/ListBucketResult/IsTruncated") == 0) {
        page->last = strcmp(text, "false") == 0;
    }
}

enum status s3_xml_listing(struct slice xml, json_t *names, struct buf *token) {
    struct page page = {.names = names, .token = token};
    buf_reset(token);
    const enum status st = walk(xml, visit_listing, &page);
    if (page.last) { buf_reset(token); }
    return page.last || token->size > 0 ? st : STATUS_CORRUPT;
}

void s3_xml_add_key(struct buf *out, const char *key) {
    for (; *key != '\0'; key++) {
        const unsigned char byte = (unsigned char)*key;
        text_addf(out, byte <= ' ' || strchr("&<>", byte) != NULL ? "&#%d;" : "%c", byte);
    }
}

struct deletion {
    bool is_complete;
    bool has_error;
};

static void visit_deletion(void *ctx, const char *path, const char *text) {
    struct deletion *result = ctx;
    (void)text;
    result->is_complete |= strcmp(path, "/DeleteResult") == 0;
    result->has_error |= strcmp(path, "/DeleteResult/Error") == 0;
}

bool s3_xml_deleted_all(struct slice xml) {
    struct deletion result = {0};
    return walk(xml, visit_deletion, &result) == STATUS_OK && result.is_complete &&
           !result.has_error;
}

static void visit_error(void *ctx, const char *path, const char *text) {
    int size = 0;
    if (strcmp(path, "/Error/Code") != 0) { return; }
    while (isalnum((unsigned char)text[size])) {
        size++;
    }
    (void)snprintf(ctx, S3_CODE_SIZE, "%.*s", size, text);
}

void s3_xml_error(struct slice xml, char out[S3_CODE_SIZE]) {
    out[0] = '\0';
    (void)walk(xml, visit_error, out);
}

static void copy_region(const char *text, char *out) {
    (void)snprintf(out, S3_CODE_SIZE, "%.*s",
                   (int)strspn(text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
                                     "0123456789-_"),
                   text);
}

static void visit_region(void *ctx, const char *path, const char *text) {
    if (strcmp(path, "/Error/Region") == 0) { copy_region(text, ctx); }
}

void s3_xml_region(struct slice xml, const char *fallback, char out[S3_CODE_SIZE]) {
    copy_region(fallback, out);
    (void)walk(xml, visit_region, out);
}
