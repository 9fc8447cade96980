// SPDX-License-Identifier: Apache-2.0
// The tasks of today's clients: collection calls, transactions and raw commits.
#include "dataplane/base/assert.h"
#include "tests/sim/clients_collections_internal.h"
#include "tests/sim/world.h"

#include <string.h>

enum { BUFFER_SIZE_MAX = 1 << 16 };

static struct slice keep_text(struct sim_collection_client *self, const struct model_text *text) {
    return sim_collection_copy(self, slice_from_string(text->bytes));
}

static struct slice value_text(struct sim_collection_client *self, char field, int32_t value) {
    struct model_text text = {""};
    model_text_value(&text, field, value);
    return keep_text(self, &text);
}

// --- Writes

static struct slice patch_of(struct sim_collection_client *self, const struct model_write *write) {
    struct model_text text = {""};
    model_text_add(&text, "{\"op\":%u", write->values.op);
    for (const char *field = write->patched; *field != 0; field++) {
        model_text_add(&text, ",\"%c\":", *field);
        if (*field == 't') {
            model_text_tags(&text, write->values.tags);
        } else {
            model_text_value(&text, *field, *field == 'u' ? write->values.u : write->values.p);
        }
    }
    model_text_add(&text, "}");
    return keep_text(self, &text);
}

static struct collection_write request_of(struct sim_collection_client *self,
                                          const struct model_write *write) {
    static const enum collection_action actions[] = {
        COLLECTION_INSERT, COLLECTION_PUT, COLLECTION_UPDATE, COLLECTION_DELETE, COLLECTION_DELETE};
    const struct command_mutation raw = sim_collection_mutation(self, write);
    struct collection_operand *operands = sim_collection_keep(self, 2 * sizeof(*operands));
    operands[0] =
        (struct collection_operand){SLICE_LITERAL("n"), value_text(self, 'n', write->values.n)};
    operands[1] =
        (struct collection_operand){SLICE_LITERAL("p"), value_text(self, 'p', write->if_p)};
    struct collection_write request = {actions[write->action],
                                       raw.key,
                                       .if_fields = &operands[1],
                                       .if_field_count = write->if_p != 0,
                                       .if_version = {write->if_version},
                                       .has_expiry = write->ttl_ms != 0,
                                       .expiry = raw.expiry,
                                       .is_missing_ok = write->action == MODEL_DELETE_IF_FOUND};
    if (request.action == COLLECTION_UPDATE) {
        request.json = patch_of(self, write);
        request.adds = operands;
        request.add_count = write->values.n != 0;
    } else if (request.action != COLLECTION_DELETE) {
        request.json = raw.value;
    }
    return request;
}

void sim_collection_write(struct sim_collection_client *self) {
    const struct model_op *op = sim_collection_op(self);
    struct collection_write *items = sim_collection_keep(self, op->write_count * sizeof(*items));
    struct command_mutation names[MODEL_WRITES_MAX];
    uint8_t spaces[MODEL_WRITES_MAX][COLLECTION_WRITE_NAME_SIZE];
    for (uint32_t i = 0; i < op->write_count; i++) {
        items[i] = request_of(self, &op->writes[i]);
        items[i].returns_document = prng_chance(&self->actor.prng, 1, 3);
        names[i] = collection_write_name(&items[i], i, spaces[i]);
    }
    struct codec_writer w = codec_rewrite(&self->actor.call.payload);
    command_commit_encode(&w, &(struct command_commit){sim_actor_id(&self->actor),
                                                       .mutation_count = op->write_count,
                                                       .mutations = names});
    ASSERT(w.status == STATUS_OK);
    const struct slice envelope = sim_collection_copy(self, buf_slice(&self->actor.call.payload));
    self->call = (struct collection_call){COLLECTION_CALL_WRITE,
                                          .writes = {items, op->write_count, .envelope = envelope}};
    self->call.writes.is_only_copy = prng_chance(&self->actor.prng, 1, 4);
    sim_collection_ask(self, sim_collection_settle);
}

