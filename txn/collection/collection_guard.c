// SPDX-License-Identifier: Apache-2.0
// The guard for raw commits. It checks the state that a commit would leave, in four phases over its
// mutations. It notes the documents and checks the range deletes, derives the documents' entries,
// checks the entries that the commit writes itself, and then its changes to schemas. Last come any
// documents that it passes in a backfill.
#include "txn/collection/collection_guard.h"

#include "dataplane/base/cluster_version.h"
#include "dataplane/shard/shard_home.h"
#include "txn/collection/collection_rows.h"
#include "txn/command/command_collection.h"

#include <stdlib.h>
#include <string.h>

// --- Which commits are guarded

static struct collection_key classify(const struct command_mutation *mutation) {
    if (!collection_key_is_candidate(mutation->key) || command_is_of_effect(mutation->kind) ||
        mutation->kind == COMMAND_DELETE_RANGE) {
        return (struct collection_key){0};
    }
    return collection_key_classify(mutation->key);
}

// Shard boundaries divide a range, and so may give its pieces bounds that cut a collection.
static bool is_concerned(const struct command_mutation *mutation) {
    return mutation->kind == COMMAND_DELETE_RANGE
               ? command_may_hold_collection(mutation->key, mutation->value)
               : command_changes_collection(mutation);
}

// Most commits are told apart by one byte of their lowest or highest key.
static bool may_be_concerned(const struct router_call *call) {
    const struct slice high = call->key_high.size > 0 ? call->key_high : call->key;
    return command_may_hold_collection(call->key, high) &&
           (high.data != call->key.data || command_is_collection_key(call->key));
}

// This includes every commit that a shard would refuse without `schema_at`. A restore copies a
// snapshot, and its shards check the run against their fence.
static bool needs_guard(const struct router_call *call) {
    if (call->kind != COMMAND_COMMIT || !may_be_concerned(call) ||
        shard_key_is_in_home(call->key)) {
        return false;
    }
    struct command_commit_reader reader = command_commit_mutations(call->payload);
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        if (is_concerned(&mutation)) { return reader.restore.run == 0; }
    }
    return false;
}

// --- Refusals

bool collection__refuse_raw(struct collection_plan *plan, const struct collection_scope *scope,
                            const struct collection_index *index, const char *text) {
    plan->status = STATUS_FAILED_PRECONDITION;
    if (index != NULL) {
        (void)collection_index_reject(&plan->why, index, "INDEXED_COLLECTION", "%s", text);
    } else {
        (void)collection_reject(&plan->why, "INDEXED_COLLECTION", SLICE_EMPTY, "collection %s: %s",
                                collection_show_root(scope->root).text, text);
    }
    return false;
}

// --- Documents

static struct collection_holding holding_of(const struct command_mutation *mutation) {
    return (struct collection_holding){mutation->kind == COMMAND_PUT, mutation->value,
                                       .expiry = mutation->expiry};
}

static bool is_tuple(struct collection_plan *plan, struct slice primary) {
    struct buf *scratch = &plan->op->service->key;
    buf_reset(scratch);
    return collection_primary_pack(
               scratch, (struct collection_doc_key){COLLECTION_FORM_TUPLE, .bytes = primary}) ==
           STATUS_OK;
}

static bool derive_entries(struct collection_plan *plan, struct collection_scope *scope,
                           const struct command_mutation *mutation, struct slice primary) {
    if (mutation->kind == COMMAND_MERGE) {
        return collection__refuse_raw(plan, scope, NULL,
                                      "a document cannot hold a counter, set or register; change "
                                      "its fields with the collection's `update`");
    }
    if (mutation->kind == COMMAND_PUT && !is_tuple(plan, primary)) {
        return collection__refuse_raw(plan, scope, NULL,
                                      "the key of a document must be a tuple; write it with the "
                                      "collection's `put`");
    }
    const struct collection_holding *old =
        collection__stored(plan, collection__cell(plan, mutation->key), NULL);
    if (old == NULL) { return true; }
    // A transaction's `update` has left out the entries that do not change.
    const struct collection_edit edit = {mutation->key, *old, holding_of(mutation),
                                         .rewrites_all = plan->commit.snapshot.v == 0};
    return collection__derive(plan, scope, &edit);
}

