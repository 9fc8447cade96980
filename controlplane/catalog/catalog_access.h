// SPDX-License-Identifier: Apache-2.0
// catalog_access.h - grants, tokens and revoked certificates, and the command that changes them.
// Invariants: ids are never given twice; no two grants are
//             alike; a grant names a keyspace that is not erased; no secret is held.
// Ownership:  as in catalog.h: pointers are valid until the next change.
// See:        controlplane/catalog/README.md; tests/unit/controlplane/catalog/catalog_access_test.c
#pragma once

#include "controlplane/catalog/catalog.h"
#include "dataplane/tls/tls_name.h"

enum {
    CATALOG_GRANTS_MAX = 1024,
    CATALOG_TOKENS_MAX = 1024,
    CATALOG_USER_SIZE = 64,      // of the array: 1 to 63 letters, digits and ._-@
    CATALOG_GRANTEE_SIZE = 256,  // of the array; see catalog_grantee_is_valid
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
    CATALOG_ROLE_CONSUMER,  // its `prefix` is the name of a topic
    CATALOG_ROLE_RUNNER,    // of the whole cluster
    CATALOG_ROLE_COUNT
};

struct catalog_grant {
    uint64_t id;
    uint64_t version;  // of its last change
    char user[CATALOG_GRANTEE_SIZE];
    enum catalog_role role;
    uint32_t keyspace;                        // an id, or CATALOG_ALL_KEYSPACES
    uint32_t prefix_size;                     // 0 = all keys
    uint8_t prefix[CATALOG_PREFIX_SIZE_MAX];  // of user keys
    char by[CATALOG_BY_SIZE];
    struct hlc_ts at;
    bool audit;  // does not distinguish two grants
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

// Returns the catalog's version at the last change of grants, tokens or settings. It steps back
// when a snapshot replaces a newer copy: compare it for equality.
uint64_t catalog_auth_version(const struct catalog *self);
// Returns whether the setting `auth` is `log`: what would be refused is noted, and passes.
bool catalog_auth_only_logs(const struct catalog *self);

// Returns whether it is certain that no command has ever removed a grant.
bool catalog_no_grant_removed(const struct catalog *self);
// Both kinds come in the order of ids; position counts from 0.
uint32_t catalog_grant_count(const struct catalog *self);
const struct catalog_grant *catalog_grant_at(const struct catalog *self, uint32_t position);
uint32_t catalog_token_count(const struct catalog *self);
const struct catalog_token *catalog_token_at(const struct catalog *self, uint32_t position);
// Both return NULL for an id that is not held.
const struct catalog_grant *catalog_grant(const struct catalog *self, uint64_t id);
const struct catalog_token *catalog_token(const struct catalog *self, uint64_t id);

#define CATALOG_ROLE_NAMES "reader, writer, consumer, runner, operator or admin"
const char *catalog_role_name(enum catalog_role role);
// Returns false for a role that applies to the whole cluster.
bool catalog_role_has_keyspace(enum catalog_role role);

// A grantee is a user name, or a qualified name: a user name, a colon, and UTF-8 text without
// control characters, double quotes or backslashes.
bool catalog_grantee_is_valid(struct slice name);
// Returns what this grant has that requires cluster version 14, or NULL.
const char *catalog_grant_novelty(const struct catalog_grant *grant);

static inline struct slice catalog_grant_prefix(const struct catalog_grant *grant) {
    return slice_make(grant->prefix, grant->prefix_size);
}

// --- Revocations
// The revoked certificates, which are stored and sent with the grants.
// Invariants: only a removal makes a certificate valid
//             again; a later cutoff for root always fits.
// Ownership:  a list owns its items. That of the catalog is valid until the next change.
// See:        docs/how-to/tls.md; tests/unit/controlplane/catalog/catalog_access_test.c

#define CATALOG_ROOT_SUBJECT TLS_SUBJECT_USER CATALOG_ROOT

enum { CATALOG_REVOCATIONS_MAX = 1024 };  // and one more for root

struct catalog_revocation {
    uint64_t id;
    struct tls_revocation rule;
    char by[CATALOG_BY_SIZE];
    struct hlc_ts at;
};

struct catalog_revocations {
    uint64_t version;  // of the catalog at the last change; 0 = there was none
    uint64_t last_id;
    uint32_t count;
    struct catalog_revocation *items;  // by id
};

const struct catalog_revocations *catalog_revocations(const struct catalog *self);
// Returns NULL for an unknown id.
const struct catalog_revocation *catalog_revocation(const struct catalog *self, uint64_t id);
void catalog_revocations_encode(struct codec_writer *w, const struct catalog_revocations *self);
// The caller frees out->items, also after a failure.
void catalog_revocations_decode(struct codec_reader *r, struct catalog_revocations *out);

// --- Changes
// The command that changes grants and tokens, and its receipt.
// Invariants: a command takes effect once, however late it is retried:
//             its receipt is kept, and a command older than the receipts is refused.

enum { CATALOG_RECEIPTS_MAX = 256 };

// Numbers are stored and sent: append only.
enum catalog_access_step {
    CATALOG_GRANT_ADD,          // takes `grant` but for id and version
    CATALOG_GRANT_REMOVE,       // takes grant.user and grant.id; id 0 = all its grants and tokens
    CATALOG_TOKEN_CREATE,       // takes `token` but for id and version
    CATALOG_TOKEN_REVOKE,       // takes token.id
    CATALOG_TOKEN_RESTORE,      // takes `token` but for its version
    CATALOG_REVOCATION_ADD,     // takes `revocation` except its id
    CATALOG_REVOCATION_REMOVE,  // takes `revocation`
    CATALOG_ACCESS_STEP_COUNT
};

// CHANGE_ACCESS. Its result is the version of its receipt, with the receipt as the detail.
struct catalog_access_change {
    enum catalog_access_step step;
    uint64_t nonce;  // random; the same in each retry
    uint64_t seen;   // the proposer's catalog_version() before the first attempt
    struct catalog_grant grant;
    struct catalog_token token;
    struct catalog_revocation revocation;
};
void catalog_access_change_encode(struct codec_writer *w, const struct catalog_access_change *self);
// Checks the fields (INVALID_ARGUMENT). Applying it
// may also end NOT_FOUND (keyspace, grant, token), RESOURCE_EXHAUSTED, or FAILED_PRECONDITION when
// receipts since `seen` are gone.
NODISCARD enum status catalog_access_change_check(const struct catalog_access_change *self,
                                                  struct err *err);

struct catalog_receipt {
    uint64_t nonce;
    uint64_t version;  // of the catalog after the command
    uint64_t id;       // of the grant or token; 0 when a user's are all removed
    uint32_t grants;   // how many were added or removed
    uint32_t tokens;
};
NODISCARD enum status catalog_receipt_decode(struct slice detail, struct catalog_receipt *out);
