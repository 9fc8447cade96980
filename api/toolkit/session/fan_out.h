// SPDX-License-Identifier: Apache-2.0
// fan_out.h - works on several ranges of a keyspace at once, so that round trips do not add up.
// Invariants: the ranges cover the keyspace without overlap, and each begins where a shard does.
// Ownership:  a worker borrows its range. The workers' responses are released at the end.
// Thread:     each worker has its own. It holds `lock` while it changes what the workers share.
// See:        api/toolkit/session/README.md; tests/cluster/backup/backup_follow_test.py
#pragma once

#include "api/toolkit/session/session.h"

#include <pthread.h>

struct fan_range {
    struct slice start;
    struct slice end;  // empty = unbounded
    pthread_mutex_t *lock;
};

// Returns whether a walk continues with the shard that begins at `next`; empty = there is none.
bool fan_range_continues(const struct fan_range *self, struct slice next);

typedef enum status (*fan_out_fn)(void *ctx, const struct fan_range *range, struct err *err);
// Waits for all workers, and returns the error of the first range that has one.
NODISCARD enum status fan_out(const struct session *session, fan_out_fn work, void *ctx,
                              struct err *err);