// --- Entries

static bool refuse_entry(struct collection_plan *plan, const struct collection_scope *scope,
                         const struct collection_index *index) {
    return collection__refuse_raw(plan, scope, index,
                                  "this write would make an index entry disagree with its "
                                  "document; write the document, and the node updates its entries");
}

// A commit may have the entries of an earlier version of a document that it writes. The document
// then overrides them.
static bool writes_document(struct collection_plan *plan, const struct collection_scope *scope,
                            struct slice primary) {
    struct buf *key = &plan->op->service->key;
    buf_reset(key);
    if (collection_key_document(key, scope->root, primary) != STATUS_OK) { return false; }
    const struct collection_cell *cell = collection__find_cell(plan, buf_slice(key));
    return cell != NULL && cell->requested != NULL;
}

// Replaces the commit's mutation of an entry with what the key would hold without it.
static bool override_entry(struct collection_plan *plan, struct collection_cell *cell) {
    const struct collection_holding *held = collection__current(plan, cell, NULL);
    if (held != NULL) { collection__set(cell, *held); }
    return true;
}

static bool check_entry_delete(struct collection_plan *plan, const struct collection_scope *scope,
                               struct collection_entry entry) {
    struct collection_cell *cell = collection__cell(plan, entry.key);
    const struct collection_holding *held = collection__current(plan, cell, NULL);
    if (held == NULL) { return true; }
    const enum collection_claim claim =
        held->is_found ? collection__claim_of(plan, scope, held->value, &entry, NULL)
                       : COLLECTION_CLAIM_NONE;
    if (claim == COLLECTION_CLAIM_VALID || claim == COLLECTION_CLAIM_UNREADABLE) {
        return writes_document(plan, scope, held->value) ? override_entry(plan, cell)
                                                         : refuse_entry(plan, scope, entry.index);
    }
    collection__set(cell, (struct collection_holding){0});
    return true;
}

static bool check_entry_put(struct collection_plan *plan, const struct collection_scope *scope,
                            const struct command_mutation *mutation,
                            struct collection_entry entry) {
    struct collection_cell *cell = collection__cell(plan, entry.key);
    if (cell->is_written && cell->written.is_found &&
        slice_equal(cell->written.value, mutation->value)) {
        return true;
    }
    struct collection_holding holding = holding_of(mutation);
    const enum collection_claim claim =
        collection__claim_of(plan, scope, mutation->value, &entry, &holding.expiry);
    if (claim == COLLECTION_CLAIM_VALID) {
        return collection__put_entry(plan, scope, &entry, holding, entry.index->is_ready);
    }
    if (claim == COLLECTION_CLAIM_PENDING) { return true; }
    if (writes_document(plan, scope, mutation->value)) { return override_entry(plan, cell); }
    // A put that has already expired is a delete.
    const bool has_expired = mutation->expiry.kind == COMMAND_EXPIRES_AT &&
                             !hlc_before(plan->commit.snapshot, mutation->expiry.at);
    return has_expired ? check_entry_delete(plan, scope, entry)
                       : refuse_entry(plan, scope, entry.index);
}

static bool check_index_key(struct collection_plan *plan, const struct collection_scope *scope,
                            const struct command_mutation *mutation, struct collection_key key) {
    const struct collection_schema *schema = scope->content.schema;
    const struct collection_entry entry = {mutation->key,
                                           .index = collection_schema_index(schema, key.index_id)};
    const bool is_delete = mutation->kind == COMMAND_DELETE;
    if (entry.index == NULL) {
        return is_delete || key.index_id < schema->next_id || refuse_entry(plan, scope, NULL);
    }
    if (key.kind == COLLECTION_KEY_POSITION) {
        if (is_delete) { return true; }
        return collection__is_careful_put(plan, mutation)
                   ? collection__check_backfill(plan, scope, key.index_id, &mutation->value)
                   : collection__refuse_raw(plan, scope, entry.index,
                                            "this key is the position of its backfill; resume "
                                            "that with create_index");
    }
    if (is_delete) { return check_entry_delete(plan, scope, entry); }
    return mutation->kind == COMMAND_PUT ? check_entry_put(plan, scope, mutation, entry)
                                         : refuse_entry(plan, scope, entry.index);
}

