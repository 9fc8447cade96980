// SPDX-License-Identifier: Apache-2.0
// A window is loaded from the versions of its range or from the change index, whichever is cheaper.
// Where there can be no index, the scan of the versions goes on to the end of the range.
//
// Apply tells a window nothing. A write always precedes its expiry, so the reader finds each new
// expiry time in one of its own pages.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "txn/changes/changes_internal.h"

enum {
    FIRST_SLICE_DIVISOR = 8,
    STEPS_MIN = 4,
    SLICES_MAX = 8,           // a larger range waits for the backfill
    CHEAPER_SLICES_MAX = 64,  // a larger range always prefers the index
    SHARES = 8,
};

// --- Positions ---

static bool is_loaded(const struct changes_window *window) {
    return window != NULL && window->state == CHANGES_LOADED;
}

// Without an index, catching up takes one scan per window of writes, so those may be large.
static size_t size_limit(const struct changes_window *window) {
    const struct changes_task *task = &window->scan.task;
    const struct changes *self = task->changes;
    const size_t share = changes__share(self, self->tasks_size - task->size,
                                        self->charged_count + (task->size == 0));
    return min_u64(share, self->config.limits.size_max / (window->scan.writes ? 2 : SHARES));
}

// Keeps the earliest positions, and at least one, so that each load makes progress.
static void evict(struct changes_window *window) {
    struct changes_set *positions = &window->positions;
    while (positions->size > window->size_max && positions->count > 1) {
        changes_set_drop_last(positions);
        if (command_place_compare(changes_set_last(positions), *window->to) < 0) {
            changes_place_assign(&window->to, changes_set_last(positions));
        }
    }
}

static bool add(struct changes_scan *scan, struct command_place place, bool expires) {
    struct changes_window *window = (struct changes_window *)scan;
    (void)expires;
    if (command_place_compare(*window->from, place) < 0 &&
        command_place_compare(place, *window->to) <= 0) {
        changes_set_add(&window->positions, place);
        evict(window);
    }
    return true;
}

void changes__window_shrink(struct changes_window *window) {
    if (!is_loaded(window)) { return; }
    window->size_max = size_limit(window);
    evict(window);
    changes__task_charge(&window->scan.task, window->positions.size);
}

void changes__window_pass(struct changes_window *window, struct command_place after) {
    if (!is_loaded(window) || command_place_compare(after, *window->from) <= 0) { return; }
    changes_place_assign(&window->from, after);
    while (window->positions.count > 0 &&
           command_place_compare(changes_set_first(&window->positions), after) <= 0) {
        changes_set_drop_first(&window->positions);
    }
}

bool changes__window_learn(struct changes_window *window, struct slice rows,
                           struct command_place next) {
    if (window == NULL || command_place_compare(next, *window->seen) <= 0) { return true; }
    ASSERT(is_loaded(window));
    changes_place_assign(&window->seen, next);
    bool complete = true;
    struct codec_reader r;
    codec_reader_init(&r, rows);
    for (struct command_change change; command_change_next(&r, &change);) {
        const struct command_place place = {change.now.expires, change.key};
        if (!change.now.found || place.ts.v == 0) { continue; }
        (void)add(&window->scan, place, true);
        complete = complete && command_place_compare(next, place) < 0;
    }
    return complete;
}

// --- Loading ---

static void run(struct job *job) {
    struct changes_window *window = (struct changes_window *)job;
    struct changes_scan *scan = &window->scan;
    if (window->state == CHANGES_SCANNING) {
        scan->task.status = changes__scan_versions(scan, window->steps);
        return;
    }
    struct hlc_ts last = window->to->ts;
    if (scan->expiries) { last = hlc_smaller(last, window->coverage.expiries_until); }
    scan->task.status =
        changes__scan_index(scan, (uint32_t)window->coverage.keyspace, window->steps, &last);
    if (hlc_before(last, window->to->ts)) {
        changes_place_assign(&window->to, (struct command_place){.ts = last});
    }
}

// The index costs up to a seek per bucket. A watch from the beginning needs the whole range anyway.
static bool is_scan_cheaper(const struct changes_window *window) {
    const struct changes_reader *reader = window->reader;
    const uint64_t steps = (uint64_t)(reader->slices - 1) * window->steps;
    return window->from->ts.v > 1 && reader->slices <= CHEAPER_SLICES_MAX &&
           apply_index_bucket(window->from->ts) + steps < apply_index_bucket(window->seen->ts);
}

