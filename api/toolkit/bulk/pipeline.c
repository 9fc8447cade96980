// SPDX-License-Identifier: Apache-2.0
// Each shard has a lane, whose newest commit gathers rows. All commits stand in one list, oldest
// first. The sender takes the first that is due: full, or old enough, or to be sent again. One that
// repeats a key waits until it is the oldest of its lane's trunk: a shard that splits gets a second
// lane, and commits from before may still hold its keys.
//
// A guarded commit expects its keys to be absent, so new rows cost no read. If one exists, the
// commit reads them all, drops the rows that exist and starts over. While reads find existing rows,
// as in a rerun, new commits begin with the read. Conditions cost every replica a lookup per row.
// So while ascending keys fill a vacant range, a commit only claims that its part is unchanged.
#include "api/toolkit/bulk/pipeline.h"

#include "api/client/lightcone_warning.h"
#include "api/client/pause.h"
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/reason.h"
#include "api/toolkit/bulk/batch.h"
#include "api/toolkit/bulk/guard.h"
#include "api/toolkit/formats/keyset.h"
#include "api/toolkit/formats/rows.h"
#include "api/toolkit/session/range.h"
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"
#include "dataplane/shard/shard_cost.h"

#include <pthread.h>
#include <string.h>
#include <time.h>

enum {
    COMMIT_ROWS_MAX = 1024,
    GUARDED_ROWS_MAX = 1000,      // the keys of one read
    COMMIT_SIZE_MAX = 256 << 10,  // a commit ends with the row that reaches it
    SHRUNK_ROWS_MIN = 8,
    COMMITS_A_WINDOW = 4,
    FLYING_SIZE_MAX = 4 << 20,
    HELD_SIZE_MAX = 32 << 20,
    HELD_WINDOWS_MAX = 16,
    LINGER_NS = 20000000,
    PAUSE_NS = 100000000,
    LOOK_MS = 3000,
    DEFERRED_CONFLICTS_MAX = 1 << 20,
    FUTILE_READS_MAX = 16,  // enough to divide a commit down to one key
};

struct lane {
    struct bytes *start;
    struct commit *open;
    struct lane *trunk;  // the lane that had its keys at the start
    uint64_t walk;       // of a trunk: the latest walk of the list that has met a commit of it
};

struct commit {
    struct commit *prev;
    struct commit *next;
    struct pipeline *pipeline;
    struct lane *lane;
    struct batch batch;
    uint8_t txn[LC_TXN_ID_SIZE];
    uint64_t due_ns;
    uint64_t begin_ns;      // of its first attempt; 0 = not in the window yet
    uint64_t limited_ns;    // when a rate limit last refused it, which restarts its retry period
    uint32_t futile_reads;  // found no key that could have failed the commit's conditions
    bool by_range;          // its guard is one read span, and not a condition for each row
    bool reads;             // its next request is the read of its keys
    bool flying;
    bool maybe_applied;
};

struct amount {
    size_t rows;
    size_t size;
};

// The place of a finished commit in the window, while its node wants the job to pause.
struct pause {
    struct pause *prev;
    struct pause *next;
    struct amount amount;
    uint64_t until_ns;
};

struct pipeline {
    struct pipeline_options options;
    pthread_t sender;
    struct lc_mutation mutations[COMMIT_ROWS_MAX];  // the sender's, like the next three
    struct lc_condition conditions[GUARDED_ROWS_MAX + 1];
    struct slice keys[GUARDED_ROWS_MAX];
    struct buf span_end;
    uint64_t look_ns;     // the caller's
    pthread_mutex_t mu;   // guards all below
    pthread_cond_t work;  // wakes the sender
    pthread_cond_t room;  // wakes the caller
    struct lane **lanes;  // by their keys
    size_t lane_count;
    struct commit *commits;
    uint64_t walks;
    uint32_t commit_rows_max;
    struct amount held;
    struct amount window;
    struct pause *pauses;
    struct amount paused;
    bool waits;  // the caller does, for room or for the end
    bool finishing;
    struct keyset skipped;    // keys whose first row was skipped
    struct keyset rewritten;  // those of them that a later row wrote
    struct guard guard;
    struct buf last_key;    // while vacant_at is set
    uint64_t vacant_at;     // as in the options, until a key is out of order or a span has changed
    bool expects_existing;  // the latest read found some
    struct pipeline_stats stats;
    struct pipeline_failure failure;
};

