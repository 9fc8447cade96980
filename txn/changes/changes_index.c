// SPDX-License-Identifier: Apache-2.0
// Decides what the change index covers. A watch starts it, a backfill adds what was written before,
// and a trim removes what no watch can ask for. Coverage grows only after the entries are written,
// and shrinks before they are removed.
//
// A trim removes entries one by one. A range deletion would force a compaction.
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "txn/changes/changes_internal.h"

#include <stdlib.h>

enum {
    KEYS_SIZE_MAX = 128 << 10,  // of one batch
    SLICES_PER_JOB = 4,
    SLACK_US = 10000000,
    WATCHED_PERIODS = 2,  // how far `watched` may lag
    IDLE_HORIZONS = 7,
};
#define BACKFILL_RETRY_NS UINT64_C(10000000000)

// --- Coverage ---

// Returns the timestamp up to which no watch needs entries. The rows of a restored keyspace lie
// below its first GC threshold.
static struct hlc_ts index_start_of(const struct changes *self, struct shard_id id) {
    const struct hlc_ts gc = apply_gc(self->config.apply, id);
    return hlc_equal(apply_fence(self->config.apply, id)->created, gc) ? HLC_ZERO : gc;
}

// A shard lies within one keyspace, but its range is unknown until its replica opens.
static bool is_bounded(struct shard_range range) {
    return range.start.size >= SHARD_KEYSPACE_PREFIX_SIZE && range.end.size > 0;
}

static struct hlc_ts now_of(const struct changes *self) {
    return hlc_peek(self->config.hlc, env_wall_us(self->config.env));
}

// A key whose long TTL is renewed often would otherwise leave entries far beyond the retention.
static void raise_ceiling(const struct changes *self, struct shard_id id, struct hlc_ts now,
                          struct apply_coverage *coverage) {
    const uint64_t horizon_us = self->config.limits.horizon_us;
    if (hlc_before(coverage->ceiling, hlc_add_us(now, horizon_us / 2))) {
        coverage->ceiling = hlc_add_us(now, horizon_us);
    }
    // Nothing expires above the bound, so the index lacks nothing there.
    const struct hlc_ts bound = apply_expiry_bound(self->config.apply, id);
    const bool covers_none = !hlc_before(coverage->expiries_after, coverage->expiries_until);
    if (covers_none && hlc_before(bound, coverage->ceiling)) {
        coverage->expiries_after = bound;
        coverage->expiries_until = coverage->ceiling;
    } else if (!hlc_before(coverage->expiries_until, bound)) {
        coverage->expiries_after = hlc_smaller(coverage->expiries_after, bound);
        coverage->expiries_until = coverage->ceiling;
    }
}

void changes__index_cancel_trim(void *changes) {
    struct changes *self = changes;
    changes__task_release(self->trim);
    self->trim = NULL;
    self->trimmed = 0;
}

bool changes__index_use(struct changes_shard *shard) {
    struct changes *self = shard->changes;
    struct apply *apply = self->config.apply;
    struct apply_coverage coverage = apply_coverage(apply, shard->id);
    if (coverage.watched.v == 0) {
        const struct shard_range range = apply_range(apply, shard->id);
        if (apply_disk_is_full(apply) || !is_bounded(range)) { return false; }
        changes__index_cancel_trim(self);
        coverage = (struct apply_coverage){.writes_after = apply_latest(apply, shard->id),
                                           .expiries_after = HLC_MAX,
                                           .keyspace = shard_keyspace_of(range.start)};
    }
    const struct hlc_ts now = hlc_larger(now_of(self), shard->closed);
    const uint64_t lag_us = WATCHED_PERIODS * self->config.limits.upkeep_us;
    if (coverage.watched.v == 0 || hlc_before(hlc_add_us(coverage.watched, lag_us), now)) {
        coverage.watched = now;
    }
    raise_ceiling(self, shard->id, now, &coverage);
    return apply_set_coverage(apply, shard->id, coverage);
}

bool changes__index_covers(const struct changes_shard *shard, struct command_place after,
                           bool writes, bool expiries) {
    const struct apply_coverage coverage = apply_coverage(shard->changes->config.apply, shard->id);
    const struct hlc_ts index_start = index_start_of(shard->changes, shard->id);
    if (changes__precedes(after, index_start)) {
        after = (struct command_place){.ts = index_start};
    }
    const bool has_writes =
        coverage.watched.v != 0 && !changes__precedes(after, coverage.writes_after);
    const bool has_expiries = !changes__precedes(after, coverage.expiries_after) &&
                              changes__precedes(after, coverage.expiries_until);
    return (has_writes || !writes) && (has_expiries || !expiries);
}

