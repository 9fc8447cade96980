// SPDX-License-Identifier: Apache-2.0
// slow.h - the line `rpc.slow` of a request that took longer than log.slow_ms.
// Invariants: a request gives one line at most; one that is fast costs a reading of the clock.
// Ownership:  a timer is a part of its request's state.
// Thread:     a timer begins where its request arrives, and ends on the loop.
// See:        docs/reference/logs.md "Slow calls"; tests/cluster/monitoring/slow_requests_test.py
#pragma once

#include "api/data/data.h"
#include "txn/command/command_context.h"

struct data_timer {
    uint64_t began_ns;
    struct story story;  // for the request's router_call
};

static inline void data__timer_begin(struct data_timer *self, uint64_t now_ns) {
    *self = (struct data_timer){.began_ns = now_ns, .story.since_ns = now_ns};
}

// Ends the timer. Returns whether data__tell_slow is due.
bool data__is_slow(const struct data *self, struct data_timer *timer);

// What the line says besides the times.
struct data_slow {
    const char *stream;  // "Batch", "Transact"; NULL = a call of its own
    const char *method;
    uint32_t keyspace;  // 0 = not known
    enum status status;
    struct txn_id txn;  // zero = none
    struct command_trace trace;
};
// Fills method and keyspace by the command.
struct data_slow data__slow_of(const struct router_call *call, enum status status);
void data__tell_slow(struct data *self, const struct data_timer *timer,
                     const struct data_slow *slow);
