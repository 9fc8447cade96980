// SPDX-License-Identifier: Apache-2.0
// sim_dir.h - an in-memory directory for the segment log that can crash at any recent step.
// Invariants: every write, sync and name change is one step. It is visible at once, but until
//             sim_dir_settle a crash may be placed before it.
// Ownership:  the caller destroys it. Close the log before a crash or a kill.
// Thread:     one thread.
// See:        tests/sim/disk/README.md
#pragma once

#include "dataplane/base/prng.h"
#include "storage/seglog/seglog.h"

struct seglog_dir *sim_dir_create(void);
struct seglog_dir *sim_dir_clone(const struct seglog_dir *dir);
void sim_dir_destroy(struct seglog_dir *dir);

// Returns the number of steps since the last settle, crash or kill.
uint32_t sim_dir_steps(const struct seglog_dir *dir);
// Puts those steps in the past. A crash can still lose what they did not sync.
void sim_dir_settle(struct seglog_dir *dir);
// Kills the process after that many steps. Unsynced changes stay visible, and unsynced.
void sim_dir_kill(struct seglog_dir *dir, uint32_t steps);
// Cuts the power after that many steps. Each unsynced sector and name change may be lost.
void sim_dir_crash(struct seglog_dir *dir, uint32_t steps, struct prng *prng);

// Consecutive sectors of a file. Bad ones read with a flipped bit or fail, until they are written.
struct sim_sectors {
    int file;
    uint64_t first;
    uint64_t count;
    bool unreadable;
};
// Replaces the bad sectors, and returns the previous ones. Clones have none.
struct sim_sectors sim_dir_set_bad(struct seglog_dir *dir, struct sim_sectors bad);
struct sim_sectors sim_dir_last_read(const struct seglog_dir *dir);
bool sim_sectors_overlap(struct sim_sectors a, struct sim_sectors b);

// While full, creating or extending a file returns STATUS_NO_SPACE.
void sim_dir_set_full(struct seglog_dir *dir, bool full);
// Returns a file's contents until its next change; empty if it does not exist.
struct slice sim_dir_get(struct seglog_dir *dir, const char *name);
// Durably replaces a file.
void sim_dir_put(struct seglog_dir *dir, const char *name, struct slice contents);
// Returns the name of the i-th file, or NULL after the last.
const char *sim_dir_name(const struct seglog_dir *dir, uint32_t i);
