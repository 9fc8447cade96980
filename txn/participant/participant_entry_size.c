// SPDX-License-Identifier: Apache-2.0
// Keeps the values that one entry stores within the node's memory budget.
//
// A merge write is small in the log but stores a whole set, and an entry is applied in one batch.
// Only the leader can limit that, because replicas of all releases must apply an entry identically.
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/memory_shares.h"
#include "dataplane/base/minmax.h"
#include "txn/crdt/crdt.h"
#include "txn/participant/participant_internal.h"

#include <assert.h>
#include <stdio.h>

enum { MEMORY_DIVISOR = 16, ENTRY_SIZE_MIN = 16 << 20, SEEN_KEYS = 1024, MISSES_MAX = 64 };

static_assert(ENTRY_SIZE_MIN > 2 * COMMAND_SCAN_BYTES_MAX, "the join of a scanned page fits");

// A growing write batch takes twice its size, while each of six memtables may hold an earlier
// entry. Together they get half of the memory. The minimum is what a commit of puts may store.
static uint64_t entry_size_max(const struct participant *self) {
    const uint64_t mb = self->config.memory_mb != 0 ? self->config.memory_mb : MEMORY_SCALE_MB_MAX;
    return max_u64((mb / MEMORY_DIVISOR) << 20, ENTRY_SIZE_MIN);
}

static bool is_join(const struct command_mutation *mutation, struct command_merge *out) {
    return command_merge_of(mutation, out) && out->home_op == COMMAND_HOME_JOIN;
}

static uint64_t joined_size(struct slice key, const struct mvcc_version *newest,
                            struct slice join) {
    const uint32_t home = shard_home_number(shard_keyspace_of(key));
    const struct command_row row = {.found = newest->kind != MVCC_DELETE,
                                    .value = newest->value,
                                    .version = newest->ts,
                                    .type = newest->kind == MVCC_REGISTER ? COMMAND_MERGE_REGISTER
                                                                          : CRDT_PLAIN,
                                    .meta = newest->meta};
    struct crdt state;
    const bool is_valid = crdt_from_row(&row, home, &state) == STATUS_OK &&
                          crdt_apply_join(&state, join, home, HLC_MAX) == STATUS_OK;
    uint64_t size = 0;
    for (uint32_t i = 0; is_valid && i < state.item_count; i++) {
        size += state.items[i].data.size + CRDT_ITEM_OVERHEAD;
    }
    crdt_deinit(&state);
    return size;
}

// A merge in a home also keeps the values that its own one hides.
static bool stores_again(const struct command_mutation *mutation) {
    struct command_merge merge;
    return lock_changes_set(mutation) ||
           (shard_key_is_in_home(mutation->key) && command_merge_of(mutation, &merge) &&
            merge.type != COMMAND_MERGE_REGISTER && !command_merge_replaces(&merge));
}

// Sets *out to how much of the key's value the mutation stores again. Returns false after a miss,
// and then assumes the most.
static bool stored_size(const struct participant *self, const struct command_mutation *mutation,
                        uint64_t *out) {
    struct mvcc_version newest;
    const enum status st = apply_try_read(self->config.apply, mutation->key, HLC_MAX, &newest);
    *out = st == STATUS_NOT_CACHED ? 2 * SHARD_VALUE_SIZE_MAX : 0;
    if (st != STATUS_OK) { return st != STATUS_NOT_CACHED; }
    mvcc_expire(&newest, hlc_from_wall(participant__wall(self)));
    *out = newest.value.size + newest.meta.size;
    struct command_merge merge;
    if (*out > mutation->value.size && is_join(mutation, &merge)) {
        *out = min_u64(*out, joined_size(mutation->key, &newest, merge.element));
    }
    return true;
}

// --- Commits and prepares ---

// The log answers a retry, even if the sets have grown since the first request was admitted.
static bool is_retry(const struct participant_exec *self, const struct replica *replica,
                     struct txn_id txn) {
    struct apply *apply = self->participant->config.apply;
    struct command_outcome outcome;
    return apply_outcome(apply, self->shard, txn, &outcome) != STATUS_NOT_FOUND ||
           apply_txn_state(apply, self->shard, txn) == COMMAND_TXN_COMMITTED ||
           participant__is_undecided(self, replica, txn);
}

// Without a lease, another leader may have committed the transaction. INVALID_ARGUMENT makes the
// receiver of any release retry with smaller joins.
static void refuse(struct participant *self, const struct replica *replica,
                   const struct command_mutation *mutation, struct command_response *out) {
    struct command_merge merge;
    const enum status st =
        is_join(mutation, &merge) ? STATUS_INVALID_ARGUMENT : STATUS_RESOURCE_EXHAUSTED;
    (void)snprintf(self->sets_text, sizeof(self->sets_text),
                   "merge: the changed sets exceed %llu MiB on one shard; change fewer sets per "
                   "commit, or raise limits.memory_mb",
                   (unsigned long long)(entry_size_max(self) >> 20));
    participant__refuse(out, participant__has_lease(replica) ? st : STATUS_UNAVAILABLE,
                        self->sets_text);
}