void sim_collection_write_raw(struct sim_collection_client *self) {
    const struct model_op *op = sim_collection_op(self);
    struct command_mutation mutations[MODEL_WRITES_MAX + 1] = {
        {COMMAND_DELETE_RANGE, sim_collection_key(self, model_root()),
         .value = sim_collection_end(self, model_root())}};
    for (uint32_t i = 0; i < op->write_count; i++) {
        mutations[i] = sim_collection_mutation(self, &op->writes[i]);
    }
    struct command_commit commit = {.mutation_count = op->deletes_all ? 1 : op->write_count,
                                    .mutations = mutations};
    if (prng_chance(&self->actor.prng, 1, 2)) {
        mutations[commit.mutation_count++] = (struct command_mutation){
            COMMAND_PUT, .key = sim_collection_key(self, sim_collection_outside())};
    }
    sim_collection_commit(self, commit, sim_collection_settle);
}

// It aims at keys that this client has last seen as release 0.5's.
void sim_collection_delete_part(struct sim_collection_client *self) {
    enum { ENTRY, INDEX, SCHEMA, DOCUMENTS };
    struct prng *prng = &self->actor.prng;
    const struct sim_old_view *view = &self->old;
    const uint32_t number = (uint32_t)prng_between(prng, 1, MODEL_DOCUMENTS - 1);
    const struct model_entries entries =
        model_derive(&view->schema, self->index, &view->documents[number], number);
    const uint64_t target = prng_between(prng, entries.count > 0 ? ENTRY : SCHEMA, DOCUMENTS);
    const struct model_key index = model_index_key(view->schema.ids[self->index]);
    struct command_mutation mutation = {
        COMMAND_DELETE, .key = sim_collection_key(self, target == ENTRY ? entries.items[0].key
                                                                        : model_schema_key())};
    if (target == INDEX) {
        mutation = (struct command_mutation){COMMAND_DELETE_RANGE, sim_collection_key(self, index),
                                             .value = sim_collection_end(self, index)};
    } else if (target == DOCUMENTS) {
        struct model_op *op = sim_collection_op(self);
        for (; op->write_count < 2; op->write_count++) {
            op->writes[op->write_count] =
                (struct model_write){MODEL_DELETE_IF_FOUND, .number = number + op->write_count};
        }
        mutation = (struct command_mutation){
            COMMAND_DELETE_RANGE, sim_collection_key(self, model_document_key(number)),
            .value = sim_collection_end(self, model_document_key(number + 1))};
    }
    sim_collection_commit(self,
                          (struct command_commit){.mutation_count = 1, .mutations = &mutation},
                          sim_collection_settle);
}

// --- Finds

// An exclusive bound names the neighbor of the model's inclusive one.
static struct collection_bound draw_bound(struct sim_collection_client *self, int32_t value,
                                          int32_t outward) {
    if (value == 0) { return (struct collection_bound){0}; }
    const bool is_exclusive = value + outward > 0 && prng_chance(&self->actor.prng, 1, 2);
    if (is_exclusive) { value += outward; }
    const struct model_key primary = model_primary((uint32_t)value);
    return (struct collection_bound){
        self->find.index == MODEL_INDEX_COUNT
            ? sim_collection_copy(self, model_key_slice(&primary))
            : value_text(self, model_definitions[self->find.index].name[0], value),
        is_exclusive};
}

// To the checker, it is a find in a range of keys.
static void draw_get(struct sim_collection_client *self) {
    enum { COUNT = 3 };
    const uint32_t first =
        (uint32_t)prng_between(&self->actor.prng, 1, MODEL_DOCUMENTS - COUNT + 1);
    struct slice *primaries = sim_collection_keep(self, COUNT * sizeof(*primaries));
    for (uint32_t i = 0; i < COUNT; i++) {
        const struct model_key primary = model_primary(first + i);
        primaries[i] = sim_collection_copy(self, model_key_slice(&primary));
    }
    self->find = (struct model_find){MODEL_INDEX_COUNT, (int32_t)first, (int32_t)first + COUNT - 1,
                                     .op = self->op};
    self->call = (struct collection_call){COLLECTION_CALL_GET, .get = {primaries, COUNT}};
}

