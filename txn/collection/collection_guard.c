// SPDX-License-Identifier: Apache-2.0
// The guard for raw commits. It checks the state that a commit would leave, in four phases over its
// mutations. It notes the documents and checks the range deletes, derives the documents' entries,
// checks the entries that the commit writes itself, and finally its changes to schemas.
#include "txn/collection/collection_guard.h"

#include "dataplane/base/cluster_version.h"
#include "dataplane/shard/shard_home.h"

#include <string.h>

// --- Which commits are guarded

// Only a bound between a collection's first document and its schema can cut it.
static struct slice root_of_bound(struct slice bound) {
    if (!collection_key_is_candidate(bound)) { return SLICE_EMPTY; }
    const struct slice root = collection_key_classify(bound).root;
    const struct slice rest = slice_make(bound.data + root.size, bound.size - root.size);
    const bool is_inside = slice_compare(rest, SLICE_LITERAL("\2doc\0")) > 0 &&
                           slice_compare(rest, SLICE_LITERAL("\2schema\0")) <= 0;
    return is_inside ? root : SLICE_EMPTY;
}

static struct collection_key classify(const struct command_mutation *mutation) {
    if (!collection_key_is_candidate(mutation->key) || command_is_of_effect(mutation->kind) ||
        mutation->kind == COMMAND_DELETE_RANGE) {
        return (struct collection_key){0};
    }
    return collection_key_classify(mutation->key);
}

static bool is_concerned(const struct command_mutation *mutation) {
    if (mutation->kind != COMMAND_DELETE_RANGE) {
        return classify(mutation).kind != COLLECTION_KEY_OTHER;
    }
    return root_of_bound(mutation->key).size > 0 || root_of_bound(mutation->value).size > 0;
}

// Most commits are told apart by one byte of their lowest or highest key.
static bool may_be_concerned(const struct router_call *call) {
    enum { AT = SHARD_KEYSPACE_PREFIX_SIZE, STRING_CODE = 0x02 };
    const struct slice high = call->key_high.size > 0 ? call->key_high : call->key;
    if (call->key.size > AT && call->key.data[AT] > STRING_CODE) { return false; }
    if (high.size > AT && high.data[AT] < STRING_CODE) { return false; }
    return high.data != call->key.data ||
           collection_key_classify(call->key).kind != COLLECTION_KEY_OTHER;
}

// A restore copies a snapshot, and its shards check the run against their fence.
static bool needs_guard(const struct router_call *call) {
    if (shard_key_is_in_home(call->key)) { return false; }
    struct command_commit_reader reader = command_commit_mutations(call->payload);
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        if (is_concerned(&mutation)) { return reader.restore.id == 0 || reader.restore.run == 0; }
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
        return is_delete || collection__is_careful_put(plan, mutation) ||
               collection__refuse_raw(plan, scope, entry.index,
                                      "this key is the position of its backfill; resume that "
                                      "with create_index");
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
               collection__refuse_raw(plan, scope, NULL,
                                      "its schema cannot be deleted while a dropped index may "
                                      "have entries; call drop_index again first");
    }
    const struct collection_schema *schema = scope->content.schema;
    bool is_harmful =
        has_schema || meets_prefix(range, collection__key(plan->op, root, document_prefix));
    for (uint32_t i = 0; i < schema->index_count; i++) {
        is_harmful |= meets_prefix(range, schema->indexes[i].prefix);
    }
    return !is_harmful ||
           collection__refuse_raw(plan, scope, NULL,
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
        return phase != PHASE_NOTE || (check_cut(plan, mutation, root_of_bound(mutation->key)) &&
                                       check_cut(plan, mutation, root_of_bound(mutation->value)));
    }
    const struct collection_key key = classify(mutation);
    if (key.kind == COLLECTION_KEY_OTHER) { return true; }
    struct collection_scope *scope = collection__scope(plan, key.root);
    if (may_be_orphan(plan, scope, mutation, key)) { (void)collection__read_scope(plan, scope); }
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
    const bool is_accepted = take(plan, item);
    // Keys that only resemble a collection's need no further phase.
    if (plan->cells != NULL) { plan->item_count = PHASE_COUNT * count; }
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
    ((struct collection_guarding *)op->state)->has_noted_checks = false;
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

static void start(struct collection_op *op) {
    static const struct collection_planner planner = {begin, take_item, collection__submit_change,
                                                      on_rejected, collection__sweep};
    struct collection_plan *plan =
        collection__plan_create(op, sizeof(struct collection_guarding), &planner);
    plan->original = ((const struct collection_guard *)(const void *)op->call)->original;
    plan->request = plan->original->payload;
    collection__plan_start(plan);
}

// --- Entry points

static void on_done(struct collection_call *call, const struct collection_result *result) {
    struct collection_guard *guard = (struct collection_guard *)(void *)call;
    struct router_call *original = guard->original;
    HASH_DEL(guard->service->guards, guard);
    original->done(original, guard->sweep.has_begun ? &guard->sweep.result : &result->base);
    buf_deinit(&guard->sweep.outcome);
    buf_deinit(&guard->sweep.keys);
    mem_free(guard);
}

void collection_admit(struct collection_service *self, struct router_call *call,
                      enum gateway_rate_mode mode) {
    const struct collection_config *config = &self->config;
    const bool has_version = env_has_version(config->env, CLUSTER_VERSION_COLLECTIONS);
    if (call->kind != COMMAND_COMMIT || !may_be_concerned(call) ||
        !(has_version || config->may_be_upgraded(config->ctx)) || !needs_guard(call)) {
        gateway_admit(config->gateway, call, mode);
        return;
    }
    if (!has_version) {
        const struct router_result result = {
            STATUS_UNAVAILABLE,
            .detail = SLICE_LITERAL("this node has yet to catch up with the cluster's upgrade")};
        call->done(call, &result);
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
                                           .rate_mode = mode,
                                           .done = on_done};
    HASH_ADD(hh, self->guards, original, sizeof(void *), guard);
    collection__drive(collection__create(self, &guard->call, start));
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
