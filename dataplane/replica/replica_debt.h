// SPDX-License-Identifier: Apache-2.0
// replica_debt.h - what a table does while flushes and compactions are behind: its leaders admit
// writes more slowly, and as the last resort its replicas apply nothing.
// Invariants: what counts as applied is in the store; only proposals that ask for it are throttled;
//             the catalog is never held back.
// Ownership:  the table copies the configuration.
// Thread:     the shard loop.
// See:        docs/internals/protocols/admission.md;
//             tests/unit/dataplane/replica/replica_debt_test.c;
//             tests/unit/dataplane/replica/replica_throttle_test.c
#pragma once

#include "dataplane/replica/replica_table.h"

#include <stdbool.h>
#include <stdint.h>

// --- Write throttle ---
// Decides how fast writes are admitted while a store has a compaction backlog.
// Invariants: below `slow` nothing is refused; from `stop` on every large write is; small writes
//             never wait for large ones, and keep REPLICA_THROTTLE_SMALL_RATE whatever the backlog.
// Ownership:  plain values; all zero is a throttle that has seen no write.
// Thread:     any one.

enum {
    REPLICA_THROTTLE_SMALL_SIZE = 4 << 10,  // the largest payload of a small write
    REPLICA_THROTTLE_SMALL_RATE = 1 << 20,  // bytes a second
    REPLICA_THROTTLE_SECONDS = 60,          // over which the rate is measured
};

// Backlogs are in thousandths, as engine_debt returns them.
struct replica_brake_limits {
    uint32_t slow;
    uint32_t stop;
};

struct replica_throttle_write {
    uint64_t size;
    uint32_t debt;
    bool is_part;  // of a transaction whose other parts come at the same time
};

struct replica_throttle_lane {
    uint64_t paid_ns;      // what was admitted is paid for then
    uint64_t promised_ns;  // the latest retry time given to a rejected write
};

struct replica_throttle_second {
    uint64_t admitted;  // bytes, by this node's leaders
    uint64_t all;       // with those that its followers took
};

struct replica_throttle {
    struct replica_throttle_lane small;
    struct replica_throttle_lane large;
    uint64_t second;  // of the latest write
    struct replica_throttle_second seconds[REPLICA_THROTTLE_SECONDS + 1];
};

// Counts bytes that the leaders of other nodes have admitted to this node's store.
void replica_throttle_follow(struct replica_throttle *self, uint64_t size, uint64_t now_ns);

// Returns 0 and counts the write, or the milliseconds after which to try again.
uint32_t replica_throttle_admit(struct replica_throttle *self, struct replica_brake_limits limits,
                                struct replica_throttle_write write, uint64_t now_ns);

// --- Rate limit ---
// Admits writes at a given rate, with the same bursts and retry times as the throttle.
// Invariants: small writes never wait for large ones, and leave them an eighth of the rate.
//             Together they therefore get at most 9/8 of it.
// Ownership:  plain values; all zero is a limit that has seen no write.

struct replica_rate_limit {
    uint64_t rate;  // bytes of log per second; 0 = unlimited
    struct replica_throttle_lane small;
    struct replica_throttle_lane large;
};

// Returns 0 and charges the write, or the milliseconds after which to try again. A write that may
// not be throttled is charged too, so that the rate holds for the whole log.
uint32_t replica_rate_limit_admit(struct replica_rate_limit *self, uint64_t payload_size,
                                  enum replica_pace pace, uint64_t now_ns);

// --- Compaction backlog ---

enum {
    REPLICA_DEBT_SLOW = 500,
    REPLICA_DEBT_STOP = 900,
    REPLICA_DEBT_STALL = 1000,
};

// In thousandths.
struct replica_debts {
    uint32_t data;
    uint32_t log;
    bool buffer_full;  // of the data store: pauses applying, but throttles nobody
};

struct replica_debt_config {
    struct replica_debts (*debts)(void *ctx);
    void *ctx;
    struct replica_brake_limits limits;  // stop 0 = REPLICA_DEBT_SLOW and REPLICA_DEBT_STOP
};

// Without this call, the backlog counts as zero.
void replica_table_watch_debt(struct replica_table *self, const struct replica_debt_config *config);

// Slow log syncs are reported to peers in the same way as a backlog. They slow no write.
void replica_table_set_disk_lags(struct replica_table *self, bool lags);

struct replica_debt_status {
    uint32_t debt;      // of the store that is further behind
    const char *state;  // "free", "catch_up", "slowed" or "stalled"
    bool slows;         // because of that backlog
};
struct replica_debt_status replica_table_debt(const struct replica_table *self);

// Returns the sentence for a client whose proposal was refused with a time to try again.
const char *replica_table_debt_text(const struct replica_table *self);
