// SPDX-License-Identifier: Apache-2.0
// Builds and sends the commit. A blind attempt has read nothing: it assumes that the comparisons
// hold and the leases exist, and commits that as conditions. Other attempts commit their reads.
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/mem.h"

#include <stdlib.h>

enum { MUTATIONS_PER_STEP = 2, CONDITIONS_PER_STEP = 2 };

#define DELETE_REMEDY                                                                          \
    ", so nothing was changed; delete smaller ranges, or use `lightcone kv delete --prefix`, " \
    "which is not atomic"

static const struct etcd_error delete_too_large = {
    ETCD_CODE_RESOURCE_EXHAUSTED, "lightcone: one revision can delete at most 25,000 keys or 16 "
                                  "MiB of keys in each shard" DELETE_REMEDY};
static const struct etcd_error delete_needs_upgrade = {
    ETCD_CODE_RESOURCE_EXHAUSTED,
    "lightcone: until `lightcone cluster upgrade`, one revision can delete at most 10,000 keys in "
    "each shard" DELETE_REMEDY};
static const struct etcd_error delete_too_wide = {
    ETCD_CODE_RESOURCE_EXHAUSTED,
    "lightcone: one revision can delete a range of at most 256 shards" DELETE_REMEDY};

struct draft {
    struct command_commit commit;
    struct command_span *reads;
    struct command_condition *conditions;
    struct command_mutation *mutations;
    uint8_t *keys;  // room for index keys
};

// --- Blind attempts ---

// Whether it says that a key is absent, or has a given mod_revision.
static bool is_condition(const struct etcd_step *step) {
    const Etcdpb__Compare *compare = step->request.compare;
    const unsigned target = (unsigned)compare->target;
    return step->shape == ETCD_ONE_KEY &&
           compare->result == ETCDPB__COMPARE__COMPARE_RESULT__EQUAL &&
           target <= ETCDPB__COMPARE__COMPARE_TARGET__MOD &&
           compare->target_union_case == ETCDPB__COMPARE__TARGET_UNION_VERSION + target &&
           (compare->version == 0 ||
            (target == ETCDPB__COMPARE__COMPARE_TARGET__MOD && compare->mod_revision > 0));
}

bool etcd__can_write_blindly(const struct etcd_run *run) {
    bool has_put = false;
    for (const struct etcd_step *step = run->steps; step < run->end && !step->is_in_failure;
         step++) {
        if (step->kind == ETCD_STEP_PUT) {
            if (step->request.put->ignore_value || step->request.put->ignore_lease) {
                return false;
            }
            has_put = true;
        } else if (step->kind == ETCD_STEP_DELETE || step->kind == ETCD_STEP_COMPACTED ||
                   (step->kind == ETCD_STEP_TXN && step->parent != NULL) ||
                   (step->kind == ETCD_STEP_COMPARE && !is_condition(step))) {
            return false;
        }
    }
    return has_put;
}

static void add_condition(struct draft *draft, enum command_condition_kind kind, struct slice key,
                          struct hlc_ts ts) {
    draft->conditions[draft->commit.condition_count++] =
        (struct command_condition){.kind = kind, .key = key, .ts = ts};
}

static void add_assumptions(struct draft *draft, const struct etcd_step *step) {
    const struct slice key = step->span.start;
    if (step->kind == ETCD_STEP_LEASE) { add_condition(draft, COMMAND_EXISTS, key, HLC_ZERO); }
    if (step->kind != ETCD_STEP_COMPARE) { return; }
    const int64_t revision = step->request.compare->mod_revision;
    if (revision == 0) {
        add_condition(draft, COMMAND_ABSENT, key, HLC_ZERO);
        return;
    }
    add_condition(draft, COMMAND_VERSION_EQUALS, key, etcd_timestamp(revision));
    // A deletion has a timestamp too.
    add_condition(draft, COMMAND_EXISTS, key, HLC_ZERO);
}

