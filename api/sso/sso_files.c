// SPDX-License-Identifier: Apache-2.0
// Files are compared by their contents, which works however they are replaced. Each one falls back
// to its own last valid contents, so one broken file does not delay the rotation of another.
#include "api/sso/sso_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/loop/clock.h"
#include "dataplane/obs/log.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { BLOCK_SIZE = 4096 };
#define WARN_INTERVAL_NS UINT64_C(600000000000)

static void file_deinit(struct sso_file *self) {
    mem_free(self->path);
    bytes_unref(self->valid);
    *self = (struct sso_file){0};
}

static enum status read_all(int fd, struct buf *out, struct err *err) {
    uint8_t block[BLOCK_SIZE];
    for (;;) {
        const ssize_t size = read(fd, block, sizeof(block));
        if (size == 0) { return STATUS_OK; }
        if (size < 0) { return err_set(err, STATUS_IO, "%s", strerrordesc_np(errno)); }
        if (buf_append(out, slice_make(block, (size_t)size)) != STATUS_OK) {
            return err_set(err, STATUS_INVALID_ARGUMENT, "it has more than %d bytes",
                           SSO_FILE_SIZE_MAX);
        }
    }
}

// Returns NULL if the file has its last valid contents, or after setting the error.
static struct bytes *read_changed(const struct sso_file *self, struct err *err) {
    const int fd = open(self->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        (void)err_set(err, STATUS_IO, "%s", strerrordesc_np(errno));
        return NULL;
    }
    struct buf text;
    buf_init(&text, SSO_FILE_SIZE_MAX);
    const bool has_changed =
        read_all(fd, &text, err) == STATUS_OK &&
        (self->valid == NULL || !slice_equal(buf_slice(&text), bytes_slice(self->valid)));
    struct bytes *contents = has_changed ? bytes_copy(buf_slice(&text)) : NULL;
    buf_deinit(&text);
    (void)close(fd);
    return contents;
}

static void report(struct sso_file *self, const struct err *problem) {
    const uint64_t now_ns = loop_monotonic_ns();
    if (problem->status != STATUS_OK &&
        (now_ns >= self->warn_ns || strcmp(problem->message, self->problem.message) != 0)) {
        self->warn_ns = now_ns + WARN_INTERVAL_NS;
        LOG_WARN("sso.reload.refused", LOG_STR("file", self->path),
                 LOG_STR("reason", problem->message));
    }
    self->problem = *problem;
}

static void keep(struct sso_file *self, struct bytes *contents) {
    bytes_unref(self->valid);
    self->valid = bytes_ref(contents);
}

static void log_keys(const char *path, const struct jose_keys *keys) {
    LOG_INFO("sso.keys.loaded", LOG_STR("file", path), LOG_U64("keys", keys->count),
             LOG_U64("skipped", keys->skipped_count));
    if (keys->count == 0) {
        LOG_WARN("sso.keys.none", LOG_STR("file", path));
    } else if (keys->count == JOSE_KEYS_MAX && keys->skipped_count > 0) {
        LOG_WARN("sso.keys.limit", LOG_STR("file", path));
    }
}

// Returns NULL unless the file has new, valid keys.
static struct jose_keys *reload_keys(struct sso_file *file) {
    struct err err = {0};
    struct jose_keys *keys = NULL;
    struct bytes *contents = read_changed(file, &err);
    if (contents != NULL && jose_keys_parse(bytes_slice(contents), &keys, &err) == STATUS_OK) {
        keep(file, contents);
        log_keys(file->path, keys);
    }
    bytes_unref(contents);
    report(file, &err);
    return keys;
}

// Returns NULL unless the file has new, valid providers.
static struct sso_providers *reload_providers(struct sso_file *file, struct err *err) {
    struct sso_providers *list = NULL;
    struct bytes *contents = read_changed(file, err);
    if (contents != NULL && sso_providers_parse(bytes_slice(contents), &list, err) == STATUS_OK) {
        keep(file, contents);
        LOG_INFO("sso.providers.loaded", LOG_STR("file", file->path),
                 LOG_U64("count", list->count));
    }
    bytes_unref(contents);
    return list;
}