// --- Ranges

static bool meets_prefix(const struct command_mutation *range, struct slice prefix) {
    return slice_compare(range->value, prefix) > 0 &&
           (slice_compare(range->key, prefix) <= 0 || slice_has_prefix(range->key, prefix));
}

static enum status document_prefix(struct buf *out, struct slice root) {
    const enum status st = buf_append(out, root);
    return st == STATUS_OK ? buf_append(out, SLICE_LITERAL("\2doc\0")) : st;
}

static enum status index_prefix(struct buf *out, struct slice root) {
    return collection_key_index(out, root, 0);
}

static int compare_starts(const void *left, const void *right) {
    return slice_compare(((const struct command_span *)left)->start,
                         ((const struct command_span *)right)->start);
}

// A merge keeps what its key held, so it gets an empty span.
static const struct command_span *written_spans(struct collection_plan *plan) {
    struct collection_guarding *self = plan->op->state;
    const uint32_t count = plan->commit.mutation_count;
    if (self->written != NULL) { return self->written; }
    self->written = collection__alloc(plan->op, count * sizeof(self->written[0]));
    for (uint32_t i = 0; i < count; i++) {
        const struct command_mutation *mutation = &plan->commit.mutations[i];
        const struct slice key = mutation->key;
        if (mutation->kind == COMMAND_DELETE_RANGE) {
            self->written[i] = (struct command_span){key, mutation->value};
        } else if (mutation->kind == COMMAND_PUT || mutation->kind == COMMAND_DELETE) {
            self->written[i] = (struct command_span){key, collection__key_after(plan->op, key)};
        }
    }
    qsort(self->written, count, sizeof(self->written[0]), compare_starts);
    return self->written;
}

// Whether the commit leaves none of the collection's old keys, and deletes its schema by a range.
// A transaction splits its range delete around each key that it writes afterward.
static bool clears(struct collection_plan *plan, const struct collection_scope *scope) {
    const struct command_span *spans = written_spans(plan);
    const uint32_t count = plan->commit.mutation_count;
    struct slice reached = collection__key(plan->op, scope->root, document_prefix);
    (void)collection__is_tired(plan->op, count);
    for (uint32_t i = 0; i < count && slice_compare(spans[i].start, reached) <= 0; i++) {
        if (slice_compare(spans[i].end, reached) > 0) { reached = spans[i].end; }
    }
    for (uint32_t i = 0; i < count; i++) {
        if (slice_equal(plan->commit.mutations[i].key, scope->key) &&
            plan->commit.mutations[i].kind != COMMAND_DELETE_RANGE) {
            return false;
        }
    }
    return slice_compare(reached, scope->key) > 0;
}

static bool refuse_cut(struct collection_plan *plan, struct collection_scope *scope,
                       const char *text) {
    scope->is_cleared = scope->is_cleared || clears(plan, scope);
    return scope->is_cleared || collection__refuse_raw(plan, scope, NULL, text);
}

