// SPDX-License-Identifier: Apache-2.0
// Flattens a request into steps. The first walk validates and measures it, and the second fills a
// single allocation. Each nested Txn lowers the limit on operations, which bounds the recursion.
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

enum {
    NESTED_OPS_MAX = 1024,  // steps are compared in pairs
    WRITE_SIZE_MAX = 3 << 19,
};

static const struct etcd_error too_many_nested = {
    ETCD_CODE_INVALID_ARGUMENT,
    "lightcone: nested transactions can have at most 1024 operations and comparisons in total, "
    "or three times etcd.max_txn_ops"};

struct walk {
    uint32_t keyspace;
    struct etcd_run *run;  // NULL in the first walk
    uint8_t *keys;
    size_t keys_size;
    size_t step_count;
    size_t op_count;
    size_t ops_max;  // etcd.max_txn_ops
    struct etcd_step *parent;
    bool is_in_failure;
    bool may_write;
    bool has_serializable;
    bool has_linearizable;
};

bool etcd__contains(const struct etcd_step *step, struct slice key) {
    if (step->shape == ETCD_ONE_KEY) { return slice_equal(step->span.start, key); }
    return step->shape == ETCD_MANY_KEYS && slice_compare(step->span.start, key) <= 0 &&
           slice_compare(key, step->span.end) < 0;
}

bool etcd__overlaps(const struct etcd_step *a, const struct etcd_step *b) {
    return a->shape != ETCD_NO_KEYS && b->shape != ETCD_NO_KEYS &&
           (etcd__contains(a, b->span.start) || etcd__contains(b, a->span.start));
}

// --- Steps ---

// Returns NULL in the first walk.
static struct etcd_step *add_step(struct walk *walk, enum etcd_step_kind kind,
                                  const void *request) {
    walk->step_count++;
    if (walk->run == NULL) { return NULL; }
    struct etcd_step *step = walk->run->end++;
    step->kind = kind;
    step->request.any = request;
    step->parent = walk->parent;
    step->is_in_failure = walk->is_in_failure;
    step->cell = step;
    return step;
}

static uint8_t *key_room(struct walk *walk, size_t size) {
    walk->keys_size += size;
    return walk->run != NULL ? walk->keys + walk->keys_size - size : NULL;
}

// A read of history must not replace a row that the commit needs.
static bool can_share(const struct etcd_step *cell, const struct etcd_step *step) {
    return cell->shape == ETCD_ONE_KEY && slice_equal(cell->span.start, step->span.start) &&
           !etcd__is_historical(cell) && !etcd__is_historical(step);
}

static void set_key(const struct walk *walk, struct etcd_step *step, struct slice key) {
    step->shape = ETCD_ONE_KEY;
    step->span.start = key;
    step->cell = walk->run->steps;
    while (step->cell != step && !can_share(step->cell, step)) {
        step->cell++;
    }
}

static const struct etcd_error *set_keys(struct walk *walk, struct etcd_step *step,
                                         ProtobufCBinaryData key, ProtobufCBinaryData range_end) {
    if (key.len == 0) { return &etcd_error_empty_key; }
    uint8_t *start = key_room(walk, key.len + ETCD_BOUND_EXTRA);
    uint8_t *end = key_room(walk, range_end.len + ETCD_BOUND_EXTRA);
    if (step == NULL) { return NULL; }
    step->span.start = etcd_range_start(walk->keyspace, etcd_slice(key), start);
    if (range_end.len > 0) {
        const struct slice bound = etcd_range_end(walk->keyspace, etcd_slice(range_end), end);
        if (slice_compare(step->span.start, bound) < 0) {
            step->shape = ETCD_MANY_KEYS;
            step->span.end = bound;
        }
    } else if (etcd_key_is_visible(etcd_slice(key))) {
        set_key(walk, step, step->span.start);
    }
    return NULL;
}

// --- Operations ---

