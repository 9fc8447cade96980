// SPDX-License-Identifier: Apache-2.0
// process.h - what a program gets from its parent, made safe: standard files, limits, signals.
// Invariants: no file that the program opens has the number 0, 1 or 2, so that a line meant for a
//             person cannot get into data: what is closed of these is replaced, before any library
//             begins, by a file that can neither be read nor written, so that its use still fails.
// Ownership:  none; all of it belongs to the process.
// Thread:     before threads start, but for process_files_used.
// See:        api/daemon/README.md; tests/e2e/process_test.py
#pragma once

#include <stdint.h>

// Lets writes to a pipe, socket or terminal fail instead of wait when nobody empties it, as far as
// possible without a change for other programs that write to it, too.
void process_unblock(int fd);

// Raises the soft limit of open files to the hard one; returns what holds from now on.
uint64_t process_raise_files(void);

// How many files are open, about: the least number that a new one would get.
uint64_t process_files_used(void);

// How many of them are files with a name (tables of the stores, most of all) and sockets.
struct process_files {
    uint32_t named, sockets;
};
struct process_files process_files_count(void);

// Returns what the process uses now; 0 for what cannot be read. Any thread.
struct process_usage {
    uint64_t cpu_ns, resident_size, files, files_max;
};
struct process_usage process_usage(void);

// Keeps the process's memory out of core dumps.
void process_disable_core_dumps(void);

// Signals that would end the process for what is an error of a write become one: a reader that went
// away, a file that grows beyond its limit.
void process_ignore_write_signals(void);