// --- Mutations ---

static void add_mutation(struct draft *draft, struct command_mutation mutation) {
    draft->mutations[draft->commit.mutation_count++] = mutation;
}

static void add_index_row(struct draft *draft, enum command_mutation_kind kind, struct slice key,
                          int64_t lease) {
    if (lease == 0) { return; }
    const struct slice index =
        etcd_index_key(shard_keyspace_of(key), lease, shard_user_key(key), draft->keys);
    draft->keys += index.size;
    add_mutation(draft, (struct command_mutation){.kind = kind, .key = index});
}

// Returns the key's lease before the commit, or 0 if that is unknown. The keeper prunes the index
// rows that are left behind.
static int64_t known_lease(const struct etcd_step *step) {
    return step->cell->state.is_validated ? step->cell->state.row.lease : 0;
}

static void add_put(struct draft *draft, const struct etcd_step *step) {
    const Etcdpb__PutRequest *put = step->request.put;
    const struct slice key = step->span.start;
    const struct slice value =
        put->ignore_value ? step->cell->state.row.value : etcd_slice(put->value);
    const int64_t lease = put->ignore_lease ? known_lease(step) : put->lease;
    add_mutation(draft, (struct command_mutation){
                            .kind = COMMAND_PUT, .key = key, .value = value, .meta.lease = lease});
    add_index_row(draft, COMMAND_PUT, key, lease);
    if (known_lease(step) != lease) {
        add_index_row(draft, COMMAND_DELETE, key, known_lease(step));
    }
}

// The mutations of a commit must be disjoint, but deletions of a Txn may overlap.
static void add_delete(struct draft *draft, const struct etcd_run *run,
                       const struct etcd_step *step) {
    const struct slice key = step->span.start;
    for (const struct etcd_step *other = run->steps; other < run->end; other++) {
        const bool has_priority = other->shape == ETCD_MANY_KEYS || other < step;
        if (other->state.writes && has_priority && etcd__contains(other, key)) { return; }
    }
    add_mutation(draft, (struct command_mutation){.kind = COMMAND_DELETE, .key = key});
    add_index_row(draft, COMMAND_DELETE, key, known_lease(step));
}

static int compare_mutations(const void *left, const void *right) {
    const struct command_mutation *a = left;
    const struct command_mutation *b = right;
    return slice_compare(a->key, b->key);
}

// A range is deleted without validation, so that writers cannot starve the call. One that was empty
// at the snapshot may have keys by now.
static void add_range_deletes(struct draft *draft, struct etcd_run *run) {
    struct command_mutation *ranges = draft->mutations;
    uint32_t count = 0;
    ASSERT(draft->commit.mutation_count == 0);
    for (struct etcd_step *step = run->steps; step < run->end; step++) {
        if (!step->state.is_active || step->kind != ETCD_STEP_DELETE ||
            step->shape != ETCD_MANY_KEYS) {
            continue;
        }
        step->state.writes = true;
        ranges[count++] = (struct command_mutation){
            .kind = COMMAND_DELETE_RANGE, .key = step->span.start, .value = step->span.end};
    }
    if (count == 0) { return; }
    qsort(ranges, count, sizeof(*ranges), compare_mutations);
    draft->commit.mutation_count = 1;
    for (uint32_t i = 1; i < count; i++) {
        struct command_mutation *last = &ranges[draft->commit.mutation_count - 1];
        if (slice_compare(ranges[i].key, last->value) > 0) {
            add_mutation(draft, ranges[i]);
        } else if (slice_compare(ranges[i].value, last->value) > 0) {
            last->value = ranges[i].value;
        }
    }
}

// --- The commit ---

static bool deletes_range(const struct etcd_run *run) {
    for (const struct etcd_step *step = run->steps; step < run->end; step++) {
        if (step->state.writes && step->shape == ETCD_MANY_KEYS) { return true; }
    }
    return false;
}

