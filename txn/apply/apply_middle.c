// SPDX-License-Identifier: Apache-2.0
// The keys that divide a shard's size into halves or quarters.
//
// A small shard is counted record by record. A large one is bisected by the store's estimates,
// which leave out what is not flushed. Each bound is moved to a key that exists, so a long common
// prefix costs no steps.
//
// The middle is not a key, but the shortest separator of the keys around it. Those span a sixteenth
// of the shard, since two adjacent keys often differ only after a whole name or address.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/shard/shard_separator.h"
#include "txn/apply/apply_internal.h"

#include <string.h>

enum { COUNTED_MAX = 4096, COUNTED_SIZE_MAX = 4 << 20, STEPS_MAX = 48, PARTS = 32 };

struct key {
    size_t size;
    uint8_t data[SHARD_KEY_SIZE_MAX];
};

struct search {
    struct engine *engine;
    struct engine_cursor *cursor;
    struct slice low;  // of the shard's versions
    struct slice high;
    uint64_t parts;  // of the size's PARTS, below the key that is sought
};

static struct slice view(const struct key *key) {
    return slice_make(key->data, key->size);
}

static bool is_inside(const struct search *self) {
    return engine_cursor_valid(self->cursor) &&
           slice_compare(engine_cursor_key(self->cursor), self->low) >= 0 &&
           slice_compare(engine_cursor_key(self->cursor), self->high) < 0;
}

// Returns false when the cursor is at no version of the shard.
static bool take(const struct search *self, struct key *out) {
    struct hlc_ts ts;
    return is_inside(self) && mvcc_key_decode(engine_cursor_key(self->cursor), out->data,
                                              &out->size, &ts) == STATUS_OK;
}

static uint64_t record_size(const struct search *self) {
    return engine_cursor_key(self->cursor).size + engine_cursor_value(self->cursor).size;
}

// Moves the cursor to the record that is sought. Returns false for a shard that is too large.
static bool count_to_middle(const struct search *self) {
    uint64_t total = 0;
    engine_cursor_seek(self->cursor, self->low);
    for (uint32_t count = 0; is_inside(self); count++, engine_cursor_next(self->cursor)) {
        if (count == COUNTED_MAX || total > COUNTED_SIZE_MAX) { return false; }
        total += record_size(self);
    }
    engine_cursor_seek(self->cursor, self->low);
    for (uint64_t before = 0;
         is_inside(self) && PARTS * (before + record_size(self) / 2) < self->parts * total;
         engine_cursor_next(self->cursor)) {
        before += record_size(self);
    }
    return true;
}

// Makes a key above `low` and not above `high`, about halfway.
static void between(const struct key *low, const struct key *high, struct key *out) {
    size_t same = 0;
    while (same < low->size && low->data[same] == high->data[same]) {
        same++;
    }
    ASSERT(same < high->size);
    memcpy(out->data, high->data, same);
    const unsigned from = same < low->size ? low->data[same] + 1U : 0;
    out->data[same] = (uint8_t)((from + high->data[same]) / 2);
    out->size = same + 1;
}

static struct slice bound(const struct key *key, uint8_t out[MVCC_KEY_SIZE_MAX]) {
    return slice_make(out, mvcc_key_encode(view(key), HLC_MAX, out));
}

// Narrows [low, high] down to the key that comes closest, into *out.
static bool bisect(const struct search *self, struct key *low, struct key *high, struct key *out) {
    const uint64_t goal =
        apply__size_between(self->engine, self->low, self->high) * self->parts / PARTS;
    uint64_t best = UINT64_MAX;
    uint8_t encoded[MVCC_KEY_SIZE_MAX];
    for (uint32_t step = 0; step < STEPS_MAX && slice_compare(view(low), view(high)) < 0; step++) {
        struct key middle;
        struct key above;
        between(low, high, &middle);
        engine_cursor_seek(self->cursor, bound(&middle, encoded));
        if (!take(self, &above)) { break; }
        const uint64_t below = apply__size_between(self->engine, self->low, bound(&above, encoded));
        const uint64_t uneven = below > goal ? below - goal : goal - below;
        if (uneven < best) {
            best = uneven;
            *out = above;
        }
        if (below <= goal) {
            *low = above;
            continue;
        }
        engine_cursor_seek_for_prev(self->cursor, bound(&middle, encoded));
        if (!take(self, high)) { break; }
    }
    return best != UINT64_MAX;
}

static bool find_middle(const struct search *self, struct key *out) {
    struct key first;
    struct key last;
    engine_cursor_seek(self->cursor, self->low);
    if (!take(self, &first)) { return false; }
    if (count_to_middle(self) && take(self, out) && !slice_equal(view(out), view(&first))) {
        return true;
    }
    engine_cursor_seek_for_prev(self->cursor, self->high);
    return take(self, &last) && bisect(self, &first, &last, out);
}

static struct search search_at(struct engine *engine, const struct apply__spans *spans,
                               uint64_t parts) {
    const struct snapshot_span *span = &spans->items[APPLY_SPAN_VERSIONS];
    return (struct search){engine, engine_cursor_create(engine, ENGINE_VERSION), span->start,
                           span->end, parts};
}

static bool key_at(struct engine *engine, const struct apply__spans *spans, uint64_t parts,
                   struct key *out) {
    if (spans->count < APPLY_SPAN_COUNT) { return false; }
    const struct search search = search_at(engine, spans, parts);
    const bool found = find_middle(&search, out);
    engine_cursor_destroy(search.cursor);
    return found;
}

