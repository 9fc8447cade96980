// SPDX-License-Identifier: Apache-2.0
// Each part of a transaction is checked separately. One refused part aborts them all.
#include "dataplane/shard/shard_home.h"
#include "txn/command/command_merge.h"
#include "txn/command/command_meta.h"
#include "txn/participant/participant_internal.h"

static bool removes(const struct command_mutation *mutation) {
    return command_is_delete(mutation) || mutation->kind == COMMAND_DELETE_RANGE ||
           mutation->kind == COMMAND_CONSUME;
}

// Replication between homes, and etcd's reserved rows. As in etcd, no new lease is granted.
static bool is_upkeep(const struct command_mutation *mutation) {
    if (mutation->kind == COMMAND_PUT) {
        const uint8_t kind = command_reserved_kind(mutation->key);
        return shard_key_is_progress(mutation->key) ||
               (kind != 0 && kind != COMMAND_RESERVED_LEASE);
    }
    struct command_merge merge;
    return command_merge_of(mutation, &merge) &&
           (merge.home_op == COMMAND_HOME_JOIN || merge.home_op == COMMAND_HOME_LOAN);
}

bool participant__is_exempt_from_quota(const struct participant_exec *self, struct slice commit) {
    // Only a restore writes through a fence.
    if (participant__fence(self)->raised) { return true; }
    struct command_commit_reader reader = command_commit_mutations(commit);
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        if (removes(&mutation)) { continue; }
        if (!is_upkeep(&mutation)) { return false; }
    }
    return true;
}