static void draw_query(struct sim_collection_client *self) {
    static const uint64_t highest[] = {30, 5, 5, 5, MODEL_TAGS, MODEL_DOCUMENTS};
    struct prng *prng = &self->actor.prng;
    struct model_find *find = &self->find;
    if (prng_chance(prng, 1, 8)) {
        draw_get(self);
        return;
    }
    *find = (struct model_find){prng_chance(prng, 1, 6) ? MODEL_INDEX_COUNT : self->index,
                                .op = self->op};
    find->is_reverse = prng_chance(prng, 1, 3);
    find->is_count_only = prng_chance(prng, 1, 6);
    struct collection_find request = {.query.is_reverse = find->is_reverse,
                                      .is_count_only = find->is_count_only};
    if (prng_chance(prng, 1, 2)) { request.limit = (uint32_t)prng_between(prng, 1, 5); }
    const bool has_index = find->index != MODEL_INDEX_COUNT;
    if (has_index) { request.index = slice_from_string(model_definitions[find->index].name); }
    const int32_t value = (int32_t)prng_between(prng, 1, highest[find->index]);
    if (has_index && prng_chance(prng, 1, 2)) {
        struct slice *text = sim_collection_keep(self, sizeof(*text));
        *text = value_text(self, (char)request.index.data[0], value);
        request.query.values = text;
        request.query.value_count = 1;
        find->lower = find->upper = value;
    } else {
        if (prng_chance(prng, 1, 2)) { find->lower = (value + 1) / 2; }
        if (prng_chance(prng, 1, 2)) { find->upper = value; }
        request.query.lower = draw_bound(self, find->lower, -1);
        request.query.upper = draw_bound(self, find->upper, 1);
    }
    self->call = (struct collection_call){COLLECTION_CALL_FIND, .find = request};
}

static void on_page(struct sim_collection_client *self, const struct collection_result *result);
static void write_in_transaction(struct sim_collection_client *self);

static void ask_for_page(struct sim_collection_client *self) {
    sim_collection_ask(self, on_page);
}

static bool take_page(struct sim_collection_client *self, const struct collection_result *result) {
    struct model_find *find = &self->find;
    const bool is_get = self->call.kind == COLLECTION_CALL_GET;
    const uint32_t limit = is_get ? 0 : self->call.find.limit;
    const uint64_t count = is_get ? self->call.get.count : result->count;
    if (find->count + count > MODEL_DOCUMENTS || (limit != 0 && count > limit) ||
        result->document_count != (find->is_count_only ? 0 : count) ||
        (find->snapshot != 0 && find->snapshot != result->timestamp.v) ||
        hlc_before(result->timestamp, self->call.level.at_least)) {
        return false;
    }
    for (uint32_t i = 0; i < result->document_count; i++) {
        const struct collection_document *it = &result->documents[i];
        if (is_get && it->json.size == 0) { continue; }
        find->numbers[find->count] = model_number(it->primary);
        find->documents[find->count++] =
            sim_collection_parse(self, it->json, it->version, it->expires);
    }
    if (find->is_count_only) { find->count += (uint32_t)count; }
    find->snapshot = result->timestamp.v;
    find->is_complete = result->resume.size == 0;
    return true;
}

static void on_page(struct sim_collection_client *self, const struct collection_result *result) {
    if (result->base.status == STATUS_OK && !take_page(self, result)) {
        sim_fail(self->load->world, "collections: a page has the wrong size or snapshot");
    }
    if (result->base.status == STATUS_OK && !self->find.is_complete) {
        self->call.find.query.after = sim_collection_copy(self, result->resume);
        self->call.level = (struct command_snapshot){COMMAND_AT, .at = result->timestamp};
        self->next = ask_for_page;
        return;
    }
    if (self->find.snapshot != 0) { model_history_add_find(&self->load->history, &self->find); }
    if (self->op == 0) { self->has_succeeded = self->find.is_complete; }
    if (self->op != 0 && self->find.is_complete) { self->next = write_in_transaction; }
}

void sim_collection_find(struct sim_collection_client *self) {
    const struct sim_collections *load = self->load;
    const struct command_snapshot levels[] = {
        {.consistency = COMMAND_STRONG},
        {.consistency = COMMAND_STRONG},
        {.consistency = COMMAND_STRONG},
        {.consistency = COMMAND_STRONG_READ_INDEX},
        {.consistency = COMMAND_STRICT},
        {COMMAND_SESSION, .at_least = self->session},
        {COMMAND_BOUNDED, .staleness_us = 2000000},
        {load->newest != 0 ? COMMAND_AT : COMMAND_ANY, .at = {load->newest}},
        {.consistency = COMMAND_ANY}};
    draw_query(self);
    self->call.level = levels[prng_below(&self->actor.prng, sizeof(levels) / sizeof(levels[0]))];
    if (command_consistency_is_strong(self->call.level.consistency)) {
        memcpy(self->find.floors, load->acknowledged, sizeof(self->find.floors));
        if (load->world->plan.strict) { self->find.floors[0] = load->newest; }
    }
    ask_for_page(self);
}

// --- Transactions: a write, a find that sees it, another write, and the commit

