// SPDX-License-Identifier: Apache-2.0
// collection_runner.h - the state of the service and of its running calls. Private to the package.
// Invariants: a run waits for at most one thing: the gateway, a claim, or its timer.
// Ownership:  the service owns its runs.
// Thread:     the shard loop.
// See:        txn/collection/README.md
#pragma once

#include "dataplane/base/tables.h"
#include "txn/collection/collection_cache.h"
#include "txn/collection/collection_entries.h"
#include "txn/collection/collection_internal.h"
#include "txn/gateway/gateway_claim.h"

struct collection_service {
    struct collection_config config;
    struct collection_run *runs;
    struct collection_guard *guards;  // by the client's call
    struct collection_line *lines;    // by key
    struct collection_cache cache;
    struct heap timers;
    struct fair_pool memory;
    // Scratch, which lasts for one step.
    struct buf key;
    struct collection_entries old_entries, new_entries, other_entries;
    bool is_closing;
};

typedef void (*collection_answer_fn)(struct collection_op *op, const struct router_result *result);

// A read or scan in progress.
struct collection_fetch {
    const struct slice *keys;
    uint32_t key_count;
    uint32_t asked_end;  // the index after the last key that was asked for
    uint32_t batch_max;
    size_t size;
    struct collection_scan scan;
    uint64_t sole_epoch;  // of the keyspace's only shard when the snapshot was requested; 0 = none
};

// An op, with what only the runner uses.
struct collection_run {
    struct collection_op op;
    struct collection_run *prev, *next;
    void (*release)(void *state);
    void (*forgetting)(void *state);  // precedes the freeing of the attempt's memory; may be NULL
    collection_step_fn first;         // of the attempt
    collection_step_fn step;          // is due
    collection_step_fn then;          // follows the read or the raising of cutoffs
    collection_step_fn woken;         // follows the timer
    collection_step_fn after_commit;
    collection_answer_fn answered;
    collection_answer_fn refusing;  // takes over a final refusal, once; may be NULL
    bool commits;
    bool is_running, is_calling, is_cancelled, has_ended;
    bool is_in_doubt;  // the request may have committed, so a failure is UNKNOWN_OUTCOME
    size_t work;       // in this turn, in bytes
    struct timer timer;

    struct collection_chunk *chunks;
    uint64_t owner;  // in the memory pool
    size_t memory_size;
    bool is_over_budget;

    struct router_call sent;
    struct buf payload;
    enum gateway_rate_mode rate_mode;
    bool are_reads_free;  // of rate limits, because the commit pays
    struct collection_fetch fetch;
    struct interactive own;
    struct hlc_ts cutoff;  // from collection__raise_cutoffs
    struct collection_load load;

    struct collection_line *line;
    struct collection_run *line_prev, *line_next;
    collection_step_fn after_turn;
    struct gateway_claim claim;
};

static inline struct collection_run *collection__run_of(struct collection_op *op) {
    return (struct collection_run *)(void *)op;
}

// Other regions and the etcd port write without regard for cutoffs.
static inline bool collection__has_cutoffs(struct slice key) {
    return !shard_key_is_in_home(key) && !shard_key_has_record(key);
}

// --- collection.c

// Creates the op of a call. It does nothing until collection__drive.
struct collection_op *collection__create(struct collection_service *self,
                                         struct collection_call *call, collection_step_fn first);
// Runs the steps that are due, and frees an op that has ended.
void collection__drive(struct collection_op *op);
void collection__sleep(struct collection_op *op, uint64_t until_ns, collection_step_fn next);
// Returns when the call may try again, or zero if that would be too close to its deadline.
uint64_t collection__backoff(struct collection_op *op);
// Resets the run's router_call, and returns it for the caller to fill in.
struct router_call *collection__prepare(struct collection_op *op, enum command_kind kind);
// Announces that the caller starts that call itself, right away.
void collection__expect(struct collection_op *op, collection_answer_fn answered);
// Starts that call with the run's payload. `answered` is a step, and gets every result.
void collection__send(struct collection_op *op, collection_answer_fn answered);
// Ends the call with a result of the gateway, unless `refusing` takes it over.
void collection__end(struct collection_op *op, const struct router_result *result);
void collection__fail_memory(struct collection_op *op);
// Fails because the op's buffer has refused a read or a write.
void collection__fail_buffer(struct collection_op *op, enum status st,
                             const struct interactive_refusal *why);
struct hlc_ts collection__clock(const struct collection_service *self);

// Returns a key that `build`, such as collection_key_schema, makes of a root.
struct slice collection__key(struct collection_op *op, struct slice root,
                             enum status (*build)(struct buf *out, struct slice root));

// --- collection_commit.c

// Sends the commit in the run's payload, under the call that collection__prepare returned.
void collection__send_commit(struct collection_op *op, collection_answer_fn answered);
// Raises the cutoffs of all collections from one root to another, and sets the run's `cutoff`.
void collection__raise_cutoffs(struct collection_op *op, struct slice first, struct slice last,
                               collection_step_fn next);
// Gives each shard of a collection a cutoff, so that it admits no more unguarded commits, and waits
// for those that are prepared.
void collection__ensure_cutoffs(struct collection_op *op, struct slice root,
                                collection_step_fn next);

// --- collection_line.c

// Waits until this gateway's earlier calls in the line of a key have ended. An op is in one line at
// most, and leaves any other.
void collection__line_up(struct collection_op *op, struct slice key, collection_step_fn next);
// Claims the key of the op's line at its leader, so that other gateways wait too.
void collection__claim(struct collection_op *op, struct txn_id txn, collection_step_fn next);
void collection__leave_line(struct collection_op *op);
