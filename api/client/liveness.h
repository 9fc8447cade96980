// SPDX-License-Identifier: Apache-2.0
// liveness.h - decides whether one node is frozen or only slow. It reads no clock and does no I/O.
// Invariants: I1 a node that answers probes is never frozen, however long its calls take.
//             I2 a node is declared frozen only after another node has answered during its silence.
//             I3 silence is counted in ticks, so a stall of the client counts as one tick.
// Ownership:  plain data; all zero is the initial state.
// Thread:     the caller serializes access.
// See:        api/client/README.md "Frozen nodes"; tests/unit/api/client/liveness_test.c
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { LC_TICK_MS = 100 };

struct lc_liveness {
    bool awaited;  // set by the caller: a call has waited for the node since its last answer
    // Read-only.
    bool frozen;  // until the node answers again
    // Private.
    bool probe_spans_freeze;
    uint32_t silent_ticks;
    uint32_t unprobed_ticks;
    uint32_t round_trip_ms;
};

enum lc_liveness_action {
    LC_LIVENESS_WAIT,
    LC_LIVENESS_PROBE,         // unless a probe is in flight
    LC_LIVENESS_PROBE_OTHERS,  // find out whether any other node answers
    LC_LIVENESS_LEAVE,         // retry the node's calls elsewhere
};

// Advances by one tick. `any_answered`: some node has answered since the previous tick.
enum lc_liveness_action lc__liveness_tick(struct lc_liveness *self, bool any_answered);
// Records an answer of any kind from the node.
void lc__liveness_answered(struct lc_liveness *self);
// Records how long an answered probe took. Returns false if it measured a freeze: probe again.
bool lc__liveness_measured(struct lc_liveness *self, uint64_t round_trip_ms);
// Records that a probe failed. The calls on a broken connection fail without help.
void lc__liveness_probe_failed(struct lc_liveness *self);
