// SPDX-License-Identifier: Apache-2.0
// catalog_access.h - grants and tokens as the catalogue holds them, for the checks of calls.
// Invariants: there are none below cluster version 9; ids are never given twice; no two grants are
//             alike; a grant names a keyspace that is not erased; no secret is held.
// Ownership:  as in catalog.h: pointers are valid until the next change.
// Thread:     as in catalog.h.
// See:        controlplane/catalog/README.md; tests/unit/controlplane/catalog/catalog_access_test.c
#pragma once

#include "controlplane/catalog/catalog.h"

enum {
    CATALOG_GRANTS_MAX = 1024,
    CATALOG_TOKENS_MAX = 1024,
    CATALOG_USER_SIZE = 64,  // of the array: 1 to 63 letters, digits and ._-@
    CATALOG_PREFIX_SIZE_MAX = 256,
    CATALOG_SHA256_SIZE = 32,
    CATALOG_SECRET_DIGITS = 64,
    CATALOG_ALL_KEYSPACES = 0,
};

// The user that is an admin by its certificate alone. It has neither grants nor tokens.
#define CATALOG_ROOT "root"

// Numbers are stored and sent, and are those of the schema's Role: append only.
enum catalog_role {
    CATALOG_ROLE_READER = 1,
    CATALOG_ROLE_WRITER,
    CATALOG_ROLE_OPERATOR,  // of the whole cluster, as is the next: no keyspace, no prefix
    CATALOG_ROLE_ADMIN,
    CATALOG_ROLE_COUNT
};

struct catalog_grant {
    uint64_t id;
    uint64_t version;  // of its last change
    char user[CATALOG_USER_SIZE];
    enum catalog_role role;
    uint32_t keyspace;                        // an id, or CATALOG_ALL_KEYSPACES
    uint32_t prefix_size;                     // 0 = all keys
    uint8_t prefix[CATALOG_PREFIX_SIZE_MAX];  // of user keys
    char by[CATALOG_BY_SIZE];
    struct hlc_ts at;
};

// A token reads lc_<id in decimal>_<secret>. The secret is 64 hexadecimal digits in lower case.
struct catalog_token {
    uint64_t id;
    uint64_t version;  // that made it
    char user[CATALOG_USER_SIZE];
    uint8_t sha256[CATALOG_SHA256_SIZE];  // of the 64 characters of the secret
    struct hlc_ts expires;                // 0 = never
    char by[CATALOG_BY_SIZE];
    struct hlc_ts at;
};

// Returns the catalogue's version at the last change of grants, tokens or settings. It steps back
// when a snapshot replaces a newer copy: compare it for equality.
uint64_t catalog_auth_version(const struct catalog *self);
// Tells whether the setting `auth` is `log`: what would be refused is noted, and passes.
bool catalog_auth_only_logs(const struct catalog *self);

// Both kinds come in the order of ids; position counts from 0.
uint32_t catalog_grant_count(const struct catalog *self);
const struct catalog_grant *catalog_grant_at(const struct catalog *self, uint32_t position);
uint32_t catalog_token_count(const struct catalog *self);
const struct catalog_token *catalog_token_at(const struct catalog *self, uint32_t position);
// Both return NULL for an id that is not held.
const struct catalog_grant *catalog_grant(const struct catalog *self, uint64_t id);
const struct catalog_token *catalog_token(const struct catalog *self, uint64_t id);

const char *catalog_role_name(enum catalog_role role);

static inline struct slice catalog_grant_prefix(const struct catalog_grant *grant) {
    return slice_make(grant->prefix, grant->prefix_size);
}
