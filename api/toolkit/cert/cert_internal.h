// SPDX-License-Identifier: Apache-2.0
// cert_internal.h - what the files of this package share: OpenSSL's objects, files, the CA.
// Invariants: every error names its file; folders have paths that leave room for two more names.
// Ownership:  the caller frees what it gets, with OpenSSL's functions.
// Thread:     confined to the caller.
// See:        api/toolkit/cert/README.md
#pragma once

#include "api/toolkit/cert/cert.h"

#include <openssl/x509v3.h>

#include <limits.h>

#define CERT_URI_SCHEME "lightcone://"

enum { CERT_DIR_MAX = PATH_MAX - 2 * (NAME_MAX + 2) };

// --- cert_make.c. OpenSSL fails here only without memory or randomness, which ends the process.

struct cert_pair {
    X509 *certificate;
    EVP_PKEY *key;
};

void cert__pair_deinit(struct cert_pair *self);
struct cert_pair cert__make_ca(const char *cluster, int64_t now_s, uint32_t days);
struct cert_pair cert__make_leaf(const struct cert_pair *ca, const struct tls_name *name,
                                 const struct cert_request *request);
bool cert__host_is_valid(const char *host);

// --- cert_info.c

// Sets the state by the dates alone.
void cert__describe(X509 *certificate, int64_t now_s, struct cert_info *out);
void cert__info_deinit(struct cert_info *self);
// Appends the description and returns it; NULL without a list.
struct cert_info *cert__list_add(struct cert_list *list, X509 *certificate, const char *source,
                                 int64_t now_s);
bool cert__is_signed_by(X509 *certificate, X509 *ca);
// Returns the CA that signed the certificate, or NULL. A CA has signed itself.
X509 *cert__find_signer(X509 *certificate, STACK_OF(X509) * cas);
// Returns the certificate of the key, or NULL.
X509 *cert__find_owner(EVP_PKEY *key, STACK_OF(X509) * certificates);

// --- cert_file.c

// Returns out.
const char *cert__path(const char *dir, const char *name, char out[PATH_MAX]);
bool cert__exists(const char *dir, const char *name);
NODISCARD enum status cert__fail(const char *path, int code, struct err *err);
NODISCARD enum status cert__check_dir(const char *dir, struct err *err);
// Makes the folder and those above it.
NODISCARD enum status cert__make_dir(const char *dir, struct err *err);
// Waits for the folder's lock, which closing *fd releases.
NODISCARD enum status cert__lock(const char *dir, int *fd, struct err *err);
// Reads one certificate at least. NOT_FOUND without the file.
NODISCARD enum status cert__read_all(const char *path, STACK_OF(X509) * *out, struct err *err);
void cert__free_all(STACK_OF(X509) * certificates);
NODISCARD enum status cert__read_key(const char *path, EVP_PKEY **out, struct err *err);

// One of the three contents is set.
struct cert_file {
    const char *name;
    STACK_OF(X509) * certificates;
    X509 *certificate;
    EVP_PKEY *key;
};
// Writes all files under other names, then renames them in their order.
NODISCARD enum status cert__write(const char *dir, const struct cert_file *files, size_t count,
                                  struct err *err);
// Calls visit for each subfolder that has no CA of its own, by name, until one fails.
typedef enum status (*cert_visit_fn)(void *ctx, const char *folder, struct err *err);
NODISCARD enum status cert__each_folder(const char *dir, cert_visit_fn visit, void *ctx,
                                        struct err *err);

// --- cert_ca.c

// A folder with a CA, locked.
struct cert_ca {
    int lock;
    STACK_OF(X509) * all;
    struct cert_pair current;  // the key is NULL where none is needed and ca.key is lost
    struct cert_info info;     // of the current one
};

// Close it after a failure, too.
NODISCARD enum status cert__ca_open(struct cert_ca *self, const struct cert_request *request,
                                    bool needs_key, struct err *err);
void cert__ca_close(struct cert_ca *self);
NODISCARD enum status cert__check_word(const char *what, const char *word, struct err *err);
