// SPDX-License-Identifier: Apache-2.0
// cert.h - a folder with the CA of a cluster, and a subfolder for each node and client it signs.
// Invariants: ca.crt holds the CA of ca.key at every moment; each file is replaced whole; no
//             certificate outlives its CA; only cert_ca_retire removes a CA's key.
// Ownership:  each function appends to the caller's list, zeroed at first; NULL is allowed.
// Thread:     any. Changes of one folder take turns, also across processes.
// See:        api/toolkit/cert/README.md; tests/cluster/security/cert_test.py
#pragma once

#include "dataplane/base/err.h"
#include "dataplane/tls/tls_name.h"

#include <stddef.h>
#include <stdint.h>

enum { CERT_CA_DAYS = 3650, CERT_DAYS = 365, CERT_DAYS_MAX = 36500, CERT_TEXT_SIZE = 132 };

enum cert_state {
    CERT_VALID,
    CERT_OLD_CA,  // valid; it is, or was signed by, a CA that has a successor
    CERT_EXPIRED,
    CERT_NOT_YET_VALID,
    CERT_UNKNOWN_CA,  // no CA in the ca.crt beside it has signed it
    CERT_WRONG_KEY,   // the key beside it is missing or another's
    CERT_UNUSABLE,    // a node or client rejects it for another reason
};

struct cert_info {
    char *source;  // a file, or an address
    bool is_ca;
    struct tls_name name;          // of a CA: the cluster alone; zeroed for a foreign certificate
    char subject[CERT_TEXT_SIZE];  // the common name, like that of the issuer
    char issuer[CERT_TEXT_SIZE];
    char serial[CERT_TEXT_SIZE];
    char sha256[CERT_TEXT_SIZE];
    char **hosts;  // names and addresses, without TLS_HOST
    size_t host_count;
    int64_t begins_s;  // Unix time
    int64_t ends_s;
    enum cert_state state;
    struct err problem;  // why a node or client rejects it, if it does
};

struct cert_list {
    struct cert_info *items;
    size_t count;
};

void cert_list_deinit(struct cert_list *self);

struct cert_request {
    const char *dir;
    int64_t now_s;
    uint32_t days;        // 0 = CERT_CA_DAYS or CERT_DAYS
    const char *cluster;  // for cert_ca_*; where a CA exists it may be NULL, and must else agree
    // For cert_issue.
    enum tls_kind kind;
    const char *const *names;
    size_t name_count;
    const char *const *hosts;  // of nodes; none = those of the certificate that is replaced
    size_t host_count;
    bool starts_now;  // instead of a day ago
};

// Makes the folder, ca.crt and ca.key. ALREADY_EXISTS when one of the two is there.
NODISCARD enum status cert_ca_create(const struct cert_request *request, struct cert_list *out,
                                     struct err *err);
// Adds a new CA to every ca.crt, and signs with it from now on. Needs no key of the old one.
NODISCARD enum status cert_ca_renew(const struct cert_request *request, struct cert_list *out,
                                    struct err *err);
// Leaves only the CA of ca.key in every ca.crt. FAILED_PRECONDITION while subfolders hold
// certificates of another one: `out` then lists those.
NODISCARD enum status cert_ca_retire(const struct cert_request *request, struct cert_list *out,
                                     struct err *err);
// Makes or replaces DIR/NAME for each name, DIR/any for "*". One bad name, and none is written.
NODISCARD enum status cert_issue(const struct cert_request *request, struct cert_list *out,
                                 struct err *err);

// Lists the certificates of a file, or of a folder and its subfolders.
NODISCARD enum status cert_read(const char *path, int64_t now_s, struct cert_list *out,
                                struct err *err);
// Reads a file that starts with the certificate of a user or node. Returns its certificates as PEM,
// without any private key that the file holds.
NODISCARD enum status cert_read_chain(const char *path, struct bytes **out_pem, struct err *err);
// Lists what HOST:PORT presents in a handshake. Nothing is verified but the dates.
NODISCARD enum status cert_fetch(const char *address, int64_t now_s, uint32_t timeout_ms,
                                 struct cert_list *out, struct err *err);
