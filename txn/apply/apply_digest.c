// SPDX-License-Identifier: Apache-2.0
// The digest of one shard, over a view that was taken at one index: cursors that are never
// refreshed, made between two entries. Whatever is written later,
// and however the walk is cut into slices, the digest is that of the index.
//
// What decides which old outcomes count is the shard's timestamp at that index, kept with the view.
// A slice is bounded by bytes; a record counts for some more than it has, and a search for a span's
// beginning for more again, so that many small records, or many small shards, fill a slice too.
// Where there are jobs, one walks the next slice before it is asked for.
//
// LIMIT: removed records that the store has not forgotten yet are skipped inside the store, where
// nobody counts them.
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"
#include "storage/mvcc/mvcc_gc.h"
#include "txn/apply/apply_export.h"
#include "txn/apply/apply_garbage.h"
#include "txn/apply/apply_internal.h"

enum {
    RECORD_SIZE = 128,
    SEEK_SIZE = 1024,
};

struct state_digest {
    struct job job;  // first
    struct apply_shard *shard;
    bool stale;
    bool running;
    bool ready;  // the job has walked a slice that was not asked for since
    // Set by the job when it starts, or by closing. Whoever comes first owns the cursors.
    atomic_bool is_claimed;
    // The job's, while it runs:
    struct apply__spans spans;  // points into itself: not to be copied
    struct engine_cursor *cursors[APPLY_SPAN_COUNT];
    struct apply__age age;
    struct mvcc_sieve sieve;
    uint32_t span;
    bool sought;  // the cursor stands in the span
    uint64_t digest;
    struct state_span_digests span_digests;
    uint32_t size_max;
    enum status status;
    struct state_digest_slice slice;
};

// Zero without a frontier and pins, as programs of before version 8 have it.
static uint64_t fence_digest(const struct command_fence *fence) {
    if (!command_fence_is_used(fence)) { return 0; }
    struct buf encoded;
    struct codec_writer w;
    buf_init(&encoded, SNAPSHOT_META_SIZE_MAX);
    codec_writer_init(&w, &encoded);
    command_fence_encode(&w, fence);
    if (w.status != STATUS_OK) { FATAL("out of memory for the digest of a fence"); }
    const uint64_t digest = hash64(buf_slice(&encoded), 0);
    buf_deinit(&encoded);
    return digest;
}

static uint64_t held_digest(const struct command_held *held) {
    uint64_t digest = held->gc.v + held->journal.after.v + held->journal.imported.v +
                      held->journal.moved.v + held->merged.v + held->ceded + held->gaps.older_us +
                      held->gaps.newer_us + held->gaps.due.v + held->receipts.are_used +
                      held->receipts.watermark.v + held->receipts.awaited.v + held->receipts.due.v +
                      held->receipts.have_keys + held->receipts.coarse.v +
                      held->receipts.widened.v + held->receipts.purged.v;
    for (uint32_t i = 0; i < held->pin_count; i++) {
        const struct command_pin *pin = &held->pins[i];
        digest = hash64_u64(hash64_u64(hash64_u64(digest + pin->id) + pin->at.v) + pin->until.v);
    }
    digest += held->hold.as_of.v + held->hold.at.v + held->hold.journal.v + held->hold.is_exact;
    digest += held->checks.seen.v + held->checks.completed.v + held->checks.missed.v;
    for (uint32_t i = 0; i < held->followers.count; i++) {
        digest = hash64(bytes_slice(held->followers.items[i].encoded), digest);
    }
    for (uint32_t i = 0; i < held->backup_count; i++) {
        const struct command_backup *it = &held->backups[i];
        digest = hash64_u64(hash64_u64(hash64_u64(digest + it->id) + it->saved.v) + it->due.v);
    }
    return digest;
}

static struct state_digest *port_digest_open(void *ctx, struct shard_id id) {
    struct apply *self = ctx;
    struct state_digest *state = mem_alloc(sizeof(*state));
    struct apply_shard *shard = apply__ranged_shard(self, id, &state->spans);
    if (shard->hollow) {
        mem_free(state);
        return NULL;
    }
    ASSERT(shard->digest == NULL);
    shard->digest = state;
    state->shard = shard;
    state->age = apply__age_of(self, shard, apply__aging(self, shard, shard->timestamp));
    (void)bytes_ref(state->age.start);
    (void)bytes_ref(state->age.end);
    apply__span_cursors(self, shard, &state->spans, state->cursors);
    state->digest = hash64_u64(shard->applied) + hash64_u64(shard->timestamp.v);
    state->digest += held_digest(&shard->held) + fence_digest(&shard->held.fence);
    state->span_digests.of[STATE_SPAN_METADATA] = state->digest;
    state->sieve.gc = shard->held.gc;
    return state;
}

void apply__digest_stale(struct state_digest *state) {
    state->stale = true;
}

// Each replica removes what does not count when it has time.
static bool counts(struct state_digest *state, struct slice key, struct slice value) {
    if (!apply__span_kinds[state->span].is_filtered) { return true; }
    if (state->span == APPLY_SPAN_VERSIONS) { return mvcc_sieve_counts(&state->sieve, key, value); }
    if (state->span == APPLY_SPAN_RECEIPTS) { return value.size > 0; }
    return !apply__is_forgotten(&state->age, key.data[0], value);
}

