// SPDX-License-Identifier: Apache-2.0
// The files are stamped before they are read: one that changes meanwhile is read again next time.
#include "api/client/link.h"

#include <openssl/crypto.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

static const char LC_PREFER[] = "prefer:";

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
    return self->token[0] != '\0' ? TLS_NONE : TLS_USER;
}

// Keeps the folder by a path that holds when the program changes its directory. Links stay as they
// are, since swapping one is a way to exchange all files at once.
static enum status lc_take_dir(struct lc_credentials *self, const char *dir, struct err *err) {
    char here[PATH_MAX] = "";
    if (dir[0] == '\0') {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "certificates: expected a directory after prefer:");
    }
    if (dir[0] != '/' && getcwd(here, sizeof(here)) == NULL) {
        return err_set(err, STATUS_IO, "cannot get the current directory: %s", strerror(errno));
    }
    const int size =
        snprintf(self->dir, sizeof(self->dir), "%s%s%s", here, dir[0] == '/' ? "" : "/", dir);
    if (size < 0 || (size_t)size >= sizeof(self->dir)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "certificates: the path is too long");
    }
    lc_stamp_files(self->dir, self->stamps);
    return tls_set_load(dir, lc_kind(self), time(NULL), &self->set, err);
}

// The error never quotes the token.
static enum status lc_take_token(struct lc_credentials *self, const char *token, struct err *err) {
    const size_t size = strlen(token);
    bool good = size < sizeof(self->token);
    for (size_t i = 0; good && i < size; i++) {
        good = token[i] > ' ' && token[i] <= '~';
    }
    if (!good) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "the token contains a space, newline or other invalid character, or is "
                       "longer than %d bytes",
                       LC_TOKEN_SIZE - 1);
    }
    memcpy(self->token, token, size + 1);
    return STATUS_OK;
}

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
    const enum status st = lc_take_token(self, lc_given_or(token, "LIGHTCONE_TOKEN"), err);
    if (st != STATUS_OK) { return st; }
    return lc_take_dir(self, self->prefer ? dir + strlen(LC_PREFER) : dir, err);
}

void lc__credentials_deinit(struct lc_credentials *self) {
    tls_set_unref(self->set);
    lc__cluster_release(self->cluster);
    OPENSSL_cleanse(self->token, sizeof(self->token));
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
