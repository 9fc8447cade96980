// SPDX-License-Identifier: Apache-2.0
// The life of a KV call: its snapshot, memory, point reads and end.
//
//   plan -> snapshot -> decide -> write -> answer
//              ^                    |
//              +------ retry -------+
#include "api/etcd/core/etcd.h"
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"

#define MEMORY_POLL_NS UINT64_C(50000000)

// For serializable reads.
#define MARK_FRESH_NS  UINT64_C(10000000)    // how long a floor serves later calls
#define QUORUM_WAIT_NS UINT64_C(500000000)   // for a floor, and between checks of the leaders
#define ISOLATED_NS    UINT64_C(2000000000)  // how long calls take no floor after one failed

enum {
    READ_KEYS_MAX = 128,
    READ_LARGE_KEYS_MAX = 8,  // always fit in COMMAND_READ_SIZE_MAX
};

static const struct etcd_error too_much_data = {
    ETCD_CODE_RESOURCE_EXHAUSTED, "lightcone: the response is too large for this node's memory "
                                  "(limits.memory_mb); read the range in pages, with a limit"};
static const struct etcd_error applied_without_response = {
    ETCD_CODE_UNKNOWN,
    "lightcone: the write was applied, but its response is too large for this node's memory; "
    "ask for fewer keys, or omit prev_kv"};

// --- The end ---

static void free_rows(struct etcd_run *run) {
    for (struct etcd_step *step = run->steps; step < run->end; step++) {
        etcd__free_items(step);
    }
    while (run->older_count > 0) {
        buf_deinit(&run->older_rows[--run->older_count]);
    }
    buf_deinit(&run->rows);
}

static void unreserve(struct etcd_run *run, uint64_t size) {
    fair_pool_release(&run->op.etcd->memory, run->op.owner, size);
    run->reserved -= size;
}

static void stop_waiting(struct etcd_run *run) {
    if (!run->is_waiting) { return; }
    run->is_waiting = false;
    run->op.etcd->waiting_size -= run->size;
    timer_stop(run->op.etcd->config.timers, &run->memory_timer);
}

static void finish(struct etcd_run *run, ProtobufCMessage *response,
                   const struct etcd_error *error) {
    etcd__drop_claims(run);
    timer_stop(run->op.etcd->config.timers, &run->quorum_timer);
    stop_waiting(run);
    unreserve(run, run->reserved);
    etcd__release(run, run->charged);
    run->call->done(run->call, response, error);
    etcd_op_deinit(&run->op);
    free_rows(run);
    mem_free(run->older_rows);
    mem_free(run);
}

void etcd__succeed(struct etcd_run *run) {
    struct etcd_step *root =
        run->steps[0].kind == ETCD_STEP_COMPACTED ? &run->steps[1] : run->steps;
    finish(run, &root->response.any, NULL);
}

bool etcd__fail(struct etcd_run *run, const struct etcd_error *error) {
    if (run->commit.v != 0) {
        error = error == &too_much_data ? &applied_without_response : &etcd_error_timeout;
    }
    finish(run, NULL, error);
    return false;
}

static void cancel(struct etcd_call *call) {
    struct etcd_run *run = call->state;
    etcd_op_deinit(&run->op);
    finish(run, NULL, &etcd_error_canceled);
}

// --- Memory ---

// The rest of the pool is for the page that is being read, and for other calls.
uint64_t etcd__room(const struct etcd_run *run) {
    return max_u64(run->op.etcd->memory.capacity / 4 * 3, run->charged) - run->charged;
}

static void forget_attempt(struct etcd_run *run) {
    free_rows(run);
    etcd__release(run, run->charged - run->size);
    for (struct etcd_step *step = run->steps; step < run->end; step++) {
        step->state = (struct etcd_step_state){0};
    }
}

static void poll_memory_later(struct etcd_run *run) {
    const struct etcd *etcd = run->op.etcd;
    timer_by(etcd->config.timers, &run->memory_timer,
             min_u64(etcd_now(etcd) + MEMORY_POLL_NS, run->call->deadline_ns));
}

