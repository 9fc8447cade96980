// SPDX-License-Identifier: Apache-2.0
// A shard applies a commit in one piece, which limits the keys that it can delete. A larger
// DeleteRange goes through its range in key order, with a commit for each page of a scan.
//
// If the call then fails, times out or is canceled, the remainder is deleted in the background. The
// client may by then have repeated the call and written new keys, so the background work deletes
// only rows up to the call's last snapshot, and validates each of them.
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"
#include "dataplane/obs/log.h"

#define PROGRESS_NS (60000 * ETCD_MS)  // the remainder is given up after this long without any
enum { BATCH_ROWS = 5000 };            // leaves room for keys that are added meanwhile
_Static_assert(2 * BATCH_ROWS <= COMMAND_OPS_MAX, "a commit can validate and delete each row");

// The span of the run's only step is the current batch.
struct etcd_batches {
    struct slice range_end;
    uint64_t deleted;
    bool is_in_doubt;  // the latest commit may have been applied
    uint8_t start[SHARD_KEY_SIZE_MAX];
    uint8_t end[SHARD_KEY_SIZE_MAX];
};

struct etcd_remainder {
    struct etcd_op op;
    struct hlc_ts newest;  // later rows stay
    struct command_span range;
    struct slice page_end;
    uint32_t row_limit;
    struct etcd_remainder *prev;
    struct etcd_remainder *next;
    uint8_t keys[3][SHARD_KEY_SIZE_MAX];
};

static void on_floor(struct etcd_op *op);
static void on_remainder_floor(struct etcd_op *op);

static struct slice copy_key(struct slice key, uint8_t *out) {
    ASSERT(key.size <= SHARD_KEY_SIZE_MAX);
    return slice_make(memcpy(out, key.data, key.size), key.size);
}

static void scan(struct etcd_op *op, struct command_span range, uint32_t limit, etcd_op_fn done) {
    const struct command_scan page = {
        {.at = op->ts}, range.start, range.end, .row_limit = limit, .keys_only = true};
    op->floor = op->ts;
    etcd_op_scan(op, &page, done);
}

// --- While the client waits ---

static void next_batch(struct etcd_run *run) {
    struct etcd_batches *self = run->batches;
    struct etcd_step *step = run->steps;
    self->deleted += step->state.found.total;
    if (slice_equal(step->span.end, self->range_end)) {
        step->state.found.total = self->deleted;
        etcd__respond(run);
        return;
    }
    step->span.start = copy_key(step->span.end, self->start);
    etcd_op_floor(&run->op, on_floor);
}

static void on_committed(struct etcd_op *op) {
    struct etcd_run *run = op->ctx;
    run->batches->is_in_doubt = op->status == STATUS_UNKNOWN_OUTCOME;
    if (op->status == STATUS_RESOURCE_EXHAUSTED) {
        etcd_op_floor(op, on_floor);
    } else if (etcd__check(run)) {
        run->commit = op->ts;
        run->step = run->steps;
        const bool is_done = etcd__list(run, etcd__before_commit(run), false);
        ASSERT(!is_done);
    }
}

static void on_page(struct etcd_op *op) {
    struct etcd_run *run = op->ctx;
    if (!etcd__check(run)) { return; }
    struct etcd_step *step = run->steps;
    step->span.end = copy_key(op->more ? op->resume : run->batches->range_end, run->batches->end);
    step->state.found.total = 0;
    if (op->count == 0) {
        next_batch(run);
        return;
    }
    run->batches->is_in_doubt = true;
    const struct command_mutation mutation = {
        .kind = COMMAND_DELETE_RANGE, .key = step->span.start, .value = step->span.end};
    etcd_op_commit(op, &(struct command_commit){.mutation_count = 1, .mutations = &mutation},
                   on_committed);
}

static void on_floor(struct etcd_op *op) {
    struct etcd_run *run = op->ctx;
    if (etcd_now(op->etcd) >= op->deadline_ns) { op->status = STATUS_DEADLINE_EXCEEDED; }
    if (!etcd__check(run)) { return; }
    run->snapshot = op->ts;
    scan(op, (struct command_span){run->steps[0].span.start, run->batches->range_end}, BATCH_ROWS,
         on_page);
}

void etcd__delete_in_batches(struct etcd_run *run) {
    ASSERT(run->steps[0].kind == ETCD_STEP_DELETE);
    if (!etcd__charge(run, sizeof(*run->batches))) { return; }
    run->batches = mem_alloc(sizeof(*run->batches));
    run->batches->range_end = run->steps[0].span.end;
    run->phase = next_batch;
    run->op.is_required = true;
    etcd_op_floor(&run->op, on_floor);
}