// --- Commits, with mu held

static struct commit *commit_create(struct pipeline *self, struct lane *lane) {
    struct commit *commit = mem_alloc(sizeof(*commit));
    *commit = (struct commit){.pipeline = self, .lane = lane};
    batch_init(&commit->batch);
    return commit;
}

static void hold(struct pipeline *self, struct batch *batch, const struct pipeline_row *row) {
    batch_add(batch, row);
    self->held.rows++;
    self->held.size += row->key.size + row->value.size;
}

static void subtract(struct amount *amount, const struct batch *batch) {
    amount->rows -= batch->count;
    amount->size -= batch->bytes.size;
}

static void release(struct pipeline *self, struct commit *commit) {
    if (commit->lane->open == commit) { commit->lane->open = NULL; }
    if (commit->begin_ns != 0) { subtract(&self->window, &commit->batch); }
    subtract(&self->held, &commit->batch);
    DL_DELETE(self->commits, commit);
    batch_deinit(&commit->batch);
    mem_free(commit);
    (void)pthread_cond_signal(&self->room);
}

// Halves a commit that was refused, until it fits the node's limit or is the one wrong row.
static void halve(struct pipeline *self, struct commit *commit) {
    struct commit *second = commit_create(self, commit->lane);
    subtract(&self->window, &commit->batch);
    commit->begin_ns = 0;
    commit->due_ns = 0;
    batch_split(&commit->batch, &second->batch);
    DL_INSERT(self->commits, commit->next, second);
}

static uint64_t last_moment(const struct commit *commit) {
    const uint64_t deadline = batch_deadline(&commit->batch).timestamp;
    return deadline != 0 ? deadline : UINT64_MAX;
}

// Replaces a commit with two that share no key, so that either may go first. The one with more time
// does: if deadlines are less than a round trip apart, the other is bound to miss its own.
// Rows whose deadline is at most `now` are skipped.
static void divide(struct pipeline *self, struct commit *commit, uint64_t now) {
    struct commit *parts[] = {commit_create(self, commit->lane), commit_create(self, commit->lane)};
    struct keyset later_keys;
    keyset_init(&later_keys);
    batch_later_keys(&commit->batch, &later_keys);
    for (uint32_t i = 0; i < commit->batch.count; i++) {
        const struct pipeline_row row = batch_row(&commit->batch, i);
        if (row.deadline != 0 && row.deadline <= now) {
            self->stats.skipped_rows++;
            self->stats.skipped_keys += !row.repeats && keyset_add(&self->skipped, row.key);
        } else {
            hold(self, &parts[keyset_has(&later_keys, row.key)]->batch, &row);
        }
    }
    keyset_deinit(&later_keys);
    const size_t first = last_moment(parts[1]) >= last_moment(parts[0]);
    for (size_t i = 0; i < 2; i++) {
        struct commit *part = parts[first ^ i];
        part->futile_reads = commit->futile_reads;
        DL_INSERT(self->commits, commit, part);
        if (part->batch.count == 0) { release(self, part); }
    }
    release(self, commit);
}

// Takes a row that is now stored. Its key no longer counts as skipped.
static void count_stored(struct pipeline *self, const struct pipeline_row *row) {
    if (row->repeats && keyset_has(&self->skipped, row->key)) {
        self->stats.skipped_keys -= keyset_add(&self->rewritten, row->key);
    }
}

static void count_committed(struct pipeline *self, const struct batch *batch, uint64_t timestamp) {
    self->stats.rows += batch->count;
    self->stats.bytes += batch->bytes.size;
    guard_committed(&self->guard, batch, timestamp);
    for (uint32_t i = 0; i < batch->count; i++) {
        const struct pipeline_row row = batch_row(batch, i);
        count_stored(self, &row);
    }
}

static void begin_pause(struct pipeline *self, const struct batch *batch, uint64_t pause_us) {
    if (!self->options.yields || pause_us == 0) { return; }
    struct pause *pause = mem_alloc(sizeof(*pause));
    *pause = (struct pause){.amount = {batch->count, batch->bytes.size},
                            .until_ns = progress_now_ns() + pause_us * 1000};
    self->paused.rows += pause->amount.rows;
    self->paused.size += pause->amount.size;
    DL_APPEND(self->pauses, pause);
}