static const struct etcd_error *add_range(struct walk *walk, const Etcdpb__RangeRequest *range) {
    if ((unsigned)range->sort_order > ETCDPB__RANGE_REQUEST__SORT_ORDER__DESCEND ||
        (unsigned)range->sort_target > ETCDPB__RANGE_REQUEST__SORT_TARGET__VALUE) {
        return &etcd_error_invalid_sort;
    }
    *(range->serializable ? &walk->has_serializable : &walk->has_linearizable) = true;
    // A negative revision means the present, but a Txn still compares it with the compacted one.
    if (range->revision > 0 || (range->revision < 0 && walk->step_count > 0)) {
        struct etcd_step *step = add_step(walk, ETCD_STEP_COMPACTED, range);
        uint8_t *key = key_room(walk, ETCD_RESERVED_KEY_SIZE);
        if (step != NULL) {
            set_key(walk, step, etcd_reserved_key(walk->keyspace, ETCD_KEY_COMPACTED, key));
        }
    }
    return set_keys(walk, add_step(walk, ETCD_STEP_RANGE, range), range->key, range->range_end);
}

static const struct etcd_error *add_put(struct walk *walk, const Etcdpb__PutRequest *put) {
    const struct etcd_error *error =
        set_keys(walk, add_step(walk, ETCD_STEP_PUT, put), put->key, etcd_binary(SLICE_EMPTY));
    if (error != NULL) { return error; }
    if (put->ignore_value && put->value.len > 0) { return &etcd_error_value_provided; }
    if (put->ignore_lease && put->lease != 0) { return &etcd_error_lease_provided; }
    if (put->key.len > ETCD_KEY_SIZE_MAX) { return &etcd_error_key_too_long; }
    if (!etcd_key_is_visible(etcd_slice(put->key))) { return &etcd_error_key_reserved; }
    walk->may_write = true;
    if (put->lease == 0 && !put->ignore_lease) { return NULL; }
    struct etcd_step *step = add_step(walk, ETCD_STEP_LEASE, put);
    uint8_t *key = key_room(walk, ETCD_LEASE_KEY_SIZE);
    if (step == NULL) { return NULL; }
    set_key(walk, step, etcd_lease_key(walk->keyspace, ETCD_KEY_LEASE, put->lease, key));
    if (put->ignore_lease) { step->cell = step; }  // its key is rewritten once the lease is known
    return NULL;
}

static const struct etcd_error *add_delete(struct walk *walk,
                                           const Etcdpb__DeleteRangeRequest *erase) {
    walk->may_write = true;
    return set_keys(walk, add_step(walk, ETCD_STEP_DELETE, erase), erase->key, erase->range_end);
}

static const struct etcd_error *add_leaf(struct walk *walk, const Etcdpb__RequestOp *op) {
    if (op->request_case == ETCDPB__REQUEST_OP__REQUEST_REQUEST_RANGE) {
        return add_range(walk, op->request_range);
    }
    if (op->request_case == ETCDPB__REQUEST_OP__REQUEST_REQUEST_PUT) {
        return add_put(walk, op->request_put);
    }
    if (op->request_case == ETCDPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE) {
        return add_delete(walk, op->request_delete_range);
    }
    return &etcd_error_key_not_found;
}

static const struct etcd_error *add_txn(struct walk *walk, const Etcdpb__TxnRequest *txn,
                                        size_t ops_max) {
    const size_t widest = max_u64(txn->n_compare, max_u64(txn->n_success, txn->n_failure));
    if (widest > ops_max) { return &etcd_error_too_many_ops; }
    walk->op_count += txn->n_compare + txn->n_success + txn->n_failure;
    if (walk->op_count > max_u64(NESTED_OPS_MAX, 3 * walk->ops_max)) { return &too_many_nested; }
    if (walk->step_count > 0) { walk->has_linearizable = true; }
    struct etcd_step *step = add_step(walk, ETCD_STEP_TXN, txn);
    const struct etcd_error *error = NULL;
    walk->parent = step;
    walk->is_in_failure = false;
    for (size_t i = 0; error == NULL && i < txn->n_compare; i++) {
        const Etcdpb__Compare *compare = txn->compare[i];
        error = set_keys(walk, add_step(walk, ETCD_STEP_COMPARE, compare), compare->key,
                         compare->range_end);
    }
    for (size_t i = 0; error == NULL && i < txn->n_success + txn->n_failure; i++) {
        walk->parent = step;
        walk->is_in_failure = i >= txn->n_success;
        const Etcdpb__RequestOp *op =
            walk->is_in_failure ? txn->failure[i - txn->n_success] : txn->success[i];
        error = op->request_case == ETCDPB__REQUEST_OP__REQUEST_REQUEST_TXN
                    ? add_txn(walk, op->request_txn, ops_max - widest)
                    : add_leaf(walk, op);
    }
    if (step != NULL) { step->after = walk->run->end; }
    return error;
}