static bool check_cut(struct collection_plan *plan, const struct command_mutation *range,
                      struct slice root) {
    if (root.size == 0) { return true; }
    struct collection_scope *scope = collection__scope(plan, root);
    scope->must_check = true;
    const bool has_schema =
        slice_compare(range->key, scope->key) <= 0 && slice_compare(scope->key, range->value) < 0;
    if (!collection__has_indexes(scope)) {
        return !has_schema || !collection__has_dropped(scope) ||
               slice_compare(range->key, collection__key(plan->op, root, index_prefix)) <= 0 ||
               refuse_cut(plan, scope,
                          "its schema cannot be deleted while a dropped index may "
                          "have entries; call drop_index again first");
    }
    const struct collection_schema *schema = scope->content.schema;
    bool is_harmful =
        has_schema || meets_prefix(range, collection__key(plan->op, root, document_prefix));
    for (uint32_t i = 0; i < schema->index_count; i++) {
        is_harmful |= meets_prefix(range, schema->indexes[i].prefix);
    }
    return !is_harmful || refuse_cut(plan, scope,
                                     "a range delete must cover the whole collection; drop its "
                                     "indexes first, or delete the documents by key");
}

// --- Passes

enum phase { PHASE_NOTE, PHASE_DERIVE, PHASE_CHECK, PHASE_SCHEMA, PHASE_COUNT };

static void note_checks(struct collection_plan *plan) {
    const struct command_commit *commit = &plan->commit;
    for (uint32_t i = 0; i < commit->read_count; i++) {
        const struct command_span *read = &commit->reads[i];
        if (read->end.size == 0 && collection_key_is_candidate(read->start)) {
            collection__cell(plan, read->start)->is_in_read_set = true;
        }
    }
    for (uint32_t i = 0; i < commit->condition_count; i++) {
        const struct command_condition *condition = &commit->conditions[i];
        if (condition->kind == COMMAND_ABSENT && !command_is_schema_key(condition->key)) {
            collection__cell(plan, condition->key)->is_required_absent = true;
        }
    }
}

static void note_mutation(struct collection_plan *plan, const struct command_mutation *mutation,
                          struct collection_key key) {
    struct collection_guarding *self = plan->op->state;
    if (!self->has_noted_checks) { note_checks(plan); }
    self->has_noted_checks = true;
    struct collection_cell *cell = collection__cell(plan, mutation->key);
    cell->requested = mutation;
    const bool is_derived = key.kind == COLLECTION_KEY_ENTRY;
    if (!is_derived && mutation->kind != COMMAND_MERGE) {
        collection__set(cell, holding_of(mutation));
    }
}

// A transaction may have derived the entry before its index was dropped. It would stay forever.
// Such a transaction has reads, because DocWrite sees to that.
static bool may_be_orphan(const struct collection_plan *plan, const struct collection_scope *scope,
                          const struct command_mutation *mutation, struct collection_key key) {
    const struct collection_schema *schema = scope->content.schema;
    return key.kind == COLLECTION_KEY_ENTRY && mutation->kind == COMMAND_PUT &&
           plan->commit.snapshot.v != 0 &&
           (schema == NULL || collection_schema_index(schema, key.index_id) == NULL);
}

static bool take(struct collection_plan *plan, uint32_t item) {
    const uint32_t count = plan->commit.mutation_count;
    const enum phase phase = (enum phase)(item / count);
    const struct command_mutation *mutation = &plan->commit.mutations[item % count];
    plan->key = mutation->key;
    if (mutation->kind == COMMAND_DELETE_RANGE) {
        return phase != PHASE_NOTE ||
               (check_cut(plan, mutation, command_collection_cut_by(mutation->key)) &&
                check_cut(plan, mutation, command_collection_cut_by(mutation->value)));
    }
    const struct collection_key key = classify(mutation);
    if (key.kind == COLLECTION_KEY_OTHER) { return true; }
    struct collection_scope *scope = collection__scope(plan, key.root);
    if (scope->is_cleared) { return true; }
    const bool moves_position = key.kind == COLLECTION_KEY_POSITION &&
                                mutation->kind == COMMAND_PUT && collection__has_indexes(scope);
    if (moves_position || may_be_orphan(plan, scope, mutation, key)) {
        (void)collection__read_scope(plan, scope);
    }
    const bool is_schema = key.kind == COLLECTION_KEY_SCHEMA;
    if (!is_schema && !collection__has_indexes(scope)) {
        // The same commit may delete the schema, which needs to know that these keys go too.
        if (phase == PHASE_NOTE && mutation->kind == COMMAND_DELETE &&
            key.kind != COLLECTION_KEY_DOCUMENT && collection__has_dropped(scope)) {
            note_mutation(plan, mutation, key);
        }
        return true;
    }
    if (phase == PHASE_NOTE) { note_mutation(plan, mutation, key); }
    if (is_schema) {
        return phase != PHASE_SCHEMA || collection__check_schema(plan, scope, mutation);
    }
    if (key.kind == COLLECTION_KEY_DOCUMENT) {
        return phase != PHASE_DERIVE || derive_entries(plan, scope, mutation, key.rest);
    }
    return phase != PHASE_CHECK || check_index_key(plan, scope, mutation, key);
}

