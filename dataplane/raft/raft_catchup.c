// SPDX-License-Identifier: Apache-2.0
//
// Design note. The only door from the core to the log store: terms and entries older than the
// window. Both are rare (a follower that was away, a conflict after a restart), so one small
// buffer, made at the first need and kept while leading, serves one lagging follower a step; the
// next one is served by its own reply. Reads are bounded by RAFT_CATCHUP_MAX entries and one
// append message of bytes.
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

static struct raft_range raft_catchup_range(const struct raft_core *core, uint64_t index) {
    return (struct raft_range){index, min_u64(index + RAFT_CATCHUP_MAX, core->log.first),
                               core->config.append_size_max};
}

bool raft__catchup_load(const struct raft_core *core, uint64_t index) {
    const struct log_store *store = core->config.log;
    if (store->load == NULL || index >= core->log.first || index <= core->log.trim_index) {
        return true;
    }
    const struct raft_range range = raft_catchup_range(core, index);
    return store->load(store->ctx, &(struct log_load){core->config.shard, range.low, range.high,
                                                      .size_max = range.size_max});
}

bool raft__catchup_fill(struct raft_core *core, uint64_t index) {
    struct raft_catchup *catchup = &core->catchup;
    ASSERT(index > core->log.trim_index);
    ASSERT(index < core->log.first);
    if (catchup->count > 0) { return raft__entry(core, index) != NULL; }
    if (!raft__catchup_load(core, index)) { return false; }
    if (catchup->entries == NULL) {
        catchup->entries = mem_alloc_array(RAFT_CATCHUP_MAX, sizeof(*catchup->entries));
    }
    uint32_t count = 0;
    enum status st =
        raft_store_read(core, raft_catchup_range(core, index), catchup->entries, &count);
    if (st != STATUS_OK && st != STATUS_NOT_FOUND) {
        raft_trimmed(core, index, raft__term_at(core, index));
    }
    if (st != STATUS_OK) { return false; }
    MARK("raft.catchup.read_from_store");
    catchup->first = index;
    catchup->count = count;
    return true;
}

void raft__catchup_release(struct raft_core *core) {
    struct raft_catchup *catchup = &core->catchup;
    for (uint32_t i = 0; i < catchup->count; i++) {
        log_entry_unref(&catchup->entries[i]);
    }
    catchup->count = 0;
    if (core->role != RAFT_LEADER && catchup->entries != NULL) {
        mem_free(catchup->entries);
        catchup->entries = NULL;
    }
}

void raft__catchup_free(struct raft_core *core) {
    raft__catchup_release(core);
    mem_free(core->catchup.entries);
    core->catchup = (struct raft_catchup){0};
}
