// SPDX-License-Identifier: Apache-2.0
// clients_watches.h - watchers of what all other loads write.
// Invariants: over all its gateways, a watcher gets exactly the versions of its range, and their
//             expirations if it asks for them, in timestamp order.
// Ownership:  the world owns the load.
// Thread:     confined to the world.
// See:        tests/sim/README.md; docs/internals/protocols/watch.md
#pragma once

#include "tests/sim/actor.h"

enum { SIM_WATCHERS = 2, SIM_WATCH_SPELLS_MAX = 256 };

// What a watcher got from one origin on, until it fell behind the retention.
struct sim_watch_spell {
    struct hlc_ts origin;
    struct hlc_ts resolved;
    uint64_t sum;
    struct hlc_ts expirations_after;
};

struct sim_watcher {
    struct sim_stream stream;  // first
    struct sim_event take;
    struct watch *watch;
    uint8_t bounds[2][SIM_KEY_SIZE];
    struct slice start;
    struct slice end;
    struct hlc_ts origin;
    struct hlc_ts origin_min;  // in a strict keyspace: what clients had seen when it was opened
    struct hlc_ts resolved;
    struct hlc_ts latest;  // of the changes of the present stream
    bool wants_expirations;
    struct hlc_ts expirations_after;  // HLC_MAX = it does not ask for them
    // Sums of the hashes of changes: those up to `resolved`, and those above.
    uint64_t sum;
    uint64_t open_sum;
    uint32_t spell_count;
    struct sim_watch_spell spells[SIM_WATCH_SPELLS_MAX];
};

struct sim_watches {
    struct sim_watcher watchers[SIM_WATCHERS];
    struct hlc_ts goal;
};

void sim_watches_start(struct sim_world *world);
void sim_watches_deinit(struct sim_world *world);
// Runs a world that is at rest until the watchers have all, and judges; fails the world.
void sim_watches_finish(struct sim_world *world);
