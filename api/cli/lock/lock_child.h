// SPDX-License-Identifier: Apache-2.0
// lock_child.h - runs the command of `lock` and `elect`, and stops it with all that it has started.
// Invariants: the command does not outlive this process, nor the lock by more than the grace, even
//             while this process is frozen. It shares this process's group and terminal.
// Ownership:  one child at a time has the signals, from its start to its end.
// Thread:     the main thread.
// See:        docs/how-to/locks.md "The command under the lock"; tests/cluster/data/lock_test.py
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct lock_child {
    char **words;        // the command, terminated by NULL
    char **environment;  // likewise
    int lost_fd;         // readable once the lock is lost
    uint64_t grace_ms;   // between SIGTERM and SIGKILL
};

struct lock_child_end {
    int code;   // as a shell gives it: 128 and the number of a signal, 126 or 127 with an error
    int error;  // the errno of a command that could not be started
    bool lost;  // the command was stopped for the loss of the lock
};

// Returns when the command has ended. Signals that come meanwhile are passed on to it.
struct lock_child_end lock_child_run(const struct lock_child *child);
