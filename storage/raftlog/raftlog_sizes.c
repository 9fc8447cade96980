// SPDX-License-Identifier: Apache-2.0
// Running totals of entry sizes, so that the size of any suffix of a log takes one subtraction.
// They are anchored at the end of the log, because a damaged log may have gaps.
#include "dataplane/base/minmax.h"
#include "storage/raftlog/raftlog_internal.h"

#include <string.h>

static void resize(struct raftlog_sizes *self) {
    self->capacity = self->count + self->count / 4 + 8;
    self->starts = mem_realloc(self->starts, self->capacity * sizeof(*self->starts));
}

void raftlog__sizes_push(struct raftlog *log, struct raftlog_sizes *self, uint64_t size) {
    if (self->count == self->capacity) { resize(self); }
    self->starts[self->count++] = self->end;
    self->end += size;
    log->stats.entry_size_max = max_u64(log->stats.entry_size_max, size);
}

void raftlog__sizes_drop_newest(struct raftlog_sizes *self, uint64_t count) {
    if (self->count == 0 || count == 0) { return; }
    self->count -= min_u64(count, self->count);
    self->end = self->starts[self->count];
}

void raftlog__sizes_keep_newest(struct raftlog_sizes *self, uint64_t count) {
    if (count >= self->count) { return; }
    memmove(self->starts, self->starts + self->count - count, count * sizeof(*self->starts));
    self->count = count;
    resize(self);
}

uint64_t raftlog__size_after(void *ctx, struct shard_id id, uint64_t index) {
    const struct raftlog_shard *shard = raftlog__find(ctx, id);
    if (shard == NULL || index >= shard->bounds.last_index) { return 0; }
    const struct raftlog_sizes *sizes = &shard->sizes;
    const uint64_t count = min_u64(shard->bounds.last_index - index, sizes->count);
    return count == 0 ? 0 : sizes->end - sizes->starts[sizes->count - count];
}
