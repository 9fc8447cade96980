// SPDX-License-Identifier: Apache-2.0
// s3_lock.h - a lease in an S3 object, which turns away a second writer of a folder.
// Invariants: the lease is advisory. A paused holder may write after it has lost the lease, and
//             releases before 0.4 take none, so no data may depend on it.
// Ownership:  a lock borrows its config.
// Thread:     one caller; a thread of the lock renews the lease.
// See:        docs/how-to/backup.md "Locks"; tests/cluster/backup/s3_protocol_test.py
#pragma once

#include "api/cli/backup/store/s3_config.h"

struct s3_lock;
// Waits until the lease of a crashed holder has expired. FAILED_PRECONDITION: the holder is alive.
// Succeeds without a lease if the bucket refuses the object.
NODISCARD enum status s3_lock_acquire(struct s3_config *config, const char *target,
                                      struct s3_lock **out, struct err *err);
void s3_lock_release(struct s3_lock *self);
const char *s3_lock_target(const struct s3_lock *self);
// Returns whether another process has taken over.
bool s3_lock_is_lost(const struct s3_lock *self);
