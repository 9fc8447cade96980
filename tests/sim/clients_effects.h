// SPDX-License-Identifier: Apache-2.0
// clients_effects.h - the load that emits effects, looks at them, and consumes them in competition.
// Invariants: an effect of a committed transaction waits or was consumed once, behind those before
//             it under its key; no other effect is ever seen.
// Ownership:  the world owns the load.
// Thread:     confined to the world.
// See:        tests/sim/README.md; docs/internals/protocols/outbox.md
#pragma once

#include "tests/sim/actor.h"
#include "txn/command/command_outbox.h"

enum { SIM_EFFECTS_ACTORS = 5, SIM_EFFECTS_JOBS_MAX = 512, SIM_EFFECTS_EMITS_MAX = 3 };

// A topic under a key.
struct sim_line {
    uint32_t shard;
    uint16_t key;
    uint32_t topic;
};

struct sim_effect {
    struct sim_line line;
    struct command_position seen;  // zero = no page has shown it
    bool claimed;                  // a consume of it was sent
    struct hlc_ts consumed;        // found by the audit
};

// One commit. It puts a key of its own, by which the stores tell whether and when it committed.
struct sim_job {
    struct txn_id txn;
    uint32_t shard;  // of that key
    uint16_t emit_count;
    struct sim_effect emits[SIM_EFFECTS_EMITS_MAX];
    struct sim_effect *consumes;  // NULL = none
    enum status told;
    struct hlc_ts committed;  // found by the audit
    uint8_t calls;            // after the first
};

struct sim_effects_actor {
    struct sim_actor actor;  // first
    bool produces;
    bool repeats;         // the outcome of its commit is unknown
    struct sim_job *job;  // its latest
    // What a producer's next page must show; what a consumer's last page did show.
    struct sim_effect *effect;
};

struct sim_effects {
    struct sim_effects_actor actors[SIM_EFFECTS_ACTORS];
    uint16_t count;
    struct sim_job jobs[SIM_EFFECTS_JOBS_MAX];
};

// Returns the request for all effects of a topic in a shard.
struct command_outbox sim_effects_request(const struct sim_world *world, struct sim_line line,
                                          uint8_t keys[2][SIM_KEY_SIZE]);

void sim_effects_init(struct sim_world *world);
void sim_effects_deinit(struct sim_world *world);
void sim_effects_start(struct sim_world *world);
// Judges what the shards hold; fails the world.
void sim_effects_audit(struct sim_world *world);
