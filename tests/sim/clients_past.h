// SPDX-License-Identifier: Apache-2.0
// clients_past.h - a client that sets the retention and pins, and reads and commits on old
// timestamps.
// Invariants: whatever is answered is true of the whole history; no frontier passes a living pin.
// Ownership:  the world owns it.
// Thread:     confined to the world.
// See:        tests/sim/README.md "Retention"; docs/internals/protocols/retention.md
#pragma once

#include "tests/sim/actor.h"

enum { SIM_PAST_CALLS_MAX = 600 };

enum sim_past_kind { SIM_PAST_ALTER, SIM_PAST_PIN, SIM_PAST_UNPIN, SIM_PAST_READ, SIM_PAST_COMMIT };

struct sim_past_call {
    enum sim_past_kind kind;
    bool served;
    uint8_t key[SIM_KEY_SIZE];
    size_t key_size;
    // READ: the snapshot. COMMIT: the key is unchanged since then, or 0. PIN: what it keeps.
    struct hlc_ts at;
    struct hlc_ts
        told;           // READ: the version, 0 without a value. COMMIT: its timestamp. PIN: its end
    bool released;      // PIN
    struct bytes *end;  // PIN: of its shard
};

struct sim_past {
    struct sim_actor actor;  // first
    bool has_retention;
    struct hlc_ts latest;  // that an answer has brought
    uint32_t count;
    struct sim_past_call calls[SIM_PAST_CALLS_MAX];
};

void sim_past_init(struct sim_past *self, struct sim_world *world);
void sim_past_deinit(struct sim_past *self);
// A replica has moved its frontier to gc, and has applied entries up to `now`.
void sim_past_check_pins(struct sim_past *self, const struct shard_descriptor *shard,
                         struct hlc_ts gc, struct hlc_ts now);
// Needs stores with all versions.
void sim_past_audit(struct sim_past *self);