// Returns when the next of the remaining pauses ends.
static uint64_t end_pauses(struct pipeline *self, uint64_t now) {
    uint64_t next_ns = UINT64_MAX;
    for (struct pause *pause = self->pauses, *next; pause != NULL; pause = next) {
        next = pause->next;
        if (pause->until_ns > now) {
            next_ns = min_u64(next_ns, pause->until_ns);
            continue;
        }
        self->paused.rows -= pause->amount.rows;
        self->paused.size -= pause->amount.size;
        DL_DELETE(self->pauses, pause);
        mem_free(pause);
    }
    return next_ns;
}

// For example, of a stock that is not empty.
static bool is_refused_delete(const struct pipeline *self, const struct lc_result *result) {
    return self->options.deletes && result->status == STATUS_FAILED_PRECONDITION;
}

static void name_key(struct err *err, struct slice key) {
    ARENA_SCOPE;
    err_wrap(err, "key %.100s", key_quote(key));
}

static void fail(struct pipeline *self, struct commit *commit, const struct lc_result *result) {
    if (!self->stats.failed) {
        const struct slice text = result->message.size > 0
                                      ? result->message
                                      : slice_from_string(status_text(result->status));
        self->failure =
            (struct pipeline_failure){LC_ABORTED, .tag = batch_row(&commit->batch, 0).tag};
        (void)err_set(&self->failure.err, result->status, "%.*s", (int)text.size,
                      (const char *)text.data);
        if (is_refused_delete(self, result) && commit->batch.count == 1) {
            name_key(&self->failure.err, batch_row(&commit->batch, 0).key);
        }
    }
    self->stats.failed = true;
    if (commit->maybe_applied) { self->failure.outcome = LC_UNKNOWN; }
    release(self, commit);
}

static void fail_on_conflict(struct pipeline *self) {
    if (self->stats.failed || guard_conflict_count(&self->guard) == 0) { return; }
    self->failure = (struct pipeline_failure){.outcome = LC_ABORTED};
    self->failure.tag = guard_describe(&self->guard, &self->failure.err);
    self->stats.failed = true;
}

// Takes the result of the read. What is left of the commit keeps its place, and gets a new id.
static void drop_existing(struct pipeline *self, struct commit *commit,
                          const struct lc_result *result) {
    ASSERT(result->row_count == commit->batch.count);
    struct batch rest;
    batch_init(&rest);
    guard_compare(&self->guard, &commit->batch, result->rows, &rest);
    for (uint32_t i = 0, kept = 0; i < commit->batch.count; i++) {
        const struct pipeline_row row = batch_row(&commit->batch, i);
        if (kept < rest.count && slice_equal(batch_row(&rest, kept).key, row.key)) {
            kept++;
        } else {
            count_stored(self, &row);
        }
    }
    const uint32_t dropped = commit->batch.count - rest.count;
    const size_t dropped_size = commit->batch.bytes.size - rest.bytes.size;
    self->stats.existing_rows += dropped;
    self->expects_existing = dropped > 0;
    self->held = (struct amount){self->held.rows - dropped, self->held.size - dropped_size};
    self->window = (struct amount){self->window.rows - dropped, self->window.size - dropped_size};
    batch_deinit(&commit->batch);
    commit->batch = rest;
    commit->futile_reads += dropped == 0;
    commit->reads = false;
    commit->due_ns = 0;
    lc_txn_id_make(commit->txn);
    if (!self->options.defers_conflicts ||
        guard_conflict_count(&self->guard) > DEFERRED_CONFLICTS_MAX) {
        fail_on_conflict(self);
    }
    if (rest.count == 0 || self->stats.failed) { release(self, commit); }
}

// An earlier attempt may still arrive, but then either its guard or the new one fails.
static void guard_each_row(struct pipeline *self, struct commit *commit) {
    self->vacant_at = 0;
    commit->by_range = false;
    commit->due_ns = 0;
    lc_txn_id_make(commit->txn);
}

