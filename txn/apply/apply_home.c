// SPDX-License-Identifier: Apache-2.0
// Connects the CRDT of a key to its versions. A put or delete has to record which counter shares it
// replaces, so it reads the key too, unless the replica knows that its shard has none.
#include "txn/apply/apply_home.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "txn/command/command_context.h"
#include "txn/crdt/crdt.h"

enum { UNTRIMMED_SIZE_MAX = 256 };

static struct crdt_write write_of(const struct command_mutation *mutation, struct hlc_ts ts) {
    struct crdt_write write = {.home = shard_home_number(shard_keyspace_of(mutation->key)),
                               .ts = ts,
                               .kind = mutation->kind};
    if (!command_merge_of(mutation, &write.merge)) { write.value = mutation->value; }
    if (write.merge.home_op == COMMAND_HOME_DELETE) {
        write = (struct crdt_write){write.home, ts, COMMAND_DELETE, .frozen = write.merge.homes};
    }
    return write;
}

static struct crdt state_of(const struct mvcc_version *version, uint32_t home) {
    const struct command_row row = {.found = version->kind != MVCC_DELETE,
                                    .value = version->value,
                                    .version = version->ts,
                                    .type = version->kind == MVCC_REGISTER ? COMMAND_MERGE_REGISTER
                                                                           : CRDT_PLAIN,
                                    .meta = version->meta};
    struct crdt state;
    if (crdt_from_row(&row, home, &state) != STATUS_OK) { FATAL("cannot decode a home's value"); }
    return state;
}

static void encode_state(const struct crdt *state, uint32_t home, struct buf *scratch,
                         struct mvcc_version *out) {
    const struct command_row row = crdt_to_row(state, home, out->ts, scratch);
    out->kind = row.type != CRDT_PLAIN ? apply_merge_kind(row.type) : MVCC_PUT;
    if (!row.found) { out->kind = MVCC_DELETE; }
    out->value = row.value;
    out->meta = row.meta;
    out->retained = !row.found && !crdt_is_empty(state);
}

void apply__home_trim(struct slice key, struct slice join, struct mvcc_version *version,
                      struct buf *scratch) {
    if (version->value.size + version->meta.size <= UNTRIMMED_SIZE_MAX + join.size) { return; }
    const uint32_t home = shard_home_number(shard_keyspace_of(key));
    struct crdt state = state_of(version, home);
    crdt_trim(&state, join);
    encode_state(&state, home, scratch, version);
    crdt_deinit(&state);
}

bool apply__has_shares(struct slice encoded_key, const struct mvcc_version *version) {
    uint8_t key[SHARD_KEY_SIZE_MAX];
    size_t size = 0;
    struct hlc_ts ts;
    if (mvcc_key_decode(encoded_key, key, &size, &ts) != STATUS_OK) { return true; }
    const struct slice decoded = slice_make(key, size);
    if (shard_key_is_progress(decoded) || shard_key_has_record(decoded)) { return false; }
    const struct command_row row = {.value = version->value, .meta = version->meta};
    struct crdt state;
    const bool has_shares = crdt_from_row(&row, 0, &state) != STATUS_OK || state.share_count > 0;
    crdt_deinit(&state);
    return has_shares;
}

// Returns the version that a write builds on, or an equivalent one.
static struct mvcc_version version_before(struct apply *self,
                                          const struct command_mutation *mutation,
                                          const struct crdt_write *write) {
    const struct apply_shard *shard = apply__shard(self, self->applying);
    struct mvcc_version version = {.kind = MVCC_DELETE};
    if (write->kind == COMMAND_MERGE || shard->has_shares || !shard->expiry_bound_known) {
        (void)apply__value_at(self, mutation, write->ts, HLC_ZERO, &version);
    }
    return version;
}

// --- Evaluation ---

static void add_pending(void *ctx, const struct lock_holder *holder, struct slice encoded) {
    (void)holder;
    struct command_merge merge;
    const enum status st = command_merge_decode(encoded, &merge);
    ASSERT(st == STATUS_OK);
    crdt_pending_add(ctx, &merge);
}

