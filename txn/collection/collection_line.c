// SPDX-License-Identifier: Apache-2.0
// Calls that read and write the same document take turns, so that each needs one attempt. The
// gateway's commit queue cannot do that, because it only sees a call after its read.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "txn/collection/collection_runner.h"

#include <string.h>

// After this long, a call that waits for another shard no longer holds up its line.
#define TURN_NS UINT64_C(1000000000)

struct collection_line {
    struct collection_run *runs;  // the first has the turn
    uint64_t turn_end_ns;
    struct table_handle hh;
    uint8_t key[];
};

static struct slice key_of(const struct collection_line *line) {
    return slice_make(line->key, line->hh.keylen);
}

// The second in line wakes when the turn is over.
static void watch_turn(struct collection_service *service, const struct collection_line *line) {
    struct collection_run *second = line->runs->line_next;
    if (second != NULL) { timer_by(&service->timers, &second->timer, line->turn_end_ns); }
}

static void step_out(struct collection_run *run) {
    struct collection_service *service = run->op.service;
    struct collection_line *line = run->line;
    const bool had_turn = line->runs == run;
    DL_DELETE2(line->runs, run, line_prev, line_next);
    run->line = NULL;
    if (line->runs == NULL) {
        HASH_DEL(service->lines, line);
        mem_free(line);
        return;
    }
    if (had_turn) {
        line->turn_end_ns = collection__now_ns(&run->op) + TURN_NS;
        heap_put(&service->timers, &line->runs->timer.node, TIMER_AT_ONCE);
    }
    watch_turn(service, line);
}

void collection__leave_line(struct collection_op *op) {
    struct collection_run *run = collection__run_of(op);
    gateway_claim_end(&run->claim);
    if (run->line != NULL) { step_out(run); }
}

static void on_woken(struct collection_op *op) {
    struct collection_run *run = collection__run_of(op);
    if (run->line == NULL || run->line->runs == run) {
        collection__yield(op, run->after_turn);
    } else if (collection__now_ns(op) >= op->call->deadline_ns) {
        collection__fail(op, STATUS_ABORTED_RETRY,
                         "the write waited for other writes of its document until its deadline");
    } else {
        struct collection_run *first = run->line->runs;
        if (gateway_claim_holds_keys(&first->claim)) { gateway_claim_end(&first->claim); }
        step_out(first);  // which wakes this call again
    }
}

void collection__line_up(struct collection_op *op, struct slice key, collection_step_fn next) {
    struct collection_run *run = collection__run_of(op);
    if (run->line == NULL || !slice_equal(key_of(run->line), key)) {
        collection__leave_line(op);
        HASH_FIND(hh, op->service->lines, key.data, key.size, run->line);
        if (run->line == NULL) {
            run->line = mem_alloc(sizeof(*run->line) + key.size);
            run->line->turn_end_ns = collection__now_ns(op) + TURN_NS;
            memcpy(run->line->key, key.data, key.size);
            HASH_ADD_KEYPTR(hh, op->service->lines, run->line->key, key.size, run->line);
        }
        DL_APPEND2(run->line->runs, run, line_prev, line_next);
    }
    run->after_turn = next;
    if (run->line->runs == run) {
        collection__yield(op, next);
    } else {
        collection__sleep(op, op->call->deadline_ns, on_woken);
        watch_turn(op->service, run->line);
    }
}

// A claim is only a hint, so the call goes on whatever the result.
static void on_claimed(struct gateway_claim *claim, const struct router_result *result) {
    struct collection_run *run =
        (struct collection_run *)(void *)((char *)claim - offsetof(struct collection_run, claim));
    (void)result;
    collection__sleep(&run->op, TIMER_AT_ONCE, run->after_turn);
}

void collection__claim(struct collection_op *op, struct txn_id txn, collection_step_fn next) {
    struct collection_run *run = collection__run_of(op);
    if (run->line == NULL) {
        collection__yield(op, next);
        return;
    }
    const struct slice key = key_of(run->line);
    gateway_claim_end(&run->claim);
    run->claim = (struct gateway_claim){.txn = txn,
                                        .begin = collection__clock(op->service),
                                        .done = on_claimed,
                                        .story = op->call->story,
                                        .privileged = op->call->privileged};
    run->after_turn = next;
    gateway_claim_init(&run->claim, op->service->config.gateway);
    const enum status st = gateway_claim_take(&run->claim, &key, 1, op->call->deadline_ns);
    ASSERT(st == STATUS_OK);
}