static void commit_transaction(struct sim_collection_client *self) {
    struct command_commit commit = {0};
    const enum status st = interactive_commit(&self->buffer, &commit);
    ASSERT(st == STATUS_OK);
    if (commit.read_count > 0) { commit.snapshot = self->txn.snapshot; }
    sim_collection_commit(self, commit, sim_collection_settle);
}

static void find_in_transaction(struct sim_collection_client *self) {
    draw_query(self);
    self->call.txn = &self->txn;
    ask_for_page(self);
}

static void on_buffered(struct sim_collection_client *self,
                        const struct collection_result *result) {
    const bool is_first = self->find.snapshot == 0;
    if (result->base.status == STATUS_CONDITION_FAILED) {
        sim_collection_reject(self, result->rejection->reason, is_first ? 0 : 1);
    } else if (result->base.status == STATUS_OK) {
        self->next = is_first ? find_in_transaction : commit_transaction;
    }
}

static void write_in_transaction(struct sim_collection_client *self) {
    struct collection_write *item = sim_collection_keep(self, sizeof(*item));
    *item = request_of(self, &sim_collection_op(self)->writes[self->find.snapshot != 0]);
    self->call = (struct collection_call){COLLECTION_CALL_WRITE, .writes = {item, .count = 1},
                                          .txn = &self->txn};
    sim_collection_ask(self, on_buffered);
}

void sim_collection_transact(struct sim_collection_client *self) {
    interactive_init(&self->buffer, BUFFER_SIZE_MAX);
    self->find.snapshot = 0;
    if (!self->txn.has_raw_writes) {
        write_in_transaction(self);
        return;
    }
    const struct command_mutation raw =
        sim_collection_mutation(self, &sim_collection_op(self)->writes[0]);
    struct interactive_refusal why;
    const enum status st = interactive_write(&self->buffer, &raw, &why);
    ASSERT(st == STATUS_OK);
    find_in_transaction(self);
}

// --- Indexes

static void ask_for_change(struct sim_collection_client *self);

// Some changes are abandoned, for the other client to resume or drop.
static void on_changed(struct sim_collection_client *self, const struct collection_result *result) {
    const bool is_ok = result->base.status == STATUS_OK;
    self->has_succeeded = is_ok && result->is_done;
    if (is_ok) { self->call.change.index_id = result->index_id; }
    if (!self->has_succeeded && prng_chance(&self->actor.prng, is_ok ? 7 : 3, 8)) {
        self->next = ask_for_change;
    }
    self->load->world->seen.milestones[SIM_MILESTONE_BACKFILL] |= is_ok && result->count > 0;
}

static void ask_for_change(struct sim_collection_client *self) {
    sim_collection_ask(self, on_changed);
}

void sim_collection_change(struct sim_collection_client *self) {
    const struct model_definition *index = &model_definitions[self->index];
    struct collection_change change = {self->task == SIM_TASK_DROP,
                                       .definition.name = slice_from_string(index->name)};
    if (!change.is_drop) {
        const uint32_t count = (uint32_t)strlen(index->name);
        struct collection_field_text *fields = sim_collection_keep(self, count * sizeof(*fields));
        for (uint32_t i = 0; i < count; i++) {
            fields[i] =
                (struct collection_field_text){slice_make(&index->name[i], 1),
                                               slice_from_string(model_field_type(index->name[i]))};
        }
        change.definition =
            (struct collection_definition){change.definition.name, fields, count, index->is_unique};
    }
    self->call = (struct collection_call){COLLECTION_CALL_CHANGE, .change = change};
    ask_for_change(self);
}

static void on_verified(struct sim_collection_client *self,
                        const struct collection_result *result) {
    if (result->base.status != STATUS_OK) { return; }
    if (result->problem_count > 0) {
        const struct collection_problem *it = &result->problems[0];
        sim_fail(self->load->world, "collections: verify reports %s for document %u in index %.*s",
                 it->kind, model_number(it->primary), (int)it->index.size, it->index.data);
    }
    self->call.verify.after = sim_collection_copy(self, result->resume);
    self->has_succeeded = result->resume.size == 0;
    if (!self->has_succeeded) { self->next = sim_collection_verify; }
}

void sim_collection_verify(struct sim_collection_client *self) {
    self->call.kind = COLLECTION_CALL_VERIFY;
    self->call.verify.repairs = prng_chance(&self->actor.prng, 1, 2);
    sim_collection_ask(self, on_verified);
}