// Reservations leave an eighth of the pool for the pages that are being read.
static void poll_memory(void *ctx) {
    struct etcd_run *run = ctx;
    struct fair_pool *pool = &run->op.etcd->memory;
    const uint64_t size = min_u64(run->estimate, etcd__room(run));
    if (etcd_now(run->op.etcd) >= run->call->deadline_ns) {
        (void)etcd__fail(run, &etcd_error_too_many_requests);
    } else if (pool->used + size > pool->capacity / 8 * 7) {
        poll_memory_later(run);
    } else {
        stop_waiting(run);
        fair_pool_charge(pool, run->op.owner, size);
        run->reserved = size;
        run->op.status = STATUS_OK;
        run->op.ts = run->snapshot;
        etcd__on_snapshot(&run->op);
    }
}

// A read waits without its rows, since two that kept theirs could block each other.
static bool wait_or_fail(struct etcd_run *run) {
    struct etcd *etcd = run->op.etcd;
    if (run->may_write || run->snapshot.v == 0 ||
        etcd->waiting_size + run->size > etcd->memory.capacity / 16) {
        return etcd__fail(run, &etcd_error_too_many_requests);
    }
    run->estimate = max_u64(run->estimate, 2 * run->charged);
    unreserve(run, run->reserved);
    forget_attempt(run);
    etcd_op_deinit(&run->op);
    run->is_waiting = true;
    etcd->waiting_size += run->size;
    run->memory_timer = (struct timer){.fire = poll_memory, .ctx = run};
    poll_memory_later(run);
    return false;
}

bool etcd__charge(struct etcd_run *run, uint64_t size) {
    if (size > etcd__room(run)) { return etcd__fail(run, &too_much_data); }
    unreserve(run, min_u64(size, run->reserved));
    if (!fair_pool_take(&run->op.etcd->memory, run->op.owner, size)) { return wait_or_fail(run); }
    run->charged += size;
    return true;
}

void etcd__release(struct etcd_run *run, uint64_t size) {
    ASSERT(size <= run->charged);
    fair_pool_release(&run->op.etcd->memory, run->op.owner, size);
    run->charged -= size;
}

// --- Attempts ---

void etcd__enter(struct etcd_run *run, etcd_phase_fn phase) {
    run->phase = phase;
    run->step = run->steps;
    phase(run);
}

void etcd__advance(struct etcd_run *run) {
    run->step++;
    run->phase(run);
}

static void attempt(struct etcd_run *run, struct hlc_ts snapshot) {
    ASSERT(snapshot.v != 0 && run->commit.v == 0);
    if (run->snapshot.v != 0) { forget_attempt(run); }
    run->snapshot = snapshot;
    run->op.floor = snapshot;
    etcd__enter(run, etcd__check_leases);
}

void etcd__on_snapshot(struct etcd_op *op) {
    if (etcd__check(op->ctx)) { attempt(op->ctx, op->ts); }
}

// --- Serializable reads ---

// Returns the highest revision that the call names, or 0.
static int64_t named_revision(const struct etcd_run *run) {
    int64_t revision = 0;
    for (const struct etcd_step *step = run->steps; step < run->end; step++) {
        if (etcd__is_historical(step) && step->request.range->revision > revision) {
            revision = step->request.range->revision;
        }
    }
    return revision;
}

// A revision that this node has seen is not in the future, even if nearby replicas lack it.
static void on_pinned(struct etcd_op *op) {
    const struct hlc_ts mark = gateway_mark(op->etcd->config.gateway, op->keyspace);
    const int64_t revision = named_revision(op->ctx);
    if (revision > etcd_revision(op->ts) && revision <= etcd_revision(mark)) { op->ts = mark; }
    etcd__on_snapshot(op);
}