static const struct etcd_error *add_request(struct walk *walk, enum etcd_step_kind kind,
                                            const void *request) {
    if (kind == ETCD_STEP_RANGE) { return add_range(walk, request); }
    if (kind == ETCD_STEP_PUT) { return add_put(walk, request); }
    if (kind == ETCD_STEP_DELETE) { return add_delete(walk, request); }
    return add_txn(walk, request, walk->ops_max);
}

// --- Checks of the whole plan ---

static bool is_write(const struct etcd_step *step) {
    return step->kind == ETCD_STEP_PUT || step->kind == ETCD_STEP_DELETE;
}

static bool is_written_again(const struct etcd_run *run, const struct etcd_step *step) {
    const struct etcd_step *later = step + 1;
    while (later < run->end) {
        // The failure branch of an enclosing Txn begins here, and never runs together with `step`.
        const struct etcd_step *previous = later - 1;
        if (later->is_in_failure && later->parent < step) {
            while (previous->parent != later->parent) {
                previous = previous->parent;
            }
            if (!previous->is_in_failure) {
                later = later->parent->after;
                continue;
            }
        }
        const bool has_put = step->kind == ETCD_STEP_PUT || later->kind == ETCD_STEP_PUT;
        if (has_put && is_write(later) && etcd__overlaps(step, later)) { return true; }
        later++;
    }
    return false;
}

bool etcd__permits(const struct etcd_caller *caller, enum etcd_access access,
                   struct command_span span) {
    return caller->permits == NULL || caller->permits(caller->ctx, access, span.start, span.end);
}

static bool is_permitted(const struct etcd_caller *caller, const struct etcd_step *step) {
    const bool returns_old = (step->kind == ETCD_STEP_PUT && step->request.put->prev_kv) ||
                             (step->kind == ETCD_STEP_DELETE && step->request.erase->prev_kv);
    const bool reads =
        returns_old || step->kind == ETCD_STEP_RANGE || step->kind == ETCD_STEP_COMPARE;
    return (!reads || etcd__permits(caller, ETCD_READ, step->span)) &&
           (!is_write(step) || etcd__permits(caller, ETCD_WRITE, step->span));
}

static const struct etcd_error *check_steps(const struct etcd_run *run) {
    for (const struct etcd_step *step = run->steps; step < run->end; step++) {
        if (is_write(step) && is_written_again(run, step)) { return &etcd_error_duplicate_key; }
        if (!is_permitted(&run->call->caller, step)) { return &etcd_error_permission_denied; }
    }
    return NULL;
}

const struct etcd_error *etcd__plan(struct etcd *etcd, struct etcd_call *call,
                                    enum etcd_step_kind kind, struct etcd_run **out_run) {
    struct walk walk = {.keyspace = call->caller.keyspace, .ops_max = etcd->config.txn_ops_max};
    const struct etcd_error *error = add_request(&walk, kind, call->request);
    if (error != NULL) { return error; }
    if (walk.may_write && protobuf_c_message_get_packed_size(call->request) > WRITE_SIZE_MAX) {
        return &etcd_error_too_large;
    }
    const size_t count = walk.step_count;
    const size_t size = sizeof(struct etcd_run) +
                        count * (sizeof(struct etcd_step) + sizeof(void *)) + walk.keys_size;
    if (!fair_pool_admits(&etcd->memory, call->caller.owner, size)) {
        return &etcd_error_too_many_requests;
    }

    struct etcd_run *run = mem_alloc(size);
    run->call = call;
    run->size = size;
    run->end = run->steps;
    run->responses = (Etcdpb__ResponseOp **)(void *)(run->steps + count);
    run->may_write = walk.may_write;
    run->is_serializable = walk.has_serializable && !walk.has_linearizable && !walk.may_write;
    walk = (struct walk){.keyspace = walk.keyspace,
                         .ops_max = walk.ops_max,
                         .run = run,
                         .keys = (uint8_t *)(run->responses + count)};
    error = add_request(&walk, kind, call->request);
    ASSERT(error == NULL && walk.step_count == count);
    error = check_steps(run);
    if (error != NULL) {
        mem_free(run);
        return error;
    }
    *out_run = run;
    return NULL;
}
