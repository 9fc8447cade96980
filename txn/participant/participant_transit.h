// SPDX-License-Identifier: Apache-2.0
// participant_transit.h - follows a large request or response through the send queue, so that a
// slow link does not fill with copies of it.
// Invariants: only the bytes up to the end of the message delay a copy, and only while they move.
// Ownership:  a plain value; all zero follows nothing.
// Thread:     the shard loop.
// See:        txn/router/README.md; tests/unit/txn/router/router_transit_test.c
#pragma once

#include "dataplane/port/env.h"

enum { PARTICIPANT_TRANSIT_SIZE_MIN = 16 << 10 };

// A request ID is generation | attempt | place in the router's table, in every release.
enum { PARTICIPANT_ID_PLACE_BITS = 20, PARTICIPANT_ID_ATTEMPT_BITS = 8 };
#define PARTICIPANT_ID_ATTEMPT_MASK \
    (((UINT64_C(1) << PARTICIPANT_ID_ATTEMPT_BITS) - 1) << PARTICIPANT_ID_PLACE_BITS)
// The probes of a call have this bit of its generation inverted (txn/router/router_probe.c).
#define PARTICIPANT_ID_PROBE (UINT64_C(1) << 63)

struct participant_transit {
    struct node_id peer;
    struct node_id hop;
    uint64_t sent_ns;
    bool was_waiting;   // at the last check
    uint64_t end;       // env_queue.added after the message
    uint64_t until_ns;  // the result of the last check
};

// Sends a message, and follows it if it is large.
struct participant_transit participant_transit_send(const struct env *env, struct node_id peer,
                                                    enum peer_message_type type, struct slice body);
// Returns the time until which a copy is useless: `timeout_ns` after the last progress, or longer
// if the route has changed.
uint64_t participant_transit_until_ns(struct participant_transit *self, const struct env *env,
                                      uint64_t timeout_ns);
