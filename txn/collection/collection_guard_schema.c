// SPDX-License-Identifier: Apache-2.0
// Raw writes to schema keys, by which the clients of release 0.5 create and drop indexes.
#include "txn/collection/collection_guard.h"

enum { PAGE_ROWS = 100 };

bool collection__is_careful_put(const struct collection_plan *plan,
                                const struct command_mutation *mutation) {
    const struct command_commit *commit = &plan->commit;
    if (mutation->kind != COMMAND_PUT || mutation->expiry.kind != COMMAND_EXPIRES_NEVER) {
        return false;
    }
    (void)collection__is_tired(plan->op, commit->read_count + commit->condition_count);
    for (uint32_t i = 0; i < commit->read_count; i++) {
        const int order = slice_compare(commit->reads[i].start, mutation->key);
        if (order == 0 || (order < 0 && slice_compare(mutation->key, commit->reads[i].end) < 0)) {
            return true;
        }
    }
    for (uint32_t i = 0; i < commit->condition_count; i++) {
        if (slice_equal(commit->conditions[i].key, mutation->key)) { return true; }
    }
    return false;
}

// --- Steps

static void need_cutoff(struct collection_plan *plan, struct slice root) {
    struct collection_raw_change *change = &((struct collection_guarding *)plan->op->state)->change;
    if (change->first_root.size == 0 || slice_compare(root, change->first_root) < 0) {
        change->first_root = root;
    }
    if (slice_compare(root, change->last_root) > 0) { change->last_root = root; }
}

// ID 0 stands for all indexes.
static void need_empty(struct collection_plan *plan, struct slice root, uint64_t index_id) {
    struct collection_op *op = plan->op;
    struct buf *key = &op->service->key;
    buf_reset(key);
    enum status st = collection_key_index(key, root, index_id);
    if (st == STATUS_OK) { st = collection_key_end(key); }
    ASSERT(st == STATUS_OK);
    if (plan->ranges == NULL) {
        plan->ranges = collection__alloc(op, plan->commit.mutation_count * sizeof(plan->ranges[0]));
    }
    const struct slice end = collection__copy(op, buf_slice(key));
    plan->ranges[plan->range_count++] =
        (struct command_span){slice_make(end.data, end.size - 1), end};
}

static bool refuse_change(struct collection_plan *plan, const struct collection_scope *scope) {
    return collection__refuse_raw(plan, scope, NULL,
                                  "this key holds the definitions of its indexes; change them "
                                  "with create_index and drop_index");
}

static bool is_within(struct command_span range, struct slice key) {
    return slice_compare(range.start, key) <= 0 && slice_compare(key, range.end) < 0;
}

static bool is_in_deleted_range(const struct collection_plan *plan, struct slice key) {
    for (uint32_t i = 0; i < plan->commit.mutation_count; i++) {
        const struct command_mutation *mutation = &plan->commit.mutations[i];
        if (mutation->kind == COMMAND_DELETE_RANGE &&
            is_within((struct command_span){mutation->key, mutation->value}, key)) {
            return true;
        }
    }
    return false;
}

// An interrupted drop by IndexChange has a position, which the client may not have seen.
static void delete_positions(struct collection_plan *plan, const struct collection_schema *before,
                             const struct collection_schema *after) {
    struct buf *key = &plan->op->service->key;
    for (uint32_t i = 0; i < before->dropped_count; i++) {
        buf_reset(key);
        if (!collection_schema_is_dropped(after, before->dropped[i]) &&
            collection_key_index(key, before->root, before->dropped[i]) == STATUS_OK &&
            !is_in_deleted_range(plan, buf_slice(key))) {
            collection__set(collection__cell(plan, buf_slice(key)), (struct collection_holding){0});
        }
    }
}

static bool check_step(struct collection_plan *plan, struct collection_scope *scope,
                       const struct command_mutation *mutation) {
    struct collection_schema *before = scope->content.schema != NULL
                                           ? collection_schema_ref(scope->content.schema)
                                           : collection_schema_empty(scope->root);
    struct collection_step step;
    const enum status st = collection_schema_check_step(before, mutation->value, &step, NULL);
    collection_schema_unref(before);
    if (st != STATUS_OK) { return refuse_change(plan, scope); }
    collection__set(
        collection__cell(plan, scope->key),
        (struct collection_holding){true, .value = collection__copy(plan->op, step.after->text)});
    if (step.kind == COLLECTION_STEP_FORGET) {
        delete_positions(plan, scope->content.schema, step.after);
    }
    collection_schema_unref(step.after);
    if (step.kind == COLLECTION_STEP_ADD) { need_empty(plan, scope->root, step.index_id); }
    if (step.kind == COLLECTION_STEP_ADD || step.kind == COLLECTION_STEP_DROP) {
        need_cutoff(plan, scope->root);
    }
    return step.kind != COLLECTION_STEP_COMPLETE ||
           collection__check_backfill(plan, scope, step.index_id, NULL);
}

