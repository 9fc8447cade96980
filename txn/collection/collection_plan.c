// SPDX-License-Identifier: Apache-2.0
// A pass goes on after an item that lacks a key, so that one read serves all items. A request thus
// needs a read per level of dependency: documents, then unique entries, then their holders.
#include "txn/collection/collection_plan.h"

#include <inttypes.h>

enum {
    CELLS_MAX = 4 * COMMAND_OPS_MAX,  // no commit that fits can need more
    CELL_WORK = 64,
};

// --- Cells

struct collection_cell *collection__find_cell(const struct collection_plan *self,
                                              struct slice key) {
    struct collection_cell *cell = NULL;
    HASH_FIND(hh, self->cells, key.data, key.size, cell);
    return cell;
}

struct collection_cell *collection__cell(struct collection_plan *self, struct slice key) {
    struct collection_cell *cell = collection__find_cell(self, key);
    (void)collection__is_tired(self->op, CELL_WORK);
    if (cell != NULL) { return cell; }
    cell = collection__alloc(self->op, sizeof(*cell));
    cell->key = collection__copy(self->op, key);
    HASH_ADD_KEYPTR(hh, self->cells, cell->key.data, key.size, cell);
    return cell;
}

const struct collection_holding *collection__stored(struct collection_plan *self,
                                                    struct collection_cell *cell,
                                                    const struct collection_holding *guess) {
    if (cell->knowledge == COLLECTION_UNKNOWN) {
        if (self->guesses && (guess != NULL || cell->is_required_absent)) {
            cell->knowledge = COLLECTION_GUESSED;
            cell->stored = cell->is_required_absent ? (struct collection_holding){0} : *guess;
        } else {
            cell->knowledge = COLLECTION_WANTED;
            self->wanted_count++;
        }
    }
    cell->is_used = true;
    self->is_tentative |= cell->knowledge == COLLECTION_GUESSED;
    return cell->knowledge == COLLECTION_WANTED ? NULL : &cell->stored;
}

const struct collection_holding *collection__current(struct collection_plan *self,
                                                     struct collection_cell *cell,
                                                     const struct collection_holding *guess) {
    return cell->is_written ? &cell->written : collection__stored(self, cell, guess);
}

void collection__set(struct collection_cell *cell, struct collection_holding holding) {
    cell->is_written = true;
    cell->written = holding;
}

struct command_mutation collection__mutation_of(const struct collection_cell *cell) {
    if (!cell->written.is_found) {
        return (struct command_mutation){COMMAND_DELETE, .key = cell->key};
    }
    return (struct command_mutation){COMMAND_PUT, cell->key, cell->written.value,
                                     .expiry = cell->written.expiry};
}

// --- Scopes

bool collection__read_scope(struct collection_plan *self, struct collection_scope *scope) {
    if (scope->cell == NULL) {
        collection_schema_unref(scope->content.schema);
        scope->content = (struct collection_content){0};
        scope->trusted_at = HLC_ZERO;
        scope->is_known = false;
        scope->cell = collection__cell(self, scope->key);
    }
    scope->cell->is_required_absent = false;
    const struct collection_holding *stored = collection__stored(self, scope->cell, NULL);
    if (stored != NULL && !scope->is_known) {
        const struct command_row row = {stored->is_found, .value = stored->value,
                                        .version = stored->version};
        scope->content =
            collection__cache_put(&self->op->service->cache, scope->root, &row, self->op->snapshot);
        scope->is_known = true;
    }
    return scope->is_known;
}

// Without a cached entry, a raw commit guesses that the name is not a collection's.
static struct collection_scope *add_scope(struct collection_plan *self, struct slice root) {
    struct collection_op *op = self->op;
    const struct collection_cached *cached = collection__cache_find(&op->service->cache, root);
    struct collection_scope *scope = collection__alloc(op, sizeof(*scope));
    scope->key = collection__key(op, root, collection_key_schema);
    scope->root = slice_make(scope->key.data, root.size);
    scope->is_known = self->original != NULL || (cached != NULL && cached->seen_at.v != 0);
    if (cached != NULL) {
        scope->content = cached->content;
        scope->trusted_at = collection__cache_trust(cached, collection__now_ns(op));
        if (scope->content.schema != NULL) { collection_schema_ref(scope->content.schema); }
    }
    HASH_ADD_KEYPTR(hh, self->scopes, scope->root.data, root.size, scope);
    return scope;
}

struct collection_scope *collection__scope(struct collection_plan *self, struct slice root) {
    struct collection_scope *scope = NULL;
    HASH_FIND(hh, self->scopes, root.data, root.size, scope);
    if (scope == NULL) { scope = add_scope(self, root); }
    if (self->reads_schemas || scope->cell != NULL || !scope->is_known) {
        (void)collection__read_scope(self, scope);
    } else {
        self->is_tentative = true;
    }
    return scope;
}

// --- Passes

bool collection__plan_exceed(struct collection_plan *self, uint64_t limit, const char *unit) {
    self->status = collection_reject(
        &self->why, "TOO_MANY_ENTRIES", SLICE_EMPTY,
        "with their index entries, the writes exceed the limit of "
        "%" PRIu64 " %s in a commit; write fewer documents at a time, or drop an index",
        limit, unit);
    self->limit = limit;
    return false;
}

