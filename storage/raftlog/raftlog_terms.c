// SPDX-License-Identifier: Apache-2.0
// Keeps the term of every entry in memory, as one item per term. Raft can then compare logs, and a
// log can be trimmed, even where entries are unreadable.
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "storage/raftlog/raftlog_internal.h"

#include <string.h>

// Returns how many terms begin at or before the index.
static uint32_t count_up_to(const struct raftlog_shard *shard, uint64_t index) {
    uint32_t count = 0;
    ARRAY_LOWER_BOUND(count, shard->term_count, shard->terms[count].index <= index);
    return count;
}

// Terms that truncating or trimming has made obsolete are dropped only here.
void raftlog__term_push(struct raftlog_shard *shard, const struct log_entry *entry) {
    const uint64_t index = entry->index;
    const uint64_t term = entry->term;
    shard->newest = (struct raftlog_base){index, entry->ceiling, entry->timestamp};
    shard->term_count = count_up_to(shard, index - 1);
    if (shard->term_count > 0 && shard->terms[shard->term_count - 1].term == term) { return; }
    const uint32_t trimmed = count_up_to(shard, shard->bounds.trim_index);
    if (trimmed > 1) {
        shard->term_count -= trimmed - 1;
        memmove(shard->terms, shard->terms + trimmed - 1,
                shard->term_count * sizeof(*shard->terms));
    }
    ARRAY_RESERVE(shard->terms, shard->term_count, shard->term_capacity, 2);
    shard->terms[shard->term_count++] = (struct raftlog_term){index, term};
}

uint64_t raftlog__term(void *ctx, struct shard_id id, uint64_t index) {
    const struct raftlog_shard *shard = raftlog__find(ctx, id);
    if (shard == NULL || index < shard->bounds.trim_index || index > shard->bounds.last_index) {
        return 0;
    }
    if (index == shard->bounds.trim_index) { return shard->bounds.trim_term; }
    if (shard->damage.from != 0) { return 0; }
    const uint32_t count = count_up_to(shard, index);
    ASSERT(count > 0);
    return shard->terms[count - 1].term;
}
