// SPDX-License-Identifier: Apache-2.0
// A shard applies a commit in one piece, which limits the keys that it can delete. A larger
// DeleteRange goes through its range in key order, with a commit for each page of a scan. If it is
// interrupted, a repeat finishes the work.
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

enum { BATCH_ROWS = 5000 };  // leaves room for keys that are added meanwhile

// The span of the run's only step is the current batch.
struct etcd_batches {
    struct slice range_end;
    uint64_t deleted;
    uint8_t start[SHARD_KEY_SIZE_MAX];
    uint8_t end[SHARD_KEY_SIZE_MAX];
};

static void on_floor(struct etcd_op *op);

static struct slice copy_key(struct slice key, uint8_t *out) {
    ASSERT(key.size <= SHARD_KEY_SIZE_MAX);
    return slice_make(memcpy(out, key.data, key.size), key.size);
}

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
    const struct command_mutation mutation = {
        .kind = COMMAND_DELETE_RANGE, .key = step->span.start, .value = step->span.end};
    etcd_op_commit(op, &(struct command_commit){.mutation_count = 1, .mutations = &mutation},
                   on_committed);
}

static void on_floor(struct etcd_op *op) {
    struct etcd_run *run = op->ctx;
    if (!etcd__check(run)) { return; }
    run->snapshot = op->ts;
    op->floor = op->ts;
    const struct command_scan scan = {.snapshot.at = op->ts,
                                      .start = run->steps[0].span.start,
                                      .end = run->batches->range_end,
                                      .row_limit = BATCH_ROWS,
                                      .keys_only = true};
    etcd_op_scan(op, &scan, on_page);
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
