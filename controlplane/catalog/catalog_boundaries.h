// SPDX-License-Identifier: Apache-2.0
// catalog_boundaries.h - the shard boundaries in the catalog that may have come from users' keys.
// Ownership:  a key is valid until the catalog changes.
// Thread:     confined to the shard loop.
// See:        docs/internals/protocols/retention.md "Purging files"
#pragma once

#include "controlplane/catalog/catalog.h"

typedef void (*catalog_boundary_fn)(void *ctx, struct slice user_key);

// Visits the boundaries of a keyspace, including those that only the tombstone of a merged shard
// keeps. It skips the default split keys, and those among the keys that Lightcone reserves.
void catalog_each_boundary(const struct catalog *self, uint32_t keyspace, catalog_boundary_fn visit,
                           void *ctx);
