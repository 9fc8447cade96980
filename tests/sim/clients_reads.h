// SPDX-License-Identifier: Apache-2.0
// clients_reads.h - strong, follower and partial reads of keys that a writer and restores change.
// Invariants: each key is reported as missing, or is read at a snapshot that is recent enough.
// Ownership:  the world owns it.
// Thread:     confined to the world.
// See:        tests/sim/scenarios.md
#pragma once

#include "tests/sim/actor.h"

enum { SIM_READERS = 2, SIM_READS_MAX = 512, SIM_READ_WRITES_MAX = 256 };

// Each shard has one key of the writer, and then one of the restores.
enum { SIM_READ_KEYS_MAX = 2 * SIM_SHARDS_MAX };

struct sim_read {
    uint32_t first;  // key
    uint32_t end;
    bool is_strong;
    uint64_t begun_ns;
    uint64_t begun_wall_us;
    struct hlc_ts snapshot;
    bool has_row[SIM_READ_KEYS_MAX];
    struct hlc_ts versions[SIM_READ_KEYS_MAX];  // zero = not found
};

struct sim_read_write {
    struct txn_id txn;
    uint32_t shards;  // a bit for each
    struct hlc_ts ts;
    uint64_t acknowledged_ns;
};

struct sim_reads {
    struct sim_reader {
        struct sim_actor actor;  // first
        struct sim_read read;
    } readers[SIM_READERS];
    struct sim_actor writer;
    struct sim_read reads[SIM_READS_MAX];
    struct sim_read_write writes[SIM_READ_WRITES_MAX];
    uint32_t read_count;
    uint32_t write_count;
    uint64_t unlimited_ns;  // when a node was last seen without the maximum read age
    uint64_t lag_us;        // the most that any wall clock was behind
};

void sim_reads_start(struct sim_world *world);
void sim_reads_deinit(struct sim_world *world);
void sim_reads_turn(struct sim_node *node);
void sim_reads_audit(struct sim_world *world);
