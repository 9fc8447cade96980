// SPDX-License-Identifier: Apache-2.0
// Lists a file or a folder, and checks each certificate with the code that nodes and clients use.
#include "api/toolkit/cert/cert_internal.h"
#include "dataplane/tls/tls_set.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

struct reading {
    int64_t now_s;
    struct cert_list *out;
    size_t count;
    STACK_OF(X509) * cas;  // of the folder that was asked for; NULL = none
    X509 *current;         // among them; NULL if unknown
};

static struct cert_info *add(struct reading *self, X509 *certificate, const char *path,
                             enum cert_state state) {
    struct cert_info *info = cert__list_add(self->out, certificate, path, self->now_s);
    if (info != NULL && info->state == CERT_VALID) { info->state = state; }
    self->count++;
    return info;
}

static bool descends_from(const struct reading *self, X509 *ca, const X509 *ancestor) {
    for (int i = 0; ca != NULL && ca != ancestor && i < sk_X509_num(self->cas); i++) {
        X509 *signer = cert__find_signer(ca, self->cas);
        ca = signer != ca ? signer : NULL;
    }
    return ca == ancestor;
}

// The roots and intermediates of the current CA are not its predecessors.
static bool is_old(const struct reading *self, X509 *ca) {
    return ca != NULL && self->current != NULL && !descends_from(self, ca, self->current) &&
           !descends_from(self, self->current, ca);
}

static bool is_listed(const struct reading *self, X509 *certificate) {
    struct cert_info info;
    cert__describe(certificate, self->now_s, &info);
    bool found = false;
    for (size_t i = 0; self->out != NULL && i < self->out->count && !found; i++) {
        found = strcmp(self->out->items[i].sha256, info.sha256) == 0;
    }
    cert__info_deinit(&info);
    return found;
}

static void add_leaf(struct reading *self, const char *folder, enum tls_kind kind,
                     STACK_OF(X509) * chain) {
    static const enum cert_state states[] = {
        [TLS_FAULT_NONE] = CERT_VALID,
        [TLS_FAULT_KEY] = CERT_WRONG_KEY,
        [TLS_FAULT_UNKNOWN_CA] = CERT_UNKNOWN_CA,
        [TLS_FAULT_EXPIRED] = CERT_EXPIRED,
        [TLS_FAULT_NOT_YET_VALID] = CERT_NOT_YET_VALID,
        [TLS_FAULT_OTHER] = CERT_UNUSABLE,
    };
    char path[PATH_MAX];
    struct err problem = {0};
    enum cert_state state = states[tls_set_inspect(folder, kind, self->now_s, &problem)];
    X509 *top = sk_X509_value(chain, sk_X509_num(chain) - 1);
    if (state == CERT_VALID && is_old(self, cert__find_signer(top, self->cas))) {
        state = CERT_OLD_CA;
    }
    struct cert_info *info = add(self, sk_X509_value(chain, 0),
                                 cert__path(folder, tls_files[kind].certificate, path), state);
    if (info != NULL) { info->problem = problem; }
    // An intermediate CA may expire before the certificate that it signed.
    for (int i = 1; i < sk_X509_num(chain); i++) {
        X509 *ca = sk_X509_value(chain, i);
        if (!is_listed(self, ca)) { (void)add(self, ca, path, CERT_VALID); }
    }
}

static enum status read_leaves(void *ctx, const char *folder, struct err *err) {
    struct reading *self = ctx;
    for (enum tls_kind kind = TLS_NONE; kind <= TLS_USER; kind++) {
        char path[PATH_MAX];
        STACK_OF(X509) *chain = NULL;
        if (!cert__exists(folder, tls_files[kind].certificate)) { continue; }
        const enum status st =
            cert__read_all(cert__path(folder, tls_files[kind].certificate, path), &chain, err);
        if (st != STATUS_OK) { return st; }
        add_leaf(self, folder, kind, chain);
        cert__free_all(chain);
    }
    return STATUS_OK;
}

// `cert ca --renew` appends the new CA. In another issuer's bundle, the order means nothing.
static X509 *last_if_ours(const struct reading *self) {
    X509 *last = sk_X509_value(self->cas, sk_X509_num(self->cas) - 1);
    if (last == NULL) { return NULL; }
    struct cert_info info;
    cert__describe(last, self->now_s, &info);
    const bool is_ours = info.name.cluster[0] != '\0';
    cert__info_deinit(&info);
    return is_ours ? last : NULL;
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
    if (self->current == NULL) { self->current = last_if_ours(self); }
    for (int i = 0; i < sk_X509_num(self->cas); i++) {
        X509 *ca = sk_X509_value(self->cas, i);
        (void)add(self, ca, path, is_old(self, ca) ? CERT_OLD_CA : state);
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
            (void)add(&self, sk_X509_value(self.cas, i), path, CERT_VALID);
        }
    }
    cert__free_all(self.cas);
    if (st != STATUS_OK || self.count > 0) { return st; }
    return err_set(err, STATUS_NOT_FOUND, "%.180s contains no ca.crt, node.crt or client.crt",
                   path);
}
