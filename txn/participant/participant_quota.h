// SPDX-License-Identifier: Apache-2.0
// participant_quota.h - the writes that a keyspace over its storage quota still accepts.
// Invariants: they free space, or belong to work that must finish.
// Ownership:  borrows the commit, which has been verified.
// Thread:     the shard loop.
// See:        docs/how-to/quotas.md; tests/cluster/admin/quota_test.py
#pragma once

#include "txn/participant/participant.h"

// Takes a commit or a part of one, which the shard's fence has admitted.
bool participant__is_exempt_from_quota(const struct participant_exec *self, struct slice commit);
