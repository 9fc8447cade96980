// SPDX-License-Identifier: Apache-2.0
// Replicas hold different amounts of garbage, so the budget decides only where a read runs, and
// never its result. A shard applies nothing while its job runs, so the job sees the state that the
// entry would have seen. The entry is then evaluated again, and finds the results by their queries.
//
// A read that gives up returns an empty result, and evaluation continues. One job thus usually gets
// all reads of the entry. If it does not, the entry is deferred again and keeps its results.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/base/tables.h"
#include "storage/mvcc/mvcc_skip.h"
#include "txn/apply/apply_internal.h"
#include "txn/apply/apply_reads.h"

#include <string.h>

enum { BYTES_PER_STEP = 1024, ID_HEAD_SIZE = 1 + 2 * sizeof(uint64_t) };

enum read_state { READ_PENDING, READ_BY_LOOP, READ_BY_JOB };

struct cached_read {
    struct apply_walk walk;
    enum read_state state;
    UT_hash_handle hh;
    uint8_t id[];  // kind | timestamp | size of start | start | end
};

struct apply_walks {
    struct job job;  // first
    bool waiting;
    bool running;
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

// Stops where evaluation will, so that a commit with many ranges cannot fill the memory.
static void run(struct job *job) {
    struct apply_walks *self = (struct apply_walks *)(void *)job;
    struct engine_view view;
    engine_view_init(&view, self->store, ENGINE_REACH_BULK);
    view.stop = &job->abandoned;
    struct mvcc_reader *reader = mvcc_reader_create_bounded(&view.base);
    mvcc_reader_use_spans(reader, self->store);
    uint32_t keys = 0;
    for (struct cached_read *it = self->reads; it != NULL; it = it->hh.next) {
        if (it->state == READ_BY_JOB) { continue; }
        self->status = apply_walk_run(&it->walk, &view.base, reader);
        it->state = READ_BY_JOB;
        if (it->walk.query.kind == APPLY_WALK_KEYS) { keys += it->walk.count; }
        const bool stale = it->walk.query.kind == APPLY_WALK_CHANGE && it->walk.count > 0;
        if (self->status != STATUS_OK || keys > COMMAND_OPS_MAX || stale) { break; }
    }
    mvcc_reader_destroy(reader);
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
    if (walks == NULL || !walks->waiting) { return false; }
    if (!walks->running) { walks->running = jobs_submit(self->jobs, &walks->job) == STATUS_OK; }
    return true;
}

void apply__defer(struct apply *self, struct apply_shard *shard) {
    struct apply_walks *walks = shard->walks;
    ASSERT(!walks->waiting);
    MARK("apply.deferred");
    apply_merged_clear(&self->merged);  // it may have been loaded from placeholders
    walks->job.run = run;
    walks->job.done = done;
    walks->job.rank = JOB_URGENT;
    walks->store = self->engine;
    walks->waiting = true;
    (void)apply__waits(self, shard);
}

void apply__walks_drop(struct apply_shard *shard) {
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
    if (budget->reader == NULL) {
        engine_view_init(&budget->view, self->engine, ENGINE_REACH_DISK);
        budget->view.counts_skips = true;
        budget->reader = mvcc_reader_create(&budget->view.base);
        mvcc_reader_use_spans(budget->reader, self->engine);
    }
    budget->view.steps = steps;
    budget->view.bytes = (uint64_t)steps * BYTES_PER_STEP;
    skip_cache_begin_turn(budget->skips, self->jobs, steps);
}

struct engine *apply_loop_store(struct apply *self) {
    return skip_cache_engine(self->budget.skips);
}

void apply__reads_begin(struct apply *self) {
    self->budget.may_defer = self->budget.reader != NULL;
    self->budget.exceeded = false;
}

bool apply__reads_end(struct apply *self) {
    self->budget.may_defer = false;
    return !self->budget.exceeded || MUTANT(PARTIAL_WALK_COUNTS);
}

static struct cached_read *find_or_add(struct apply_shard *shard, struct apply_query query) {
    if (shard->walks == NULL) { shard->walks = mem_alloc(sizeof(*shard->walks)); }
    ASSERT(!shard->walks->waiting);
    const size_t size = ID_HEAD_SIZE + query.start.size + query.end.size;
    struct cached_read *read = mem_alloc(sizeof(*read) + size);
    uint8_t *keys = read->id + ID_HEAD_SIZE;
    read->id[0] = (uint8_t)query.kind;
    codec_store_u64(read->id + 1, query.ts.v);
    codec_store_u64(read->id + 1 + sizeof(uint64_t), query.start.size);
    if (query.start.size > 0) {
        query.start.data = memcpy(keys, query.start.data, query.start.size);
    }
    if (query.end.size > 0) {
        query.end.data = memcpy(keys + query.start.size, query.end.data, query.end.size);
    }
    struct cached_read *known = NULL;
    HASH_FIND(hh, shard->walks->reads, read->id, size, known);
    if (known != NULL) {
        mem_free(read);
        return known;
    }
    read->walk = (struct apply_walk){.shard = shard->id, .query = query};
    HASH_ADD_KEYPTR(hh, shard->walks->reads, read->id, size, read);
    return read;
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
    } else if (!budget->exceeded) {
        st = apply_walk_run(&read->walk, &budget->view.base, budget->reader);
    }
    if (st == STATUS_NOT_CACHED) {
        ASSERT(budget->may_defer);
        budget->exceeded = true;
        return &placeholder;
    }
    check_read(st);
    read->state = READ_BY_LOOP;
    return &read->walk;
}

