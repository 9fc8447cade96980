// SPDX-License-Identifier: Apache-2.0
// etcd_store.h - asynchronous reads and commits for the etcd services, one at a time per etcd_op.
// Invariants: `done` is called once, by the deadline, and always from a timer, so it may start the
//             next operation or free the op. A commit that may have been applied ends with OK or
//             UNKNOWN_OUTCOME. Requests and rows are charged to etcd.memory.
// Ownership:  arguments are copied, and may point into the previous result. A result lasts until
//             the next operation starts. All keys are full keys.
// Thread:     the shard loop, outside the callbacks of the gateway and the router.
// See:        txn/etcd/README.md
#pragma once

#include "txn/etcd/etcd.h"
#include "txn/etcd/etcd_error.h"
#include "txn/etcd/etcd_layout.h"
#include "txn/gateway/gateway_strict.h"

struct etcd_op;
typedef void (*etcd_op_fn)(struct etcd_op *op);

// The numbers are zero for a key that does not exist.
struct etcd_row {
    bool found;
    struct slice key;  // scans only
    struct slice value;
    struct hlc_ts ts;  // of the last write or deletion, for COMMAND_VERSION_EQUALS
    int64_t create_revision;
    int64_t mod_revision;
    int64_t version;
    int64_t lease;
    struct slice writers;  // only from a scan that asks for them
};

struct etcd_op {
    struct etcd *etcd;
    uint32_t keyspace;
    uint64_t owner;
    struct command_stamp stamp;
    // The caller may change these between operations.
    void *ctx;
    uint64_t deadline_ns;
    bool privileged;
    bool needs_leader;    // a floor fails early, with NOT_LEADER
    bool is_local;        // reads go to the nearest replica, and need no quorum
    bool is_unordered;    // commits take no floor, and are not published
    bool holds_claims;    // as in router_call
    bool is_required;     // a read waits for memory instead of failing
    struct hlc_ts begin;  // as in router_call
    struct hlc_ts floor;  // spares a commit its own; zero = none
    // The result.
    enum status status;
    struct hlc_ts ts;     // the floor, the snapshot, or the timestamp of the outcome
    uint64_t count;       // of rows, read or counted
    bool more;            // the scan goes on at `resume`, even after an empty page
    struct slice resume;  // the next start, or the next end in reverse
    // Private.
    etcd_op_fn done;
    struct router_call call;
    struct gateway_tick tick;
    struct timer timer;
    struct buf request;
    struct buf result;
    struct codec_reader rows;
    uint64_t charged;
    uint32_t attempts;
    bool is_calling;
    bool is_in_doubt;
    bool is_starting;
    uint64_t work;  // rows read on the loop since it last yielded
};

// Uses the caller's keyspace, owner, stamp and flags; checks no permission. Set deadline_ns next.
void etcd_op_init(struct etcd_op *self, struct etcd *etcd, const struct etcd_caller *caller,
                  void *ctx);
// Frees the result, and abandons a running operation without calling `done`. A commit may still
// apply. The op can be used again.
void etcd_op_deinit(struct etcd_op *self);
// Translates the status of a failed operation. The text lasts as long as the result.
struct etcd_error etcd_op_error(const struct etcd_op *self);

// Calls `done` in a later turn of the loop.
void etcd_op_yield(struct etcd_op *self, etcd_op_fn done);
// Gets a published timestamp that covers every call that has ended.
void etcd_op_floor(struct etcd_op *self, etcd_op_fn done);
// The same, and it is at least `ts`.
void etcd_op_publish(struct etcd_op *self, struct hlc_ts ts, etcd_op_fn done);

// Reads 1 to COMMAND_READ_KEYS_MAX keys at exactly `at`, without a tick. With is_local, zero lets
// the replicas choose.
void etcd_op_read(struct etcd_op *self, struct hlc_ts at, const struct slice *keys, uint32_t count,
                  etcd_op_fn done);
// Reads one page at scan->snapshot.at.
void etcd_op_scan(struct etcd_op *self, const struct command_scan *scan, etcd_op_fn done);
void etcd_op_count(struct etcd_op *self, struct hlc_ts at, struct command_span range,
                   etcd_op_fn done);
// Finds the newest snapshot of the range that nearby replicas can serve.
void etcd_op_pin(struct etcd_op *self, struct command_span range, etcd_op_fn done);
// Takes the next row of a read or scan. Returns false after the last.
bool etcd_op_next_row(struct etcd_op *self, struct etcd_row *out);
// Hands over the memory that the rows point into, no longer charged. etcd_op_next_row still works.
struct buf etcd_op_steal_rows(struct etcd_op *self);

// Reads the compacted revision as of `at`, a floor. etcd_op_compacted then returns it, or -1.
void etcd_op_read_compacted(struct etcd_op *self, struct hlc_ts at, etcd_op_fn done);
int64_t etcd_op_compacted(struct etcd_op *self);
// The same for a caller that has read ETCD_KEY_COMPACTED itself.
int64_t etcd_op_compacted_by(const struct etcd_op *self, const struct etcd_row *row);

// Commits, and retries while the outcome is unknown. A zero id gets a new one.
// After ABORTED_RETRY, nothing was or will be applied, and the id is free for another commit.
void etcd_op_commit(struct etcd_op *self, const struct command_commit *commit, etcd_op_fn done);
struct txn_id etcd_txn_id(const struct etcd *etcd);

struct etcd_row etcd_row_of(const struct command_row *row);
// The message points into the row's key and value.
Etcdpb__KeyValue etcd_row_message(const struct etcd_row *row);

static inline struct slice etcd_slice(ProtobufCBinaryData data) {
    return slice_make(data.data, data.len);
}

static inline ProtobufCBinaryData etcd_binary(struct slice slice) {
    return (ProtobufCBinaryData){slice.size, (uint8_t *)slice.data};
}