static void read_without_quorum(struct etcd_run *run) {
    struct command_span hull = {0};
    for (const struct etcd_step *step = run->steps; step < run->end; step++) {
        if (step->kind == ETCD_STEP_TXN) { continue; }
        const struct slice end = step->span.end.size > 0 ? step->span.end : step->span.start;
        if (hull.start.size == 0 || slice_compare(step->span.start, hull.start) < 0) {
            hull.start = step->span.start;
        }
        if (slice_compare(end, hull.end) > 0) { hull.end = end; }
    }
    ASSERT(hull.end.data != NULL);
    // The bound after the highest key.
    uint8_t next[SHARD_KEY_SIZE_MAX + 1] = {0};
    uint8_t bound[SHARD_KEY_SIZE_MAX];
    hull.end = slice_make(memcpy(next, hull.end.data, hull.end.size), hull.end.size + 1);
    if (hull.end.size > SHARD_KEY_SIZE_MAX) {
        hull.end = etcd_range_end(run->op.keyspace, shard_user_key(hull.end), bound);
    }
    run->op.deadline_ns = run->call->deadline_ns;
    timer_stop(run->op.etcd->config.timers, &run->quorum_timer);
    etcd_op_pin(&run->op, hull, on_pinned);
}

// Any shard counts, since a read can wait for a transaction that is prepared on another one.
static bool lacks_leader(const struct etcd_config *config, uint32_t keyspace) {
    for (const struct shard_descriptor *shard = shard_map_next_of(config->map, keyspace, NULL);
         shard != NULL; shard = shard_map_next_of(config->map, keyspace, shard)) {
        const struct replica *replica = replica_table_find(config->table, shard->id);
        uint64_t term = 0;
        if (gateway_is_partitioned(config->gateway, shard->id) ||
            (replica != NULL && replica_leader(replica, &term).v == 0)) {
            return true;
        }
    }
    return false;
}

static void check_quorum(void *ctx) {
    struct etcd_run *run = ctx;
    const struct etcd *etcd = run->op.etcd;
    const bool is_reading = run->snapshot.v != 0 && !run->is_waiting;
    if (is_reading && lacks_leader(&etcd->config, run->op.keyspace)) {
        etcd_op_deinit(&run->op);
        read_without_quorum(run);
    } else {
        timer_by(etcd->config.timers, &run->quorum_timer, etcd_now(etcd) + QUORUM_WAIT_NS);
    }
}

static void on_serializable_floor(struct etcd_op *op) {
    op->deadline_ns = ((const struct etcd_run *)op->ctx)->call->deadline_ns;
    if (op->status == STATUS_OK) {
        op->etcd->mark_fresh_until_ns = etcd_now(op->etcd) + MARK_FRESH_NS;
    } else {
        op->etcd->isolated_until_ns = etcd_now(op->etcd) + ISOLATED_NS;
    }
    etcd__on_snapshot(op);
}

static void start_serializable(struct etcd_run *run) {
    const struct etcd *etcd = run->op.etcd;
    const uint64_t now_ns = etcd_now(etcd);
    const uint64_t left_ns = max_u64(run->call->deadline_ns, now_ns) - now_ns;
    const struct hlc_ts mark = gateway_mark(etcd->config.gateway, run->op.keyspace);
    const bool is_covered = mark.v != 0 && named_revision(run) <= etcd_revision(mark);
    const uint64_t wait_until_ns = now_ns + min_u64(QUORUM_WAIT_NS, left_ns / 2);
    run->op.trusts_lease = true;
    run->quorum_timer = (struct timer){.fire = check_quorum, .ctx = run};
    timer_by(etcd->config.timers, &run->quorum_timer, wait_until_ns);
    if (now_ns < etcd->isolated_until_ns) {
        read_without_quorum(run);
    } else if (now_ns < etcd->mark_fresh_until_ns && is_covered) {
        attempt(run, mark);
    } else {
        run->op.deadline_ns = wait_until_ns;
        etcd_op_floor(&run->op, on_serializable_floor);
    }
}

bool etcd__check(struct etcd_run *run) {
    struct etcd_op *op = &run->op;
    if (op->status == STATUS_OK) { return true; }
    const bool is_unreachable = op->status == STATUS_DEADLINE_EXCEEDED ||
                                op->status == STATUS_UNAVAILABLE || op->status == STATUS_NOT_LEADER;
    if (run->is_serializable && !op->is_local && is_unreachable) {
        read_without_quorum(run);
        return false;
    }
    // A floor that is taken during a restore becomes unreadable when the restore ends.
    if (op->status == STATUS_SNAPSHOT_TOO_OLD && !run->has_second_floor && !op->is_local &&
        run->commit.v == 0) {
        run->has_second_floor = true;
        etcd_op_floor(op, etcd__on_snapshot);
        return false;
    }
    if (op->status == STATUS_OVERLOADED) { return wait_or_fail(run); }
    const struct etcd_error error = etcd_op_error(op);
    return etcd__fail(run, &error);
}

