// SPDX-License-Identifier: Apache-2.0
// etcd_lease_internal.h - what the Lease service and the keeper share.
// Invariants: every commit that changes a lease validates its deadline row. Callbacks come from a
//             timer, and the outcome is in the op's status.
// Ownership:  callers own the structs, which start zeroed apart from their op.
// Thread:     the shard loop.
// See:        docs/internals/protocols/etcd.md
#pragma once

#include "txn/etcd/etcd_lease_rows.h"
#include "txn/etcd/etcd_store.h"

#define ETCD_MS         UINT64_C(1000000)
#define ETCD_ATTEMPT_NS (5000 * ETCD_MS)  // for work that has no deadline of its own

enum { ETCD_LEASE_BATCH_MAX = (COMMAND_READ_KEYS_MAX - 1) / 2 };

// --- etcd_lease_store.c ---

// Prepares an op that may use the reserves of full pools.
void etcd__system_op_init(struct etcd_op *op, struct etcd *etcd, uint32_t keyspace, void *ctx);
// As etcd_op_error, but never "compacted": these calls name no revision, and a retry will succeed.
struct etcd_error etcd__lease_error(const struct etcd_op *op);
// Reads the lease clock, and the leases with these ids, at op->ts.
void etcd__leases_read(struct etcd_op *op, const struct etcd_lease *leases, uint32_t count,
                       etcd_op_fn done);
// Fills in those leases, and returns the clock.
int64_t etcd__leases_take(struct etcd_op *op, struct etcd_lease *leases, uint32_t count);
// Reads a page of the reserved keys of one kind at op->ts. An empty `from` means the first page.
void etcd__reserved_scan(struct etcd_op *op, uint8_t kind, struct slice from, uint32_t limit,
                         etcd_op_fn done);

// --- etcd_lease_index.c ---

struct etcd_index_entry {
    struct slice index_key;
    struct slice key;
    bool is_attached;  // the key has that lease
};

enum { ETCD_STALLS_MAX = 16 };

// The sets of shards that recently failed to answer a read.
struct etcd_stalls {
    struct etcd_stall {
        uint64_t shards;  // a hash; 0 = unused
        uint64_t next_probe_ns;
    } items[ETCD_STALLS_MAX];
    uint32_t added;
};

// Some rows of the index, compared with the keys that they name.
struct etcd_index_page {
    struct etcd_op op;  // first
    // Set by the caller.
    struct hlc_ts at;
    uint32_t limit;
    int64_t lease;               // 0 = all
    struct etcd_stalls *stalls;  // one page at a time waits for each; may be NULL
    // The result. Only the last page can be empty.
    struct etcd_index_entry *entries;
    uint32_t count;
    struct bytes *resume;  // where the next page starts; NULL after the last
    // Private.
    etcd_op_fn done;
    struct buf rows;
    uint64_t charged;
    uint64_t values_size;
    uint64_t shards;  // of the current read, as in etcd_stall
    uint32_t compared;
    uint32_t batch;
};

// Reads the page at `resume`, or the first one.
void etcd__index_next(struct etcd_index_page *self, etcd_op_fn done);
// Frees the entries.
void etcd__index_release(struct etcd_index_page *self);
// Also stops the op and rewinds. The page can be used again.
void etcd__index_reset(struct etcd_index_page *self);

// --- etcd_revoke.c ---

struct etcd_revocation {
    struct etcd_index_page page;  // first
    // Set by the caller.
    struct etcd_lease lease;           // only its id
    int64_t due_ms;                    // a lease with a later deadline is left alone
    const struct etcd_caller *caller;  // must be allowed to write each key; may be NULL
    uint64_t page_ns;                  // the time for each page; 0 = the op has a deadline
    bool was_found;                    // the result
    // Private.
    etcd_op_fn done;
    uint32_t conflicts;
    struct command_stamp sealer;  // of a sealed lease
    bool only_seals;
    bool is_last;
};

// Deletes a lease and its keys. To stop or free it, reset the page.
void etcd__revoke(struct etcd_revocation *self, etcd_op_fn done);

// --- etcd_lease_prune.c ---

// Keeps deleting the stale index rows of a keyspace.
struct etcd_pruner *etcd__pruner_create(struct etcd *etcd, uint32_t keyspace);
void etcd__pruner_destroy(struct etcd_pruner *self);

// --- etcd_lease_repair.c ---

// Repairs the leases of a keyspace after each unsafe recovery.
struct etcd_repair *etcd__repair_create(struct etcd *etcd, uint32_t keyspace);
void etcd__repair_destroy(struct etcd_repair *self);

// --- For etcd.c ---

void etcd__keeper_create(struct etcd *etcd);
void etcd__keeper_destroy(struct etcd *etcd);
void etcd__keep_alives_destroy(struct etcd *etcd);
