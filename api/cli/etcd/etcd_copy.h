// SPDX-License-Identifier: Apache-2.0
// etcd_copy.h - writes etcd's keys and leases into a record keyspace, and compares the two.
// Invariants: every function can be repeated, also by a later run. Of two writes of a key, the
//             later one wins.
// Ownership:  the caller owns the struct, which borrows the source, the session and `err`.
// Thread:     one.
// See:        api/cli/etcd/README.md; tests/cluster/etcd/import_test.py
#pragma once

#include "api/cli/bulk/pipeline.h"
#include "api/cli/etcd/etcd_source.h"
#include "api/cli/session/session.h"

struct etcd_copy {
    struct etcd_source *source;
    const struct session *session;
    struct err *err;  // describes any failure
    // Read-only. These count the latest pass over the keys or leases.
    uint64_t key_count;
    uint64_t difference_count;
    uint64_t lease_count;
    // Private.
    struct pipeline *pipeline;
    struct buf record;
};

// The caller sets the first three fields, and zeroes the rest.
void etcd_copy_init(struct etcd_copy *self);
void etcd_copy_deinit(struct etcd_copy *self);

// Compares all keys with those at a revision (0 = the newest of each page), and corrects the
// differences. Fails if any key does not fit, after naming it. With a revision, it also replaces
// the reserved keys by the index of the keys that have leases.
NODISCARD enum status etcd_copy_keys(struct etcd_copy *self, int64_t revision);
NODISCARD enum status etcd_copy_event(struct etcd_copy *self, const Etcdpb__Event *event);
// Writes each lease with its full TTL. Call it after etcd_copy_keys with a revision.
NODISCARD enum status etcd_copy_leases(struct etcd_copy *self);
// Waits until all writes so far are committed.
NODISCARD enum status etcd_copy_flush(struct etcd_copy *self);