static bool take_item(struct collection_plan *plan, uint32_t item) {
    struct collection_guarding *self = plan->op->state;
    const uint32_t count = plan->commit.mutation_count;
    if (item == 0) {
        self->change = (struct collection_raw_change){0};
        plan->item_count = count;
    }
    const bool is_accepted = item < PHASE_COUNT * count
                                 ? take(plan, item)
                                 : collection__take_passed(plan, item - (PHASE_COUNT * count));
    // Keys that only resemble a collection's need no further phase.
    if (plan->cells != NULL) {
        plan->item_count = (PHASE_COUNT * count) + self->change.passed_count;
    }
    return is_accepted;
}

static void begin(struct collection_plan *plan) {
    struct collection_op *op = plan->op;
    struct command_commit_reader reader;
    enum status st = command_commit_open(&reader, plan->request);
    struct command_span *reads = collection__alloc(op, reader.read_count * sizeof(reads[0]));
    struct command_condition *conditions =
        collection__alloc(op, reader.condition_count * sizeof(conditions[0]));
    struct command_mutation *mutations =
        collection__alloc(op, reader.mutation_count * sizeof(mutations[0]));
    for (uint32_t i = 0; st == STATUS_OK && i < reader.read_count; i++) {
        st = command_commit_next_read(&reader, &reads[i]);
    }
    for (uint32_t i = 0; st == STATUS_OK && i < reader.condition_count; i++) {
        st = command_commit_next_condition(&reader, &conditions[i]);
    }
    for (uint32_t i = 0; st == STATUS_OK && i < reader.mutation_count; i++) {
        st = command_commit_next_mutation(&reader, &mutations[i]);
    }
    ASSERT(st == STATUS_OK);
    plan->commit = (struct command_commit){reader.txn,
                                           reader.snapshot,
                                           reader.read_count,
                                           reader.condition_count,
                                           reader.mutation_count,
                                           reads,
                                           conditions,
                                           mutations,
                                           reader.restore};
    plan->item_count = reader.mutation_count;
    plan->ranges = NULL;
    struct collection_guarding *self = op->state;
    self->has_noted_checks = false;
    self->written = NULL;
    // The client has derived its own entries from this snapshot.
    if (reader.snapshot.v != 0) {
        op->level =
            (struct command_snapshot){.at = reader.snapshot, .contact = COMMAND_CONTACT_EXACT};
        op->tolerated = STATUS_SNAPSHOT_TOO_OLD;
    }
}

// --- Verdicts

static bool holds(const struct command_condition *condition, const struct collection_holding *row,
                  struct hlc_ts snapshot) {
    switch (condition->kind) {
    case COMMAND_EXISTS:
        return row->is_found;
    case COMMAND_ABSENT:
        return !row->is_found;
    case COMMAND_VALUE_EQUALS:
        return row->is_found && slice_equal(row->value, condition->value);
    case COMMAND_VERSION_EQUALS:
        return hlc_equal(row->version, condition->ts);
    case COMMAND_TIMESTAMP_AT_MOST:
        return !hlc_before(condition->ts, row->version);
    case COMMAND_COMMIT_BEFORE:
        return hlc_before(snapshot, condition->ts);
    case COMMAND_CONDITION_KIND_COUNT:
        break;
    }
    return true;
}

