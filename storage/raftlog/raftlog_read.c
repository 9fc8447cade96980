// SPDX-License-Identifier: Apache-2.0
// A read takes the durable entries from the store and the others from memory, so that it sees what
// was submitted at once. What the store still holds beyond the end (truncated in a group that is
// not written yet) is never looked at, because the bounds in memory come first.
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "storage/raftlog/raftlog_internal.h"

bool raftlog__read_fits(struct raftlog_read *self, uint64_t size) {
    if (self->low + self->count == self->high) { return false; }
    if (self->count > 0 && size > self->size_left) { return false; }
    self->size_left -= min_u64(size, self->size_left);
    return true;
}

static enum status read_records(struct engine_cursor *cursor, struct raftlog_read *read) {
    uint8_t key[RAFTLOG_KEY_SIZE];
    for (uint64_t index = read->low; index < read->high; index++) {
        const struct slice wanted = raftlog__entry_key(read->shard, index, key);
        if (index == read->low) {
            engine_cursor_seek(cursor, wanted);
        } else {
            engine_cursor_next(cursor);
        }
        if (!engine_cursor_valid(cursor)) {
            const enum status st = engine_cursor_status(cursor);
            return st == STATUS_OK ? STATUS_CORRUPT : st;  // bounds say it exists
        }
        if (!slice_equal(engine_cursor_key(cursor), wanted)) { return STATUS_CORRUPT; }
        const struct slice record = engine_cursor_value(cursor);
        if (!raftlog__read_fits(read, record.size)) { break; }
        const enum status st = raftlog__entry_decode(record, index, &read->entries[read->count]);
        if (st != STATUS_OK) { return st; }
        read->count++;
    }
    return STATUS_OK;
}

enum status raftlog__read_store(struct engine *engine, struct raftlog_read *read) {
    struct engine_cursor *cursor = engine_cursor_create(engine, ENGINE_LOG);
    const enum status st = read_records(cursor, read);
    engine_cursor_destroy(cursor);
    return st;
}

static enum status read_single(struct raftlog *self, struct raftlog_read *read) {
    ENGINE_MAY_BLOCK("when a replica opens, or searches its uncommitted entries for a split");
    return raftlog__read_store(self->config.engine, read);
}

static enum status read_durable(struct raftlog *self, const struct raftlog_shard *shard,
                                struct raftlog_read *read) {
    enum status st = raftlog__read_loaded(shard, read);
    if (st != STATUS_NOT_CACHED) { return st; }
    st = read->high - read->low == 1 ? read_single(self, read)
                                     : raftlog__read_store(self->config.engine, read);
    if (st != STATUS_OK) { raftlog__note_unreadable(self, read->shard, read->low + read->count); }
    return st;
}

static void read_pending(const struct raftlog_shard *shard, struct raftlog_read *read) {
    const uint64_t first = raftlog__pending_first(shard);
    for (uint64_t index = read->low + read->count; index >= first && index < read->high; index++) {
        const struct raftlog_pending *p = raftlog__pending_at(shard, (uint32_t)(index - first));
        ASSERT(p->entry.index == index);
        if (!raftlog__read_fits(read, p->entry.record.size)) { return; }
        log_entry_ref(&read->entries[read->count++], &p->entry);
    }
}

// lint: allow parameters: the port's shape (log_store.h)
enum status raftlog__read(void *ctx, struct shard_id id, uint64_t low, uint64_t high,
                          uint32_t count_max, uint64_t size_max, struct log_entry *out,
                          uint32_t *out_count) {
    struct raftlog *self = ctx;
    ASSERT(low < high);
    ASSERT(count_max > 0);
    const struct raftlog_shard *shard = raftlog__find(self, id);
    if (shard == NULL || low <= shard->bounds.trim_index || low > shard->bounds.last_index) {
        return STATUS_NOT_FOUND;
    }
    high = min_u64(min_u64(high, low + count_max), shard->bounds.last_index + 1);
    struct raftlog_read read = {id, low, min_u64(high, raftlog__pending_first(shard)), size_max,
                                .entries = out};
    const enum status st = low < read.high ? read_durable(self, shard, &read) : STATUS_OK;
    // What precedes a damaged record is as good as ever; the next read begins at the damage.
    if (st != STATUS_OK && read.count == 0) { return st; }
    read.high = high;
    read_pending(shard, &read);
    ASSERT(read.count > 0);
    *out_count = read.count;
    return STATUS_OK;
}