// The deadline is the first condition. The outcome is final, so no earlier attempt was applied.
// A guard also fails if a row that it replaces expires. Among many keys, that can happen after
// every read, so a commit that a read has not helped is divided.
static void on_condition_failed(struct pipeline *self, struct commit *commit,
                                const struct lc_result *result) {
    const uint64_t deadline = batch_deadline(&commit->batch).timestamp;
    if (deadline != 0 && (!self->options.guards || result->failed_condition == 0)) {
        commit->futile_reads = 0;
        divide(self, commit, max_u64(result->timestamp, deadline));
    } else if (!self->options.guards || commit->futile_reads >= FUTILE_READS_MAX) {
        fail(self, commit, result);
    } else if (commit->futile_reads > 0) {
        divide(self, commit, 0);
    } else {
        commit->reads = true;
        commit->maybe_applied = false;
        commit->due_ns = 0;
    }
}

// Returns whether a smaller request may succeed, or will show which row is wrong.
static bool calls_for_halving(const struct pipeline *self, const struct commit *commit,
                              const struct lc_result *result) {
    return result->status == STATUS_INVALID_ARGUMENT || is_refused_delete(self, result) ||
           slice_equal(lc_result_reason(result), SLICE_LITERAL(PROTO_REASON_INDEXED_COLLECTION)) ||
           (commit->reads && result->status == STATUS_RESOURCE_EXHAUSTED);
}

// Returns whether the index entries that the node adds have made the commit too large.
static bool has_too_many_entries(const struct commit *commit, const struct lc_result *result) {
    return commit->batch.count > 1 && !commit->maybe_applied &&
           slice_equal(lc_result_reason(result), SLICE_LITERAL(PROTO_REASON_TOO_MANY_ENTRIES));
}

// A commit in the window is not given up for another one's failure: it has its own time.
static void settle(struct pipeline *self, struct commit *commit, const struct lc_result *result) {
    const bool passes = result->outcome == LC_UNKNOWN ||
                        (status_is_retryable(result->status) &&
                         !reason_is_quota(result->status, result->message)) ||
                        result->status == STATUS_DEADLINE_EXCEEDED;
    commit->flying = false;
    commit->maybe_applied |= result->outcome == LC_UNKNOWN && !commit->reads;
    commit->due_ns = progress_now_ns() + PAUSE_NS;
    const bool is_limited = reason_is_rate_limit(result->status, result->message);
    if (is_limited) { commit->limited_ns = commit->due_ns; }
    const uint64_t until_ns =
        max_u64(commit->begin_ns, commit->limited_ns) + self->options.retry_ms * UINT64_C(1000000);
    if (commit->reads && result->status == STATUS_OK) {
        drop_existing(self, commit, result);
    } else if (result->outcome == LC_COMMITTED) {
        count_committed(self, &commit->batch, result->timestamp);
        begin_pause(self, &commit->batch, lc_result_pause_us(result));
        release(self, commit);
    } else if (result->status == STATUS_CONDITION_FAILED) {
        on_condition_failed(self, commit, result);
    } else if (has_too_many_entries(commit, result)) {
        // Later rows probably have as many. The floor keeps one outlier from slowing them all.
        self->commit_rows_max = (uint32_t)min_u64(
            self->commit_rows_max, max_u64(commit->batch.count / 2, SHRUNK_ROWS_MIN));
        halve(self, commit);
    } else if (commit->by_range && !is_limited &&
               (!passes || result->status == STATUS_ABORTED_RETRY)) {
        guard_each_row(self, commit);
    } else if (!is_limited && calls_for_halving(self, commit, result) && commit->batch.count > 1 &&
               !commit->maybe_applied) {
        halve(self, commit);
    } else if (is_limited || (passes && commit->due_ns < until_ns)) {
        self->stats.retries++;
    } else {
        fail(self, commit, result);
    }
}

// --- The sender

static void done(void *ctx, const struct lc_result *result) {
    struct commit *commit = ctx;
    struct pipeline *self = commit->pipeline;
    (void)pthread_mutex_lock(&self->mu);
    settle(self, commit, result);
    (void)pthread_cond_signal(&self->work);
    (void)pthread_mutex_unlock(&self->mu);
}

