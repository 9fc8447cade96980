// SPDX-License-Identifier: Apache-2.0
// Reads stored entries in jobs, and keeps them for the reader's retry.
//
// A result is not evicted until its last entry has been read, or its reader has stayed away for a
// while. While such results fill the budget no job starts, so loads proceed at the pace at which
// they are used. Urgent loads have their own queue and limits, so neither kind starves the other.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"
#include "storage/raftlog/raftlog_internal.h"

enum {
    LOAD_SIZE = 1 << 20,             // unless its first entry is larger
    LOAD_SIZE_MIN = LOAD_SIZE / 32,  // as charged, which limits their number
    LOADED_SIZE_MAX = 4 * LOAD_SIZE,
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

static bool make_room(struct raftlog_loads *loads, uint64_t size) {
    for (struct raftlog_load *next, *it = loads->started;
         it != NULL && loads->size + size > LOADED_SIZE_MAX; it = next) {
        next = it->next;
        if (it->is_announced && (!it->is_awaited || it->idle_ticks >= AWAITED_TICKS)) { drop(it); }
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

void raftlog__loads_start(struct raftlog *self) {
    for (const struct raftlog_loads *it = self->loads; it < self->loads + 2; it++) {
        while (it->queued != NULL && it->running < RUNNING_MAX && start(self, it->queued)) {}
    }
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

bool raftlog__load(void *ctx, const struct log_load *wanted) {
    struct raftlog *log = ctx;
    struct raftlog_shard *shard = raftlog__find(log, wanted->shard);
    const uint64_t low = wanted->low;
    ASSERT(low < wanted->high);
    if (log->jobs == NULL || shard == NULL || low <= shard->bounds.trim_index ||
        low >= raftlog__pending_first(shard) || find_ready(shard, low) != NULL) {
        return true;
    }
    struct raftlog_loads *loads = &log->loads[wanted->is_urgent];
    uint32_t unfinished = 0;
    for (const struct raftlog_load *it = shard->loads; it != NULL; it = it->sibling) {
        if (it->loads != loads || it->state == LOAD_READY) { continue; }
        if (covers(it, low) || ++unfinished == UNFINISHED_MAX) { return false; }
    }
    struct raftlog_load *self = mem_alloc(sizeof(*self));
    *self = (struct raftlog_load){
        .job = {.run = run, .done = done, .rank = JOB_URGENT},
        .log = log,
        .loads = loads,
        .engine = log->config.engine,
        .read = {wanted->shard, low, wanted->high, min_u64(wanted->size_max, LOAD_SIZE)}};
    LL_PREPEND2(shard->loads, self, sibling);
    DL_APPEND(loads->queued, self);
    return false;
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
    self->is_awaited = at < self->read.count;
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
