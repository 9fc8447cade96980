// SPDX-License-Identifier: Apache-2.0
// cgroup.h - the limits that control groups (v1 or v2) impose on this process.
// Invariants: files that are missing or malformed impose no limit.
// Ownership:  nothing is kept.
// Thread:     any.
// See:        docs/how-to/hardware.md; tests/unit/api/daemon/cgroup_test.c
#pragma once

#include <stdint.h>

// Returns the lowest limit of the process's cgroup and its ancestors in bytes, or UINT64_MAX.
// `proc_self` is "/proc/self", except in tests.
uint64_t cgroup_memory_limit(const char *proc_self);
// Likewise for the CPU quota, in cores, rounded up.
uint64_t cgroup_cpu_limit(const char *proc_self);
