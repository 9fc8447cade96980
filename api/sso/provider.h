// SPDX-License-Identifier: Apache-2.0
// provider.h - the identity providers that a node trusts, and what their tokens mean.
// Invariants: names and issuers are unique. A provider speaks only for names with its own prefix,
//             and for its aliases.
// Ownership:  a list owns its texts, and a reference to each set of keys.
// Thread:     any, once the keys are set.
// See:        docs/how-to/single-sign-on.md; tests/unit/api/sso/sso_test.c
#pragma once

#include "api/sso/jose.h"

#define SSO_GROUP_PREFIX "group"

enum { SSO_PROVIDERS_MAX = 16, SSO_FILE_SIZE_MAX = 1 << 20 };

struct sso_provider {
    char *name;
    char *issuer;
    char *jwks_file;
    char *user_claim;
    char *groups_claim;
    json_t *audiences;       // as the names of an object
    json_t *aliases;         // a user claim's value -> a user of the cluster
    struct jose_keys *keys;  // NULL = none yet
};

struct sso_providers {
    atomic_uint_fast32_t refs;  // the last drop acquires what others released
    uint32_t count;
    struct sso_provider items[SSO_PROVIDERS_MAX];
};

// Parses YAML, and leaves the keys to the caller. INVALID_ARGUMENT names the line.
NODISCARD enum status sso_providers_parse(struct slice text, struct sso_providers **out,
                                          struct err *err);
struct sso_providers *sso_providers_ref(struct sso_providers *self);
// NULL is allowed.
void sso_providers_unref(struct sso_providers *self);

// Checks all of a token but its validity period. After SSO_OK, call sso_claims_deinit.
NODISCARD enum sso_fault sso_providers_verify(const struct sso_providers *self, struct slice token,
                                              struct sso_claims *out);
void sso_claims_deinit(struct sso_claims *self);
