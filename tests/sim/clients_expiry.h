// SPDX-License-Identifier: Apache-2.0
// clients_expiry.h - clients of keys that expire, and owners of a lock that is such a key.
// Invariants: nothing happens without plan.expiry; every call is recorded for expiry_judge.h; a
//             value is the number of the call that made it up.
// Ownership:  the world owns it.
// Thread:     confined to the world.
// See:        tests/sim/README.md "Expiry"
#pragma once

#include "tests/sim/actor.h"
#include "tests/sim/expiry_judge.h"

enum { SIM_EXPIRY_USERS = 3, SIM_EXPIRY_OWNERS = 2, SIM_EXPIRY_READERS = 4 };
enum { SIM_EXPIRY_CLIENTS = SIM_EXPIRY_USERS + SIM_EXPIRY_OWNERS + SIM_EXPIRY_READERS };
// The keys of each shard: those of the users, then one that owners write, then the lock.
enum { SIM_EXPIRY_GUARDED = 3, SIM_EXPIRY_LOCK, SIM_EXPIRY_KEYS };

struct sim_expiry_client {
    struct sim_actor actor;    // first
    struct expiry_call *call;  // the latest
    bool repeats;              // that call goes out once more
    bool scans;                // that call: its rows are those of neighbouring keys
    bool reverse;
    uint64_t publication_waits;      // of all reads, when that call began
    const struct expiry_call *read;  // users: the latest that was served
    const struct expiry_call *take;  // owners: by which it believes to hold the lock
};

struct sim_expiry {
    struct sim_expiry_client clients[SIM_EXPIRY_CLIENTS];
    struct hlc_ts latest;  // that an answer has brought
    struct expiry_history history;
    bool judged;  // later answers are not looked at
};

void sim_expiry_init(struct sim_world *world);
void sim_expiry_deinit(struct sim_world *world);
void sim_expiry_start(struct sim_world *world);
// Tells whether a patient reader has just sent a call to this node.
bool sim_expiry_is_patient(const struct sim_node *node);
// Needs stores with all versions.
void sim_expiry_audit(struct sim_world *world);

// --- clients_expiry_wire.c ---

// These encode the client's latest call. A read names its keys in its rows.
void sim_expiry_set_read(struct sim_expiry_client *self, struct command_snapshot snapshot);
void sim_expiry_set_commit(struct sim_expiry_client *self);
// Fills in the rows of that call, and leaves out the keys that a page has not reached.
void sim_expiry_take_rows(struct sim_expiry_client *self, struct slice payload);
// Returns every version of the load's keys as it is stored. The caller frees them.
struct expiry_row *sim_expiry_versions(struct sim_world *world, uint32_t *out_count);