// A job that yields starts with one commit, and widens its window by the rows that are done. Its
// first commits would otherwise all arrive before a node can ask for a pause. Skipped rows count,
// because rows may expire faster than one commit per round trip can write them.
static bool fits_window(const struct pipeline *self, const struct batch *batch) {
    const uint64_t taken = self->window.rows + self->paused.rows;
    const uint64_t done =
        self->stats.rows + self->stats.existing_rows + self->stats.skipped_rows - self->paused.rows;
    if (self->options.yields && taken > done) { return false; }
    return taken + batch->count <= self->options.outstanding_max &&
           self->window.size + self->paused.size < FLYING_SIZE_MAX;
}

// Returns the commit to send now, or NULL. Lowers *wake_ns to when another one is due.
static struct commit *choose(struct pipeline *self, uint64_t now, uint64_t *wake_ns) {
    bool full = false;
    self->walks++;
    *wake_ns = min_u64(*wake_ns, end_pauses(self, now));
    for (struct commit *commit = self->commits, *next; commit != NULL; commit = next) {
        next = commit->next;
        const bool is_oldest = commit->lane->trunk->walk != self->walks;
        const bool is_new = commit->begin_ns == 0;
        commit->lane->trunk->walk = self->walks;
        if (is_new && self->stats.failed) {
            release(self, commit);
            continue;
        }
        if (commit->flying || (is_new && commit->batch.repeats && !is_oldest)) { continue; }
        full = full || (is_new && !fits_window(self, &commit->batch));
        if (is_new && full) { continue; }
        if (commit->due_ns <= now || (is_new && self->waits)) { return commit; }
        if (commit->due_ns < *wake_ns) { *wake_ns = commit->due_ns; }
    }
    return NULL;
}

static enum status send_read(struct pipeline *self, const struct batch *batch,
                             const struct lc_call *call) {
    for (uint32_t i = 0; i < batch->count; i++) {
        self->keys[i] = batch_row(batch, i).key;
    }
    const struct lc_read read = {self->options.keyspace, self->keys, .key_count = batch->count};
    return lc_read(self->options.client, &read, call);
}

static enum status send_commit(struct pipeline *self, const struct commit *commit,
                               const struct lc_call *call) {
    self->conditions[0] = batch_deadline(&commit->batch);
    uint32_t condition_count = self->conditions[0].timestamp != 0;
    struct lc_span span = {0};
    if (commit->by_range) {
        buf_reset(&self->span_end);
        range_key_end(batch_row(&commit->batch, commit->batch.count - 1).key, &self->span_end);
        span = (struct lc_span){batch_row(&commit->batch, 0).key, buf_slice(&self->span_end)};
    } else if (self->options.guards) {
        batch_conditions(&commit->batch, self->conditions + condition_count);
        condition_count += commit->batch.count;
    }
    const struct lc_commit body = {
        .keyspace = self->options.keyspace,
        .txn = commit->txn,
        .conditions = self->conditions,
        .condition_count = condition_count,
        .reads = &span,
        .read_count = commit->by_range,
        .snapshot = commit->by_range ? self->options.vacant_at : 0,
        .mutations = self->mutations,
        .mutation_count = batch_mutations(&commit->batch, self->options.deletes, self->mutations)};
    return self->options.commit(self->options.client, &body, call);
}

// Gives mu up while it sends.
static void send(struct pipeline *self, struct commit *commit, uint64_t now) {
    if (commit->begin_ns == 0) {
        if (commit->lane->open == commit) { commit->lane->open = NULL; }
        commit->begin_ns = now;
        commit->by_range = commit->by_range && self->vacant_at != 0;
        commit->reads =
            self->options.guards && !commit->by_range &&
            (commit->batch.repeats || self->expects_existing || commit->futile_reads > 0);
        self->window.rows += commit->batch.count;
        self->window.size += commit->batch.bytes.size;
        lc_txn_id_make(commit->txn);
    }
    commit->flying = true;
    (void)pthread_mutex_unlock(&self->mu);
    const struct lc_call call = {
        .timeout_ms = self->options.timeout_ms, .done = done, .ctx = commit};
    const enum status st =
        commit->reads ? send_read(self, &commit->batch, &call) : send_commit(self, commit, &call);
    if (st != STATUS_OK) { done(commit, &(struct lc_result){.outcome = LC_ABORTED, .status = st}); }
    (void)pthread_mutex_lock(&self->mu);
}

static void wait_until(struct pipeline *self, pthread_cond_t *event, uint64_t wake_ns) {
    const struct timespec at = {(time_t)(wake_ns / 1000000000), (long)(wake_ns % 1000000000)};
    (void)pthread_cond_clockwait(event, &self->mu, CLOCK_MONOTONIC, &at);
}