static bool is_valid_join(const struct crdt_write *write) {
    struct crdt state = {0};
    const enum status st = crdt_apply_join(&state, write->merge.element, write->home, write->ts);
    crdt_deinit(&state);
    return st == STATUS_OK;
}

enum status apply__home_check(struct apply *self, const struct apply_shard *shard,
                              const struct command_mutation *mutation,
                              struct apply__verdict *commit) {
    if (mutation->kind == COMMAND_DELETE_RANGE) { return STATUS_FAILED_PRECONDITION; }
    if (shard_key_is_progress(mutation->key)) { return STATUS_OK; }
    const struct crdt_write write = write_of(mutation, HLC_MAX);
    // A join needs the version only later, when it is too late to defer the entry.
    const struct mvcc_version newest = version_before(self, mutation, &write);
    if (write.merge.home_op == COMMAND_HOME_JOIN) {
        return is_valid_join(&write) ? STATUS_OK : STATUS_FAILED_PRECONDITION;
    }
    struct crdt state = state_of(&newest, write.home);
    struct crdt_pending pending = {0};
    lock_table_each_merge(shard->locks, mutation->key, add_pending, &pending);
    const enum status st = crdt_check(&state, &write, &pending, &commit->rejection);
    if (st == STATUS_OK && write.merge.returns) {
        const struct command_counter counter = {.id = command_counter_id(mutation->key),
                                                .value = crdt_sum_after(&state, &write.merge)};
        (void)command_counters_add(&commit->counters, counter);
    }
    crdt_deinit(&state);
    return st;
}

// --- Effects ---

// Stores `before` with the write in it, under the timestamps of `out`.
static void fold(struct apply *self, struct slice key, const struct crdt_write *write,
                 const struct mvcc_version *before, struct mvcc_version out) {
    struct crdt state = state_of(before, write->home);
    if (write->merge.home_op == COMMAND_HOME_JOIN) {
        const enum status st =
            crdt_apply_join(&state, write->merge.element, write->home, write->ts);
        ASSERT(st == STATUS_OK);
    } else {
        crdt_apply(&state, write);
    }
    if (state.share_count > 0) { apply__shard(self, self->applying)->has_shares = true; }
    struct buf scratch;
    buf_init(&scratch, (size_t)2 * SHARD_VALUE_SIZE_MAX);
    encode_state(&state, write->home, &scratch, &out);
    apply_merged_put(&self->merged, key, &out, true);
    buf_deinit(&scratch);
    crdt_deinit(&state);
}

void apply__home_write(struct apply *self, const struct command_mutation *mutation,
                       struct hlc_ts ts, struct hlc_ts prepared) {
    const struct slice key = mutation->key;
    struct mvcc_version own = {.ts = ts, .prepared = prepared, .kind = MVCC_DELETE};
    if (shard_key_is_progress(key)) {
        own.meta = mutation->value;
        own.retained = true;
        apply_merged_put(&self->merged, key, &own, true);
        return;
    }
    const struct crdt_write write = write_of(mutation, ts);
    struct mvcc_version version = version_before(self, mutation, &write);
    uint8_t writers[COMMAND_WRITERS_SIZE_MAX];
    own.writers = self->writer;
    if (hlc_equal(version.ts, ts)) {
        own.prepared = hlc_smaller(prepared, version.prepared);
        own.writers = command_writers_add(version.writers, self->writer, writers);
    }
    fold(self, key, &write, &version, own);
    if (write.kind != COMMAND_MERGE || !command_merge_shares(&write.merge) ||
        write.merge.type == COMMAND_MERGE_REGISTER) {
        return;
    }
    apply__load_above(self, key, ts);
    for (; apply_merged_after(&self->merged, key, ts, &version); ts = version.ts) {
        MARK("apply.merge_below_another");
        fold(self, key, &write, &version, version);
    }
}