// A false condition comes before any refusal: an insert of release 0.5 relies on it for duplicates.
static void on_rejected(struct collection_op *op) {
    struct collection_plan *plan = op->state;
    const uint32_t count = op->failure == STATUS_OK ? plan->commit.condition_count : 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct command_condition *condition = &plan->commit.conditions[i];
        struct collection_cell *cell = collection__cell(plan, condition->key);
        cell->is_required_absent = false;
        const struct collection_holding *row = collection__stored(plan, cell, NULL);
        if (row != NULL && plan->wanted_count == 0 && !holds(condition, row, op->snapshot)) {
            collection__submit_rejection(plan, i);
            return;
        }
    }
    if (plan->wanted_count > 0 && op->failure == STATUS_OK) {
        collection__plan_repeat(plan);
    } else {
        collection__submit_refusal(op);
    }
}

static void start_plan(struct collection_op *op, const struct collection_planner *planner) {
    struct collection_plan *plan =
        collection__plan_create(op, sizeof(struct collection_guarding), planner);
    plan->original = ((const struct collection_guard *)(const void *)op->call)->original;
    plan->request = plan->original->payload;
    collection__plan_start(plan);
}

static void start(struct collection_op *op) {
    static const struct collection_planner planner = {begin, take_item, collection__submit_change,
                                                      on_rejected, collection__end};
    start_plan(op, &planner);
}

// A plan without items sends the request as it is, with the `schema_at` that shards require.
static void begin_staged(struct collection_plan *plan) {
    plan->commit.snapshot = command_commit_mutations(plan->request).snapshot;
}

static void start_staged(struct collection_op *op) {
    static const struct collection_planner planner = {begin_staged, take_item, collection__submit,
                                                      on_rejected, collection__end};
    start_plan(op, &planner);
}

// --- Entry points

static void on_done(struct collection_call *call, const struct collection_result *result) {
    struct collection_guard *guard = (struct collection_guard *)(void *)call;
    struct router_call *original = guard->original;
    HASH_DEL(guard->service->guards, guard);
    original->done(original, &result->base);
    collection__passed_deinit(&guard->passed);
    mem_free(guard);
}

// Below version 14 there is no guard. Shards refuse what would need it once they are upgraded.
static void admit(struct collection_service *self, struct router_call *call,
                  enum gateway_rate_mode mode, collection_step_fn first) {
    if (!env_has_version(self->config.env, CLUSTER_VERSION_COLLECTIONS) || !needs_guard(call)) {
        gateway_admit(self->config.gateway, call, mode);
        return;
    }
    struct collection_guard *guard = mem_alloc(sizeof(*guard));
    guard->service = self;
    guard->original = call;
    guard->call = (struct collection_call){.kind = COLLECTION_CALL_WRITE,
                                           .root = call->key,
                                           .deadline_ns = call->deadline_ns,
                                           .story = call->story,
                                           .privileged = call->privileged,
                                           .is_background = call->is_background,
                                           .rate_mode = mode,
                                           .done = on_done};
    HASH_ADD(hh, self->guards, original, sizeof(void *), guard);
    collection__drive(collection__create(self, &guard->call, first));
}

void collection_admit(struct collection_service *self, struct router_call *call,
                      enum gateway_rate_mode mode) {
    admit(self, call, mode, start);
}

void collection_admit_staged(struct collection_service *self, struct router_call *call,
                             enum gateway_rate_mode mode) {
    admit(self, call, mode, start_staged);
}

void collection_withdraw(struct collection_service *self, struct router_call *call) {
    struct collection_guard *guard = NULL;
    HASH_FIND(hh, self->guards, (const void *)&call, sizeof(void *), guard);
    if (guard != NULL) {
        collection_cancel(self, &guard->call);
    } else {
        gateway_cancel(self->config.gateway, call);
    }
}
