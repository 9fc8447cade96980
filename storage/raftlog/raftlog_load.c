// SPDX-License-Identifier: Apache-2.0
// Reads stored entries in jobs, and keeps them for the reader's retry.
//
// A result is not evicted until its wanted entries have been read, or its reader has stayed away
// for a while. While such results fill the budget no job starts, so loads proceed at the pace at
// which they are used. No peer may fill the budget alone, or a slow one would set the pace for all.
// Urgent loads have their own queue and limits, so neither kind starves the other.
//
// A load is bounded in bytes only. It also takes entries beyond the wanted ones, which the reader
// has in memory now: on a busy shard, they will have been evicted when the reader gets there.
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"
#include "storage/raftlog/raftlog_internal.h"

enum {
    LOAD_SIZE = 1 << 20,             // unless its first entry is larger
    LOAD_SIZE_MIN = LOAD_SIZE / 32,  // as charged, which limits their number
    LOADED_SIZE_MAX = 4 * LOAD_SIZE,
    PEER_SIZE_MAX = LOADED_SIZE_MAX - LOAD_SIZE,
    RUNNING_MAX = 2,
    UNFINISHED_MAX = 8,  // per shard
    AWAITED_TICKS = 3,
    IDLE_TICKS_MAX = 10,
};

enum load_state { LOAD_QUEUED, LOAD_RUNNING, LOAD_READY };

struct raftlog_load {
    struct job job;  // first
    struct raftlog *log;
    struct raftlog_loads *loads;
    enum load_state state;
    bool is_stale;  // the log has been cut since the job started
    bool is_announced;
    bool is_awaited;
    uint32_t idle_ticks;
    uint64_t size;  // as charged
    struct log_load wanted;
    // The job's, while it runs:
    struct engine *engine;
    struct raftlog_read read;
    enum status status;                // of the entry after those that were read
    struct raftlog_load *prev, *next;  // among the queued or the started ones
    struct raftlog_load *sibling;      // of the same shard
};

static void destroy(struct raftlog_load *self) {
    for (uint32_t i = 0; i < self->read.count; i++) {
        log_entry_unref(&self->read.entries[i]);
    }
    mem_free(self->read.entries);
    mem_free(self);
}

static void drop(struct raftlog_load *self) {
    struct raftlog_loads *loads = self->loads;
    struct raftlog_shard *shard = raftlog__find(self->log, self->read.shard);
    struct raftlog_load **list = self->state == LOAD_QUEUED ? &loads->queued : &loads->started;
    ASSERT(shard != NULL && shard->loads != NULL);
    ASSERT(self != *list || self->prev == self || self->next != NULL);
    LL_DELETE2(shard->loads, self, sibling);
    DL_DELETE(*list, self);
    loads->size -= self->size;
    if (self->state != LOAD_RUNNING) {
        destroy(self);
        return;
    }
    loads->running--;
    job_abandon(&self->job);
}

// --- Jobs ---

static void run(struct job *job) {
    struct raftlog_load *self = (struct raftlog_load *)(void *)job;
    self->status = raftlog__read_store(self->engine, &self->read);
}

static void done(struct job *job) {
    struct raftlog_load *self = (struct raftlog_load *)(void *)job;
    if (job_is_abandoned(job)) {
        destroy(self);
        return;
    }
    MARK("raftlog.loaded");
    self->state = LOAD_READY;
    self->is_awaited = !self->is_stale;
    self->loads->running--;
    uint64_t size = LOAD_SIZE_MIN;
    for (uint32_t i = 0; i < self->read.count; i++) {
        size += sizeof(struct log_entry) + self->read.entries[i].record.size;
    }
    self->loads->size += size - self->size;
    self->size = size;
    if (self->status != STATUS_OK && !self->is_stale) {
        raftlog__note_unreadable(self->log, self->read.shard, self->read.low + self->read.count);
    }
}

static bool is_evictable(const struct raftlog_load *self) {
    return self->is_announced && (!self->is_awaited || self->idle_ticks >= AWAITED_TICKS);
}

static bool make_room(struct raftlog_loads *loads, uint64_t size) {
    for (struct raftlog_load *next, *it = loads->started;
         it != NULL && loads->size + size > LOADED_SIZE_MAX; it = next) {
        next = it->next;
        if (is_evictable(it)) { drop(it); }
    }
    return loads->size == 0 || loads->size + size <= LOADED_SIZE_MAX;
}

