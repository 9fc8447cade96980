// SPDX-License-Identifier: Apache-2.0
// The life of a CA. A renewal writes ca.key last and a retirement the folder's own ca.crt, so
// either may break off at any point and be run again.
#include "api/toolkit/cert/cert_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/tls/tls_set.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum status cert__check_word(const char *what, const char *word, struct err *err) {
    if (tls_word_is_valid(slice_from_string(word))) { return STATUS_OK; }
    return err_set(
        err, STATUS_INVALID_ARGUMENT,
        "\"%.80s\": the name of a %s must be 1 to 63 characters (letters, digits and . _ - @)",
        word, what);
}

static enum status find_current(struct cert_ca *self, const char *dir, bool needs_key,
                                struct err *err) {
    char path[PATH_MAX];
    const enum status st = cert__read_key(cert__path(dir, "ca.key", path), &self->current.key, err);
    X509 *current = cert__find_owner(self->current.key, self->all);
    if (st == STATUS_NOT_FOUND && !needs_key) {
        // The folder of a node or client has no ca.key either, and must not get one.
        if (cert__exists(dir, "node.crt") || cert__exists(dir, "client.crt")) {
            return err_set(err, STATUS_FAILED_PRECONDITION,
                           "%.160s is a node or client directory, not the CA directory", dir);
        }
        current = sk_X509_value(self->all, sk_X509_num(self->all) - 1);
    } else if (st != STATUS_OK) {
        return st;
    } else if (current == NULL) {
        return err_set(err, STATUS_CORRUPT, "%.190s: does not match any certificate in ca.crt",
                       path);
    }
    self->current.certificate = X509_dup(current);
    ASSERT(self->current.certificate != NULL);
    return STATUS_OK;
}

enum status cert__ca_open(struct cert_ca *self, const struct cert_request *request, bool needs_key,
                          struct err *err) {
    char path[PATH_MAX];
    const char *dir = request->dir;
    *self = (struct cert_ca){.lock = -1};
    enum status st = cert__check_dir(dir, err);
    if (st == STATUS_OK) { st = cert__lock(dir, &self->lock, err); }
    if (st == STATUS_OK) { st = cert__read_all(cert__path(dir, "ca.crt", path), &self->all, err); }
    if (st == STATUS_NOT_FOUND) {
        return err_set(err, st,
                       "%.160s contains no CA; create one with `lightcone cert ca CLUSTER`", dir);
    }
    if (st == STATUS_OK) { st = find_current(self, dir, needs_key, err); }
    if (st != STATUS_OK) { return st; }
    cert__describe(self->current.certificate, request->now_s, &self->info);
    const char *cluster = self->info.name.cluster;
    if (!self->info.is_ca || cluster[0] == '\0') {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "%.160s: not a CA certificate with a URI of the form lightcone://CLUSTER",
                       path);
    }
    if (request->cluster != NULL && strcmp(request->cluster, cluster) != 0) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "%.90s is the CA of cluster %s, not of %.63s", path, cluster,
                       request->cluster);
    }
    return STATUS_OK;
}

void cert__ca_close(struct cert_ca *self) {
    cert__info_deinit(&self->info);
    cert__pair_deinit(&self->current);
    cert__free_all(self->all);
    if (self->lock >= 0) { (void)close(self->lock); }
}

static struct cert_pair make(const char *cluster, const struct cert_request *request) {
    return cert__make_ca(cluster, request->now_s,
                         request->days != 0 ? request->days : CERT_CA_DAYS);
}

enum status cert_ca_create(const struct cert_request *request, struct cert_list *out,
                           struct err *err) {
    const char *dir = request->dir;
    int lock = -1;
    enum status st = cert__check_word("cluster", request->cluster, err);
    if (st == STATUS_OK) { st = cert__check_dir(dir, err); }
    if (st == STATUS_OK) { st = cert__make_dir(dir, err); }
    if (st == STATUS_OK) { st = cert__lock(dir, &lock, err); }
    if (st != STATUS_OK) { return st; }
    if (cert__exists(dir, "ca.crt") || cert__exists(dir, "ca.key")) {
        st = err_set(err, STATUS_ALREADY_EXISTS, "%.200s already contains a CA", dir);
    } else {
        char path[PATH_MAX];
        struct cert_pair ca = make(request->cluster, request);
        const struct cert_file files[] = {{"ca.crt", .certificate = ca.certificate},
                                          {"ca.key", .key = ca.key}};
        st = cert__write(dir, files, 2, err);
        if (st == STATUS_OK) {
            (void)cert__list_add(out, ca.certificate, cert__path(dir, "ca.crt", path),
                                 request->now_s);
        }
        cert__pair_deinit(&ca);
    }
    (void)close(lock);
    return st;
}

// --- The subfolders

struct walk {
    const struct cert_ca *ca;
    const struct cert_request *request;
    struct cert_file trust;  // what their ca.crt becomes
    struct cert_list *old;
    size_t old_count;
};

