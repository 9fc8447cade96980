// SPDX-License-Identifier: Apache-2.0
// real_time.h - checks that the timestamps of a strict keyspace follow real time. Other checkers
// show that timestamps explain every read, so together they show strict serializability.
// Invariants: a strong read is at or above every timestamp that any client had seen when it began,
//             and a commit is above it.
// Ownership:  the caller owns the struct, zeroed at first.
// Thread:     one.
// See:        tests/sim/scenarios.md "Strict keyspaces"
#pragma once

#include "txn/router/router.h"

struct real_time {
    struct hlc_ts seen;  // the newest timestamp that an answer has revealed
    struct real_time_commit *commits;
};

void real_time_deinit(struct real_time *self);
// Notes a change or message that a client has received.
void real_time_saw(struct real_time *self, struct hlc_ts commit);
// Returns the bound to pass to real_time_end.
struct hlc_ts real_time_begin(struct real_time *self, const struct router_call *call);
// Returns the violation, or NULL.
const char *real_time_end(struct real_time *self, const struct router_call *call,
                          struct hlc_ts bound, const struct router_result *result);