static void *run_sender(void *ctx) {
    struct pipeline *self = ctx;
    (void)pthread_mutex_lock(&self->mu);
    for (;;) {
        const uint64_t now = progress_now_ns();
        uint64_t wake_ns = INT64_MAX;
        struct commit *commit = choose(self, now, &wake_ns);
        if (commit != NULL) {
            send(self, commit, now);
            continue;
        }
        if (self->finishing && self->commits == NULL) { break; }
        wait_until(self, &self->work, wake_ns);
    }
    (void)pthread_mutex_unlock(&self->mu);
    return NULL;
}

// --- Lanes

static size_t place_of(const struct pipeline *self, struct slice key) {
    size_t at = 0;
    ARRAY_LOWER_BOUND(at, self->lane_count - 1,
                      slice_compare(bytes_slice(self->lanes[at + 1]->start), key) <= 0);
    return at;
}

// Without a trunk the lane is its own.
static void add_lane(struct pipeline *self, size_t place, struct slice start, struct lane *trunk) {
    struct lane *lane = mem_alloc(sizeof(*lane));
    *lane = (struct lane){bytes_copy(start), .trunk = trunk != NULL ? trunk : lane};
    self->lanes = mem_realloc(self->lanes, (self->lane_count + 1) * sizeof(struct lane *));
    memmove(self->lanes + place + 1, self->lanes + place,
            (self->lane_count++ - place) * sizeof(struct lane *));
    self->lanes[place] = lane;
}

void pipeline_cut(struct pipeline *self, struct slice key) {
    (void)pthread_mutex_lock(&self->mu);
    const size_t place = place_of(self, key);
    struct lane *left = self->lanes[place];
    if (!slice_equal(bytes_slice(left->start), key)) {
        left->open = NULL;
        add_lane(self, place + 1, key, left->trunk);
    }
    (void)pthread_mutex_unlock(&self->mu);
}

static uint64_t next_look_ns(void) {
    return progress_now_ns() + LOOK_MS * UINT64_C(1000000);
}

static void look_on_time(struct pipeline *self) {
    if (self->options.look == NULL || progress_now_ns() < self->look_ns) { return; }
    self->options.look(self, &self->options);
    self->look_ns = next_look_ns();
}

// --- The caller

struct pipeline *pipeline_create(const struct pipeline_options *options) {
    ASSERT(options->outstanding_max > 0 && options->outstanding_max <= PIPELINE_OUTSTANDING_MAX);
    struct pipeline *self = mem_alloc(sizeof(*self));
    self->options = *options;
    self->look_ns = next_look_ns();
    if (options->commit == NULL) { self->options.commit = lc_commit; }
    self->commit_rows_max =
        (uint32_t)min_u64((options->outstanding_max + COMMITS_A_WINDOW - 1) / COMMITS_A_WINDOW,
                          options->guards ? GUARDED_ROWS_MAX : COMMIT_ROWS_MAX);
    add_lane(self, 0, SLICE_EMPTY, NULL);
    for (size_t i = 0; i < options->cut_count; i++) {
        add_lane(self, i + 1, options->cuts[i], NULL);
    }
    keyset_init(&self->skipped);
    keyset_init(&self->rewritten);
    self->vacant_at = options->guards ? options->vacant_at : 0;
    buf_init(&self->last_key, TEXT_BUF_MAX);
    buf_init(&self->span_end, TEXT_BUF_MAX);
    guard_init(&self->guard, options->guards && options->last_wins, options->has_default_ttl);
    (void)pthread_mutex_init(&self->mu, NULL);
    (void)pthread_cond_init(&self->work, NULL);
    (void)pthread_cond_init(&self->room, NULL);
    if (pthread_create(&self->sender, NULL, run_sender, self) != 0) {
        FATAL("cannot start a thread");
    }
    return self;
}

