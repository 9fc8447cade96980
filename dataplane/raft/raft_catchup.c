// SPDX-License-Identifier: Apache-2.0
//
// Design note. The only door from the core to the log store: terms and entries older than the
// window. The store loads entries in the background, bounded in bytes, and reads ahead. A step
// takes one append message of them into a buffer, which lasts until the next step. Further messages
// and peers queue for their links, which give each a step of its own.
//
// An applied entry that cannot be read counts as trimmed, so a peer that needs it gets a snapshot.
// Any other stops the process: recovery then decides whether the replica may still vote.
#include "dataplane/base/mem.h"
#include "dataplane/raft/raft_internal.h"

// What a read of the store may bring.
struct raft_range {
    uint64_t low;
    uint64_t high;  // exclusive
    uint64_t size_max;
};

static enum status raft_store_read(const struct raft_core *core, struct raft_range range,
                                   struct log_entry *out, uint32_t *out_count) {
    ASSERT(range.low < range.high);
    const struct log_store *store = core->config.log;
    uint32_t count_max = (uint32_t)(range.high - range.low);
    *out_count = 0;
    enum status st = store->read(store->ctx, core->config.shard, range.low, range.high, count_max,
                                 range.size_max, out, out_count);
    if (st == STATUS_NOT_FOUND) { return st; }
    if (st != STATUS_OK) {
        if (store->term != NULL && range.low <= core->applied) { return st; }
        FATAL("shard %llu: cannot read entry %llu of its Raft log: %s",
              (unsigned long long)core->config.shard.v, (unsigned long long)range.low,
              status_text(st));
    }
    ASSERT(*out_count > 0);
    ASSERT(*out_count <= count_max);
    return STATUS_OK;
}

uint64_t raft__term_at(const struct raft_core *core, uint64_t index) {
    const struct raft_log *log = &core->log;
    ASSERT(index <= log->last);
    const struct log_entry *cached = raft__log_cached(log, index);
    if (cached != NULL) { return cached->term; }
    if (index + 1 == log->first) { return log->before_term; }
    if (index == log->trim_index) { return log->trim_term; }
    if (index < log->trim_index) { return 0; }
    const struct log_store *store = core->config.log;
    const uint64_t known =
        store->term != NULL ? store->term(store->ctx, core->config.shard, index) : 0;
    if (known != 0) { return known; }
    struct log_entry entry = {0};
    uint32_t count = 0;
    if (raft_store_read(core, (struct raft_range){index, index + 1, 1}, &entry, &count) !=
        STATUS_OK) {
        return 0;
    }
    uint64_t term = entry.term;
    log_entry_unref(&entry);
    return term;
}

uint64_t raft__last_index_of_term(const struct raft_core *core, uint64_t low, uint64_t high,
                                  uint64_t term) {
    ASSERT(low <= high);
    while (low < high) {
        uint64_t middle = low + (high - low + 1) / 2;
        if (raft__term_at(core, middle) <= term) {
            low = middle;
        } else {
            high = middle - 1;
        }
    }
    return low;
}

const struct log_entry *raft__entry(const struct raft_core *core, uint64_t index) {
    const struct log_entry *cached = raft__log_cached(&core->log, index);
    if (cached != NULL) { return cached; }
    const struct raft_catchup *catchup = &core->catchup;
    bool held =
        catchup->count > 0 && index >= catchup->first && index < catchup->first + catchup->count;
    return held ? &catchup->entries[index - catchup->first] : NULL;
}

static uint64_t raft_catchup_batch(const struct raft_core *core) {
    enum { MESSAGES_IN_FLIGHT = 8 };
    return min_u64(RAFT_APPEND_ENTRIES_MAX, core->log.count_max / MESSAGES_IN_FLIGHT);
}

bool raft__catchup_fits(const struct raft_core *core, const struct raft_progress *peer) {
    const uint64_t in_flight = peer->next - 1 - peer->match;
    return peer->next >= core->log.first ||
           in_flight + raft_catchup_batch(core) <= core->log.count_max;
}

bool raft__catchup_load(const struct raft_core *core, const struct raft_progress *peer) {
    const struct log_store *store = core->config.log;
    const uint64_t index = peer->next;
    if (store->load == NULL || index >= core->log.first || index <= core->log.trim_index) {
        return true;
    }
    return store->load(store->ctx, &(struct log_load){core->config.shard, index, core->log.first,
                                                      .peer = peer->node});
}

bool raft__catchup_fill(struct raft_core *core, const struct raft_progress *peer) {
    struct raft_catchup *catchup = &core->catchup;
    const uint64_t index = peer->next;
    ASSERT(index > core->log.trim_index);
    ASSERT(index < core->log.first);
    if (catchup->count > 0) { return raft__entry(core, index) != NULL; }
    if (!raft__catchup_load(core, peer)) { return false; }
    const struct raft_range range = {index,
                                     min_u64(index + raft_catchup_batch(core), core->log.first),
                                     core->config.append_size_max};
    struct log_entry *entries = mem_alloc_array(range.high - range.low, sizeof(*entries));
    uint32_t count = 0;
    enum status st = raft_store_read(core, range, entries, &count);
    if (st != STATUS_OK && st != STATUS_NOT_FOUND) {
        raft_trimmed(core, index, raft__term_at(core, index));
    }
    if (st != STATUS_OK) {
        mem_free(entries);
        return false;
    }
    MARK("raft.catchup.read_from_store");
    *catchup = (struct raft_catchup){entries, index, count};
    return true;
}

void raft__catchup_release(struct raft_core *core) {
    struct raft_catchup *catchup = &core->catchup;
    if (catchup->entries == NULL) { return; }
    for (uint32_t i = 0; i < catchup->count; i++) {
        log_entry_unref(&catchup->entries[i]);
    }
    mem_free(catchup->entries);
    *catchup = (struct raft_catchup){0};
}
