// SPDX-License-Identifier: Apache-2.0
// backup_log.h - pins and exports outbox changes and outcomes, as `backup follow` does.
// Invariants: the exported intervals have no holes, and contain exactly what committed in them.
// Ownership:  the world owns it.
// Thread:     confined to the world.
// See:        tests/sim/scenarios.md
#pragma once

#include "tests/sim/actor.h"

struct sim_logged {
    struct hlc_ts ts;
    uint64_t key_hash;
    struct txn_id txn;  // zero for a removal
    enum sim_logged_kind { SIM_LOGGED_OUTCOME, SIM_LOGGED_MESSAGE, SIM_LOGGED_REMOVAL } kind;
};

struct sim_backup_log {
    struct sim_actor actor;  // first
    bool is_exporting;       // rather than moving the pin
    bool has_record;         // it has begun to replace its pins by a follower's record
    bool is_claimed;         // all shards hold history for that
    struct hlc_ts claimed;   // the timestamp of the claim whose hold it is spreading; zero = none
    struct hlc_ts checked;   // the last claim that has reached all shards
    struct bytes *cursor;    // the user key to pin next, or the export's place; NULL = the first
    struct hlc_ts first;     // the log has all changes in (first, saved]
    struct hlc_ts saved;
    struct hlc_ts latest;  // the end of the next interval
    struct sim_logged *records;
    uint32_t count;
    uint32_t capacity;
};

void sim_backup_log_start(struct sim_world *world);
void sim_backup_log_deinit(struct sim_world *world);
void sim_backup_log_audit(struct sim_world *world);
