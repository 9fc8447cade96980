// SPDX-License-Identifier: Apache-2.0
// etcd_lease_rows.h - the reserved rows of a lease.
// Invariants: this layout is on disk. A lease has one row in the queue, at its deadline.
// Ownership:  mutations point into the caller's etcd_lease_rows.
// Thread:     pure.
// See:        docs/internals/protocols/etcd.md
#pragma once

#include "txn/command/command.h"
#include "txn/etcd/etcd_layout.h"

#define ETCD_LEASE_TTL_MAX INT64_C(9000000000)

enum {
    ETCD_LEASE_TTL_MIN = 2,
    // How far a keeper's clock may lead the stored one. All releases must agree on it.
    ETCD_LEASE_LEAD_MS = 1250,
    ETCD_LEASE_SEALED = 1,  // the deadline of a lease whose keys are being deleted
    ETCD_LEASE_MUTATIONS_MAX = 4,
    ETCD_QUEUE_KEY_SIZE = ETCD_LEASE_KEY_SIZE + ETCD_NUMBER_SIZE,
};

struct etcd_lease {
    int64_t id;
    int64_t ttl;          // in seconds; 0 if it is sealed or absent
    int64_t deadline_ms;  // on the lease clock; 0 if it is absent
};

struct etcd_lease_rows {
    uint8_t keys[ETCD_LEASE_MUTATIONS_MAX][ETCD_QUEUE_KEY_SIZE];
    uint8_t values[2][ETCD_NUMBER_SIZE];
};

// Returns a lease with its full TTL left. The stored clock of a new keyspace is 0.
struct etcd_lease etcd_lease_renewed(int64_t id, int64_t ttl, int64_t stored_clock_ms);
// Writes the mutations that turn one state of a lease into another, and returns their number.
uint32_t etcd_lease_change(uint32_t keyspace, struct etcd_lease before, struct etcd_lease after,
                           struct etcd_lease_rows *rows, struct command_mutation *out);
// Returns the id and the deadline in a key of the queue.
struct etcd_lease etcd_lease_of_queue_key(struct slice key);