// Returns whether one of the CAs has signed something in the folder: others are left alone.
static bool is_ours(const struct cert_ca *ca, const char *folder) {
    static const char *const names[] = {"ca.crt", "node.crt", "client.crt"};
    bool found = false;
    for (size_t i = 0; !found && i < sizeof(names) / sizeof(names[0]); i++) {
        char path[PATH_MAX];
        STACK_OF(X509) *all = NULL;
        const enum status st = cert__read_all(cert__path(folder, names[i], path), &all, NULL);
        found = st == STATUS_IO;  // the write that follows reports it
        for (int k = 0; !found && k < sk_X509_num(all); k++) {
            found = cert__find_signer(sk_X509_value(all, k), ca->all) != NULL;
        }
        cert__free_all(all);
    }
    return found;
}

static enum status write_trust(void *ctx, const char *folder, struct err *err) {
    const struct walk *walk = ctx;
    return is_ours(walk->ca, folder) ? cert__write(folder, &walk->trust, 1, err) : STATUS_OK;
}

static enum status find_old(void *ctx, const char *folder, struct err *err) {
    struct walk *walk = ctx;
    if (!is_ours(walk->ca, folder)) { return STATUS_OK; }
    for (enum tls_kind kind = TLS_NODE; kind <= TLS_USER; kind++) {
        char path[PATH_MAX];
        STACK_OF(X509) *all = NULL;
        const enum status st =
            cert__read_all(cert__path(folder, tls_files[kind].certificate, path), &all, err);
        if (st == STATUS_NOT_FOUND) { continue; }
        if (st != STATUS_OK) { return st; }
        X509 *leaf = sk_X509_value(all, 0);
        if (!cert__is_signed_by(leaf, walk->ca->current.certificate)) {
            (void)cert__list_add(walk->old, leaf, path, walk->request->now_s);
            walk->old_count++;
        }
        cert__free_all(all);
    }
    return STATUS_OK;
}

// --- The exchange

// Names the file that keeps the key of a CA between renewal and retirement.
static const char *old_key_name(X509 *ca, char out[CERT_TEXT_SIZE]) {
    unsigned char id[EVP_MAX_MD_SIZE] = {0};
    (void)X509_pubkey_digest(ca, EVP_sha1(), id, NULL);
    (void)snprintf(out, CERT_TEXT_SIZE, "ca-%02x%02x%02x%02x.key", id[0], id[1], id[2], id[3]);
    return out;
}

static enum status renew(struct cert_ca *ca, const struct cert_request *request,
                         const struct cert_pair *next, struct err *err) {
    char name[CERT_TEXT_SIZE];
    const int added = X509_add_cert(ca->all, next->certificate, X509_ADD_FLAG_UP_REF);
    ASSERT(added == 1);
    struct walk walk = {ca, request, .trust = {"ca.crt", .certificates = ca->all}};
    const struct cert_file first[] = {
        walk.trust, {old_key_name(ca->current.certificate, name), .key = ca->current.key}};
    const struct cert_file key = {"ca.key", .key = next->key};
    enum status st = cert__write(request->dir, first, ca->current.key != NULL ? 2 : 1, err);
    if (st == STATUS_OK) { st = cert__each_folder(request->dir, write_trust, &walk, err); }
    return st == STATUS_OK ? cert__write(request->dir, &key, 1, err) : st;
}

enum status cert_ca_renew(const struct cert_request *request, struct cert_list *out,
                          struct err *err) {
    struct cert_ca ca;
    enum status st = cert__ca_open(&ca, request, false, err);
    if (st == STATUS_OK) {
        struct cert_pair next = make(ca.info.name.cluster, request);
        st = renew(&ca, request, &next, err);
        cert__pair_deinit(&next);
    }
    for (int i = 0; st == STATUS_OK && out != NULL && i < sk_X509_num(ca.all); i++) {
        char path[PATH_MAX];
        struct cert_info *info =
            cert__list_add(out, sk_X509_value(ca.all, i), cert__path(request->dir, "ca.crt", path),
                           request->now_s);
        if (info->state == CERT_VALID && i + 1 < sk_X509_num(ca.all)) { info->state = CERT_OLD_CA; }
    }
    cert__ca_close(&ca);
    return st;
}

static enum status retire(struct walk *walk, struct err *err) {
    const char *dir = walk->request->dir;
    enum status st = cert__each_folder(dir, find_old, walk, err);
    if (st == STATUS_OK && walk->old_count > 0) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "an old CA is still in use");
    }
    if (st == STATUS_OK) { st = cert__each_folder(dir, write_trust, walk, err); }
    for (int i = 0; st == STATUS_OK && i < sk_X509_num(walk->ca->all); i++) {
        char name[CERT_TEXT_SIZE];
        char path[PATH_MAX];
        (void)cert__path(dir, old_key_name(sk_X509_value(walk->ca->all, i), name), path);
        if (unlink(path) != 0 && errno != ENOENT) { st = cert__fail(path, errno, err); }
    }
    return st == STATUS_OK ? cert__write(dir, &walk->trust, 1, err) : st;
}

enum status cert_ca_retire(const struct cert_request *request, struct cert_list *out,
                           struct err *err) {
    char path[PATH_MAX];
    struct cert_ca ca;
    enum status st = cert__ca_open(&ca, request, true, err);
    struct walk walk = {&ca, request, {"ca.crt", .certificate = ca.current.certificate}, out, 0};
    if (st == STATUS_OK) { st = retire(&walk, err); }
    if (st == STATUS_OK) {
        (void)cert__list_add(out, ca.current.certificate, cert__path(request->dir, "ca.crt", path),
                             request->now_s);
    }
    cert__ca_close(&ca);
    return st;
}
