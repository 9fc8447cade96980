// SPDX-License-Identifier: Apache-2.0
// os.h - the daemon's integration with the operating system.
// See:        api/daemon/README.md; docs/how-to/troubleshooting.md "Crashes"
#pragma once

#include "dataplane/transport/transport_address.h"

#include <stdbool.h>
#include <stdint.h>

// --- Tuning jemalloc, so that resident memory stays close to what the node uses ---
// Invariants: has no effect with another allocator.
// Thread:     the main thread, at startup.

void allocator_init(void);

// --- The limits of control groups (v1 or v2) ---
// Invariants: files that are missing or malformed impose no limit.
// Thread:     any.

// Returns the lowest limit of the process's cgroup and its ancestors in bytes, or UINT64_MAX.
// `proc_self` is "/proc/self", except in tests.
uint64_t cgroup_memory_limit(const char *proc_self);
// Likewise for the CPU quota, in cores, rounded up.
uint64_t cgroup_cpu_limit(const char *proc_self);

// --- Logging `node.fatal` with the build and a stack trace on a fatal signal ---
// Invariants: the process still dies by that signal, even if reporting it fails or blocks.
//             Sanitizer builds keep the sanitizer's handlers.
// Ownership:  the retained log is borrowed until it is replaced.
// Thread:     the main thread. Signals are handled on any thread.

struct retained_log;

void crash_init(void);
// The report goes to standard error, and also to this log unless it is NULL.
void crash_set_log(const struct retained_log *log);

// --- Notifying the service manager, as in sd_notify(3) ---
// Invariants: nothing is sent without $NOTIFY_SOCKET; a failure is logged and the node continues.
// Thread:     any; waits a few seconds at most for a manager that does not read.

// Sends one state, such as "READY=1". Returns whether a manager got it.
bool notify_manager(const char *state);

// --- The addresses of listening sockets, as the kernel has bound them ---
// Invariants: each socket is recorded once; without /proc, none is.
// Ownership:  the caller owns the struct, zeroed at first.
// Thread:     the main thread, during startup.

enum { LISTENERS_MAX = 64 };

enum listener_role {
    LISTENER_OTHER,
    LISTENER_PEER,
    LISTENER_RPC,
    LISTENER_ETCD,
    LISTENER_ETCD_HTTP
};

struct listener {
    int fd;
    enum listener_role role;
    char address[TRANSPORT_ADDRESS_SIZE_MAX];
};

struct listeners {
    struct listener items[LISTENERS_MAX];
    uint32_t count;
};

// Assigns `role` to the sockets that have started to listen since the previous call.
void listeners_collect(struct listeners *self, enum listener_role role);
// Gives another role to the sockets on this port that were collected as LISTENER_RPC.
void listeners_reassign(struct listeners *self, uint16_t port, enum listener_role role);
// Logs the peer and client addresses.
void listeners_log(const struct listeners *self);
// Returns an address with that role, preferring IPv4, or NULL.
const char *listeners_address(const struct listeners *self, enum listener_role role);