// The log may have changed while the load was queued. If it has nothing to read, it only wakes its
// reader.
static bool start(struct raftlog *log, struct raftlog_load *self) {
    struct raftlog_read *read = &self->read;
    const struct raftlog_shard *shard = raftlog__find(log, read->shard);
    const uint64_t size = max_u64(LOAD_SIZE, raftlog__size_after(log, read->shard, read->low - 1) -
                                                 raftlog__size_after(log, read->shard, read->low));
    if (!make_room(self->loads, size)) { return false; }
    read->high = min_u64(read->high, raftlog__pending_first(shard));
    self->is_stale = read->low <= shard->bounds.trim_index || read->low >= read->high;
    if (self->is_stale) { read->high = read->low; }
    read->entries =
        mem_realloc(read->entries, (read->high - read->low + 1) * sizeof(*read->entries));
    if (jobs_submit(log->jobs, &self->job) != STATUS_OK) { return false; }
    DL_DELETE(self->loads->queued, self);
    DL_APPEND(self->loads->started, self);
    self->state = LOAD_RUNNING;
    self->size = size;
    self->loads->size += size;
    self->loads->running++;
    return true;
}

// Returns whether another load for that peer would leave too little for the others.
static bool has_its_share(const struct raftlog_loads *loads, struct node_id peer) {
    uint64_t size = LOAD_SIZE;
    for (const struct raftlog_load *it = loads->started; it != NULL; it = it->next) {
        if (node_id_equal(it->wanted.peer, peer) && !is_evictable(it)) { size += it->size; }
    }
    return peer.v != 0 && size > PEER_SIZE_MAX;
}

static void start_queued(struct raftlog *log, const struct raftlog_loads *loads) {
    struct node_id skipped = {0};
    for (struct raftlog_load *next, *it = loads->queued; it != NULL && loads->running < RUNNING_MAX;
         it = next) {
        next = it->next;
        if (skipped.v != 0 && node_id_equal(it->wanted.peer, skipped)) { continue; }
        if (has_its_share(loads, it->wanted.peer)) {
            skipped = it->wanted.peer;
        } else if (!start(log, it)) {
            return;
        }
    }
}

void raftlog__loads_start(struct raftlog *self) {
    start_queued(self, &self->loads[0]);
    start_queued(self, &self->loads[1]);
}

// --- Readers ---

static bool covers(const struct raftlog_load *self, uint64_t index) {
    const struct raftlog_read *read = &self->read;
    const uint64_t end = self->state == LOAD_READY
                             ? read->low + read->count + (self->status != STATUS_OK)
                             : read->high;
    return !self->is_stale && read->low <= index && index < end;
}

static struct raftlog_load *find_ready(const struct raftlog_shard *shard, uint64_t index) {
    struct raftlog_load *it = shard->loads;
    while (it != NULL && !(it->state == LOAD_READY && covers(it, index))) {
        it = it->sibling;
    }
    return it;
}

// Returns the memory that the entries [low, high) take once they are loaded.
static uint64_t loaded_size(struct raftlog *log, struct shard_id id, uint64_t low, uint64_t high) {
    return raftlog__size_after(log, id, low - 1) - raftlog__size_after(log, id, high - 1) +
           (high - low) * sizeof(struct log_entry);
}

// Returns the end of the stored entries that one load takes. The first one always fits.
static uint64_t load_end(struct raftlog *log, const struct raftlog_shard *shard,
                         const struct log_load *wanted) {
    const uint64_t size_max = LOAD_SIZE - LOAD_SIZE_MIN;
    const uint64_t second = wanted->low + 1;
    uint64_t more = 0;
    ARRAY_LOWER_BOUND(more, raftlog__pending_first(shard) - second,
                      loaded_size(log, wanted->shard, wanted->low, second + more + 1) <= size_max);
    return second + more;
}

