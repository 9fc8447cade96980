// SPDX-License-Identifier: Apache-2.0
// node_clock.h - the node's confirmed time, its durable mark, and the clocks of its log and of TLS.
// Invariants: a log line never moves the clock by the wall, which may be wrong and unchecked.
// Ownership:  all in the config is borrowed.
// Thread:     the shard loop.
// See:        docs/internals/protocols/clocks.md; tests/cluster/monitoring/logs_test.py
#pragma once

#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/node/catalog/node_gossip.h"

struct node_clock;

struct node_clock_config {
    const struct catalog_node *self;
    struct hlc_ts clock_floor;  // these three are as in node_core_config
    uint64_t clock_lead_us_max;
    uint64_t clock_doubt_us;
    const struct env *env;  // with the machine's wall clock
    struct hlc_clock *hlc;
    struct support *support;  // initialized, with the founders as peers
    // These decide whose clocks count.
    const struct catalog *catalog;
    const struct node_catalog *group;
    struct node_gossip *gossip;
    const struct catalog_rebuild *rebuild;
    // Returns false if all reachable nodes have reported a clock fault.
    bool (*hears_sound_clock)(void *ctx);
    void *ctx;
};

struct node_clock_status {
    bool confirmed;
    bool in_doubt;  // its time may lag by more than clock.doubt_ms, so it refuses commits
};

struct node_clock *node_clock_create(const struct node_clock_config *config);
void node_clock_destroy(struct node_clock *self);
struct node_clock_status node_clock_status(const struct node_clock *self);
// Returns confirmed time (hlc_time.h), and notices a step of the machine's clock.
uint64_t node_clock_wall_us(struct node_clock *self);
// Returns confirmed time once there has been any since the start, and the machine's until then.
uint64_t node_clock_epoch_time_us(struct node_clock *self);
// Returns how far unconfirmed time has jumped forward since the start, or 0 if it last did so at
// least `period_us` ago.
uint64_t node_clock_recent_jump_us(const struct node_clock *self, uint64_t period_us);
// Implements trace_clock for a struct node_clock.
struct hlc_ts node_clock_trace_now(void *ctx);

// The rest is described in node_core.h.
bool node_clock_trust(struct node_clock *self);
uint64_t node_clock_certificate_time_us(struct node_clock *self);
uint64_t node_clock_log_hlc(struct node_clock *self, uint64_t stamped);
struct hlc_ts node_clock_mark(const struct node_clock *self);
// `calls` counts the calls that the router has started.
bool node_clock_mark_wanted(struct node_clock *self, uint64_t calls, struct hlc_ts *out_mark);
void node_clock_mark_kept(struct node_clock *self, struct hlc_ts mark);
