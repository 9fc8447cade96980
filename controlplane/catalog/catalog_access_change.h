// SPDX-License-Identifier: Apache-2.0
// catalog_access_change.h - the command that changes grants and tokens, and its receipt.
// Invariants: it needs cluster version 9; a command takes effect once, however late it is repeated:
//             its receipt is kept, and a command older than the receipts is refused.
// Ownership:  values.
// Thread:     as in catalog.h.
// See:        controlplane/catalog/README.md; tests/unit/controlplane/catalog/catalog_access_test.c
#pragma once

#include "controlplane/catalog/catalog_access.h"
#include "controlplane/catalog/catalog_revocation.h"

enum { CATALOG_RECEIPTS_MAX = 256 };

// Numbers are stored and sent: append only.
enum catalog_access_step {
    CATALOG_GRANT_ADD,          // takes `grant` but for id and version
    CATALOG_GRANT_REMOVE,       // takes grant.user and grant.id; id 0 = all its grants and tokens
    CATALOG_TOKEN_CREATE,       // takes `token` but for id and version
    CATALOG_TOKEN_REVOKE,       // takes token.id
    CATALOG_TOKEN_RESTORE,      // takes `token` but for its version; needs cluster version 11
    CATALOG_REVOCATION_ADD,     // takes `revocation` except its id; needs cluster version 12
    CATALOG_REVOCATION_REMOVE,  // takes `revocation`
    CATALOG_ACCESS_STEP_COUNT
};

// CHANGE_ACCESS. Its result is the version of its receipt, with the receipt as the detail.
struct catalog_access_change {
    enum catalog_access_step step;
    uint64_t nonce;  // random; the same in each repeat
    uint64_t seen;   // the proposer's catalog_version() before the first attempt
    struct catalog_grant grant;
    struct catalog_token token;
    struct catalog_revocation revocation;
};
void catalog_access_change_encode(struct codec_writer *w, const struct catalog_access_change *self);
// Checks the fields (INVALID_ARGUMENT) and the cluster's version (FAILED_PRECONDITION). Applying it
// may also end NOT_FOUND (keyspace, grant, token), RESOURCE_EXHAUSTED, or FAILED_PRECONDITION when
// receipts since `seen` are gone.
NODISCARD enum status catalog_access_change_check(const struct catalog *catalog,
                                                  const struct catalog_access_change *self,
                                                  struct err *err);

struct catalog_receipt {
    uint64_t nonce;
    uint64_t version;  // of the catalogue after the command
    uint64_t id;       // of the grant or token; 0 when a user's are all removed
    uint32_t grants;   // how many were added or removed
    uint32_t tokens;
};
NODISCARD enum status catalog_receipt_decode(struct slice detail, struct catalog_receipt *out);
