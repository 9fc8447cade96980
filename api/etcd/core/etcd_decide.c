// SPDX-License-Identifier: Apache-2.0
// Everything that can refuse a call happens here, before the commit. All comparisons see the state
// before the call, even those of a nested Txn that follows a write.
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/assert.h"

// --- Comparisons ---

// An operand of the wrong type counts as zero, or as empty.
static int order_of(const Etcdpb__Compare *compare, const struct etcd_row *row) {
    const int64_t fields[] = {row->version, row->create_revision, row->mod_revision, 0, row->lease};
    const unsigned target = (unsigned)compare->target;
    if (target > ETCDPB__COMPARE__COMPARE_TARGET__LEASE) { return 0; }
    const bool has_operand =
        compare->target_union_case == ETCDPB__COMPARE__TARGET_UNION_VERSION + target;
    if (target == ETCDPB__COMPARE__COMPARE_TARGET__VALUE) {
        return slice_compare(row->value, has_operand ? etcd_slice(compare->value) : SLICE_EMPTY);
    }
    const int64_t operand = has_operand ? compare->version : 0;  // the numbers share their storage
    return (fields[target] > operand) - (fields[target] < operand);
}

static bool holds(const Etcdpb__Compare *compare, const struct etcd_row *row) {
    if (!row->found && compare->target == ETCDPB__COMPARE__COMPARE_TARGET__VALUE) { return false; }
    const int order = order_of(compare, row);
    const bool results[] = {order == 0, order > 0, order < 0, order != 0};
    return (unsigned)compare->result > ETCDPB__COMPARE__COMPARE_RESULT__NOT_EQUAL ||
           results[compare->result];
}

static void on_page(struct etcd_op *op);

// A comparison looks for a key that fails it, and a deletion for any key.
static void scan_from(struct etcd_run *run, struct slice start) {
    const struct etcd_step *step = run->step;
    const bool compares = step->kind == ETCD_STEP_COMPARE;
    const struct command_scan scan = {.snapshot.at = run->snapshot,
                                      .start = start,
                                      .end = step->span.end,
                                      .row_limit = compares ? ETCD_PAGE_ROWS : 1,
                                      .keys_only =
                                          !compares || step->request.compare->target !=
                                                           ETCDPB__COMPARE__COMPARE_TARGET__VALUE};
    etcd_op_scan(&run->op, &scan, on_page);
}

// Returns whether the comparison has failed.
static bool compare_page(struct etcd_run *run) {
    struct etcd_step *step = run->step;
    struct etcd_row row = {0};
    while (etcd_op_next_row(&run->op, &row)) {
        etcd__note_read(run, row.key);
        if (!holds(step->request.compare, &row)) { return true; }
    }
    return !run->op.more && step->state.found.total == 0 && !holds(step->request.compare, &row);
}

static void on_page(struct etcd_op *op) {
    struct etcd_run *run = op->ctx;
    struct etcd_step *step = run->step;
    if (!etcd__check(run)) { return; }
    bool is_decided = op->count > 0;
    step->state.found.total += op->count;
    if (step->kind == ETCD_STEP_COMPARE) {
        is_decided = compare_page(run);
        step->parent->state.has_failed = is_decided;
    } else {
        step->state.writes = is_decided;
    }
    if (op->more && !is_decided) {
        scan_from(run, op->resume);
    } else {
        etcd__advance(run);
    }
}

// --- Steps ---

static bool keeps_part(const struct etcd_step *step) {
    return step->kind == ETCD_STEP_PUT &&
           (step->request.put->ignore_value || step->request.put->ignore_lease);
}

// The inputs of both branches are read together, which saves round trips.
static struct hlc_ts input_at(const struct etcd_run *run, const struct etcd_step *step) {
    const bool is_input = step->kind == ETCD_STEP_COMPARE || step->kind == ETCD_STEP_DELETE ||
                          step->kind == ETCD_STEP_COMPACTED || keeps_part(step) ||
                          (step->kind == ETCD_STEP_LEASE && !step->request.put->ignore_lease);
    return is_input ? run->snapshot : HLC_ZERO;
}

