// SPDX-License-Identifier: Apache-2.0
// pipeline.h - writes many rows: gathers them into commits of one shard each, keeps several in
//              flight, and sends each again until its outcome is known.
// Invariants: I1 of two rows of a key the later one stands. I2 a commit that may have been applied
//             is repeated only under its id, or with a guard. I3 after the first failure no new
//             commit is sent. I4 a row is sent whether or not another one follows it. I5 with
//             `guards`, no row that another writer has written is changed.
// Ownership:  rows and cuts are copied.
// Thread:     the caller's one; a thread of the pipeline sends; replies come on the client's.
// See:        api/toolkit/bulk/README.md; tests/unit/api/toolkit/pipeline_test.c
#pragma once

#include "api/client/lightcone.h"
#include "api/toolkit/session/lifetime.h"

enum { PIPELINE_OUTSTANDING_MAX = 16384 };

struct pipeline;

struct pipeline_options {
    struct lc_client *client;
    uint32_t keyspace;
    const struct slice *cuts;  // the borders between shards, ascending; wrong ones cost only speed
    size_t cut_count;
    bool deletes;              // the keys, instead of writing values
    uint32_t outstanding_max;  // rows in flight, 1 to PIPELINE_OUTSTANDING_MAX
    uint32_t timeout_ms;       // of one attempt
    uint32_t retry_ms;         // a commit is given up so long after its first attempt
    // Looks for shards that have split, every few seconds, within pipeline_put. May be NULL.
    void (*look)(struct pipeline *pipeline, const struct pipeline_options *options);
    // Stands in for lc_commit in tests; NULL = lc_commit.
    enum status (*commit)(struct lc_client *client, const struct lc_commit *commit,
                          const struct lc_call *call);
    bool yields;      // to other clients: commits are small, and pause when a node asks for it
    bool is_metered;  // rate limits apply, unlike in a restore
    // Fails with ALREADY_EXISTS rather than change an existing row, and skips rows that are equal.
    bool guards;
    bool last_wins;         // with `guards`: rows for one key may differ
    bool defers_conflicts;  // until the end, because a later row for the key may be the equal one
    // A snapshot at which no key existed from the first row's to the last row's; 0 = none is known.
    // It makes `guards` nearly free for as long as the keys ascend.
    uint64_t vacant_at;
    bool has_default_ttl;  // with `guards`: rows with LIFETIME_DEFAULT will expire
};

struct pipeline_row {
    struct slice key;
    struct slice value;
    uint64_t tag;              // comes back in a failure
    enum lc_merge_type type;   // 0 = a plain value
    bool repeats;              // an earlier row may have had this key
    struct lifetime lifetime;  // of a plain value
    bool deletes;              // this key
    uint64_t deadline;  // the row is skipped unless it commits below this timestamp; 0 = none
    // A counter in a home cannot be assigned. With `adds`, it is incremented by `amount` instead.
    bool adds;
    bool stock;
    int64_t amount;
    uint64_t replaces;  // private: the version that a guarded commit expects; 0 = no value
};

struct pipeline_stats {
    uint64_t rows;           // committed
    uint64_t bytes;          // of their keys and values
    uint64_t existing_rows;  // were not written, because their keys existed
    uint64_t retries;
    uint64_t skipped_rows;  // missed their deadline
    uint64_t skipped_keys;  // had only such rows
    bool failed;
};

struct pipeline_failure {
    enum lc_outcome outcome;  // LC_UNKNOWN when that of any commit is
    uint64_t tag;             // of the first row of the commit that failed first
    struct err err;
};

struct pipeline *pipeline_create(const struct pipeline_options *options);
// Only after pipeline_finish.
void pipeline_destroy(struct pipeline *self);

// Adds a border between shards, unless it is known.
void pipeline_cut(struct pipeline *self, struct slice key);
// Waits for room. False when the pipeline has failed.
bool pipeline_put(struct pipeline *self, const struct pipeline_row *row);
// Waits until all rows so far are written or have failed. No later row repeats one of them, and
// with `guards` none may replace one.
void pipeline_drain(struct pipeline *self);
// Waits until all rows are written. False when the pipeline has failed; *out_failure says why.
bool pipeline_finish(struct pipeline *self, struct pipeline_failure *out_failure);
struct pipeline_stats pipeline_stats(struct pipeline *self);