void pipeline_destroy(struct pipeline *self) {
    ASSERT(self->finishing && self->commits == NULL);
    ASSERT(self->window.rows == 0);
    (void)end_pauses(self, UINT64_MAX);
    for (size_t i = 0; i < self->lane_count; i++) {
        bytes_unref(self->lanes[i]->start);
        mem_free(self->lanes[i]);
    }
    (void)pthread_cond_destroy(&self->work);
    (void)pthread_cond_destroy(&self->room);
    (void)pthread_mutex_destroy(&self->mu);
    keyset_deinit(&self->skipped);
    keyset_deinit(&self->rewritten);
    buf_deinit(&self->last_key);
    buf_deinit(&self->span_end);
    guard_deinit(&self->guard);
    mem_free(self->lanes);
    mem_free(self);
}

// Commits that repeat keys take a round trip each, so they stay large. While a node asks for
// pauses, the others are as small as bulk commits can be.
static bool is_complete(const struct pipeline *self, const struct commit *commit) {
    const struct batch *batch = &commit->batch;
    const bool small = self->options.yields && !batch->repeats;
    const uint64_t cost = self->pauses != NULL ? SHARD_BULK_COST : SHARD_QUANTUM;
    return batch->count >= self->commit_rows_max || batch->bytes.size >= COMMIT_SIZE_MAX ||
           (small && shard_commit_cost(batch->bytes.size, batch->count) >= cost);
}

// Returns whether the key is in the vacant range, beyond all earlier rows. The longest keys do not
// count, because the last of them has no successor to end a span with.
static bool extends_vacancy(struct pipeline *self, struct slice key) {
    if (self->vacant_at == 0) { return false; }
    if (slice_compare(key, buf_slice(&self->last_key)) <= 0 || key.size >= ROWS_KEY_SIZE_MAX) {
        self->vacant_at = 0;
    }
    buf_reset(&self->last_key);
    text_add(&self->last_key, key);
    return self->vacant_at != 0;
}

static void gather(struct pipeline *self, struct lane *lane, const struct pipeline_row *row) {
    if (lane->open == NULL) {
        lane->open = commit_create(self, lane);
        lane->open->due_ns = progress_now_ns() + LINGER_NS;
        DL_APPEND(self->commits, lane->open);
        (void)pthread_cond_signal(&self->work);
    }
    hold(self, &lane->open->batch, row);
    lane->open->by_range = extends_vacancy(self, row->key);
    if (!is_complete(self, lane->open)) { return; }
    lane->open->due_ns = 0;
    lane->open = NULL;
    (void)pthread_cond_signal(&self->work);
}

bool pipeline_put(struct pipeline *self, const struct pipeline_row *row) {
    look_on_time(self);
    (void)pthread_mutex_lock(&self->mu);
    const size_t rows_max =
        min_u64(self->lane_count + 1, HELD_WINDOWS_MAX) * self->options.outstanding_max;
    while (!self->stats.failed &&
           (self->held.rows >= rows_max || self->held.size >= HELD_SIZE_MAX)) {
        self->waits = true;
        (void)pthread_cond_signal(&self->work);
        (void)pthread_cond_wait(&self->room, &self->mu);
    }
    self->waits = false;
    const bool taken = !self->stats.failed;
    if (taken) { gather(self, self->lanes[place_of(self, row->key)], row); }
    (void)pthread_mutex_unlock(&self->mu);
    return taken;
}

void pipeline_drain(struct pipeline *self) {
    (void)pthread_mutex_lock(&self->mu);
    while (!self->stats.failed && self->commits != NULL) {
        self->waits = true;
        (void)pthread_cond_signal(&self->work);
        (void)pthread_cond_wait(&self->room, &self->mu);
    }
    self->waits = false;
    keyset_clear(&self->skipped);
    keyset_clear(&self->rewritten);
    guard_forget(&self->guard);
    (void)pthread_mutex_unlock(&self->mu);
}

bool pipeline_finish(struct pipeline *self, struct pipeline_failure *out_failure) {
    (void)pthread_mutex_lock(&self->mu);
    self->waits = true;
    self->finishing = true;
    (void)pthread_cond_signal(&self->work);
    (void)pthread_mutex_unlock(&self->mu);
    (void)pthread_join(self->sender, NULL);
    fail_on_conflict(self);
    *out_failure = self->failure;
    return !self->stats.failed;
}

struct pipeline_stats pipeline_stats(struct pipeline *self) {
    (void)pthread_mutex_lock(&self->mu);
    const struct pipeline_stats stats = self->stats;
    (void)pthread_mutex_unlock(&self->mu);
    return stats;
}