static bool read_input(struct etcd_run *run) {
    struct etcd_step *step = run->step;
    if (!etcd__fetch(run, run->snapshot, input_at)) { return false; }
    if (step->shape == ETCD_ONE_KEY && !step->cell->state.is_validated) {
        step->cell->state.is_validated = true;
        if (step->kind != ETCD_STEP_LEASE) { etcd__note_read(run, step->span.start); }
    }
    return true;
}

static bool check_lease(struct etcd_run *run) {
    struct etcd_step *step = run->step;
    const struct etcd_row *old = &step[-1].cell->state.row;
    if (step->request.put->ignore_lease) {
        if (old->lease == 0) { return true; }
        (void)etcd_lease_key(run->op.keyspace, ETCD_KEY_LEASE, old->lease,
                             (uint8_t *)step->span.start.data);
    }
    return read_input(run) &&
           (step->cell->state.row.found || etcd__fail(run, &etcd_error_lease_not_found));
}

static bool check_put(struct etcd_run *run) {
    struct etcd_step *step = run->step;
    step->state.writes = true;
    if (!keeps_part(step)) { return true; }
    if (!read_input(run)) { return false; }
    if (step->cell->state.row.found) { return true; }
    // Outside a Txn, a missing lease is reported first.
    const bool lacks_lease =
        step->parent == NULL && step->request.put->lease != 0 && !step[1].state.row.found;
    return etcd__fail(run, lacks_lease ? &etcd_error_lease_not_found : &etcd_error_key_not_found);
}

static bool decide_step(struct etcd_run *run) {
    struct etcd_step *step = run->step;
    if (step->kind == ETCD_STEP_PUT) { return check_put(run); }
    if (step->kind == ETCD_STEP_LEASE) { return check_lease(run); }
    if (step->kind != ETCD_STEP_COMPARE && step->kind != ETCD_STEP_DELETE) { return true; }
    if (step->shape == ETCD_MANY_KEYS) {
        step->state.is_validated = step->kind == ETCD_STEP_COMPARE;
        scan_from(run, step->span.start);
        return false;
    }
    if (!read_input(run)) { return false; }
    if (step->kind == ETCD_STEP_COMPARE) {
        ASSERT(step->parent != NULL);
        step->parent->state.has_failed = !holds(step->request.compare, &step->cell->state.row);
    } else {
        step->state.writes = step->cell->state.row.found;
    }
    return true;
}

// --- Named revisions ---

static bool check_revision(struct etcd_run *run) {
    const int64_t revision = run->step->request.range->revision;
    if (revision > etcd_revision(run->snapshot)) {
        return etcd__fail(run, &etcd_error_future_revision);
    }
    if (!etcd__fetch(run, run->snapshot, input_at)) { return false; }
    const struct etcd_row *row = &run->step->cell->state.row;
    return revision >= etcd_op_compacted_by(&run->op, row, revision) ||
           etcd__fail(run, &etcd_error_compacted);
}

// History may have been collected, so it is read while the call can still fail.
static void read_history(struct etcd_run *run) {
    for (; run->step < run->end; run->step++) {
        const struct etcd_step *step = run->step;
        if (!step->state.is_active) { continue; }
        if (step->kind == ETCD_STEP_COMPACTED && !check_revision(run)) { return; }
        if (etcd__is_historical(step) && !etcd__list(run, etcd__shown_at(run, step), false)) {
            return;
        }
    }
    etcd__enter(run, run->may_write ? etcd__write : etcd__build_response);
}

void etcd__decide(struct etcd_run *run) {
    ASSERT(!run->is_blind);
    for (; run->step < run->end; run->step++) {
        struct etcd_step *step = run->step;
        const struct etcd_step *parent = step->parent;
        step->state.is_active = parent == NULL || (parent->state.is_active &&
                                                   parent->state.has_failed == step->is_in_failure);
        if (step->state.is_active && !decide_step(run)) { return; }
    }
    etcd__enter(run, read_history);
}
