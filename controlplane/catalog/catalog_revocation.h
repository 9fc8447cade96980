// SPDX-License-Identifier: Apache-2.0
// catalog_revocation.h - the revoked certificates, which are stored and sent with the grants.
// Invariants: there are none below cluster version 12; only a removal makes a certificate valid
//             again; a later cutoff for root always fits.
// Ownership:  a list owns its items. That of the catalog is valid until the next change.
// Thread:     as in catalog.h.
// See:        docs/how-to/tls.md; tests/unit/controlplane/catalog/catalog_access_test.c
#pragma once

#include "controlplane/catalog/catalog_access.h"
#include "dataplane/tls/tls_revocation.h"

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
