// SPDX-License-Identifier: Apache-2.0
#include "txn/apply/apply_cutoff.h"

#include "dataplane/base/cluster_version.h"
#include "dataplane/base/mutant.h"
#include "dataplane/shard/shard_home.h"
#include "dataplane/shard/shard_keyspace.h"
#include "txn/command/command_collection.h"
#include "txn/command/command_completion.h"

// Restores, replication between homes and the etcd port do not pass the guard.
static bool needs_guard(struct slice commit) {
    struct command_commit_reader reader = command_commit_mutations(commit);
    if (reader.restore.run != 0) { return false; }
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        if (command_changes_collection(&mutation)) {
            return !shard_key_is_in_home(mutation.key) && !shard_key_has_record(mutation.key);
        }
    }
    return false;
}

struct hlc_ts apply_cutoff_refusal(const struct command_fence *fence, struct slice commit,
                                   struct hlc_ts schema_at, struct hlc_ts now,
                                   uint32_t entry_version) {
    if (hlc_equal(schema_at, COMMAND_SCHEMA_CHECKED) || MUTANT(CUTOFF_IGNORED)) { return HLC_ZERO; }
    if (schema_at.v == 0) {
        // A cutoff proves the upgrade even if the leader has missed it.
        const bool is_upgraded =
            entry_version >= CLUSTER_VERSION_COLLECTIONS || fence->cutoff.v != 0;
        if (!is_upgraded || !needs_guard(commit) || MUTANT(UNGUARDED_ADMITTED)) { return HLC_ZERO; }
        return fence->cutoff.v != 0 ? fence->cutoff : now;
    }
    // Without a cutoff, the shard has not noted its range deletes and restores.
    if (fence->cutoff.v == 0) { return now; }
    // A commit below its snapshot could precede the schema that it has read.
    if (!hlc_before(schema_at, now)) { return hlc_larger(fence->cutoff, schema_at); }
    return hlc_before(schema_at, fence->cutoff) ? fence->cutoff : HLC_ZERO;
}

struct search {
    struct hlc_ts cutoff;
    bool is_found;
};

static bool visit(void *ctx, const struct lock_holder *holder) {
    struct search *search = ctx;
    const struct slice part = command_prepare_of(holder->prepare).part;
    const struct hlc_ts schema_at = command_completion_of(part).schema_at;
    search->is_found = schema_at.v != 0 ? hlc_before(schema_at, search->cutoff) : needs_guard(part);
    return !search->is_found;
}

bool apply_cutoff_waits(const struct lock_table *locks, struct hlc_ts cutoff) {
    struct search search = {.cutoff = cutoff};
    if (lock_table_count(locks) > 0) { lock_table_each(locks, visit, &search); }
    return search.is_found && !MUTANT(CUTOFF_SKIPS_PREPARES);
}

bool apply_cutoff_invalidate(struct command_fence *fence, struct hlc_ts ts) {
    if (fence->cutoff.v == 0 || !hlc_before(fence->cutoff, ts)) { return false; }
    fence->cutoff = ts;
    return true;
}
