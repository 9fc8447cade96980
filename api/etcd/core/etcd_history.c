// SPDX-License-Identifier: Apache-2.0
// Every node reads the compacted revision of each keyspace with manual compaction, because it
// limits garbage collection in the shards that the node leads. That revision never decreases, so a
// late or failed read only keeps history longer.
//
// The keeper also measures how much of a large keyspace is history, and stores the result for the
// other nodes.
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/obs/log.h"

#define ROUND_NS           (5000 * ETCD_MS)
#define MEASUREMENT_AGE_US (UINT64_C(6) * 3600 * 1000 * 1000)
enum {
    CURRENT_SHARE = 4,  // history dominates if current keys take less than a quarter of the size
    GROWTH_SHARE = 4,   // a measurement holds until the size changes by a quarter
    ROW_OVERHEAD = 32,
};

struct etcd_history {
    struct etcd_op op;  // for the keyspace being visited; 0 = between rounds
    struct timer timer;
    uint64_t size;          // on disk
    uint64_t current_size;  // of the keys scanned so far, uncompressed
};

static void on_floor(struct etcd_op *op);

static void visit_next(void *ctx) {
    struct etcd_history *self = ctx;
    struct etcd *etcd = self->op.etcd;
    const uint32_t next = etcd->config.manual_keyspace_after(etcd->config.ctx, self->op.keyspace);
    etcd_op_deinit(&self->op);
    etcd__system_op_init(&self->op, etcd, next, self);
    if (next == 0) {
        timer_by(etcd->config.timers, &self->timer, etcd_now(etcd) + ROUND_NS);
        return;
    }
    self->op.deadline_ns = etcd_now(etcd) + ETCD_ATTEMPT_NS;
    etcd_op_floor(&self->op, on_floor);
}

static bool check(struct etcd_op *op) {
    if (op->status != STATUS_OK) {
        visit_next(op->ctx);
        return false;
    }
    op->deadline_ns = etcd_now(op->etcd) + ETCD_ATTEMPT_NS;
    return true;
}

// --- Measuring ---

static void on_stored(struct etcd_op *op) {
    visit_next(op->ctx);
}

static void store(struct etcd_history *self, bool dominates) {
    uint8_t key[ETCD_RESERVED_KEY_SIZE];
    uint8_t value[ETCD_NUMBER_SIZE];
    const int64_t size = (int64_t)self->size;
    const struct command_mutation put = {
        COMMAND_PUT, etcd_reserved_key(self->op.keyspace, ETCD_KEY_HISTORY, key),
        .value = etcd_number_encode(dominates ? size : -size, value)};
    etcd_op_commit(&self->op, &(struct command_commit){.mutation_count = 1, .mutations = &put},
                   on_stored);
}

static void scan(struct etcd_op *op, struct slice from, etcd_op_fn done) {
    uint8_t end[COMMAND_RESERVED_SIZE];
    const struct command_scan page = {.snapshot.at = op->ts,
                                      .start = from,
                                      .end = command_reserved_start(op->keyspace, end),
                                      .row_limit = ETCD_PAGE_ROWS};
    etcd_op_scan(op, &page, done);
}

static void on_page(struct etcd_op *op) {
    struct etcd_history *self = op->ctx;
    if (!check(op)) { return; }
    for (struct etcd_row row; etcd_op_next_row(op, &row);) {
        self->current_size += row.key.size + row.value.size + ROW_OVERHEAD;
    }
    if (self->current_size >= self->size / CURRENT_SHARE) {
        store(self, false);
    } else if (op->more) {
        scan(op, op->resume, on_page);
    } else {
        LOG_WARN("etcd.history.uncompacted", LOG_U64("keyspace", op->keyspace),
                 LOG_U64("bytes", self->size), LOG_U64("current_bytes", self->current_size));
        store(self, true);
    }
}

static bool is_outdated(const struct etcd_history *self, const struct etcd_row *measurement) {
    const int64_t stored = etcd_number_decode(measurement->value);
    const uint64_t then = stored < 0 ? -(uint64_t)stored : (uint64_t)stored;
    return self->size > then + then / GROWTH_SHARE || self->size < then - then / GROWTH_SHARE ||
           hlc_before(hlc_add_us(measurement->ts, MEASUREMENT_AGE_US), self->op.ts);
}

// --- Reporting ---

static void on_read(struct etcd_op *op) {
    struct etcd_history *self = op->ctx;
    const struct etcd_config *config = &op->etcd->config;
    if (!check(op)) { return; }
    struct etcd_row compacted = {0};
    struct etcd_row measurement = {0};
    struct etcd_row clock = {0};
    (void)etcd_op_next_row(op, &compacted);
    (void)etcd_op_next_row(op, &measurement);
    (void)etcd_op_next_row(op, &clock);
    // A watch from the compacted revision includes the events of that revision.
    const int64_t revision = etcd_number_decode(compacted.value);
    const struct hlc_ts oldest =
        revision > ETCD_FIRST_WRITE ? etcd_snapshot(revision - 1) : HLC_ZERO;
    self->size = config->report_history(config->ctx, op->keyspace, oldest, clock.found,
                                        etcd_number_decode(measurement.value) > 0);
    if (self->size > 0 && etcd__is_keeper(op->etcd, op->keyspace) &&
        is_outdated(self, &measurement)) {
        uint8_t start[ETCD_BOUND_EXTRA];
        self->current_size = 0;
        scan(op, etcd_range_start(op->keyspace, SLICE_EMPTY, start), on_page);
    } else {
        visit_next(self);
    }
}

static void on_floor(struct etcd_op *op) {
    if (!check(op)) { return; }
    uint8_t room[3][ETCD_RESERVED_KEY_SIZE];
    const struct slice keys[] = {etcd_reserved_key(op->keyspace, ETCD_KEY_COMPACTED, room[0]),
                                 etcd_reserved_key(op->keyspace, ETCD_KEY_HISTORY, room[1]),
                                 etcd_reserved_key(op->keyspace, ETCD_KEY_CLOCK, room[2])};
    etcd_op_read(op, op->ts, keys, sizeof(keys) / sizeof(keys[0]), on_read);
}

void etcd__history_create(struct etcd *etcd) {
    if (etcd->config.manual_keyspace_after == NULL) { return; }
    struct etcd_history *self = etcd->history = mem_alloc(sizeof(*self));
    self->timer = (struct timer){.fire = visit_next, .ctx = self};
    etcd__system_op_init(&self->op, etcd, 0, self);
    timer_by(etcd->config.timers, &self->timer, etcd_now(etcd) + ROUND_NS);
}

void etcd__history_destroy(struct etcd *etcd) {
    if (etcd->history == NULL) { return; }
    timer_stop(etcd->config.timers, &etcd->history->timer);
    etcd_op_deinit(&etcd->history->op);
    mem_free(etcd->history);
}