// --- In the background ---

static void destroy(struct etcd_remainder *self) {
    struct etcd *etcd = self->op.etcd;
    etcd_op_deinit(&self->op);
    fair_pool_release(&etcd->memory, self->op.owner, sizeof(*self));
    DL_DELETE(etcd->remainders, self);
    mem_free(self);
}

static void give_up(struct etcd_remainder *self, const char *reason) {
    LOG_WARN("etcd.delete.unfinished", LOG_U64("keyspace", self->op.keyspace),
             LOG_STR("reason", reason), LOG_STR("action", "repeat the range delete"));
    destroy(self);
}

static bool has_given_up(struct etcd_remainder *self) {
    const struct etcd_op *op = &self->op;
    if (op->keyspace != op->etcd->keyspace || hlc_before(self->newest, op->etcd->named_at)) {
        give_up(self, "the keyspace was deleted, renamed, replaced or recovered");
    } else if (op->status != STATUS_OK) {
        give_up(self, etcd_op_error(op).text);
    } else {
        return false;
    }
    return true;
}

static void continue_at(struct etcd_remainder *self, struct slice start) {
    self->range.start = copy_key(start, self->keys[0]);
    self->op.deadline_ns = etcd_now(self->op.etcd) + PROGRESS_NS;
    etcd_op_floor(&self->op, on_remainder_floor);
}

// Pages shrink after a conflict, so that writers cannot starve the work.
static void on_remainder_committed(struct etcd_op *op) {
    struct etcd_remainder *self = op->ctx;
    if (op->status == STATUS_ABORTED_RETRY) {
        self->row_limit = self->row_limit / 4 + 1;
        etcd_op_floor(op, on_remainder_floor);
    } else if (op->status == STATUS_OK && slice_equal(self->page_end, self->range.end)) {
        destroy(self);
    } else if (!has_given_up(self)) {
        self->row_limit = (uint32_t)min_u64(UINT64_C(2) * self->row_limit, BATCH_ROWS);
        continue_at(self, self->page_end);
    }
}

static void on_remainder_page(struct etcd_op *op) {
    struct etcd_remainder *self = op->ctx;
    if (has_given_up(self)) { return; }
    self->page_end = copy_key(op->more ? op->resume : self->range.end, self->keys[2]);
    struct command_span *reads = mem_alloc_array(self->row_limit, sizeof(*reads));
    struct command_mutation *writes = mem_alloc_array(self->row_limit, sizeof(*writes));
    struct command_commit commit = {.snapshot = op->floor, .reads = reads, .mutations = writes};
    for (struct etcd_row row; etcd_op_next_row(op, &row);) {
        if (hlc_before(self->newest, row.ts)) { continue; }
        ASSERT(commit.read_count < self->row_limit);
        reads[commit.read_count++].start = row.key;
        writes[commit.mutation_count++] = (struct command_mutation){COMMAND_DELETE, .key = row.key};
    }
    if (commit.mutation_count > 0) {
        etcd_op_commit(op, &commit, on_remainder_committed);
    } else {
        on_remainder_committed(op);
    }
    mem_free(writes);
    mem_free(reads);
}

static void on_remainder_floor(struct etcd_op *op) {
    struct etcd_remainder *self = op->ctx;
    if (!has_given_up(self)) { scan(op, self->range, self->row_limit, on_remainder_page); }
}

void etcd__delete_remainder(const struct etcd_run *run) {
    if (run->commit.v == 0 && !run->batches->is_in_doubt) { return; }
    struct etcd *etcd = run->op.etcd;
    struct etcd_remainder *self = mem_alloc(sizeof(*self));
    etcd_op_init(&self->op, etcd, &run->call->caller, self);
    self->op.needs_leader = false;
    self->op.is_required = true;
    // An in-place restore does not rewrite the remaining keys, so they would still look old.
    self->op.fails_at_fence = true;
    self->newest = run->snapshot;
    self->range.end = copy_key(run->batches->range_end, self->keys[1]);
    self->row_limit = BATCH_ROWS;
    fair_pool_charge(&etcd->memory, self->op.owner, sizeof(*self));
    DL_APPEND(etcd->remainders, self);
    continue_at(self, run->steps[0].span.start);
}

void etcd__remainders_destroy(struct etcd *etcd) {
    while (etcd->remainders != NULL) {
        give_up(etcd->remainders, "the node is stopping");
    }
}