static void add(struct state_digest *state, struct slice key, struct slice value) {
    if (!counts(state, key, value)) { return; }
    // The sizes keep (ab, c) and (a, bc) apart, the place a version from a prepared write.
    state->digest = hash64_u64(hash64(key, state->digest + state->span) + key.size);
    state->digest = hash64(value, state->digest);
    // The total cannot be derived from these: it must equal that of earlier releases.
    uint64_t *span = &state->span_digests.of[apply__span_kinds[state->span].name];
    *span = hash64(value, hash64(key, *span));
}

// The bug: what is left is shown as it is now.
static void forget_moment(struct engine_cursor *cursor) {
    if (!engine_cursor_valid(cursor)) { return; }
    struct bytes *at = bytes_copy(engine_cursor_key(cursor));
    engine_cursor_refresh(cursor);
    engine_cursor_seek(cursor, bytes_slice(at));
    bytes_unref(at);
}

// Walks the present span until it ends or the slice is full.
static enum status walk(struct state_digest *state, uint32_t size_max, uint64_t *size) {
    const struct snapshot_span *span = &state->spans.items[state->span];
    struct engine_cursor *cursor = state->cursors[state->span];
    if (!state->sought) {
        engine_cursor_seek(cursor, span->start);
        state->sought = true;
        *size += SEEK_SIZE;
    }
    if (MUTANT(DIGEST_MOVING)) { forget_moment(cursor); }
    while (engine_cursor_valid(cursor)) {
        const struct slice key = engine_cursor_key(cursor);
        const struct slice value = engine_cursor_value(cursor);
        if (slice_compare(key, span->end) >= 0) { break; }
        if (*size >= size_max) { return STATUS_OK; }
        *size += key.size + value.size + RECORD_SIZE;
        add(state, key, value);
        engine_cursor_next(cursor);
    }
    const enum status st = engine_cursor_valid(cursor) ? STATUS_OK : engine_cursor_status(cursor);
    state->span++;
    state->sought = false;
    return st;
}

static void walk_slice(struct state_digest *state) {
    struct state_digest_slice *slice = &state->slice;
    *slice = (struct state_digest_slice){0};
    do {
        state->status = walk(state, state->size_max, &slice->size);
        if (state->status != STATUS_OK) { return; }
        slice->last = state->span == state->spans.count;
    } while (!slice->last && slice->size < state->size_max);
    slice->digest = state->digest;
    slice->spans = state->span_digests;
}

static void slice_run(struct job *job) {
    struct state_digest *state = (struct state_digest *)(void *)job;
    if (!atomic_exchange(&state->is_claimed, true)) { walk_slice(state); }
}

static void destroy_cursors(struct state_digest *state) {
    while (state->spans.count > 0) {
        engine_cursor_destroy(state->cursors[--state->spans.count]);
    }
}

static void state_free(struct state_digest *state) {
    destroy_cursors(state);
    bytes_unref(state->age.start);
    bytes_unref(state->age.end);
    mem_free(state);
}

static void slice_done(struct job *job) {
    struct state_digest *state = (struct state_digest *)(void *)job;
    state->running = false;
    state->ready = true;
    if (job_is_abandoned(job)) { state_free(state); }
}

// A job that is refused is submitted again when its slice is asked for.
static void walk_ahead(const struct jobs *jobs, struct state_digest *state, uint32_t size_max) {
    if (state->running) { return; }
    atomic_store(&state->is_claimed, false);
    state->job.run = slice_run;
    state->job.done = slice_done;
    state->job.rank = JOB_LONG;
    state->size_max = size_max;
    state->running = jobs_submit(jobs, &state->job) == STATUS_OK;
}

static enum status port_digest_next(void *ctx, struct state_digest *state, uint32_t size_max,
                                    struct state_digest_slice *out) {
    const struct jobs *jobs = apply_jobs(ctx);
    *out = (struct state_digest_slice){0};
    if (state->stale) { return STATUS_FAILED_PRECONDITION; }
    if (jobs == NULL) {
        state->size_max = size_max;
        walk_slice(state);
    } else if (!state->ready) {
        walk_ahead(jobs, state, size_max);
        return STATUS_NOT_CACHED;
    }
    state->ready = false;
    *out = state->slice;
    const enum status st = state->status;
    if (jobs != NULL && st == STATUS_OK && !out->last) { walk_ahead(jobs, state, size_max); }
    return st;
}

static void port_digest_close(void *ctx, struct state_digest *state) {
    (void)ctx;
    ASSERT(state->shard->digest == state);
    state->shard->digest = NULL;
    if (state->running) {
        job_abandon(&state->job);
        // The job may wait behind long scans, and no limit counts this view any more.
        if (!atomic_exchange(&state->is_claimed, true)) { destroy_cursors(state); }
    } else {
        state_free(state);
    }
}

void apply__digest_port(struct state_machine *port) {
    port->digest_open = port_digest_open;
    port->digest_next = port_digest_next;
    port->digest_close = port_digest_close;
}