// Queues a load of a stored entry, unless one is under way.
static void enqueue(struct raftlog *log, struct raftlog_shard *shard,
                    const struct log_load *wanted) {
    struct raftlog_loads *loads = &log->loads[wanted->is_urgent];
    uint32_t unfinished = 0;
    for (const struct raftlog_load *it = shard->loads; it != NULL; it = it->sibling) {
        if (it->loads != loads || it->state == LOAD_READY) { continue; }
        if (covers(it, wanted->low) || ++unfinished == UNFINISHED_MAX) { return; }
    }
    struct raftlog_load *self = mem_alloc(sizeof(*self));
    *self = (struct raftlog_load){
        .job = {.run = run, .done = done, .rank = JOB_URGENT},
        .log = log,
        .loads = loads,
        .wanted = *wanted,
        .engine = log->config.engine,
        .read = {wanted->shard, wanted->low, load_end(log, shard, wanted), LOAD_SIZE}};
    LL_PREPEND2(shard->loads, self, sibling);
    DL_APPEND(loads->queued, self);
}

// While other loads are queued, the threads are busy anyway.
static void read_ahead(struct raftlog *log, struct raftlog_shard *shard,
                       const struct raftlog_load *current, struct log_load wanted) {
    wanted.low = current->read.low + current->read.count;
    if (current->status == STATUS_OK && log->loads[wanted.is_urgent].queued == NULL &&
        wanted.low < min_u64(wanted.high, raftlog__pending_first(shard)) &&
        find_ready(shard, wanted.low) == NULL) {
        enqueue(log, shard, &wanted);
    }
}

bool raftlog__load(void *ctx, const struct log_load *wanted) {
    struct raftlog *log = ctx;
    struct raftlog_shard *shard = raftlog__find(log, wanted->shard);
    ASSERT(wanted->low < wanted->high);
    if (log->jobs == NULL || shard == NULL || wanted->low <= shard->bounds.trim_index ||
        wanted->low >= raftlog__pending_first(shard)) {
        return true;
    }
    const struct raftlog_load *ready = find_ready(shard, wanted->low);
    if (ready != NULL) {
        read_ahead(log, shard, ready, *wanted);
    } else {
        enqueue(log, shard, wanted);
    }
    return ready != NULL;
}

bool raftlog__take_loaded(void *ctx, struct shard_id *out) {
    const struct raftlog *log = ctx;
    for (const struct raftlog_loads *loads = log->loads; loads < log->loads + 2; loads++) {
        for (struct raftlog_load *it = loads->started; it != NULL; it = it->next) {
            if (it->state != LOAD_READY || it->is_announced) { continue; }
            it->is_announced = true;
            *out = it->read.shard;
            return true;
        }
    }
    return false;
}

enum status raftlog__read_loaded(const struct raftlog_shard *shard, struct raftlog_read *read) {
    struct raftlog_load *self = find_ready(shard, read->low);
    if (self == NULL) { return STATUS_NOT_CACHED; }
    self->idle_ticks = 0;
    uint64_t at = read->low - self->read.low;
    if (at == self->read.count) {
        self->is_stale = true;  // the next read tries again
        self->is_awaited = false;
        return self->status;
    }
    for (; at < self->read.count && raftlog__read_fits(read, self->read.entries[at].record.size);
         at++) {
        log_entry_ref(&read->entries[read->count++], &self->read.entries[at]);
    }
    self->is_awaited = at < self->read.count && self->read.low + at < self->wanted.high;
    return STATUS_OK;
}

// --- Upkeep ---

void raftlog__loads_cut(const struct raftlog_shard *shard) {
    for (struct raftlog_load *it = shard->loads; it != NULL; it = it->sibling) {
        it->is_stale = it->state != LOAD_QUEUED;
        it->is_awaited = false;
    }
}

void raftlog__loads_drop(const struct raftlog_shard *shard) {
    while (shard->loads != NULL) {
        drop(shard->loads);
    }
}

void raftlog_set_jobs(struct raftlog *self, const struct jobs *jobs) {
    for (const struct raftlog_shard *it = self->shards; it != NULL; it = it->hh.next) {
        raftlog__loads_drop(it);
    }
    self->jobs = jobs;
}

void raftlog_tick(struct raftlog *self) {
    for (const struct raftlog_loads *loads = self->loads; loads < self->loads + 2; loads++) {
        for (struct raftlog_load *next, *it = loads->started; it != NULL; it = next) {
            next = it->next;
            if (it->is_announced && ++it->idle_ticks > IDLE_TICKS_MAX) { drop(it); }
        }
    }
}
