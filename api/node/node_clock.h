// SPDX-License-Identifier: Apache-2.0
// node_clock.h - the node's hybrid logical clock, as the log stamps its lines by it.
// Invariants: a line never moves the clock by the wall, which may be wrong and not judged yet.
// Ownership:  the core, see node_core.h.
// Thread:     the shard loop.
// See:        docs/LOGS.md; tests/e2e/logs_test.py
#pragma once

#include <stdint.h>

// A log_hlc_fn of a struct node_core.
uint64_t node_core_log_hlc(void *core, uint64_t stamped);
