// SPDX-License-Identifier: Apache-2.0
// The files are stamped before they are read: one that changes meanwhile is read again next time.
#include "api/client/client_internal.h"
#include "api/client/link.h"
#include "api/rpc/core_init.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/text_trim.h"

#include <grpc/grpc_security.h>
#include <openssl/crypto.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

static const char LC_PREFER[] = "prefer:";
static const char LC_FILE[] = "file:";
static const uint64_t LC_TOKEN_READ_NS = UINT64_C(1000000000);

static const char *lc_given_or(const char *given, const char *variable) {
    const char *text = given != NULL ? given : secure_getenv(variable);
    return text != NULL ? text : "";
}

static void lc_stamp_files(const char *dir, struct lc_stamp out[LC_FILE_COUNT]) {
    static const char *const names[LC_FILE_COUNT] = {
        "ca.crt", "client.crt", "client.key", "node.crt", "node.key", "tls.crt", "tls.key"};
    for (uint32_t i = 0; i < LC_FILE_COUNT; i++) {
        char path[PATH_MAX + 16];
        struct stat file;
        (void)snprintf(path, sizeof(path), "%s/%s", dir, names[i]);
        if (stat(path, &file) != 0) { memset(&file, 0, sizeof(file)); }
        out[i] = (struct lc_stamp){file.st_ino, file.st_size,
                                   file.st_ctim.tv_sec * 1000000000 + file.st_ctim.tv_nsec};
    }
}

// A token takes precedence over tls.crt, whose secret may be mounted only for its ca.crt.
static enum tls_kind lc_kind(const struct lc_credentials *self) {
    return self->has_token ? TLS_NONE : TLS_USER;
}

// Returns a path that holds when the program changes its directory. Links stay as they are, since
// swapping one is a way to exchange all files at once.
static enum status lc_make_absolute(const char *what, const char *path, char out[PATH_MAX],
                                    struct err *err) {
    char here[PATH_MAX] = "";
    if (path[0] != '/' && getcwd(here, sizeof(here)) == NULL) {
        return err_set(err, STATUS_IO, "cannot get the current directory: %s", strerror(errno));
    }
    const int size = snprintf(out, PATH_MAX, "%s%s%s", here, path[0] == '/' ? "" : "/", path);
    if (size >= 0 && size < PATH_MAX) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT, "%s: the path is too long", what);
}

static enum status lc_take_dir(struct lc_credentials *self, const char *dir, struct err *err) {
    if (dir[0] == '\0') {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "certificates: expected a directory after prefer:");
    }
    const enum status st = lc_make_absolute("certificates", dir, self->dir, err);
    if (st != STATUS_OK) { return st; }
    lc_stamp_files(self->dir, self->stamps);
    return tls_set_load(dir, lc_kind(self), time(NULL), &self->set, err);
}

// --- The token, which no error quotes ---

static bool lc_is_token(struct slice text) {
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] <= ' ' || text.data[i] > '~') { return false; }
    }
    return text.size <= LC_TOKEN_SIZE_MAX;
}

static void lc_drop_token(struct lc_credentials *self) {
    if (self->bearer != NULL) { grpc_call_credentials_release(self->bearer); }
    if (self->token != NULL) { OPENSSL_cleanse(self->token, strlen(self->token)); }
    mem_free(self->token);
    self->bearer = NULL;
    self->token = NULL;
}

static void lc_set_token(struct lc_credentials *self, struct slice token) {
    if (self->token != NULL && slice_equal(slice_from_string(self->token), token)) { return; }
    lc_drop_token(self);
    self->token = memcpy(mem_alloc(token.size + 1), token.data, token.size);
    self->renewals++;
}

static enum status lc_read_token(struct lc_credentials *self, struct err *err) {
    self->token_read_ns = lc__now_ns();
    FILE *file = fopen(self->token_file, "re");
    if (file == NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "%s: %s", self->token_file, strerror(errno));
    }
    uint8_t *contents = mem_alloc(LC_TOKEN_SIZE_MAX + 1);
    const size_t size = fread(contents, 1, LC_TOKEN_SIZE_MAX + 1, file);
    const struct slice token = text_trim(slice_make(contents, size));
    const bool is_valid =
        ferror(file) == 0 && size <= LC_TOKEN_SIZE_MAX && token.size > 0 && lc_is_token(token);
    if (is_valid) { lc_set_token(self, token); }
    OPENSSL_cleanse(contents, size);
    mem_free(contents);
    (void)fclose(file);
    if (is_valid) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT, "%s must contain one token, in at most %d bytes",
                   self->token_file, LC_TOKEN_SIZE_MAX);
}

// It may be in quotes, or follow "Bearer".
static bool lc_contains_token(const char *text) {
    for (const char *at = strstr(text, "lc_"); at != NULL; at = strstr(at + 1, "lc_")) {
        if (at[3] >= '0' && at[3] <= '9') { return true; }
    }
    return strstr(text, "eyJ") != NULL;
}

static enum status lc_take_token_file(struct lc_credentials *self, const char *path,
                                      struct err *err) {
    if (lc_contains_token(path) && access(path, F_OK) != 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "token file: expected the path of a file, but got what looks like a token");
    }
    char absolute[PATH_MAX];
    const enum status st = lc_make_absolute("token file", path, absolute, err);
    if (st != STATUS_OK) { return st; }
    self->has_token = true;
    self->token_file = mem_strdup(absolute);
    return lc_read_token(self, err);
}