// --- Backfills ---

struct backfill {
    struct changes_scan scan;  // first
    struct changes_shard *shard;
    struct apply_coverage before;
    uint32_t steps;
    struct buf keys;
};

// Returns false when the batch is full.
static bool add_key(struct buf *keys, struct slice key) {
    struct codec_writer w;
    codec_writer_init(&w, keys);
    codec_put_slice(&w, key);
    if (w.status != STATUS_OK) { FATAL("out of memory for the change index"); }
    return keys->size < KEYS_SIZE_MAX;
}

static bool backfill_add(struct changes_scan *scan, struct command_place place, bool expires) {
    struct backfill *self = (struct backfill *)scan;
    if (hlc_before(expires ? self->before.ceiling : self->before.writes_after, place.ts)) {
        return true;
    }
    uint8_t key[APPLY_INDEX_KEY_SIZE_MAX];
    const struct apply_index_entry entry = {(uint32_t)self->before.keyspace, place, expires};
    return add_key(&self->keys, apply_index_key(&entry, key));
}

static void backfill_run(struct job *job) {
    struct backfill *self = (struct backfill *)job;
    self->scan.task.status = changes__scan_versions(&self->scan, self->steps);
}

static bool backfill_commit(const struct backfill *self) {
    struct apply *apply = self->shard->changes->config.apply;
    struct apply_coverage coverage = apply_coverage(apply, self->shard->id);
    ASSERT(coverage.watched.v != 0);  // whatever ends the coverage also resets the shard
    const struct hlc_ts after = {self->scan.first.v - 1};
    coverage.writes_after = hlc_smaller(coverage.writes_after, after);
    if (hlc_before(coverage.expiries_until, after) ||
        hlc_before(self->before.ceiling, coverage.expiries_after)) {  // the two do not meet
        coverage.expiries_after = after;
        coverage.expiries_until = self->before.ceiling;
    }
    coverage.expiries_after = hlc_smaller(coverage.expiries_after, after);
    coverage.expiries_until = hlc_larger(coverage.expiries_until, self->before.ceiling);
    return apply_set_coverage(apply, self->shard->id, coverage);
}

static void backfill_finish(struct changes_task *task) {
    struct backfill *self = (struct backfill *)task;
    const struct changes_config *config = &task->changes->config;
    struct changes_shard *shard = self->shard;
    const bool written =
        apply_index_write(config->apply, buf_slice(&self->keys), false) == STATUS_OK;
    if (written && task->status == STATUS_NOT_CACHED) {
        buf_deinit(&self->keys);  // many backfills may wait for their turn
        changes__task_start(task, CHANGES_WRITING);
        return;
    }
    if (!written || task->status != STATUS_OK || !backfill_commit(self)) {
        shard->backfill_ns = env_now(config->env) + BACKFILL_RETRY_NS;
    }
    timer_by(config->timers, &shard->timer, TIMER_AT_ONCE);
    shard->backfill = NULL;
    changes__task_release(task);
}

static void backfill_destroy(struct changes_task *task) {
    struct backfill *self = (struct backfill *)task;
    changes__scan_deinit(&self->scan);
    buf_deinit(&self->keys);
    mem_free(self);
}

// It goes back twice as far as asked, so that watchers with ever older checkpoints cause few scans.
bool changes__index_backfill(struct changes_shard *shard, struct hlc_ts after) {
    struct changes *self = shard->changes;
    struct apply *apply = self->config.apply;
    if (apply_disk_is_full(apply) || env_now(self->config.env) < shard->backfill_ns) {
        return false;
    }
    if (shard->backfill != NULL) { return true; }
    if (!changes__index_use(shard)) { return false; }
    MARK("changes.backfill");
    changes__index_cancel_trim(self);
    const uint64_t age = hlc_larger(shard->closed, after).v - after.v;
    const uint64_t slack = min_u64(max_u64(age, hlc_from_wall(SLACK_US).v), after.v);
    const struct shard_range range = apply_range(apply, shard->id);
    struct backfill *backfill = mem_alloc(sizeof(*backfill));
    *backfill = (struct backfill){
        .scan = {.task = {.job.run = backfill_run,
                          .finish = backfill_finish,
                          .destroy = backfill_destroy},
                 .first = {max_u64(after.v - slack, index_start_of(self, shard->id).v) + 1},
                 .writes = true,
                 .expiries = true,
                 .add = backfill_add},
        .shard = shard,
        .before = apply_coverage(apply, shard->id),
        .steps = SLICES_PER_JOB * self->config.limits.slice};
    ASSERT(is_bounded(range));
    changes__scan_init(&backfill->scan, self, range.start, range.end);
    buf_init(&backfill->keys, COMMAND_PAYLOAD_SIZE_MAX);
    shard->backfill = &backfill->scan.task;
    changes__task_start(shard->backfill, CHANGES_WRITING);
    return true;
}

