// SPDX-License-Identifier: Apache-2.0
// allocator.h - tunes jemalloc so that resident memory stays close to what the node uses.
// Invariants: has no effect with another allocator.
// Ownership:  nothing.
// Thread:     the main thread, at startup.
// See:        tests/cluster/node/request_memory_test.py
#pragma once

void allocator_init(void);