static void load(struct changes_window *window) {
    struct changes_scan *scan = &window->scan;
    struct changes_shard *shard = window->reader->shard;
    const struct changes_config *config = &shard->changes->config;
    enum changes_queue queue = CHANGES_LONG;
    window->size_max = size_limit(window);
    window->steps = config->limits.slice;
    if (window->state == CHANGES_READING_INDEX) {
        changes__task_start(&scan->task, queue);
        return;
    }
    const bool needed = changes__needs_index(window->reader);
    window->state = CHANGES_SCANNING;
    window->lacks_index =
        needed && !changes__index_covers(shard, *window->from, scan->writes, scan->expiries);
    if (needed && !window->lacks_index && !is_scan_cheaper(window)) {
        buf_reset(&scan->last);
        window->state = CHANGES_READING_INDEX;
        window->slices = 0;
        window->coverage = apply_coverage(config->apply, shard->id);
    } else if (window->lacks_index && changes__index_backfill(shard, window->from->ts) &&
               window->reader->slices > SLICES_MAX) {
        window->state = CHANGES_AWAITING_INDEX;
        return;
    } else if (window->slices == 0) {
        queue = CHANGES_SHORT;
        MARK("changes.walk");
        window->steps = window->steps / FIRST_SLICE_DIVISOR + STEPS_MIN;
    }
    changes__task_start(&scan->task, queue);
}

static void finish(struct changes_task *task) {
    struct changes_window *window = (struct changes_window *)task;
    struct changes_reader *reader = window->reader;
    if (task->status == STATUS_NOT_CACHED && window->is_by_key && window->to->key.size > 0) {
        task->status = STATUS_OK;  // it is full, and the remaining keys are larger
    }
    const bool more = task->status == STATUS_NOT_CACHED;
    if (window->state == CHANGES_SCANNING) {
        reader->slices = (uint32_t)max_u64(reader->slices, ++window->slices + more);
    }
    changes__task_charge(task, window->positions.size);
    if (more) {
        load(window);
    } else {
        window->state = task->status == STATUS_OK ? CHANGES_LOADED : CHANGES_FAILED;
    }
    if (!more || !reader->scanning) {  // a long scan is news too
        timer_by(task->changes->config.timers, &reader->shard->timer, TIMER_AT_ONCE);
    }
}

// --- Life ---

static void clear(struct job *job) {
    changes_set_clear(&((struct changes_window *)job)->positions);
}

static void free_window(struct job *job) {
    struct changes_window *window = (struct changes_window *)job;
    clear(job);
    changes__scan_deinit(&window->scan);
    mem_free(window->from);
    mem_free(window->to);
    mem_free(window->seen);
    mem_free(window);
}

static void destroy(struct changes_task *task) {
    free_window(&task->job);
}

// Freeing a large window would stall the loop.
void changes__window_release(struct changes_reader *reader) {
    if (reader->window == NULL) { return; }
    struct changes_task *task = &reader->window->scan.task;
    const struct changes_config *config = &task->changes->config;
    const struct jobs *jobs = apply_jobs(config->apply);
    reader->window = NULL;
    if (!task->busy && task->size > config->limits.size_max / SHARES && jobs != NULL) {
        changes__task_charge(task, 0);
        task->job = (struct job){clear, free_window, .rank = JOB_CHUNK};
        if (jobs_submit(jobs, &task->job) == STATUS_OK) { return; }
    }
    changes__task_release(task);
}

static bool serves(const struct changes_window *window, struct command_place after, bool writes) {
    return window != NULL && (window->scan.writes || !writes) &&
           command_place_compare(*window->from, after) <= 0 &&
           command_place_compare(after, *window->seen) <= 0 &&
           (!is_loaded(window) || command_place_compare(after, *window->to) < 0);
}

void changes__window_acquire(struct changes_reader *reader, struct command_place after,
                             bool writes) {
    if (serves(reader->window, after, writes)) {
        if (reader->window->state == CHANGES_AWAITING_INDEX) { load(reader->window); }
        return;
    }
    // The store has the keys of one timestamp in order, so windows can share one pass over them.
    const bool is_by_key = is_loaded(reader->window) && after.key.size > 0 &&
                           hlc_equal(reader->window->scan.first, after.ts) &&
                           slice_compare(reader->request.start, after.key) <= 0;
    changes__window_release(reader);
    struct changes_shard *shard = reader->shard;
    const struct command_place closed = {.ts = shard->closed};
    ASSERT(command_place_compare(after, closed) <= 0);
    struct changes_window *window = reader->window = mem_alloc(sizeof(*window));
    window->reader = reader;
    window->scan =
        (struct changes_scan){.task = {.job.run = run, .finish = finish, .destroy = destroy},
                              .first = {after.ts.v + (after.key.size == 0)},
                              .writes = writes,
                              .expiries = changes__may_expire(reader, after),
                              .add = add};
    window->is_by_key = is_by_key;
    changes__scan_init(&window->scan, shard->changes, is_by_key ? after.key : reader->request.start,
                       reader->request.end);
    const struct hlc_ts last = is_by_key ? after.ts : writes ? shard->closed : HLC_MAX;
    changes_place_assign(&window->from, after);
    changes_place_assign(&window->to, (struct command_place){.ts = last});
    changes_place_assign(&window->seen, closed);
    if (writes || window->scan.expiries) {
        load(window);
    } else {
        window->state = CHANGES_LOADED;
        window->size_max = size_limit(window);
    }
}
