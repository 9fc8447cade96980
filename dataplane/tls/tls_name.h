// SPDX-License-Identifier: Apache-2.0
// tls_name.h - the identity in a certificate: lightcone://CLUSTER/node/NAME or .../user/NAME.
// Invariants: a word has 1 to 63 letters, digits and ._-@; only a node may be named "*".
// Ownership:  values.
// Thread:     any.
// See:        dataplane/tls/README.md; docs/how-to/tls.md
#pragma once

#include "dataplane/base/bytes.h"

#include <stdbool.h>

// The host name in every node's certificate. Clients verify it in place of the address.
#define TLS_HOST "node.lightcone"

enum { TLS_WORD_SIZE = 64, TLS_URI_SIZE = 2 * TLS_WORD_SIZE + 20 };

enum tls_kind { TLS_NONE, TLS_NODE, TLS_USER };

struct tls_name {
    enum tls_kind kind;
    char cluster[TLS_WORD_SIZE];
    char name[TLS_WORD_SIZE];
};

bool tls_word_is_valid(struct slice word);
// Returns false, with *out zeroed, for any other URI.
bool tls_name_parse(struct slice uri, struct tls_name *out);
// Writes the URI, and returns out.
const char *tls_name_format(const struct tls_name *self, char out[TLS_URI_SIZE]);
bool tls_name_equal(const struct tls_name *a, const struct tls_name *b);

// --- Revocations ---
// Which certificates a revocation covers.
// Invariants: a cutoff never covers the certificate that it was taken from, or a later one.

#define TLS_SUBJECT_USER        "user/"
#define TLS_SUBJECT_NODE        "node/"
#define TLS_SUBJECT_COMMON_NAME "cn/"

enum {
    TLS_SUBJECT_SIZE = TLS_WORD_SIZE + 5,
    TLS_KEY_HASH_SIZE = 32,
    TLS_KEY_TEXT_SIZE = 2 * TLS_KEY_HASH_SIZE + 1,
};

// The parts of a certificate that revocations refer to.
struct tls_identity {
    char subject[TLS_SUBJECT_SIZE];  // empty if it names nobody
    uint8_t key[TLS_KEY_HASH_SIZE];  // SHA-256 of the SubjectPublicKeyInfo
    uint64_t not_before_s;           // at least 1
};

struct tls_revocation {
    char subject[TLS_SUBJECT_SIZE];
    uint8_t key[TLS_KEY_HASH_SIZE];
    // 0 revokes the key under any name. A cutoff revokes the subject's certificates with an earlier
    // notBefore, and those of the same second that have another key.
    uint64_t cutoff_s;
};

bool tls_revocation_covers(const struct tls_revocation *self, const struct tls_identity *identity);
bool tls_subject_is_valid(const char *subject);