// The size of a request bounds its point reads, so they take nothing from the turn's budget.
static enum status read_limited(struct apply *self, struct slice key, struct hlc_ts ts,
                                struct mvcc_version *out) {
    struct apply_budget *budget = &self->budget;
    if (budget->reader == NULL) { return mvcc_read_stored(self->reader, key, ts, out); }
    const uint64_t steps = budget->view.steps;
    const uint64_t bytes = budget->view.bytes;
    budget->view.steps = budget->view.bytes = UINT64_MAX;
    const enum status st = mvcc_read_stored(budget->reader, key, ts, out);
    budget->view.steps = steps;
    budget->view.bytes = bytes;
    return st;
}

struct mvcc_version apply__read(struct apply *self, struct slice key, struct hlc_ts ts) {
    struct mvcc_version version;
    enum status st = read_limited(self, key, ts, &version);
    if (st == STATUS_NOT_CACHED) {
        // Evaluation and mutation ask for the newest version by different timestamps.
        if (hlc_before(apply_latest(self, self->applying), ts)) { ts = HLC_MAX; }
        const struct apply_walk *walk =
            apply__walk(self, (struct apply_query){APPLY_WALK_VERSION, key, .ts = ts});
        st = walk->count > 0 ? mvcc_read_stored(self->reader, key, walk->ts, &version)
                             : STATUS_NOT_FOUND;
    }
    check_read(st);
    return version;
}

enum status apply_try_read(struct apply *self, struct slice key, struct hlc_ts ts,
                           struct mvcc_version *out) {
    struct mvcc_reader *reader = apply_reader(self);
    enum status st = read_limited(self, key, ts, out);
    if (st != STATUS_NOT_CACHED) { return st; }
    uint8_t bound[MVCC_KEY_SIZE_MAX + 1] = {0};
    const size_t size = mvcc_key_encode(key, HLC_ZERO, bound);
    struct engine_cursor *cursor = engine_cursor_create_below(
        apply_loop_store(self), ENGINE_VERSION, slice_make(bound, size + 1));
    engine_cursor_seek(cursor, slice_make(bound, mvcc_key_encode(key, ts, bound)));
    st = engine_cursor_status(cursor);
    if (engine_cursor_valid(cursor)) {
        st = mvcc_read_stored(reader, key, mvcc_key_ts(engine_cursor_key(cursor)), out);
    } else if (st == STATUS_OK) {
        st = STATUS_NOT_FOUND;
    }
    engine_cursor_destroy(cursor);
    return st;
}
