// SPDX-License-Identifier: Apache-2.0
// backup_call.h - what the admin calls of backup and restore have in common.
// Invariants: a call with BACKUP_RETRY is idempotent, or its caller copes with a repetition.
// Ownership:  as in api/cli/session/call.h. A function that calls starts with ARENA_SCOPE.
// Thread:     any.
// See:        docs/how-to/backup.md; tests/cluster/backup/backup_test.py
#pragma once

#include "api/cli/session/call.h"

enum { BACKUP_RETRY_MS = 60000 };
// Options of CALL that outlast the loss of a node.
#define BACKUP_RETRY .may_repeat = true, .retry_ms = BACKUP_RETRY_MS
// For the parts of the catalog that a backup saves. It can still be taken without a quorum.
#define BACKUP_CATALOG BACKUP_RETRY, .freshness = CALL_PREFERS_FRESH

static inline bool backup_is_unavailable(enum status st) {
    return st == STATUS_UNAVAILABLE || st == STATUS_DEADLINE_EXCEEDED;
}

// A session that does not know its cluster's version leaves the check to the nodes.
static inline bool backup_has_version(const struct session *session, uint32_t version) {
    return session->cluster_version == 0 || session->cluster_version >= version;
}
