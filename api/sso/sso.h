// SPDX-License-Identifier: Apache-2.0
// sso.h - single sign-on: turns a JWT into a user and groups.
// Invariants: an identity comes from a token that a configured provider has signed for this
//             cluster. Its name is PROVIDER:CLAIM, which no certificate can have, unless the
//             operator has given it an alias. It is never root.
// Ownership:  identities are counted, and may outlive the cache but not `struct sso`.
// Thread:     create, reload and destroy: the owner. The others: any; a mutex inside, which is not
//             held while a file is read or a signature is checked.
// See:        api/sso/README.md; docs/how-to/single-sign-on.md; tests/unit/api/sso/sso_test.c
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

enum { SSO_SHORT_NAME_SIZE = 64, SSO_CACHE_SIZE_MAX = 8 << 20 };

enum sso_fault {
    SSO_OK,
    SSO_MALFORMED,
    SSO_UNSIGNED,
    SSO_WRONG_ALGORITHM,
    SSO_WRONG_ISSUER,
    SSO_UNKNOWN_KEY,
    SSO_WRONG_SIGNATURE,
    SSO_WRONG_AUDIENCE,
    SSO_NO_EXPIRY,
    SSO_NO_USER,
    SSO_UNVERIFIED_EMAIL,
    SSO_WRONG_GROUPS,
    SSO_NOT_YET_VALID,
    SSO_EXPIRED,
    SSO_WITHDRAWN,  // the token was valid, but no longer gives this identity
    SSO_FAULT_COUNT
};

// What a token says. It never changes.
struct sso_claims {
    char *name;
    char short_name[SSO_SHORT_NAME_SIZE];  // printable ASCII: the name, or its start and a hash
    char **groups;                         // as group:PROVIDER:CLAIM; sorted, and each only once
    uint32_t group_count;
    uint64_t not_before_us;
    uint64_t expires_us;
};

bool sso_claims_has_group(const struct sso_claims *self, const char *name);

struct sso;
struct sso_identity;

// Reads the file of providers and their keys. Fails only if that file is invalid: a node must
// start without a provider's keys, which another program may still be fetching.
NODISCARD enum status sso_create(const char *path, struct sso **out, struct err *err);
// NULL is allowed.
void sso_destroy(struct sso *self);
// Rereads all files. An invalid one is logged, and its last valid contents stay in use.
void sso_reload(struct sso *self);
// The owner. Returns why a file was refused when it was last read, or STATUS_OK if none was.
NODISCARD enum status sso_files_status(const struct sso *self);

// Verifies a token, or finds it in the cache. Sets a new reference after SSO_OK. The token's
// validity period is left to sso_check.
NODISCARD enum sso_fault sso_sign_in(struct sso *self, struct slice token,
                                     struct sso_identity **out);
// Returns whether the identity holds at this time, and with the current keys.
NODISCARD enum sso_fault sso_check(struct sso *self, struct sso_identity *identity,
                                   uint64_t now_us);
const struct sso_claims *sso_identity_claims(const struct sso_identity *self);
// NULL is allowed.
void sso_identity_unref(struct sso_identity *self);

struct sso_stats {
    uint64_t verifications;  // of tokens that were not found in the cache, or after a reload
    uint64_t cache_size;
};
struct sso_stats sso_stats(struct sso *self);
