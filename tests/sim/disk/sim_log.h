// SPDX-License-Identifier: Apache-2.0
// sim_log.h - a segment log on a simulated directory, checked against a model store.
// Invariants: every batch goes to both. Reads come from the segment log.
// Ownership:  the caller owns the struct and the model, a deferred sim_engine.
// Thread:     one thread.
// See:        tests/sim/disk/README.md
#pragma once

#include "storage/seglog/seglog.h"
#include "tests/sim/disk/sim_dir.h"

enum { SIM_LOG_ENTRY_KEY_SIZE = 17 };

struct sim_log {
    struct engine engine;  // for the Raft log and the node core
    struct engine *model;
    struct seglog_dir *dir;
    struct seglog *log;
    uint32_t segment_size;        // also the index's budget
    const struct cipher *cipher;  // NULL = plain
    uint64_t opens;
    bool has_rotted;  // entries may have become empty
    struct err err;
};

// Creates and opens an empty log.
void sim_log_init(struct sim_log *self, struct engine *model, uint32_t segment_size);
// The same with a cipher, which is borrowed.
void sim_log_init_encrypted(struct sim_log *self, struct engine *model, uint32_t segment_size,
                            const struct cipher *cipher);
void sim_log_deinit(struct sim_log *self);
// Opens `dir`, which may be a clone, as a node would.
NODISCARD enum status sim_log_open(struct sim_log *self, struct seglog_dir *dir,
                                   struct seglog **out_log);
// Acknowledges everything written so far.
void sim_log_settle(struct sim_log *self);
// Crashes at a random step, recovers, and rolls the model back if its last batch was lost. Returns
// false, with `err` set, if recovery fails or disagrees with the model. Cursors must be gone.
bool sim_log_crash(struct sim_log *self, struct prng *prng);
// Makes the bad sectors readable again. Returns false if there were none.
bool sim_log_heal(struct sim_log *self);
// Returns a hash of an engine's ENGINE_LOG family, and of any error in reading it.
uint64_t sim_log_digest(struct engine *engine);
