// SPDX-License-Identifier: Apache-2.0
// ledger_dir.h - opens a ledger's directory for writing, and lets its writers take turns.
// Invariants: a directory has at most one follower, and one writer at a time. One that has neither
//             `checkpoint` nor `checkpoint.next` is written only if it holds no ledger files.
// Ownership:  borrows the path. Close it even if it failed to open.
// Thread:     one.
// See:        api/cli/ledger/README.md; tests/cluster/ledger/ledger_test.py
#pragma once

#include "dataplane/base/err.h"

#define LEDGER_NEXT_CHECKPOINT "checkpoint.next"

struct ledger_dir {
    const char *path;
    int fd;
    int lock;  // private
};

// A follower creates the directory if necessary.
NODISCARD enum status ledger_dir_open(struct ledger_dir *self, const char *path, bool follows,
                                      struct err *err);
void ledger_dir_close(struct ledger_dir *self);
// Returns false only if the file is known to be absent.
bool ledger_dir_has(const struct ledger_dir *self, const char *path);
// Makes all files and names durable, including those that an earlier process left unsynced.
NODISCARD enum status ledger_dir_sync(const struct ledger_dir *self, struct err *err);

// The follower stores the directory's path in `lock`, so that `erase` can recognize a copy.
NODISCARD enum status ledger_dir_claim(const struct ledger_dir *self, struct err *err);
bool ledger_dir_is_claimed(const struct ledger_dir *self);

// Waits for the turn to write.
NODISCARD enum status ledger_dir_acquire(const struct ledger_dir *self, struct err *err);
void ledger_dir_release(const struct ledger_dir *self);
// Returns whether another process is waiting for its turn.
bool ledger_dir_is_wanted(const struct ledger_dir *self);
