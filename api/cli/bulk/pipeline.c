// SPDX-License-Identifier: Apache-2.0
// Each shard has a lane, whose newest commit gathers rows. All commits stand in one list, oldest
// first. The sender takes the first that is due: full, or old enough, or to be sent again. One that
// repeats a key waits until it is the oldest of its lane's trunk: a shard that splits gets a second
// lane, and commits from before may still hold its keys.
#include "api/cli/bulk/pipeline.h"

#include "api/cli/base/arena.h"
#include "api/cli/base/key.h"
#include "api/cli/base/progress.h"
#include "api/cli/base/reason.h"
#include "api/cli/bulk/batch.h"
#include "api/cli/formats/keyset.h"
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
    COMMIT_SIZE_MAX = 256 << 10,  // a commit ends with the row that reaches it
    COMMITS_A_WINDOW = 4,
    FLYING_SIZE_MAX = 4 << 20,
    HELD_SIZE_MAX = 32 << 20,
    HELD_WINDOWS_MAX = 16,
    LINGER_NS = 20000000,
    PAUSE_NS = 100000000,
    LOOK_MS = 3000,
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
    uint64_t begin_ns;    // of its first attempt; 0 = not in the window yet
    uint64_t limited_ns;  // when a rate limit last refused it, which restarts its retry period
    bool flying;
    bool maybe_applied;
};

struct amount {
    size_t rows;
    size_t size;
};

