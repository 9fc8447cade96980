// SPDX-License-Identifier: Apache-2.0
// Replicas hold different amounts of garbage, so the budget decides only where a read runs, and
// never its result. A shard applies nothing while its job runs, so the job sees the state that the
// entry would have seen. The entry is then evaluated again, and finds the results by their queries.
//
// A read that gives up returns an empty result, and evaluation continues. One job thus usually gets
// all walks of the entry. If it does not, the entry is deferred again and keeps its results.
//
// Lookups of single keys go through the miss cache instead, whose jobs run in parallel. The entry
// keeps a copy of each result, so it gets further at every attempt even if they do not all fit.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/base/tables.h"
#include "storage/mvcc/mvcc_skip.h"
#include "txn/apply/apply_internal.h"
#include "txn/apply/apply_reads.h"
#include "txn/command/command_merge.h"
#include "txn/outbox/outbox.h"

#include <string.h>

enum { BYTES_PER_STEP = 1024, CACHED_STEPS = 512, ID_HEAD_SIZE = 1 + 2 * sizeof(uint64_t) };

enum read_state { READ_PENDING, READ_BY_LOOP, READ_BY_JOB };

struct cached_read {
    struct apply_walk walk;
    enum read_state state;
    struct table_handle hh;
    uint8_t id[];  // extends and kind | timestamp | size_max | size of start | start | end
};

struct apply_walks {
    struct job job;  // first
    bool waiting;    // for this job
    bool running;
    uint64_t generation;  // it waits for the miss cache while that stays at this; 0 = it does not
    // The job's, while it runs:
    struct engine *store;
    struct cached_read *reads;  // in the order of evaluation
    enum status status;
};

static void check_read(enum status st) {
    if (st != STATUS_OK && st != STATUS_NOT_FOUND) {
        FATAL("cannot read the data store: %s", status_text(st));
    }
}

// --- The job ---

static bool is_lookup(enum apply_walk_kind kind) {
    return kind <= APPLY_WALK_VERSION;
}

// A short walk fills the block cache for the entries that follow. A long one would only evict.
static enum status run_walk(struct apply_walks *self, struct apply_walk *walk, bool is_long) {
    struct engine_view view;
    engine_view_init(&view, self->store, is_long ? ENGINE_REACH_BULK : ENGINE_REACH_DISK);
    view.stop = &self->job.abandoned;
    view.counts_skips = !is_long;
    if (!is_long) { view.steps = CACHED_STEPS; }
    struct mvcc_reader *reader = mvcc_reader_create_bounded(&view.base);
    mvcc_reader_use_spans(reader, self->store);
    const enum status st = apply_walk_run(walk, &view.base, reader);
    mvcc_reader_destroy(reader);
    return st;
}

// Stops where evaluation will, so that a commit with many ranges cannot fill the memory.
static void run(struct job *job) {
    struct apply_walks *self = (struct apply_walks *)(void *)job;
    uint32_t keys = 0;
    for (struct cached_read *it = self->reads; it != NULL; it = it->hh.next) {
        if (it->state == READ_BY_JOB || is_lookup(it->walk.query.kind)) { continue; }
        self->status = run_walk(self, &it->walk, false);
        if (self->status == STATUS_NOT_CACHED) { self->status = run_walk(self, &it->walk, true); }
        it->state = READ_BY_JOB;
        if (it->walk.query.kind == APPLY_WALK_KEYS) { keys += it->walk.count; }
        const bool stale = it->walk.query.kind == APPLY_WALK_CHANGE && it->walk.count > 0;
        if (self->status != STATUS_OK || keys > COMMAND_OPS_MAX || stale) { break; }
    }
}

static void walks_destroy(struct apply_walks *self) {
    struct cached_read *it = self->reads;
    HASH_CLEAR(hh, self->reads);
    while (it != NULL) {
        struct cached_read *next = it->hh.next;
        buf_deinit(&it->walk.rows);
        mem_free(it);
        it = next;
    }
    mem_free(self);
}

static void done(struct job *job) {
    struct apply_walks *self = (struct apply_walks *)(void *)job;
    if (job_is_abandoned(job)) {
        walks_destroy(self);
        return;
    }
    check_read(self->status);
    self->waiting = self->running = false;
}

bool apply__waits(struct apply *self, struct apply_shard *shard) {
    struct apply_walks *walks = shard->walks;
    if (walks == NULL) { return false; }
    if (walks->waiting && !walks->running) {
        walks->running = jobs_submit(self->jobs, &walks->job) == STATUS_OK;
    }
    return walks->waiting || walks->generation == miss_cache_generation(self->budget.misses);
}

static struct apply_walks *walks_of(struct apply_shard *shard) {
    if (shard->walks == NULL) { shard->walks = mem_alloc(sizeof(*shard->walks)); }
    ASSERT(!shard->walks->waiting);
    return shard->walks;
}

