// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/store/store.h"

#include <string.h>
#include <strings.h>

// Path libraries turn s3://bucket into s3:/bucket, which must not become a directory either.
static bool is_url(const char *location) {
    const char *end = location + strcspn(location, ":/");
    return strncmp(end, "://", 3) == 0 || strncasecmp(location, "s3:", 3) == 0;
}

enum status store_open(const struct args *args, const char *location, bool create,
                       struct store **out, struct err *err) {
    const char *key_file = args_text(args, "key-file");
    const char *config = args_text(args, "s3-config");
    struct store_key key = {0};
    enum status st = key_file != NULL ? store_key_read(key_file, &key, err) : STATUS_OK;
    if (st != STATUS_OK) {
        err_wrap(err, "--key-file");
    } else if (strncasecmp(location, "s3://", 5) == 0) {
        st = store_s3(location + 5, config, out, err);
    } else if (is_url(location)) {
        st = err_set(err, STATUS_INVALID_ARGUMENT,
                     "unsupported URL: expected a directory or s3://BUCKET/PREFIX");
    } else if (config != NULL) {
        st = err_set(err, STATUS_INVALID_ARGUMENT, "--s3-config requires s3://BUCKET/PREFIX");
    } else {
        st = store_directory(location, create, out, err);
    }
    if (st == STATUS_OK) { (*out)->key = key; }
    return st;
}

enum status store_put(struct store *self, struct store_path path, struct slice bytes,
                      struct err *err) {
    enum status st = self->begin(self, path, err);
    if (st != STATUS_OK) { return st; }
    if (bytes.size > 0) { st = self->append(self, bytes, err); }
    if (st == STATUS_OK) { return self->commit(self, err); }
    self->abort(self);
    return st;
}

enum status store_remove_if(struct store *self, const char *folder, json_t *names,
                            struct store_filter filter, struct err *err) {
    json_t *files = json_array();
    for (void *it = json_object_iter(names); it != NULL; it = json_object_iter_next(names, it)) {
        const char *name = json_object_iter_key(it);
        if (filter.matches(filter.ctx, name)) {
            (void)json_array_append_new(files, json_string_nocheck(name));
        }
    }
    const enum status st =
        json_array_size(files) > 0 ? self->remove_many(self, folder, files, err) : STATUS_OK;
    json_decref(files);
    return st;
}

enum status store_has(struct store *self, struct store_path path, bool *out, struct err *err) {
    json_t *names = json_object();
    const enum status st = self->list(self, path.folder, names, err);
    *out = json_object_get(names, path.file) != NULL;
    json_decref(names);
    return st;
}

bool store_prefetch(struct store *self, struct store_path path, struct store_range range) {
    return self->prefetch != NULL && self->prefetch(self, path, range);
}

void store_cancel_prefetches(struct store *self, const char *folder) {
    if (self->cancel_prefetches != NULL) { self->cancel_prefetches(self, folder); }
}
