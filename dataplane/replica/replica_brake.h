// SPDX-License-Identifier: Apache-2.0
// replica_brake.h - decides how fast writes are admitted while a store is in debt.
// Invariants: below `slow` nothing is refused; from `stop` on every large write is; small writes
//             never wait for large ones, and keep REPLICA_BRAKE_SMALL_RATE whatever the debt.
// Ownership:  plain values; all zero is a brake that has seen no write.
// Thread:     any one.
// See:        docs/internals/protocols/admission.md;
//             tests/unit/dataplane/replica/replica_brake_test.c
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
    REPLICA_BRAKE_SMALL_SIZE = 4 << 10,  // the largest payload of a small write
    REPLICA_BRAKE_SMALL_RATE = 1 << 20,  // bytes a second
    REPLICA_BRAKE_SECONDS = 60,          // over which the pace is measured
};

// Debts are in thousandths, as engine_debt gives them.
struct replica_brake_limits {
    uint32_t slow;
    uint32_t stop;
};

struct replica_brake_write {
    uint64_t size;
    uint32_t debt;
    bool is_part;  // of a transaction whose other parts come at the same time
};

struct replica_brake_lane {
    uint64_t paid_ns;      // what was admitted is paid for then
    uint64_t promised_ns;  // the latest time that a refused write was told
};

struct replica_brake_second {
    uint64_t admitted;  // bytes, by this node's leaders
    uint64_t all;       // with those that its followers took
};

struct replica_brake {
    struct replica_brake_lane small;
    struct replica_brake_lane large;
    uint64_t second;  // of the latest write
    struct replica_brake_second seconds[REPLICA_BRAKE_SECONDS + 1];
};

// Counts bytes that the leaders of other nodes have admitted to this node's store.
void replica_brake_follow(struct replica_brake *self, uint64_t size, uint64_t now_ns);

// Returns 0 and counts the write, or the milliseconds after which to try again.
uint32_t replica_brake_admit(struct replica_brake *self, struct replica_brake_limits limits,
                             struct replica_brake_write write, uint64_t now_ns);
