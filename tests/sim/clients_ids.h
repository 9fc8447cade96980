// SPDX-License-Identifier: Apache-2.0
// clients_ids.h - the load that uses one transaction id for two requests, at once and through any
// gateways, and settles some of them.
// Invariants: of two requests under one id that are registered or share a shard, at most one
//             commits; each is there as a whole or not at all; what was told of an id is true.
// Ownership:  the world owns the load.
// Thread:     confined to the world.
// See:        tests/sim/README.md;
//             docs/internals/decisions/0013-every-participant-keeps-the-outcome.md
#pragma once

#include "dataplane/base/prng.h"
#include "tests/sim/clients.h"

enum { SIM_IDS_REQUESTS = 2, SIM_IDS_MAX = 512 };

enum sim_ids_told { SIM_IDS_UNKNOWN, SIM_IDS_COMMITTED, SIM_IDS_REFUSED };

struct sim_ids_pair {
    uint32_t shards[SIM_IDS_REQUESTS];  // a bit for each shard that the request writes
    bool is_registered;                 // both carry the ID key
    bool same;                          // the second is the first in another order
    bool mistaken;                      // and was taken for another one
    bool has_condition;                 // the first request has one that fails
    bool is_rejected;                   // and was told so
    enum sim_ids_told told[SIM_IDS_REQUESTS];
    struct hlc_ts at[SIM_IDS_REQUESTS];
    enum sim_ids_told settled;
    uint32_t settled_at;  // the shard that was named
};

struct sim_ids;

struct sim_ids_call {
    struct sim_call call;  // first
    struct sim_ids *ids;
};

struct sim_ids {
    struct sim_world *world;
    struct prng prng;  // of its own
    struct sim_event step;
    struct sim_ids_call calls[SIM_IDS_REQUESTS];
    uint32_t under_way;
    bool settling;
    uint64_t begun_ns;  // of the latest pair
    uint32_t count;
    struct sim_ids_pair pairs[SIM_IDS_MAX];
};

void sim_ids_init(struct sim_ids *self, struct sim_world *world);
void sim_ids_deinit(struct sim_ids *self);
// Begins, where the plan has it; ends by itself when the world's clients_stop is set.
void sim_ids_start(struct sim_ids *self);
// Judges what the shards hold; fails the world.
void sim_ids_audit(struct sim_ids *self);
