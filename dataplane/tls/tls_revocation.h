// SPDX-License-Identifier: Apache-2.0
// tls_revocation.h - which certificates a revocation covers.
// Invariants: a cutoff never covers the certificate that it was taken from, or a later one.
// Ownership:  values.
// Thread:     any.
// See:        docs/how-to/tls.md
#pragma once

#include "dataplane/tls/tls_name.h"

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