static void on_committed(struct etcd_op *op) {
    struct etcd_run *run = op->ctx;
    if (op->status == STATUS_CONDITION_FAILED) {
        // That outcome is final for its id. Its timestamp is published, and above the floor.
        run->is_blind = false;
        run->txn = (struct txn_id){0};
        op->status = STATUS_OK;
        etcd__on_snapshot(op);
    } else if (op->status == STATUS_ABORTED_RETRY) {
        etcd__retry(run);
    } else if (op->status == STATUS_INVALID_ARGUMENT && run->steps[0].shape == ETCD_MANY_KEYS) {
        (void)etcd__fail(run, &delete_too_wide);
    } else if (op->status == STATUS_RESOURCE_EXHAUSTED && deletes_range(run)) {
        const bool is_upgraded =
            env_has_version(op->etcd->config.env, CLUSTER_VERSION_LARGE_DELETES);
        (void)etcd__fail(run, is_upgraded ? &delete_too_large : &delete_needs_upgrade);
    } else if (etcd__check(run)) {
        run->commit = op->ts;
        op->is_required = true;
        etcd__drop_claims(run);
        for (struct etcd_step *step = run->steps; step < run->end; step++) {
            if (step->state.is_validated) { step->state.row_at = etcd__before_commit(run); }
        }
        etcd__enter(run, etcd__build_response);
    }
}

static void fill(struct draft *draft, struct etcd_run *run) {
    add_range_deletes(draft, run);
    for (const struct etcd_step *step = run->steps; step < run->end; step++) {
        if (step->state.is_validated) {
            draft->reads[draft->commit.read_count++] = step->span;
            draft->commit.snapshot = run->snapshot;
        }
        if (run->is_blind && step->state.is_active) { add_assumptions(draft, step); }
        if (!step->state.writes || step->shape != ETCD_ONE_KEY) { continue; }
        if (step->kind == ETCD_STEP_PUT) {
            add_put(draft, step);
        } else {
            add_delete(draft, run, step);
        }
    }
}

static void commit(struct etcd_run *run, size_t keys_size) {
    const size_t count = (size_t)(run->end - run->steps);
    const size_t step_size = sizeof(struct command_span) +
                             CONDITIONS_PER_STEP * sizeof(struct command_condition) +
                             MUTATIONS_PER_STEP * sizeof(struct command_mutation);
    if (txn_id_is_zero(run->txn)) { run->txn = etcd_txn_id(run->op.etcd); }
    struct draft draft = {.reads = mem_realloc(NULL, count * step_size + keys_size)};
    draft.conditions = (struct command_condition *)(draft.reads + count);
    draft.mutations = (struct command_mutation *)(draft.conditions + CONDITIONS_PER_STEP * count);
    draft.keys = (uint8_t *)(draft.mutations + MUTATIONS_PER_STEP * count);
    draft.commit = (struct command_commit){.txn = run->txn,
                                           .reads = draft.reads,
                                           .conditions = draft.conditions,
                                           .mutations = draft.mutations};
    fill(&draft, run);
    ASSERT(draft.commit.mutation_count <= MUTATIONS_PER_STEP * count);
    etcd_op_commit(&run->op, &draft.commit, on_committed);
    mem_free(draft.reads);
}

void etcd__write(struct etcd_run *run) {
    for (struct etcd_step *step = run->steps;
         run->is_blind && step < run->end && !step->is_in_failure; step++) {
        step->state.is_active = true;
        step->state.writes = step->kind == ETCD_STEP_PUT;
    }
    size_t keys_size = 0;  // for the index rows of the old and the new lease
    for (const struct etcd_step *step = run->steps; step < run->end; step++) {
        if (step->state.writes) { keys_size += 2 * (ETCD_LEASE_KEY_SIZE + step->span.start.size); }
    }
    if (keys_size > 0) {
        commit(run, keys_size);
    } else {
        etcd__enter(run, etcd__build_response);
    }
}