static void run_pass(struct collection_op *op) {
    struct collection_plan *self = op->state;
    for (; self->item < self->item_count; self->item++) {
        if (collection__is_tired(op, 0)) {
            collection__yield(op, run_pass);
            return;
        }
        self->status = STATUS_INVALID_ARGUMENT;
        self->key = SLICE_EMPTY;
        self->limit = self->index_id = 0;
        const bool is_accepted = self->planner->take(self, self->item);
        if (HASH_COUNT(self->cells) > CELLS_MAX) {
            (void)collection__plan_exceed(self, COMMAND_OPS_MAX, "operations");
            collection__yield(op, collection__submit_refusal);
            return;
        }
        // While keys are missing, a rejection may be wrong.
        if (!is_accepted && self->wanted_count == 0) {
            collection__plan_reject(self);
            return;
        }
    }
    if (self->wanted_count > 0) {
        collection__plan_repeat(self);
    } else {
        collection__yield(op, self->planner->accepted);
    }
}

static void begin_pass(struct collection_op *op) {
    struct collection_plan *self = op->state;
    for (struct collection_cell *cell = self->cells; cell != NULL; cell = cell->hh.next) {
        cell->is_used = cell->is_written = false;
    }
    self->item = self->wanted_count = self->range_count = 0;
    self->is_tentative = false;
    run_pass(op);
}

static struct collection_holding holding_of(const struct collection_op *op,
                                            const struct command_row *row) {
    struct collection_holding holding = {row->found, row->value, .version = row->version};
    if (row->found && row->version.v == 0 && op->buffer != NULL) {
        holding.expiry = interactive_expiry(op->buffer, row->key);
    } else if (row->found && row->expires.v != 0) {
        holding.expiry = (struct command_expiry){COMMAND_EXPIRES_AT, .at = row->expires};
    }
    return holding;
}

static void on_read(struct collection_op *op) {
    struct collection_plan *self = op->state;
    if (op->failure != STATUS_OK) {
        (void)collection_reject(&self->why, "", SLICE_EMPTY,
                                "the snapshot of the request is older than the retention period");
        self->status = op->failure;
        collection__yield(op, self->planner->rejected);
        return;
    }
    for (uint32_t i = 0; i < op->row_count; i++) {
        struct collection_cell *cell = collection__find_cell(self, op->rows[i].key);
        cell->knowledge = COLLECTION_READ;
        cell->stored = holding_of(op, &op->rows[i]);
    }
    begin_pass(op);
}

static void read_wanted(struct collection_op *op) {
    struct collection_plan *self = op->state;
    struct slice *keys = collection__alloc(op, self->wanted_count * sizeof(keys[0]));
    uint32_t count = 0;
    for (struct collection_cell *cell = self->cells; cell != NULL; cell = cell->hh.next) {
        if (cell->knowledge == COLLECTION_WANTED) { keys[count++] = cell->key; }
    }
    ASSERT(count == self->wanted_count);
    collection__read(op, keys, count, on_read);
}

// Waiting for a turn helps only a request that has yet to choose its snapshot.
void collection__plan_repeat(struct collection_plan *self) {
    struct collection_op *op = self->op;
    const bool may_wait = op->call->txn == NULL && op->level.at.v == 0 && op->snapshot.v == 0 &&
                          collection__run_of(op)->line == NULL;
    for (const struct collection_cell *cell = self->cells; may_wait && cell != NULL;
         cell = cell->hh.next) {
        if (cell->knowledge == COLLECTION_WANTED &&
            collection_key_classify(cell->key).kind == COLLECTION_KEY_DOCUMENT) {
            collection__line_up(op, cell->key, read_wanted);
            return;
        }
    }
    collection__yield(op, self->wanted_count > 0 ? read_wanted : begin_pass);
}

void collection__plan_reject(struct collection_plan *self) {
    if (!self->is_tentative) {
        collection__yield(self->op, self->planner->rejected);
        return;
    }
    self->guesses = false;
    self->reads_schemas = true;
    for (struct collection_cell *cell = self->cells; cell != NULL; cell = cell->hh.next) {
        if (cell->knowledge == COLLECTION_GUESSED) { cell->knowledge = COLLECTION_UNKNOWN; }
    }
    collection__yield(self->op, begin_pass);
}

// --- Attempts

static void begin_attempt(struct collection_op *op) {
    struct collection_plan *self = op->state;
    op->is_peeking = true;
    self->commit_before = HLC_ZERO;
    self->planner->begin(self);
    begin_pass(op);
}

static void begin_refusal(struct collection_op *op) {
    struct collection_plan *self = op->state;
    self->planner->begin(self);
    collection__submit_refusal(op);
}

// The refusal may be for lack of memory, so the lookup of the outcome is a new attempt.
static void on_refusing(struct collection_op *op, const struct router_result *result) {
    struct collection_plan *self = op->state;
    (void)collection_reject(&self->why, result->reason != NULL ? result->reason : "", SLICE_EMPTY,
                            "%.*s", (int)result->detail.size, (const char *)result->detail.data);
    self->status = result->status;
    self->key = SLICE_EMPTY;
    self->limit = result->limit;
    collection__begin(op, false, begin_refusal);
}

void collection__plan_start(struct collection_plan *self) {
    collection__run_of(self->op)->refusing = self->request.size > 0 ? on_refusing : NULL;
    collection__begin(self->op, false, begin_attempt);
}

static void forget(void *state) {
    struct collection_plan *self = state;
    for (struct collection_scope *scope = self->scopes; scope != NULL; scope = scope->hh.next) {
        collection_schema_unref(scope->content.schema);
    }
    HASH_CLEAR(hh, self->scopes);
    HASH_CLEAR(hh, self->cells);
}

struct collection_plan *collection__plan_create(struct collection_op *op, size_t size,
                                                const struct collection_planner *planner) {
    struct collection_plan *self = collection__state(op, size, NULL);
    const bool is_in_txn = op->call->txn != NULL;
    self->op = op;
    self->planner = planner;
    self->guesses = !is_in_txn;
    self->reads_schemas = is_in_txn;
    collection__run_of(op)->forgetting = forget;
    collection__run_of(op)->are_reads_free = !is_in_txn;
    return self;
}