// A relative path starts at the directory of the providers' file.
static char *key_path(const struct sso *self, const char *name) {
    const char *base = self->file.path;
    const char *slash = strrchr(base, '/');
    const size_t base_size = name[0] != '/' && slash != NULL ? (size_t)(slash - base) + 1 : 0;
    const size_t size = base_size + strlen(name) + 1;
    char *path = mem_alloc(size);
    (void)snprintf(path, size, "%.*s%s", (int)base_size, base, name);
    return path;
}

// Gives each new provider the last valid keys of its file, if that file was in use before.
static void inherit_keys(struct sso *self, struct sso_providers *list) {
    struct sso_file files[SSO_PROVIDERS_MAX] = {0};
    const uint32_t old_count = self->providers != NULL ? self->providers->count : 0;
    for (uint32_t i = 0; i < list->count; i++) {
        char *path = key_path(self, list->items[i].jwks_file);
        uint32_t old = 0;
        while (old < old_count && strcmp(path, self->key_files[old].path) != 0) {
            old++;
        }
        if (old < old_count) {
            files[i] = self->key_files[old];
            (void)bytes_ref(files[i].valid);
            list->items[i].keys = jose_keys_ref(self->providers->items[old].keys);
        }
        files[i].path = path;
    }
    for (uint32_t i = 0; i < SSO_PROVIDERS_MAX; i++) {
        file_deinit(&self->key_files[i]);
        self->key_files[i] = files[i];
    }
}

static void publish(struct sso *self, struct sso_providers *list) {
    (void)pthread_mutex_lock(&self->mu);
    struct sso_providers *before = self->providers;
    self->providers = list;
    self->generation++;
    (void)pthread_mutex_unlock(&self->mu);
    sso_providers_unref(before);
}

// Takes a new list of providers, or NULL to keep the current ones.
static void refresh(struct sso *self, struct sso_providers *list) {
    if (list != NULL) { inherit_keys(self, list); }
    const uint32_t count = list != NULL ? list->count : self->providers->count;
    for (uint32_t i = 0; i < count; i++) {
        struct jose_keys *keys = reload_keys(&self->key_files[i]);
        if (keys == NULL) { continue; }
        if (list == NULL) {  // Other threads read the current list, so this makes a copy.
            const enum status st = sso_providers_parse(bytes_slice(self->file.valid), &list, NULL);
            ASSERT(st == STATUS_OK);
            inherit_keys(self, list);
        }
        jose_keys_unref(list->items[i].keys);
        list->items[i].keys = keys;
    }
    if (list != NULL) { publish(self, list); }
}

void sso_reload(struct sso *self) {
    struct err err = {0};
    struct sso_providers *list = reload_providers(&self->file, &err);
    report(&self->file, &err);
    refresh(self, list);
}

enum status sso_files_status(const struct sso *self) {
    enum status st = self->file.problem.status;
    for (uint32_t i = 0; i < self->providers->count && st == STATUS_OK; i++) {
        st = self->key_files[i].problem.status;
    }
    return st;
}

enum status sso_create(const char *path, struct sso **out, struct err *err) {
    struct sso *self = mem_alloc(sizeof(*self));
    const int error = pthread_mutex_init(&self->mu, NULL);
    ASSERT(error == 0);
    self->seed = loop_entropy();
    self->file.path = mem_strdup(path);
    struct err problem = {0};
    struct sso_providers *list = reload_providers(&self->file, &problem);
    if (list == NULL) {
        sso_destroy(self);
        return err_set(err, problem.status, "sso.file: %.80s: %s", path, problem.message);
    }
    refresh(self, list);
    *out = self;
    return STATUS_OK;
}

void sso_destroy(struct sso *self) {
    if (self == NULL) { return; }
    sso__cache_clear(self);
    sso_providers_unref(self->providers);
    file_deinit(&self->file);
    for (uint32_t i = 0; i < SSO_PROVIDERS_MAX; i++) {
        file_deinit(&self->key_files[i]);
    }
    (void)pthread_mutex_destroy(&self->mu);
    mem_free(self);
}