static enum status lc_take_token(struct lc_credentials *self, const char *given, struct err *err) {
    const char *token = lc_given_or(given, "LIGHTCONE_TOKEN");
    if (given != NULL && strncmp(given, LC_FILE, strlen(LC_FILE)) == 0) {
        return lc_take_token_file(self, given + strlen(LC_FILE), err);
    }
    if (token[0] == '\0') {
        const char *path = lc_given_or(given, "LIGHTCONE_TOKEN_FILE");
        return path[0] != '\0' ? lc_take_token_file(self, path, err) : STATUS_OK;
    }
    if (!lc_is_token(slice_from_string(token))) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "the token contains a space, newline or other invalid character, or is "
                       "longer than %d bytes",
                       LC_TOKEN_SIZE_MAX);
    }
    self->has_token = true;
    lc_set_token(self, slice_from_string(token));
    return STATUS_OK;
}

void lc__credentials_reread_token(struct lc_credentials *self) {
    if (self->token_file == NULL) { return; }
    (void)pthread_mutex_lock(&self->mu);
    (void)lc_read_token(self, NULL);
    (void)pthread_mutex_unlock(&self->mu);
}

static void lc_reread_if_due(struct lc_credentials *self, uint64_t now_ns) {
    if (now_ns >= self->token_read_ns + LC_TOKEN_READ_NS) { lc__credentials_reread_token(self); }
}

bool lc__credentials_have_newer_token(struct lc_credentials *self, const struct lc_ending *call,
                                      uint64_t now_ns) {
    if (self->token_file == NULL) { return false; }
    lc_reread_if_due(self, now_ns);
    return call->certificate != self->certificate + self->renewals;
}

uint32_t lc__credentials_attach_token(struct lc_credentials *self, grpc_call *call) {
    lc_reread_if_due(self, lc__now_ns());
    (void)pthread_mutex_lock(&self->mu);
    if (self->bearer == NULL) {
        self->bearer = grpc_access_token_credentials_create(self->token, NULL);
    }
    const grpc_call_error error = grpc_call_set_credentials(call, self->bearer);
    ASSERT(error == GRPC_CALL_OK);
    const uint32_t renewals = self->renewals;
    (void)pthread_mutex_unlock(&self->mu);
    return renewals;
}

// --- All credentials ---

enum status lc__credentials_init(struct lc_credentials *self, const char *certs, const char *token,
                                 struct err *err) {
    *self = (struct lc_credentials){.mu = PTHREAD_MUTEX_INITIALIZER, .certificate = 1};
    self->cluster = lc__cluster_acquire();
    const char *dir = lc_given_or(certs, "LIGHTCONE_CERTS");
    if (strcmp(dir, "off") == 0) { dir = ""; }
    if (dir[0] == '\0' && token != NULL && token[0] != '\0') {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "a token requires TLS: specify a directory that contains ca.crt");
    }
    if (dir[0] == '\0') { return STATUS_OK; }
    self->prefer = strncmp(dir, LC_PREFER, strlen(LC_PREFER)) == 0;
    const enum status st = lc_take_token(self, token, err);
    if (st != STATUS_OK) { return st; }
    return lc_take_dir(self, self->prefer ? dir + strlen(LC_PREFER) : dir, err);
}

void lc__credentials_deinit(struct lc_credentials *self) {
    tls_set_unref(self->set);
    lc__cluster_release(self->cluster);
    lc_drop_token(self);
    mem_free(self->token_file);
    (void)pthread_mutex_destroy(&self->mu);
}

// A folder that has lost its certificate is taken to be in the middle of an exchange.
static void lc_reload(struct lc_credentials *self) {
    struct tls_set *set = NULL;
    self->rejected_s = time(NULL);
    if (tls_set_load(self->dir, lc_kind(self), time(NULL), &set, NULL) != STATUS_OK) { return; }
    self->rejected_s = 0;
    if (set->certificate_pem == NULL && self->set->certificate_pem != NULL) {
        tls_set_unref(set);
        return;
    }
    const char *former = self->set->certificate_pem;
    if (former != NULL && strcmp(former, set->certificate_pem) != 0) { self->certificate++; }
    tls_set_unref(self->set);
    self->set = set;
}

struct tls_set *lc__credentials_set(struct lc_credentials *self, uint32_t *out_certificate) {
    *out_certificate = 1;
    if (self->dir[0] == '\0') { return NULL; }
    struct lc_stamp stamps[LC_FILE_COUNT];
    (void)pthread_mutex_lock(&self->mu);
    lc_stamp_files(self->dir, stamps);
    // The same files may pass later: when they become valid, or a file descriptor is free.
    const bool retries = self->rejected_s != 0 && self->rejected_s != time(NULL);
    if (retries || memcmp(stamps, self->stamps, sizeof(stamps)) != 0) {
        memcpy(self->stamps, stamps, sizeof(stamps));
        lc_reload(self);
    }
    struct tls_set *set = tls_set_ref(self->set);
    *out_certificate = self->certificate;
    (void)pthread_mutex_unlock(&self->mu);
    return set;
}
