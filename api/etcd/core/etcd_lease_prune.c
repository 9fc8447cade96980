// SPDX-License-Identifier: Apache-2.0
// Without pruning, a long-lived lease would collect a row for each key that it ever had. The pruner
// hurries while it finds such rows, and otherwise works for at most 1% of the time.
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#define REST_NS (10000 * ETCD_MS)
enum { PAGE_ROWS = 500, REST_FACTOR = 100 };

struct etcd_pruner {
    struct etcd_index_page page;
    struct timer timer;
    uint64_t begun_ns;
    uint32_t next;   // the entries before it are done
    uint32_t batch;  // entries in a commit
    uint32_t pruned;
    uint32_t in_flight;
};

static void prune(struct etcd_pruner *self);

static void rest(struct etcd_pruner *self) {
    struct etcd *etcd = self->page.op.etcd;
    const uint64_t now_ns = etcd_now(etcd);
    const uint64_t worked_ns = min_u64(now_ns - self->begun_ns, ETCD_ATTEMPT_NS);
    const uint64_t full_ns = max_u64(REST_NS, worked_ns * REST_FACTOR);
    const uint32_t haste = self->page.resume != NULL ? self->pruned : 0;
    etcd_op_deinit(&self->page.op);
    etcd__index_release(&self->page);
    timer_by(etcd->config.timers, &self->timer, now_ns + full_ns / (1 + haste));
}

static void on_commit(struct etcd_op *op) {
    struct etcd_pruner *self = op->ctx;
    if (op->status == STATUS_ABORTED_RETRY && self->in_flight > 1) {
        self->batch /= 2;  // one busy key must not protect its neighbors
    } else if (op->status == STATUS_OK || op->status == STATUS_ABORTED_RETRY) {
        self->pruned += op->status == STATUS_OK ? self->in_flight : 0;
        self->next += self->batch;
        self->batch = (uint32_t)min_u64(UINT64_C(2) * self->batch, PAGE_ROWS);
    } else {
        self->next = self->page.count;
    }
    prune(self);
}

// A put that attaches a key again rewrites its index row, so only that row needs validating.
static void prune(struct etcd_pruner *self) {
    const struct etcd_index_page *page = &self->page;
    while (self->next < page->count && page->entries[self->next].is_attached) {
        self->next++;
    }
    if (self->next >= page->count) {
        rest(self);
        return;
    }
    struct command_span reads[PAGE_ROWS];
    struct command_mutation writes[PAGE_ROWS];
    uint32_t count = 0;
    for (uint32_t i = self->next; i < min_u64(self->next + self->batch, page->count); i++) {
        const struct slice key = page->entries[i].index_key;
        if (page->entries[i].is_attached) { continue; }
        reads[count] = (struct command_span){.start = key};
        writes[count++] = (struct command_mutation){COMMAND_DELETE, .key = key};
    }
    struct command_commit commit = {.snapshot = page->at,
                                    .read_count = count,
                                    .reads = reads,
                                    .mutation_count = count,
                                    .mutations = writes};
    self->in_flight = count;
    etcd_op_commit(&self->page.op, &commit, on_commit);
}

static void on_page(struct etcd_op *op) {
    struct etcd_pruner *self = op->ctx;
    self->next = op->status == STATUS_OK ? 0 : self->page.count;
    self->batch = PAGE_ROWS;
    prune(self);
}

static void on_floor(struct etcd_op *op) {
    struct etcd_pruner *self = op->ctx;
    if (op->status != STATUS_OK) {
        rest(self);
        return;
    }
    self->page.at = op->ts;
    etcd__index_next(&self->page, on_page);
}

static void on_timer(void *ctx) {
    struct etcd_pruner *self = ctx;
    self->pruned = 0;
    self->begun_ns = etcd_now(self->page.op.etcd);
    self->page.op.deadline_ns = self->begun_ns + ETCD_ATTEMPT_NS;
    etcd_op_floor(&self->page.op, on_floor);
}

struct etcd_pruner *etcd__pruner_create(struct etcd *etcd, uint32_t keyspace) {
    struct etcd_pruner *self = mem_alloc(sizeof(*self));
    etcd__system_op_init(&self->page.op, etcd, keyspace, self);
    self->page.limit = PAGE_ROWS;
    self->timer = (struct timer){.fire = on_timer, .ctx = self};
    timer_by(etcd->config.timers, &self->timer, etcd_now(etcd) + REST_NS);
    return self;
}

void etcd__pruner_destroy(struct etcd_pruner *self) {
    timer_stop(self->page.op.etcd->config.timers, &self->timer);
    etcd__index_reset(&self->page);
    mem_free(self);
}