void apply__defer(struct apply *self, struct apply_shard *shard) {
    struct apply_walks *walks = walks_of(shard);
    MARK("apply.deferred");
    apply_merged_clear(&self->merged);  // it may have been loaded from placeholders
    shard->prefetches = APPLY_PREFETCHED_ENTRIES;
    walks->job.run = run;
    walks->job.done = done;
    walks->job.rank = JOB_URGENT;
    walks->store = self->engine;
    walks->waiting = self->budget.needs_job;
    walks->generation = walks->waiting ? 0 : miss_cache_generation(self->budget.misses);
    (void)apply__waits(self, shard);
}

void apply__walks_drop(struct apply_shard *shard) {
    apply_ids_destroy(shard->ids);
    shard->ids = NULL;
    if (shard->walks == NULL) { return; }
    if (shard->walks->running) {
        job_abandon(&shard->walks->job);
    } else {
        walks_destroy(shard->walks);
    }
    shard->walks = NULL;
}

// --- Reads ---

void apply_begin_turn(struct apply *self, uint32_t steps) {
    struct apply_budget *budget = &self->budget;
    if (self->jobs == NULL) { return; }
    miss_cache_begin_turn(budget->misses, self->jobs, steps);
    if (budget->reader == NULL) {
        engine_view_init(&budget->view, self->engine, ENGINE_REACH_CACHE);
        budget->view.points = apply_loop_store(self);
        budget->reader = mvcc_reader_create(&budget->view.base);
        mvcc_reader_use_spans(budget->reader, self->engine);
    }
    budget->view.steps = steps;
    budget->view.bytes = (uint64_t)steps * BYTES_PER_STEP;
}

struct engine *apply_loop_store(struct apply *self) {
    return miss_cache_engine(self->budget.misses);
}

void apply__reads_begin(struct apply *self) {
    self->budget.may_defer = self->budget.reader != NULL;
    self->budget.exceeded = self->budget.needs_job = false;
    self->budget.is_entry = true;
}

bool apply__reads_end(struct apply *self) {
    self->budget.may_defer = false;
    return !self->budget.exceeded || MUTANT(PARTIAL_WALK_COUNTS);
}

void apply_lookups_begin(struct apply *self) {
    ASSERT(!self->budget.may_defer);
    apply__reads_begin(self);
    self->budget.is_entry = false;
    apply__ids_open(self, NULL);
}

bool apply_lookups_missed(const struct apply *self) {
    return self->budget.exceeded;
}

bool apply_lookups_end(struct apply *self) {
    apply__ids_close(self, NULL);
    self->budget.may_defer = false;
    return !self->budget.exceeded;
}

static struct cached_read *find_or_add(struct apply_shard *shard, struct apply_query query) {
    struct apply_walks *walks = walks_of(shard);
    const size_t size = ID_HEAD_SIZE + query.start.size + query.end.size;
    struct cached_read *read = mem_alloc(sizeof(*read) + size);
    uint8_t *keys = read->id + ID_HEAD_SIZE;
    read->id[0] = (uint8_t)(query.extends << 4 | query.kind);
    codec_store_u64(read->id + 1, query.ts.v);
    codec_store_u64(read->id + 1 + sizeof(uint64_t),
                    (uint64_t)query.size_max << 32 | query.start.size);
    if (query.start.size > 0) {
        query.start.data = memcpy(keys, query.start.data, query.start.size);
    }
    if (query.end.size > 0) {
        query.end.data = memcpy(keys + query.start.size, query.end.data, query.end.size);
    }
    struct cached_read *known = NULL;
    HASH_FIND(hh, walks->reads, read->id, size, known);
    if (known != NULL) {
        mem_free(read);
        return known;
    }
    read->walk = (struct apply_walk){.shard = shard->id, .query = query};
    HASH_ADD_KEYPTR(hh, walks->reads, read->id, size, read);
    return read;
}

// The entry cannot go on without its first miss, whereas later ones may not even be needed.
static void note_miss(struct apply_budget *budget) {
    ASSERT(budget->may_defer);
    if (!budget->exceeded && budget->is_entry) { miss_cache_hurry(budget->misses); }
    budget->exceeded = true;
}

// The size of a request bounds its lookups, so they take nothing from the turn's budget. Returns
// the view to restore.
static struct engine_view lift_budget(struct apply_budget *budget) {
    const struct engine_view before = budget->view;
    budget->view.steps = budget->view.bytes = UINT64_MAX;
    return before;
}

static enum status look_up(struct apply *self, struct apply_walk *walk) {
    struct apply_budget *budget = &self->budget;
    const struct apply_query *query = &walk->query;
    if (budget->exceeded) {
        apply__prefetch_query(self, query);
        return STATUS_NOT_CACHED;
    }
    const struct engine_view before = lift_budget(budget);
    const enum status st = apply_walk_run(walk, apply_loop_store(self), budget->reader);
    budget->view = before;
    return st;
}

