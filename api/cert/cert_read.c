// SPDX-License-Identifier: Apache-2.0
// Lists a file or a folder, and judges each certificate by the files beside it.
#include "api/cert/cert_internal.h"
#include "dataplane/tls/tls_set.h"

#include <errno.h>
#include <sys/stat.h>

struct reading {
    int64_t now_s;
    struct cert_list *out;
    size_t count;
    STACK_OF(X509) * cas;  // of the folder that was asked for; NULL = none
    X509 *current;         // among them
};

static void add(struct reading *self, X509 *certificate, const char *path, enum cert_state state) {
    struct cert_info *info = cert__list_add(self->out, certificate, path, self->now_s);
    if (info != NULL && info->state == CERT_VALID) { info->state = state; }
    self->count++;
}

static enum cert_state judge(const struct reading *self, const char *folder, enum tls_kind kind,
                             STACK_OF(X509) * chain) {
    char path[PATH_MAX];
    X509 *leaf = sk_X509_value(chain, 0);
    EVP_PKEY *key = NULL;
    // A key that this user may not read is not judged.
    const bool fits =
        cert__read_key(cert__path(folder, tls_files[kind].key, path), &key, NULL) == STATUS_IO ||
        cert__find_owner(key, chain) == leaf;
    EVP_PKEY_free(key);
    if (!fits) { return CERT_WRONG_KEY; }
    STACK_OF(X509) *cas = NULL;
    X509 *top = sk_X509_value(chain, sk_X509_num(chain) - 1);
    const bool known =
        cert__read_all(cert__path(folder, "ca.crt", path), &cas, NULL) == STATUS_OK &&
        cert__find_signer(top, cas) != NULL;
    cert__free_all(cas);
    if (!known) { return CERT_UNKNOWN_CA; }
    const X509 *signer = cert__find_signer(top, self->cas);
    return signer == NULL || signer == self->current ? CERT_VALID : CERT_OLD_CA;
}

static enum status read_leaves(void *ctx, const char *folder, struct err *err) {
    struct reading *self = ctx;
    for (enum tls_kind kind = TLS_NODE; kind <= TLS_USER; kind++) {
        char path[PATH_MAX];
        STACK_OF(X509) *chain = NULL;
        if (!cert__exists(folder, tls_files[kind].certificate)) { continue; }
        const enum status st =
            cert__read_all(cert__path(folder, tls_files[kind].certificate, path), &chain, err);
        if (st != STATUS_OK) { return st; }
        add(self, sk_X509_value(chain, 0), path, judge(self, folder, kind, chain));
        cert__free_all(chain);
    }
    return STATUS_OK;
}

// The current CA is that of ca.key, or else the last.
static enum status read_cas(struct reading *self, const char *dir, struct err *err) {
    char path[PATH_MAX];
    EVP_PKEY *key = NULL;
    if (!cert__exists(dir, "ca.crt")) { return STATUS_OK; }
    const bool has_key = cert__read_key(cert__path(dir, "ca.key", path), &key, NULL) == STATUS_OK;
    const enum status st = cert__read_all(cert__path(dir, "ca.crt", path), &self->cas, err);
    self->current = cert__find_owner(key, self->cas);
    EVP_PKEY_free(key);
    const enum cert_state state = has_key && self->current == NULL ? CERT_WRONG_KEY : CERT_VALID;
    if (self->current == NULL) {
        self->current = sk_X509_value(self->cas, sk_X509_num(self->cas) - 1);
    }
    for (int i = 0; i < sk_X509_num(self->cas); i++) {
        X509 *ca = sk_X509_value(self->cas, i);
        add(self, ca, path, ca == self->current ? state : CERT_OLD_CA);
    }
    return st;
}

enum status cert_read(const char *path, int64_t now_s, struct cert_list *out, struct err *err) {
    struct reading self = {.now_s = now_s, .out = out};
    struct stat about;
    enum status st = cert__check_dir(path, err);
    if (st != STATUS_OK) { return st; }
    if (stat(path, &about) != 0) { return cert__fail(path, errno, err); }
    if (S_ISDIR(about.st_mode)) {
        st = read_cas(&self, path, err);
        if (st == STATUS_OK) { st = read_leaves(&self, path, err); }
        if (st == STATUS_OK) { st = cert__each_folder(path, read_leaves, &self, err); }
    } else {
        st = cert__read_all(path, &self.cas, err);
        for (int i = 0; i < sk_X509_num(self.cas); i++) {
            add(&self, sk_X509_value(self.cas, i), path, CERT_VALID);
        }
    }
    cert__free_all(self.cas);
    if (st != STATUS_OK || self.count > 0) { return st; }
    return err_set(err, STATUS_NOT_FOUND, "%.180s contains no ca.crt, node.crt or client.crt",
                   path);
}