// --- Point reads ---

static void on_fetched(struct etcd_op *op) {
    struct etcd_run *run = op->ctx;
    const bool is_too_large = op->status == STATUS_RESOURCE_EXHAUSTED && !run->reads_few_keys;
    if (!is_too_large && !etcd__check(run)) { return; }
    for (struct etcd_step *cell = run->steps; cell < run->end; cell++) {
        if (!cell->state.is_reading) { continue; }
        cell->state.is_reading = false;
        if (is_too_large || !etcd_op_next_row(op, &cell->state.row)) {
            cell->state.row_at = HLC_ZERO;
        }
        cell->state.row.key = cell->span.start;
    }
    run->reads_few_keys = run->reads_few_keys || is_too_large;
    if (run->rows.data != NULL) {
        ARRAY_RESERVE(run->older_rows, run->older_count, run->older_capacity, 4);
        run->older_rows[run->older_count++] = run->rows;
    }
    run->rows = etcd_op_steal_rows(op);
    if (etcd__charge(run, run->rows.capacity)) { run->phase(run); }
}

bool etcd__fetch(struct etcd_run *run, struct hlc_ts at,
                 struct hlc_ts (*wants)(const struct etcd_run *run, const struct etcd_step *step)) {
    if (run->step->shape != ETCD_ONE_KEY || hlc_equal(run->step->cell->state.row_at, at)) {
        return true;
    }
    uint32_t left = run->reads_few_keys ? READ_LARGE_KEYS_MAX : READ_KEYS_MAX;
    for (const struct etcd_step *step = run->step; step < run->end && left > 0; step++) {
        struct etcd_step_state *cell = &step->cell->state;
        if (step->shape != ETCD_ONE_KEY || hlc_equal(cell->row_at, at)) { continue; }
        if (step != run->step && !hlc_equal(wants(run, step), at)) { continue; }
        cell->row_at = at;
        cell->is_reading = true;
        left--;
    }
    struct slice keys[READ_KEYS_MAX];
    uint32_t count = 0;
    for (const struct etcd_step *cell = run->steps; cell < run->end; cell++) {
        if (cell->state.is_reading) { keys[count++] = cell->span.start; }
    }
    // Several values may not fit beside the reservation that was made for them.
    if (count > 1) { unreserve(run, min_u64(run->reserved, COMMAND_READ_SIZE_MAX)); }
    etcd_op_read(&run->op, at, keys, count, on_fetched);
    return false;
}

// --- Methods ---

static void start(struct etcd *etcd, struct etcd_call *call, enum etcd_step_kind kind) {
    struct etcd_run *run = NULL;
    const struct etcd_error *error = etcd__plan(etcd, call, kind, &run);
    if (error != NULL) {
        call->done(call, NULL, error);
        return;
    }
    call->state = run;
    call->cancel = cancel;
    etcd_op_init(&run->op, etcd, &call->caller, run);
    run->op.deadline_ns = call->deadline_ns;
    run->charged = run->size;
    fair_pool_charge(&etcd->memory, run->op.owner, run->size);
    run->is_blind = run->may_write && etcd__can_write_blindly(run);
    if (run->is_serializable) {
        start_serializable(run);
    } else {
        etcd_op_floor(&run->op, etcd__on_snapshot);
    }
}

void etcd_kv_range(struct etcd *self, struct etcd_call *call) {
    start(self, call, ETCD_STEP_RANGE);
}

void etcd_kv_put(struct etcd *self, struct etcd_call *call) {
    start(self, call, ETCD_STEP_PUT);
}

void etcd_kv_delete_range(struct etcd *self, struct etcd_call *call) {
    start(self, call, ETCD_STEP_DELETE);
}

void etcd_kv_txn(struct etcd *self, struct etcd_call *call) {
    start(self, call, ETCD_STEP_TXN);
}
