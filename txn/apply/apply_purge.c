// SPDX-License-Identifier: Apache-2.0
// A segment is compacted even if it looks clean: an old version looks current at `before` once GC
// has dropped its successor from another file.
#include "dataplane/base/assert.h"
#include "storage/mvcc/mvcc_gc.h"
#include "txn/apply/apply_internal.h"
#include "txn/apply/apply_sweep.h"

#include <string.h>

// One compaction may only move a file. The next drops the versions, and the last their deletes.
enum { COMPACTIONS_MAX = 3 };

struct apply_purge_shard apply_purge_shard(struct apply *self, struct shard_id id) {
    const struct apply_shard *shard = apply__shard(self, id);
    return (struct apply_purge_shard){&shard->held, shard->garbage.flushed.gc,
                                      shard->hollow || shard->staged};
}

bool apply_purge_receipts(struct apply *self, struct shard_id id) {
    struct apply_shard *shard = apply__shard(self, id);
    struct apply_receipt_spaces *spaces = &shard->receipts;
    const struct hlc_ts widened = shard->held.receipts.widened;
    spaces->is_purging =
        widened.v != 0 && (spaces->count > 0 || hlc_before(spaces->rewritten, widened));
    return !spaces->is_purging;
}

static struct bytes *keyspace_start(uint32_t keyspace) {
    uint8_t prefix[SHARD_KEYSPACE_PREFIX_SIZE];
    uint8_t key[MVCC_KEY_SIZE_MAX];
    shard_keyspace_prefix(keyspace, prefix);
    const size_t size = mvcc_key_encode(slice_make(prefix, sizeof(prefix)), HLC_MAX, key);
    return bytes_copy(slice_make(key, size));
}

// Also shortens a long segment. It ends between rows, since a delete hides the versions after it.
static enum status read_segment(struct apply_purge_walk *self, struct engine *store,
                                struct hlc_ts before, bool *out_has_garbage) {
    struct mvcc_sieve sieve = {.gc = before};
    struct engine_cursor *cursor =
        engine_cursor_create_below(store, ENGINE_VERSION, bytes_slice(self->end));
    engine_cursor_reach(cursor, ENGINE_REACH_BULK);
    engine_cursor_seek(cursor, bytes_slice(self->start));
    for (uint64_t size = 0; engine_cursor_valid(cursor); engine_cursor_next(cursor)) {
        const struct slice key = engine_cursor_key(cursor);
        const struct slice value = engine_cursor_value(cursor);
        if (slice_compare(key, bytes_slice(self->end)) >= 0) { break; }
        *out_has_garbage |= !mvcc_sieve_counts(&sieve, key, value);
        size += key.size + value.size;
        if (size < self->segment_size || self->compactions > 0) { continue; }
        ASSERT(key.size > ENGINE_VERSION_SUFFIX_SIZE);
        bytes_unref(self->end);
        self->end = bytes_copy(key);
        memset(self->end->data + key.size - ENGINE_VERSION_SUFFIX_SIZE, UINT8_MAX,
               ENGINE_VERSION_SUFFIX_SIZE);
    }
    const enum status st = engine_cursor_status(cursor);
    engine_cursor_destroy(cursor);
    return st;
}

enum status apply_purge_step(struct apply_purge_walk *self, struct engine *store,
                             const struct apply_purge_scope *scope, struct err *err) {
    ASSERT(self->done_count < scope->count);
    const uint32_t keyspace = scope->keyspaces[self->done_count];
    if (self->start == NULL) {
        self->start = keyspace_start(keyspace);
        self->end = keyspace_start(keyspace + 1);
    }
    bool has_garbage = false;
    const enum status st = read_segment(self, store, scope->before, &has_garbage);
    if (st != STATUS_OK) { return err_set(err, st, "cannot read the store: %s", status_text(st)); }
    if (has_garbage || self->compactions == 0) {
        engine_compact(store, ENGINE_VERSION, bytes_slice(self->start), bytes_slice(self->end));
        if (++self->compactions <= COMPACTIONS_MAX) { return STATUS_OK; }
        return err_set(err, STATUS_UNAVAILABLE,
                       "compactions have left old versions; check the node's log and free space");
    }
    bytes_unref(self->start);
    self->start = self->end;
    self->end = keyspace_start(keyspace + 1);
    self->compactions = 0;
    if (slice_equal(bytes_slice(self->start), bytes_slice(self->end))) {
        apply_purge_walk_deinit(self);
        self->start = self->end = NULL;
        self->done_count++;
    }
    return STATUS_OK;
}

void apply_purge_walk_deinit(struct apply_purge_walk *self) {
    bytes_unref(self->start);
    bytes_unref(self->end);
}