bool participant__refuses_sets(struct participant_exec *self, const struct replica *replica,
                               struct slice commit, struct command_response *out) {
    const uint64_t limit = entry_size_max(self->participant);
    struct command_commit_reader reader = command_commit_mutations(commit);
    if (reader.mutation_count <= limit / SHARD_VALUE_SIZE_MAX || !replica_is_ready(replica)) {
        return false;
    }
    // The sets may not fit in any cache together, so a retry continues at the first miss.
    uint32_t misses = 0;
    struct command_mutation mutation;
    for (uint32_t i = 0; misses < MISSES_MAX && command_commit_each(&reader, &mutation); i++) {
        if (i < self->sized_count || !stores_again(&mutation)) { continue; }
        uint64_t size = 0;
        misses += !stored_size(self->participant, &mutation, &size);
        if (misses > 0) { continue; }
        if (self->sized_size + size > limit) {
            if (is_retry(self, replica, reader.txn)) { break; }
            refuse(self->participant, replica, &mutation, out);
            return true;
        }
        self->sized_count = i + 1;
        self->sized_size += size;
    }
    if (misses > 0) {
        out->status = STATUS_NOT_CACHED;
        return true;
    }
    self->sized_count = 0;  // the sets may grow while the request waits for a lock
    self->sized_size = 0;
    return false;
}

// --- Resolutions ---

static void count_holder(void *ctx, const struct lock_holder *holder, struct slice merge) {
    (void)holder, (void)merge;
    (*(uint64_t *)ctx)++;
}

// Returns how many versions the key may gain, up to and including the next entry.
static uint64_t pending_versions(const struct participant_exec *self, struct slice key) {
    uint64_t count = 0;
    lock_table_each_merge(participant__locks(self), key, count_holder, &count);
    const struct participant_write *it =
        participant_inflight_first(&self->participant->inflight, PARTICIPANT_MERGE_OF_COMMIT, key);
    for (; it != NULL; it = participant_inflight_next(it)) {
        count++;
    }
    return max_u64(count, 1);  // a removal holds a write lock
}

// Transactions on one key rewrite the same versions, so the first is charged for all of them.
// `seen` caches the hashes of the keys that were charged.
static uint64_t commit_size(const struct participant_exec *self, struct txn_id txn,
                            uint64_t seen[SEEN_KEYS]) {
    const struct lock_table *locks = participant__locks(self);
    const struct lock_holder *holder = lock_table_find(locks, txn);
    const bool is_home =
        shard_key_is_in_home(apply_range(self->participant->config.apply, self->shard).start);
    if (holder == NULL || (holder->set_count == 0 && holder->rewrite_size == 0 && !is_home)) {
        return 0;
    }
    uint64_t size = 0;
    struct command_commit_reader reader =
        command_commit_mutations(command_prepare_of(holder->prepare).part);
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        const uint64_t hash = hash64(mutation.key, 0);
        if (mutation.kind != COMMAND_MERGE || seen[hash % SEEN_KEYS] == hash) { continue; }
        seen[hash % SEEN_KEYS] = hash;
        size += lock_table_rewrite_size(locks, mutation.key);
        if (!stores_again(&mutation)) { continue; }
        uint64_t stored = 0;
        (void)stored_size(self->participant, &mutation, &stored);
        size += pending_versions(self, mutation.key) * stored;
    }
    return size;
}

// Returns how many of the resolutions fit one entry, at least 1, and sets *out to their bytes.
static uint32_t fitting_prefix(const struct participant_exec *self,
                               struct command_resolve_reader reader, struct slice *out) {
    const uint64_t limit = entry_size_max(self->participant);
    const size_t items_size = codec_remaining(&reader.reader);
    *out = slice_make(self->payload.data + self->payload.size - items_size, 0);
    uint64_t seen[SEEN_KEYS] = {0};
    uint64_t size = 0;
    for (uint32_t i = 0; i < reader.count; i++) {
        struct command_resolution item;
        const enum status st = command_resolve_next(&reader, &item);
        ASSERT(st == STATUS_OK);
        if (item.decision == COMMAND_DECIDE_COMMIT) { size += commit_size(self, item.txn, seen); }
        if (size > limit && i > 0) { return i; }
        out->size = items_size - codec_remaining(&reader.reader);
    }
    return reader.count;
}

bool participant__propose_resolutions(struct participant_exec *self, struct replica *replica,
                                      struct command_response *out) {
    struct command_resolve_reader reader;
    const enum status st = command_resolve_open(&reader, self->payload);
    ASSERT(st == STATUS_OK);
    const bool is_limited = reader.count > 1 && replica_is_ready(replica);
    struct slice items = SLICE_EMPTY;
    const uint32_t count = is_limited ? fitting_prefix(self, reader, &items) : reader.count;
    if (count == reader.count) { return participant__propose(self, replica, out); }
    struct buf entry = participant__buf_take(self->participant);
    struct codec_writer w = codec_rewrite(&entry);
    command_resolve_begin(&w, count);
    codec_put_raw(&w, items);
    out->status = w.status;
    self->entry = buf_slice(&entry);
    const bool ended = w.status != STATUS_OK || participant__propose(self, replica, out);
    self->entry = SLICE_EMPTY;
    participant_recycle(self->participant, &entry);
    return ended;
}