struct pipeline {
    struct pipeline_options options;
    uint32_t commit_rows_max;
    pthread_t sender;
    struct lc_mutation mutations[COMMIT_ROWS_MAX];  // the sender's
    uint64_t look_ns;                               // the caller's
    pthread_mutex_t mu;                             // guards all below
    pthread_cond_t work;                            // wakes the sender
    pthread_cond_t room;                            // wakes the caller
    struct lane **lanes;                            // by their keys
    size_t lane_count;
    struct commit *commits;
    uint64_t walks;
    struct amount held;
    struct amount window;
    bool waits;  // the caller does, for room or for the end
    bool finishing;
    struct keyset skipped;    // keys whose first row was skipped
    struct keyset rewritten;  // those of them that a later row wrote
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

// Replaces a commit that missed its deadline with two that hold the remaining rows. A single one
// could fail again and again if deadlines are less than a round trip apart.
static void skip_overdue(struct pipeline *self, struct commit *commit, uint64_t timestamp) {
    const uint64_t now = max_u64(timestamp, batch_deadline(&commit->batch).timestamp);
    struct commit *rest = NULL;
    for (uint32_t i = 0; i < commit->batch.count; i++) {
        const struct pipeline_row row = batch_row(&commit->batch, i);
        if (row.deadline != 0 && row.deadline <= now) {
            self->stats.skipped_rows++;
            self->stats.skipped_keys += !row.repeats && keyset_add(&self->skipped, row.key);
            continue;
        }
        if (rest == NULL || rest->batch.count == commit->batch.count / 2) {
            rest = commit_create(self, commit->lane);
            DL_INSERT(self->commits, commit, rest);
        }
        hold(self, &rest->batch, &row);
    }
    release(self, commit);
}

static void count_committed(struct pipeline *self, const struct batch *batch, uint64_t timestamp) {
    self->stats.rows += batch->count;
    self->stats.bytes += batch->bytes.size;
    for (uint32_t i = 0; i < batch->count; i++) {
        const struct pipeline_row row = batch_row(batch, i);
        self->stats.late_rows += row.lifetime.kind == LIFETIME_UNTIL && row.lifetime.amount != 0 &&
                                 row.lifetime.amount <= timestamp;
        if (row.repeats && keyset_has(&self->skipped, row.key)) {
            self->stats.skipped_keys -= keyset_add(&self->rewritten, row.key);
        }
    }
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

// A commit in the window is not given up for another one's failure: it has its own time.
static void settle(struct pipeline *self, struct commit *commit, const struct lc_result *result) {
    const bool passes = result->outcome == LC_UNKNOWN ||
                        (status_is_retryable(result->status) &&
                         !reason_is_quota(result->status, result->message)) ||
                        result->status == STATUS_DEADLINE_EXCEEDED;
    commit->flying = false;
    commit->maybe_applied |= result->outcome == LC_UNKNOWN;
    commit->due_ns = progress_now_ns() + PAUSE_NS;
    const bool is_limited = reason_is_rate_limit(result->status, result->message);
    if (is_limited) { commit->limited_ns = commit->due_ns; }
    const uint64_t until_ns =
        max_u64(commit->begin_ns, commit->limited_ns) + self->options.retry_ms * UINT64_C(1000000);
    if (result->outcome == LC_COMMITTED) {
        count_committed(self, &commit->batch, result->timestamp);
        release(self, commit);
    } else if (result->status == STATUS_CONDITION_FAILED &&
               batch_deadline(&commit->batch).timestamp != 0) {
        skip_overdue(self, commit, result->timestamp);
    } else if (is_limited || (passes && commit->due_ns < until_ns)) {
        self->stats.retries++;
    } else if ((result->status == STATUS_INVALID_ARGUMENT || is_refused_delete(self, result)) &&
               commit->batch.count > 1 && !commit->maybe_applied) {
        halve(self, commit);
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

static bool fits_window(const struct pipeline *self, const struct batch *batch) {
    return self->window.rows + batch->count <= self->options.outstanding_max &&
           self->window.size < FLYING_SIZE_MAX;
}

// Returns the commit to send now, or NULL. Lowers *wake_ns to when another one is due.
static struct commit *choose(struct pipeline *self, uint64_t now, uint64_t *wake_ns) {
    bool full = false;
    self->walks++;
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

// Gives mu up while it sends.
static void send(struct pipeline *self, struct commit *commit, uint64_t now) {
    if (commit->begin_ns == 0) {
        if (commit->lane->open == commit) { commit->lane->open = NULL; }
        commit->begin_ns = now;
        self->window.rows += commit->batch.count;
        self->window.size += commit->batch.bytes.size;
        lc_txn_id_make(commit->txn);
    }
    commit->flying = true;
    (void)pthread_mutex_unlock(&self->mu);
    const struct lc_condition deadline = batch_deadline(&commit->batch);
    const struct lc_commit body = {
        .keyspace = self->options.keyspace,
        .txn = commit->txn,
        .conditions = &deadline,
        .condition_count = deadline.timestamp != 0,
        .mutations = self->mutations,
        .mutation_count = batch_mutations(&commit->batch, self->options.deletes, self->mutations)};
    const struct lc_call call = {
        .timeout_ms = self->options.timeout_ms, .done = done, .ctx = commit};
    const enum status st = self->options.commit(self->options.client, &body, &call);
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
    self->commit_rows_max = (options->outstanding_max + COMMITS_A_WINDOW - 1) / COMMITS_A_WINDOW;
    if (self->commit_rows_max > COMMIT_ROWS_MAX) { self->commit_rows_max = COMMIT_ROWS_MAX; }
    add_lane(self, 0, SLICE_EMPTY, NULL);
    for (size_t i = 0; i < options->cut_count; i++) {
        add_lane(self, i + 1, options->cuts[i], NULL);
    }
    keyset_init(&self->skipped);
    keyset_init(&self->rewritten);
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
    for (size_t i = 0; i < self->lane_count; i++) {
        bytes_unref(self->lanes[i]->start);
        mem_free(self->lanes[i]);
    }
    (void)pthread_cond_destroy(&self->work);
    (void)pthread_cond_destroy(&self->room);
    (void)pthread_mutex_destroy(&self->mu);
    keyset_deinit(&self->skipped);
    keyset_deinit(&self->rewritten);
    mem_free(self->lanes);
    mem_free(self);
}

// Commits that repeat keys take a round trip each, so they stay large.
static bool is_complete(const struct pipeline *self, const struct commit *commit) {
    const struct batch *batch = &commit->batch;
    const bool small = self->options.yields && !batch->repeats;
    return batch->count >= self->commit_rows_max || batch->bytes.size >= COMMIT_SIZE_MAX ||
           (small && shard_commit_cost(batch->bytes.size, batch->count) >= SHARD_QUANTUM);
}

static void gather(struct pipeline *self, struct lane *lane, const struct pipeline_row *row) {
    if (lane->open == NULL) {
        lane->open = commit_create(self, lane);
        lane->open->due_ns = progress_now_ns() + LINGER_NS;
        DL_APPEND(self->commits, lane->open);
        (void)pthread_cond_signal(&self->work);
    }
    hold(self, &lane->open->batch, row);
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
    (void)pthread_mutex_unlock(&self->mu);
}

bool pipeline_finish(struct pipeline *self, struct pipeline_failure *out_failure) {
    (void)pthread_mutex_lock(&self->mu);
    self->waits = true;
    self->finishing = true;
    (void)pthread_cond_signal(&self->work);
    (void)pthread_mutex_unlock(&self->mu);
    (void)pthread_join(self->sender, NULL);
    *out_failure = self->failure;
    return !self->stats.failed;
}

struct pipeline_stats pipeline_stats(struct pipeline *self) {
    (void)pthread_mutex_lock(&self->mu);
    const struct pipeline_stats stats = self->stats;
    (void)pthread_mutex_unlock(&self->mu);
    return stats;
}
