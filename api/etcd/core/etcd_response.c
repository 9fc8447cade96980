// SPDX-License-Identifier: Apache-2.0
// Ranges and previous values are read after the commit, so they cause no conflicts. A step sees
// the keys that earlier steps wrote as of the commit, and all others as of just before it.
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/assert.h"

static bool is_written_by(const struct etcd_step *step, const struct etcd_step *first,
                          const struct etcd_step *end) {
    for (const struct etcd_step *other = first; other < end; other++) {
        if (other->state.writes && etcd__overlaps(other, step)) { return true; }
    }
    return false;
}

static bool is_mixed(const struct etcd_run *run, const struct etcd_step *step) {
    return step->shape == ETCD_MANY_KEYS && is_written_by(step, run->steps, step) &&
           is_written_by(step, step, run->end);
}

struct hlc_ts etcd__shown_at(const struct etcd_run *run, const struct etcd_step *step) {
    if (!step->state.is_active) { return HLC_ZERO; }
    if (etcd__is_historical(step)) {
        // The latest timestamp of that revision, since a floor may be where the history begins.
        const int64_t revision = step->request.range->revision;
        if (revision >= etcd_revision(run->snapshot)) { return run->snapshot; }
        return etcd_snapshot(revision);
    }
    const bool shows_keys = step->kind == ETCD_STEP_RANGE ||
                            (step->kind == ETCD_STEP_DELETE && step->state.writes) ||
                            (step->kind == ETCD_STEP_PUT && step->request.put->prev_kv);
    if (!shows_keys || run->phase != etcd__build_response) { return HLC_ZERO; }
    if (run->commit.v == 0) { return run->snapshot; }
    return is_written_by(step, run->steps, step) && !is_mixed(run, step) ? run->commit
                                                                         : etcd__before_commit(run);
}

void etcd__build_response(struct etcd_run *run) {
    for (; run->step < run->end; run->step++) {
        if (etcd__is_historical(run->step)) { continue; }
        const struct hlc_ts at = etcd__shown_at(run, run->step);
        if (at.v != 0 && !etcd__list(run, at, is_mixed(run, run->step))) { return; }
    }
    etcd__respond(run);
}

// --- Messages ---

static void set_response(struct etcd_step *step) {
    const struct etcd_items *found = &step->state.found;
    Etcdpb__ResponseOp *wrapper = &step->wrapper;
    etcdpb__response_op__init(wrapper);
    if (step->kind == ETCD_STEP_RANGE) {
        Etcdpb__RangeResponse *range = &step->response.range;
        etcdpb__range_response__init(range);
        range->header = &step->header;
        range->kvs = found->items;
        range->n_kvs = found->count;
        range->more = found->more;
        range->count = (int64_t)found->total;
        wrapper->response_case = ETCDPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE;
        wrapper->response_range = range;
    } else if (step->kind == ETCD_STEP_PUT) {
        Etcdpb__PutResponse *put = &step->response.put;
        etcdpb__put_response__init(put);
        put->header = &step->header;
        put->prev_kv = found->count > 0 ? found->items[0] : NULL;
        wrapper->response_case = ETCDPB__RESPONSE_OP__RESPONSE_RESPONSE_PUT;
        wrapper->response_put = put;
    } else if (step->kind == ETCD_STEP_DELETE) {
        Etcdpb__DeleteRangeResponse *erase = &step->response.erase;
        etcdpb__delete_range_response__init(erase);
        erase->header = &step->header;
        erase->prev_kvs = found->items;
        erase->n_prev_kvs = found->count;
        erase->deleted = (int64_t)found->total;
        wrapper->response_case = ETCDPB__RESPONSE_OP__RESPONSE_RESPONSE_DELETE_RANGE;
        wrapper->response_delete_range = erase;
    } else {
        Etcdpb__TxnResponse *txn = &step->response.txn;
        etcdpb__txn_response__init(txn);
        txn->header = &step->header;
        txn->succeeded = !step->state.has_failed;
        wrapper->response_case = ETCDPB__RESPONSE_OP__RESPONSE_RESPONSE_TXN;
        wrapper->response_txn = txn;
    }
}

// Operations before the first change report the revision before the commit, and a nested Txn none.
void etcd__respond(struct etcd_run *run) {
    const bool has_committed = run->commit.v != 0;
    const int64_t last = etcd_revision(has_committed ? run->commit : run->snapshot);
    int64_t revision = has_committed ? last - 1 : last;
    Etcdpb__ResponseOp **slots = run->responses;
    for (struct etcd_step *step = run->steps; step < run->end; step++) {
        if (!step->state.is_active || step->kind >= ETCD_STEP_COMPARE) { continue; }
        if (step->kind == ETCD_STEP_PUT || (step->state.writes && step->state.found.total > 0)) {
            revision = last;
        }
        set_response(step);
        etcdpb__response_header__init(&step->header);
        if (step->kind == ETCD_STEP_TXN) {
            step->response.txn.responses = slots;
            slots += step->state.has_failed ? step->request.txn->n_failure
                                            : step->request.txn->n_success;
        } else {
            step->header.revision = revision;
        }
        if (step->parent == NULL) {
            step->header.revision = last;
        } else {
            Etcdpb__TxnResponse *parent = &step->parent->response.txn;
            parent->responses[parent->n_responses++] = &step->wrapper;
        }
    }
    ASSERT(slots - run->responses < run->end - run->steps);
    etcd__succeed(run);
}
