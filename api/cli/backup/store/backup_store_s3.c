// SPDX-License-Identifier: Apache-2.0
// A file is collected in memory and sent in one PUT, which S3 applies atomically.
#include "api/cli/backup/store/backup_store.h"
#include "api/cli/backup/store/s3_client.h"
#include "api/cli/backup/store/s3_xml.h"
#include "api/cli/base/text.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <string.h>

#define UNRESERVED "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~"

enum { OBJECT_SIZE_MAX = 128000000 };

struct bucket {
    struct backup_store store;  // first
    struct s3_config config;
    struct s3_client *client;
    struct buf name;     // with a slash before it
    struct buf prefix;   // empty, or with a slash after it
    struct buf target;   // of the current request
    struct buf writing;  // the target of `body`
    struct buf body;
};

static void add_escaped(struct buf *out, const char *text, const char *plain) {
    for (; *text != '\0'; text++) {
        text_addf(out, strchr(plain, *text) != NULL ? "%c" : "%%%02X", (unsigned char)*text);
    }
}

static const char *object_target(struct bucket *self, struct backup_path path, struct buf *out) {
    const char *parts[] = {
        text_string(&self->name), "/", text_string(&self->prefix), path.folder, "/", path.file};
    buf_reset(out);
    for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++) {
        add_escaped(out, parts[i], UNRESERVED "/");
    }
    return text_string(out);
}

static const char *page_target(struct bucket *self, const char *folder, const char *token) {
    struct buf *out = &self->target;
    buf_reset(out);
    text_add(out, buf_slice(&self->name));
    text_add_string(out, "?");
    if (token[0] != '\0') {
        text_add_string(out, "continuation-token=");
        add_escaped(out, token, UNRESERVED);
        text_add_string(out, "&");
    }
    text_addf(out,
              "delimiter=%%2F&list-type=2&max-keys=%" PRIu64 "&prefix=", self->config.page_size);
    add_escaped(out, text_string(&self->prefix), UNRESERVED);
    add_escaped(out, folder, UNRESERVED);
    text_add_string(out, folder[0] != '\0' ? "%2F" : "");
    return text_string(out);
}

static enum status begin(struct backup_store *store, struct backup_path path, struct err *err) {
    struct bucket *self = (struct bucket *)store;
    (void)err;
    (void)object_target(self, path, &self->writing);
    return STATUS_OK;
}

static enum status append(struct backup_store *store, struct slice bytes, struct err *err) {
    const enum status st = buf_append(&((struct bucket *)store)->body, bytes);
    return st == STATUS_OK ? st : err_set(err, st, "out of memory: lower --object-size");
}

static enum status commit(struct backup_store *store, struct err *err) {
    struct bucket *self = (struct bucket *)store;
    const struct s3_request request = {
        .method = "PUT", .target = text_string(&self->writing), .body = buf_slice(&self->body)};
    struct slice response;
    const enum status st = s3_client_call(self->client, &request, &response, err);
    buf_reset(&self->body);
    return st;
}

static void abort_file(struct backup_store *store) {
    buf_reset(&((struct bucket *)store)->body);
}

static enum status get(struct backup_store *store, struct backup_path path,
                       struct backup_range range, struct buf *out, struct err *err) {
    struct bucket *self = (struct bucket *)store;
    const struct s3_request request = {.method = "GET",
                                       .target = object_target(self, path, &self->target),
                                       .offset = range.offset,
                                       .size = range.size};
    struct slice response;
    const enum status st = s3_client_call(self->client, &request, &response, err);
    if (st == STATUS_OK) { text_add(out, response); }
    return st;
}

static enum status list(struct backup_store *store, const char *folder, json_t *names,
                        struct err *err) {
    struct bucket *self = (struct bucket *)store;
    json_t *seen = json_object();  // tokens, in case the server goes in circles
    struct buf token;
    enum status st = STATUS_OK;
    buf_init(&token, TEXT_BUF_MAX);
    do {
        const struct s3_request request = {
            .method = "GET", .target = page_target(self, folder, text_string(&token))};
        struct slice page;
        st = s3_client_call(self->client, &request, &page, err);
        if (st == STATUS_OK && (s3_xml_listing(page, names, &token) != STATUS_OK ||
                                json_object_get(seen, text_string(&token)) != NULL)) {
            st = err_set(err, STATUS_IO,
                         "the response is not a valid S3 listing: check AWS_ENDPOINT_URL");
        }
        (void)json_object_set_new(seen, text_string(&token), json_true());
    } while (st == STATUS_OK && token.size > 0);
    buf_deinit(&token);
    json_decref(seen);
    return st;
}

static enum status remove_file(struct backup_store *store, struct backup_path path,
                               struct err *err) {
    struct bucket *self = (struct bucket *)store;
    if (path.file[0] == '\0') { return STATUS_OK; }
    const struct s3_request request = {.method = "DELETE",
                                       .target = object_target(self, path, &self->target)};
    struct slice response;
    const enum status st = s3_client_call(self->client, &request, &response, err);
    return st == STATUS_NOT_FOUND ? STATUS_OK : st;
}

static void close_store(struct backup_store *store) {
    struct bucket *self = (struct bucket *)store;
    if (self->client != NULL) { s3_client_destroy(self->client); }
    s3_config_deinit(&self->config);
    buf_deinit(&self->name);
    buf_deinit(&self->prefix);
    buf_deinit(&self->target);
    buf_deinit(&self->writing);
    buf_deinit(&self->body);
    mem_free(self);
}

// Other tools take credentials in the URL's query. They must not end up in the names of objects.
static enum status parse_location(struct bucket *self, const char *at, struct err *err) {
    size_t size = strcspn(at, "/");
    bool valid =
        size > 0 && at[0] != '.' && strspn(at, UNRESERVED) == size && strchr(at, '?') == NULL;
    text_add_string(&self->name, "/");
    text_add(&self->name, slice_make(at, size));
    for (at += size; valid && *at != '\0'; at += size) {
        size = strcspn(++at, "/");
        if (size == 0) { continue; }
        valid = strspn(at, ".") != size;
        text_add(&self->prefix, slice_make(at, size));
        text_add_string(&self->prefix, "/");
    }
    if (valid) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "expected s3://BUCKET/PREFIX, without credentials, port, query or \"..\"");
}

enum status backup_store_s3(const char *location, const char *config, struct backup_store **out,
                            struct err *err) {
    struct bucket *self = mem_alloc(sizeof(*self));
    self->store = (struct backup_store){.begin = begin,
                                        .append = append,
                                        .commit = commit,
                                        .abort = abort_file,
                                        .get = get,
                                        .list = list,
                                        .remove = remove_file,
                                        .close = close_store,
                                        .object_size_max = OBJECT_SIZE_MAX};
    buf_init(&self->name, TEXT_BUF_MAX);
    buf_init(&self->prefix, TEXT_BUF_MAX);
    buf_init(&self->target, TEXT_BUF_MAX);
    buf_init(&self->writing, TEXT_BUF_MAX);
    buf_init(&self->body, TEXT_BUF_MAX);
    enum status st = parse_location(self, location, err);
    if (st == STATUS_OK) { st = s3_config_read(config, &self->config, err); }
    if (st != STATUS_OK) {
        close_store(&self->store);
        return st;
    }
    self->client = s3_client_create(&self->config);
    *out = &self->store;
    return STATUS_OK;
}