// --- Trims ---

// The entries of an indexed shard stay if they lie above the start of its index.
struct kept {
    struct bytes *start;
    struct bytes *end;
    struct hlc_ts index_start;
    uint64_t keyspace;
};

struct trim {
    struct changes_task task;  // first
    struct engine *store;
    struct kept *shards;  // in key order
    uint32_t count;
    uint32_t capacity;
    uint64_t hash;
    uint32_t steps;
    struct bytes *resume;
    struct buf keys;
};

static bool is_kept(const struct trim *self, struct command_place place) {
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, self->count,
                      slice_compare(bytes_slice(self->shards[at].end), place.key) <= 0);
    return at < self->count && slice_compare(bytes_slice(self->shards[at].start), place.key) <= 0 &&
           hlc_before(self->shards[at].index_start, place.ts);
}

// Returns the last bucket of a keyspace that is worth reading. Later entries of shards that have
// lost their index wait until the others' start timestamps pass them.
static uint32_t last_bucket(const struct trim *self, uint32_t keyspace) {
    struct hlc_ts highest = HLC_ZERO;
    bool indexed = false;
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->shards[i].keyspace != keyspace) { continue; }
        highest = hlc_larger(highest, self->shards[i].index_start);
        indexed = true;
    }
    return apply_index_bucket(indexed ? highest : HLC_MAX);
}

static void trim_run(struct job *job) {
    struct trim *self = (struct trim *)job;
    uint8_t low[APPLY_INDEX_KEY_SIZE_MAX];
    uint8_t high[APPLY_INDEX_KEY_SIZE_MAX];
    uint8_t key[SHARD_KEY_SIZE_MAX];
    const struct slice end = apply_index_bound(UINT32_MAX, 0, SLICE_EMPTY, high);
    struct engine_cursor *cursor = engine_cursor_create_below(self->store, ENGINE_LOCAL, end);
    engine_cursor_reach(cursor, ENGINE_REACH_BULK);
    engine_cursor_seek(cursor, self->resume != NULL ? bytes_slice(self->resume)
                                                    : apply_index_bound(0, 0, SLICE_EMPTY, low));
    buf_reset(&self->keys);
    enum status st = STATUS_OK;
    uint32_t keyspace = UINT32_MAX;
    uint32_t last = 0;
    for (uint32_t taken = 0;
         engine_cursor_valid(cursor) && slice_compare(engine_cursor_key(cursor), end) < 0;
         taken++) {
        if (taken == self->steps || self->keys.size >= KEYS_SIZE_MAX) {
            bytes_unref(self->resume);
            self->resume = bytes_copy(engine_cursor_key(cursor));
            st = STATUS_NOT_CACHED;
            break;
        }
        struct apply_index_entry entry;
        st = apply_index_decode(engine_cursor_key(cursor), key, &entry);
        if (st != STATUS_OK) { break; }
        if (entry.keyspace != keyspace) { last = last_bucket(self, entry.keyspace); }
        keyspace = entry.keyspace;
        if (apply_index_bucket(entry.place.ts) > last) {
            engine_cursor_seek(cursor, apply_index_bound(keyspace + 1, 0, SLICE_EMPTY, low));
            continue;
        }
        if (!is_kept(self, entry.place)) { (void)add_key(&self->keys, engine_cursor_key(cursor)); }
        engine_cursor_next(cursor);
    }
    self->task.status = st == STATUS_OK ? engine_cursor_status(cursor) : st;
    engine_cursor_destroy(cursor);
}

