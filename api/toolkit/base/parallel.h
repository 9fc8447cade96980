// SPDX-License-Identifier: Apache-2.0
// parallel.h - runs blocking calls concurrently, so that their timeouts do not add up.
// Invariants: each index is processed exactly once, even if no thread can be started.
// Ownership:  `ctx` is borrowed. What the workers add to their arenas moves to the caller's.
// Thread:     `work` runs on up to 64 threads, including the caller's.
// See:        api/toolkit/base/README.md
#pragma once

#include <stddef.h>

// Calls `work` for each index below `count`, and waits for all calls.
void parallel_for(size_t count, void (*work)(void *ctx, size_t index), void *ctx);