const struct apply_walk *apply__walk(struct apply *self, struct apply_query query) {
    static const struct apply_walk placeholder;
    struct apply_budget *budget = &self->budget;
    struct cached_read *read = find_or_add(apply__shard(self, self->applying), query);
    if (read->state == READ_BY_JOB) {  // using the rows takes time, too
        budget->view.steps -= min_u64(budget->view.steps, read->walk.count);
    }
    if (read->state != READ_PENDING) { return &read->walk; }
    enum status st = STATUS_NOT_CACHED;
    if (!budget->may_defer) {
        st = apply_walk_run(&read->walk, self->engine, self->reader);
    } else if (is_lookup(query.kind)) {
        st = look_up(self, &read->walk);
    } else if (!budget->exceeded) {
        // META is a lookup that the turn's budget pays for, so only a spent budget needs the job.
        const bool looks_up =
            query.kind == APPLY_WALK_META && budget->view.steps > 0 && budget->view.bytes > 0;
        st = apply_walk_run(&read->walk, &budget->view.base, budget->reader);
        budget->needs_job = st == STATUS_NOT_CACHED && !looks_up;
    } else if (query.kind == APPLY_WALK_META && !budget->needs_job) {
        apply__prefetch_query(self, &query);
    }
    if (st == STATUS_NOT_CACHED) {
        note_miss(budget);
        return &placeholder;
    }
    check_read(st);
    read->state = READ_BY_LOOP;
    return &read->walk;
}

static struct mvcc_version read_version(struct apply *self, struct apply_query query) {
    const struct apply_walk *walk = apply__walk(self, query);
    if (walk->count == 0) { return (struct mvcc_version){.kind = MVCC_DELETE}; }
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&walk->rows));
    return apply_walk_next_version(&r);
}

struct mvcc_version apply__read(struct apply *self, const struct command_mutation *write,
                                struct hlc_ts ts) {
    // Evaluation and mutation ask for the newest version by different timestamps.
    if (hlc_before(apply_latest(self, self->applying), ts)) { ts = HLC_MAX; }
    struct apply_query query = {APPLY_WALK_BASE, write->key, .ts = ts};
    struct command_merge merge;
    if (!command_merge_of(write, &merge)) { return read_version(self, query); }
    if (merge.home_op == COMMAND_HOME_JOIN) {
        query.end = merge.element;
    } else if (merge.type != COMMAND_MERGE_REGISTER && !command_merge_replaces(&merge)) {
        query.extends = apply_merge_kind(merge.type);
    }
    return read_version(self, query);
}

// Only an entry that has been deferred needs a copy.
struct mvcc_version apply__peek(struct apply *self, struct slice key, uint32_t size_max) {
    ASSERT(size_max > 0);
    const struct apply_walks *walks = apply__shard(self, self->applying)->walks;
    if (self->budget.exceeded || (walks != NULL && walks->job.run != NULL)) {
        return read_version(self, (struct apply_query){APPLY_WALK_VERSION, key, .ts = HLC_MAX,
                                                       .size_max = size_max});
    }
    struct mvcc_version version;
    const enum status st = apply_try_read(self, key, HLC_MAX, &version);
    if (st == STATUS_NOT_CACHED) {
        note_miss(&self->budget);
    } else {
        check_read(st);
    }
    return version;
}

const struct apply_walk *apply__read_effect(struct apply *self, const struct command_effect *effect,
                                            uint32_t size_max) {
    uint8_t key[OUTBOX_KEY_SIZE_MAX];
    return apply__walk(self, (struct apply_query){APPLY_WALK_EFFECT, outbox_key_encode(effect, key),
                                                  .size_max = size_max});
}

enum status apply__read_id(struct apply *self, struct slice key, struct buf *out) {
    struct apply_budget *budget = &self->budget;
    if (!budget->may_defer) { return engine_get(self->engine, ENGINE_LOCAL, key, out); }
    if (budget->exceeded) {
        miss_cache_prefetch(budget->misses, ENGINE_LOCAL, key);
    } else {
        const enum status st = engine_get(apply_loop_store(self), ENGINE_LOCAL, key, out);
        if (st != STATUS_NOT_CACHED) { return st; }
    }
    note_miss(budget);
    return STATUS_NOT_FOUND;
}

enum status apply_try_read(struct apply *self, struct slice key, struct hlc_ts ts,
                           struct mvcc_version *out) {
    struct apply_budget *budget = &self->budget;
    if (budget->reader == NULL) { return mvcc_read_stored(self->reader, key, ts, out); }
    const struct engine_view before = lift_budget(budget);
    const enum status st = mvcc_read_stored(budget->reader, key, ts, out);
    budget->view = before;
    return st;
}