static bool writes_a_schema(struct collection_plan *plan, const struct collection_scope *scope,
                            const struct command_mutation *mutation) {
    struct command_merge merge;
    struct collection_schema *schema = NULL;
    const struct slice text = command_merge_of(mutation, &merge) ? merge.element : mutation->value;
    (void)collection__is_tired(plan->op, text.size);
    if (collection_schema_parse(scope->root, text, &schema) != STATUS_OK) { return false; }
    collection_schema_unref(schema);
    return true;
}

bool collection__check_schema(struct collection_plan *plan, struct collection_scope *scope,
                              const struct command_mutation *mutation) {
    scope->must_check = true;
    if (!collection__has_indexes(scope) && !collection__has_dropped(scope) &&
        !writes_a_schema(plan, scope, mutation)) {
        return true;
    }
    if (scope->cell == NULL) {
        // The earlier phases have used the cached schema, so this pass must be repeated.
        (void)collection__read_scope(plan, scope);
        return true;
    }
    if (!scope->is_known) { return true; }
    if (mutation->kind == COMMAND_DELETE) {
        need_empty(plan, scope->root, 0);
        need_cutoff(plan, scope->root);
        return true;
    }
    return collection__is_careful_put(plan, mutation) ? check_step(plan, scope, mutation)
                                                      : refuse_change(plan, scope);
}

// --- Ranges that must be empty

static void refuse_range(struct collection_plan *plan, struct slice key) {
    const struct collection_scope *scope =
        collection__scope(plan, collection_key_classify(key).root);
    const bool is_delete = !collection__cell(plan, scope->key)->written.is_found;
    plan->key = scope->key;  // the client may not be allowed to read the other key
    (void)collection__refuse_raw(plan, scope, NULL,
                                 is_delete ? "its schema cannot be deleted while index entries "
                                             "remain; drop its indexes first"
                                           : "other keys already use the range of the new index; "
                                             "delete them first");
    collection__plan_reject(plan);
}

// Returns a key of the range that the commit adds, or nothing.
static struct slice find_added(const struct collection_plan *plan, struct command_span range) {
    for (uint32_t i = 0; i < plan->commit.mutation_count; i++) {
        const struct command_mutation *mutation = &plan->commit.mutations[i];
        if ((mutation->kind == COMMAND_PUT || mutation->kind == COMMAND_MERGE) &&
            is_within(range, mutation->key)) {
            return mutation->key;
        }
    }
    for (const struct collection_cell *cell = plan->cells; cell != NULL; cell = cell->hh.next) {
        if (cell->is_written && cell->written.is_found && is_within(range, cell->key)) {
            return cell->key;
        }
    }
    return SLICE_EMPTY;
}

static bool is_deleted(const struct collection_plan *plan, struct slice key) {
    const struct collection_cell *cell = collection__find_cell(plan, key);
    if (cell == NULL) { return false; }
    return cell->is_written ? !cell->written.is_found
                            : cell->requested != NULL && cell->requested->kind == COMMAND_DELETE;
}

static void scan_range(struct collection_op *op, struct slice start);

static void on_page(struct collection_op *op) {
    struct collection_guarding *self = op->state;
    if (op->failure != STATUS_OK) {
        collection__fail(op, op->failure, "the snapshot is older than the retention period");
        return;
    }
    for (uint32_t i = 0; i < op->row_count; i++) {
        if (!is_deleted(&self->plan, op->rows[i].key)) {
            refuse_range(&self->plan, op->rows[i].key);
            return;
        }
    }
    if (op->resume.size > 0) {
        scan_range(op, op->resume);
        return;
    }
    self->change.checked_count++;
    collection__yield(op, collection__submit_change);
}

static void scan_range(struct collection_op *op, struct slice start) {
    const struct collection_guarding *self = op->state;
    const struct collection_scan scan = {start, self->plan.ranges[self->change.checked_count].end,
                                         PAGE_ROWS, .is_keys_only = true};
    collection__scan(op, &scan, on_page);
}

// --- Submitting

static void on_raised(struct collection_op *op) {
    struct collection_plan *plan = op->state;
    plan->commit_before = collection__run_of(op)->cutoff;
    collection__submit(op);
}

void collection__submit_change(struct collection_op *op) {
    struct collection_guarding *self = op->state;
    struct collection_plan *plan = &self->plan;
    const struct collection_raw_change *change = &self->change;
    if (change->needs_list) {
        collection__list_passed(op);
    } else if (change->checked_count < plan->range_count) {
        const struct command_span range = plan->ranges[change->checked_count];
        const struct slice added = find_added(plan, range);
        (void)collection__is_tired(op, plan->commit.mutation_count + HASH_COUNT(plan->cells));
        if (added.size > 0) {
            refuse_range(plan, added);
        } else {
            scan_range(op, range.start);
        }
    } else if (change->first_root.size > 0) {
        collection__raise_cutoffs(op, change->first_root, change->last_root, on_raised);
    } else {
        collection__submit(op);
    }
}
