// SPDX-License-Identifier: Apache-2.0
// Calls that read and write the same document take turns, so that each needs one attempt. The
// gateway's commit queue cannot do that, because it only sees a call after its read.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "txn/collection/collection_runner.h"

#include <string.h>

struct collection_line {
    struct collection_run *runs;  // the first has the turn
    struct table_handle hh;
    uint8_t key[];
};

static struct slice key_of(const struct collection_line *line) {
    return slice_make(line->key, line->hh.keylen);
}

void collection__leave_line(struct collection_op *op) {
    struct collection_run *run = collection__run_of(op);
    struct collection_line *line = run->line;
    if (line == NULL) { return; }
    const bool had_turn = line->runs == run;
    gateway_claim_end(&run->claim);
    DL_DELETE2(line->runs, run, line_prev, line_next);
    run->line = NULL;
    if (line->runs == NULL) {
        HASH_DEL(op->service->lines, line);
        mem_free(line);
    } else if (had_turn) {
        heap_put(&op->service->timers, &line->runs->timer.node, TIMER_AT_ONCE);
    }
}

static void on_woken(struct collection_op *op) {
    struct collection_run *run = collection__run_of(op);
    if (run->line->runs == run) {
        collection__yield(op, run->after_turn);
    } else {
        collection__fail(op, STATUS_ABORTED_RETRY,
                         "the write waited for other writes of its document until its deadline");
    }
}

void collection__line_up(struct collection_op *op, struct slice key, collection_step_fn next) {
    struct collection_run *run = collection__run_of(op);
    if (run->line == NULL || !slice_equal(key_of(run->line), key)) {
        collection__leave_line(op);
        HASH_FIND(hh, op->service->lines, key.data, key.size, run->line);
        if (run->line == NULL) {
            run->line = mem_alloc(sizeof(*run->line) + key.size);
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
    ASSERT(run->line != NULL && run->line->runs == run);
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
