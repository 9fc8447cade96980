// SPDX-License-Identifier: Apache-2.0
// node_clock.h - whether the node's time is confirmed, and the clocks of its log and of TLS.
// Invariants: a line never moves the clock by the wall, which may be wrong and not judged yet.
// Ownership:  the core, see node_core.h.
// Thread:     the shard loop.
// See:        docs/reference/logs.md; tests/cluster/monitoring/logs_test.py
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct node_core;

struct node_clock_status {
    bool confirmed;
    bool in_doubt;  // its time may lag by more than clock.doubt_ms, so it refuses commits
};
struct node_clock_status node_core_clock_status(const struct node_core *self);
// Confirms the wall clock until its next step or boot. False for a quarantined clock.
bool node_core_clock_trust(struct node_core *self);
// The time for checking peers' certificates. After a boot it is the machine's: by a lagging time,
// a renewed certificate would not be valid yet, and no peer could ever confirm the clock.
uint64_t node_core_certificate_time_us(struct node_core *self);
// The machine's clock, confirmed or not.
uint64_t node_core_machine_time_us(const struct node_core *self);

// A log_hlc_fn of a struct node_core.
uint64_t node_core_log_hlc(void *core, uint64_t stamped);
