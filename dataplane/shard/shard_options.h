// SPDX-License-Identifier: Apache-2.0
// shard_options.h - the provenance setting and the limits of a keyspace.
// Invariants: all are zero below CLUSTER_VERSION_LIMITS. Homes have the same values, and each has
//             the limits to itself. Nodes learn of changes at different times, so apply never
//             reads them.
// Ownership:  values.
// Thread:     any.
// See:        docs/how-to/quotas.md
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SHARD_LIMIT_MAX (UINT64_C(1) << 53)  // exact in JSON

// A limit of 0 means none.
struct shard_options {
    bool provenance;
    uint64_t max_size;       // bytes in one replica of every shard
    uint64_t max_ops;        // keys per second and node
    uint64_t max_bandwidth;  // bytes per second and node
};

static inline bool shard_has_options(const struct shard_options *self) {
    return self->provenance || (self->max_size | self->max_ops | self->max_bandwidth) != 0;
}

// Returns NULL below 80% of the quota.
static inline const char *shard_quota_warning(uint64_t used, uint64_t max_size) {
    if (used > max_size) { return "writes are refused; delete data or raise --max-size"; }
    return used >= max_size / 5 * 4 ? "nearly full; delete data or raise --max-size" : NULL;
}