static bool key_before(struct engine *engine, const struct apply__spans *spans,
                       const struct key *key, struct key *out) {
    uint8_t encoded[MVCC_KEY_SIZE_MAX];
    const struct search search = search_at(engine, spans, 0);
    engine_cursor_seek_for_prev(search.cursor, bound(key, encoded));
    const bool found = take(&search, out) && slice_compare(view(out), view(key)) < 0;
    engine_cursor_destroy(search.cursor);
    return found;
}

static bool separator_at_middle(struct engine *engine, const struct apply__spans *spans,
                                struct key *out) {
    struct key low;
    if (!key_at(engine, spans, PARTS / 2 - 1, &low) || !key_at(engine, spans, PARTS / 2 + 1, out)) {
        return false;
    }
    if (slice_compare(view(&low), view(out)) >= 0 && !key_before(engine, spans, out, &low)) {
        return false;
    }
    out->size = shard_separator(view(&low), view(out)).size;
    return true;
}

struct bytes *apply_middle_key(struct apply *self, struct shard_id id) {
    struct apply__spans spans;
    struct key key;
    apply__spans(apply__shard(self, id), &spans);
    return separator_at_middle(self->engine, &spans, &key) ? bytes_copy(view(&key)) : NULL;
}

// --- All quartiles, in a job ---

struct middle_job {
    struct job job;  // first
    struct apply *apply;
    struct shard_id shard;
    uint64_t life;
    apply_middle_fn report;
    void *ctx;
    struct engine *engine;
    struct apply__spans spans;  // points into itself
    struct key low;
    struct key middle;
    struct key high;
    bool found;
};

static void middle_run(struct job *job) {
    struct middle_job *self = (struct middle_job *)(void *)job;
    self->found = key_at(self->engine, &self->spans, PARTS / 4, &self->low) &&
                  separator_at_middle(self->engine, &self->spans, &self->middle) &&
                  key_at(self->engine, &self->spans, PARTS - PARTS / 4, &self->high);
}

static void middle_done(struct job *job) {
    struct middle_job *self = (struct middle_job *)(void *)job;
    if (!job_is_abandoned(job)) {
        struct apply_quartiles keys = {0};
        if (self->found && apply_life(self->apply, self->shard) == self->life) {
            keys = (struct apply_quartiles){bytes_copy(view(&self->low)),
                                            bytes_copy(view(&self->middle)),
                                            bytes_copy(view(&self->high))};
        }
        self->report(self->ctx, keys);
    }
    mem_free(self);
}

void apply_quartiles_release(struct apply_quartiles *self) {
    bytes_unref(self->low);
    bytes_unref(self->middle);
    bytes_unref(self->high);
    *self = (struct apply_quartiles){0};
}

struct job *apply_middle_start(struct apply *self, struct shard_id id, apply_middle_fn report,
                               void *ctx) {
    struct middle_job *job = mem_alloc(sizeof(*job));
    job->job.run = middle_run;
    job->job.done = middle_done;
    job->job.rank = JOB_CHUNK;
    job->apply = self;
    job->shard = id;
    job->life = apply_life(self, id);
    job->report = report;
    job->ctx = ctx;
    job->engine = apply_store(self);
    apply__spans(apply__shard(self, id), &job->spans);
    if (self->jobs == NULL) {
        middle_run(&job->job);
        middle_done(&job->job);
        return NULL;
    }
    if (jobs_submit(self->jobs, &job->job) == STATUS_OK) { return &job->job; }
    mem_free(job);
    return NULL;
}

// --- The middle, by polling ---

enum { UNPOLLED_TICKS_MAX = 20 };  // an older result is for a request that has given up

struct apply_middle {
    struct job *job;  // NULL once it is done
    struct bytes *key;
    uint64_t polled_tick;
};

static void keep_middle(void *ctx, struct apply_quartiles keys) {
    struct apply_middle *self = ctx;
    self->job = NULL;
    self->key = bytes_ref(keys.middle);
    apply_quartiles_release(&keys);
}

void apply__middle_drop(struct apply_shard *shard) {
    if (shard->middle == NULL) { return; }
    if (shard->middle->job != NULL) { job_abandon(shard->middle->job); }
    bytes_unref(shard->middle->key);
    mem_free(shard->middle);
    shard->middle = NULL;
}

bool apply_middle_poll(struct apply *self, struct shard_id id, struct bytes **out_key) {
    if (self->jobs == NULL) {
        *out_key = apply_middle_key(self, id);
        return true;
    }
    struct apply_shard *shard = apply__shard(self, id);
    if (shard->middle != NULL && self->ticks - shard->middle->polled_tick > UNPOLLED_TICKS_MAX) {
        apply__middle_drop(shard);
    }
    const bool found = shard->middle != NULL && shard->middle->job == NULL;
    if (shard->middle == NULL) {
        shard->middle = mem_alloc(sizeof(*shard->middle));
        shard->middle->job = apply_middle_start(self, id, keep_middle, shard->middle);
    }
    shard->middle->polled_tick = self->ticks;
    if (found) { *out_key = bytes_ref(shard->middle->key); }
    if (shard->middle->job == NULL) { apply__middle_drop(shard); }
    return found;
}