// After an error, the next period starts over.
static void trim_finish(struct changes_task *task) {
    const struct trim *trim = (const struct trim *)task;
    struct changes *self = task->changes;
    if (trim->keys.size > 0) { MARK("changes.trimmed"); }
    const bool written =
        apply_index_write(self->config.apply, buf_slice(&trim->keys), true) == STATUS_OK;
    if (written && task->status == STATUS_NOT_CACHED) {
        changes__task_start(task, CHANGES_WRITING);
        return;
    }
    const uint64_t hash = written && task->status == STATUS_OK ? trim->hash : 0;
    changes__index_cancel_trim(self);
    self->trimmed = hash;
}

static void trim_destroy(struct changes_task *task) {
    struct trim *self = (struct trim *)task;
    for (uint32_t i = 0; i < self->count; i++) {
        bytes_unref(self->shards[i].start);
        bytes_unref(self->shards[i].end);
    }
    mem_free(self->shards);
    bytes_unref(self->resume);
    buf_deinit(&self->keys);
    mem_free(self);
}

static int by_start(const void *a, const void *b) {
    return slice_compare(bytes_slice(((const struct kept *)a)->start),
                         bytes_slice(((const struct kept *)b)->start));
}

// Ends the index of a shard whose last watcher can no longer resume, or has been away for days.
// Otherwise lists what the trim must keep. Returns false if the new coverage could not be stored.
static bool tend_shard(struct changes *self, struct shard_id id, struct trim *trim) {
    const struct changes_config *config = &self->config;
    const struct shard_range range = apply_range(config->apply, id);
    const struct hlc_ts now = now_of(self);
    struct apply_coverage coverage = apply_coverage(config->apply, id);
    struct changes_shard *shard;
    HASH_FIND(hh, self->shards, &id, sizeof(id), shard);
    const struct hlc_ts index_start =
        shard != NULL && shard->backfill != NULL ? HLC_ZERO : index_start_of(self, id);
    const struct hlc_ts left =
        hlc_add_us(coverage.watched, config->limits.upkeep_us * 2 * WATCHED_PERIODS);
    if (shard == NULL &&
        (!is_bounded(range) || hlc_before(left, index_start) ||
         hlc_before(hlc_add_us(left, IDLE_HORIZONS * config->limits.horizon_us), now))) {
        MARK("changes.index_ended");
        return apply_set_coverage(config->apply, id, (struct apply_coverage){0});
    }
    raise_ceiling(self, id, now, &coverage);
    coverage.writes_after = hlc_larger(coverage.writes_after, index_start);
    const struct hlc_ts bound = apply_expiry_bound(config->apply, id);
    coverage.expiries_after = hlc_larger(coverage.expiries_after, hlc_smaller(index_start, bound));
    ARRAY_RESERVE(trim->shards, trim->count, trim->capacity, 4);
    trim->shards[trim->count++] = (struct kept){bytes_copy(range.start), bytes_copy(range.end),
                                                index_start, coverage.keyspace};
    trim->hash += hash64(range.end, hash64(range.start, index_start.v));
    return apply_set_coverage(config->apply, id, coverage);
}

void changes__index_tend(void *changes) {
    struct changes *self = changes;
    const struct changes_config *config = &self->config;
    timer_by(config->timers, &self->upkeep_timer,
             env_now(config->env) + config->limits.upkeep_us * 1000);
    if (self->trim != NULL) { return; }
    struct trim *trim = mem_alloc(sizeof(*trim));
    *trim = (struct trim){.task = {.job.run = trim_run,
                                   .changes = self,
                                   .finish = trim_finish,
                                   .destroy = trim_destroy},
                          .store = apply_store(config->apply),
                          .hash = 1,
                          .steps = SLICES_PER_JOB * config->limits.slice};
    buf_init(&trim->keys, COMMAND_PAYLOAD_SIZE_MAX);
    bool stored = true;
    for (struct shard_id id = {0}; (id = apply_next_indexed(config->apply, id)).v != 0;) {
        stored = tend_shard(self, id, trim) && stored;
    }
    if (!stored || trim->hash == self->trimmed) {
        trim_destroy(&trim->task);
        return;
    }
    if (trim->count > 0) { qsort(trim->shards, trim->count, sizeof(*trim->shards), by_start); }
    self->trim = &trim->task;
    changes__task_start(self->trim, CHANGES_WRITING);
}
