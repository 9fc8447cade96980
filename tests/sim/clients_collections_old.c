// SPDX-License-Identifier: Apache-2.0
// A model of release 0.5's client, which maintains the indexes itself. Each of its transactions
// reads the schema and all documents, then some entries, and commits with the reads that it used.
#include "dataplane/base/assert.h"
#include "tests/sim/clients_collections_internal.h"
#include "tests/sim/world.h"

enum { BATCH_DOCUMENTS = 5, KEYS_MAX = 4 * MODEL_DOCUMENTS };

struct transaction {
    struct sim_collection_client *client;
    struct command_span reads[KEYS_MAX];
    struct command_mutation mutations[KEYS_MAX];
    struct command_commit commit;
};

static void note_read(struct transaction *self, struct model_key key) {
    const struct slice full = sim_collection_key(self->client, key);
    for (uint32_t i = 0; i < self->commit.read_count; i++) {
        if (slice_equal(self->reads[i].start, full)) { return; }
    }
    self->reads[self->commit.read_count++].start = full;
}

// A later write of a key replaces an earlier one.
static void add(struct transaction *self, struct command_mutation mutation) {
    uint32_t i = 0;
    while (i < self->commit.mutation_count && !slice_equal(self->mutations[i].key, mutation.key)) {
        i++;
    }
    self->mutations[i] = mutation;
    self->commit.mutation_count += i == self->commit.mutation_count;
}

static void put(struct transaction *self, struct model_key key, struct slice value,
                struct command_expiry expiry) {
    add(self,
        (struct command_mutation){COMMAND_PUT, sim_collection_key(self->client, key),
                                  sim_collection_copy(self->client, value), .expiry = expiry});
}

static void erase(struct transaction *self, struct model_key key) {
    add(self,
        (struct command_mutation){COMMAND_DELETE, .key = sim_collection_key(self->client, key)});
}

static void put_schema(struct transaction *self) {
    const struct model_text text = model_schema_text(&self->client->old.schema);
    put(self, model_schema_key(), slice_from_string(text.bytes), (struct command_expiry){0});
}

// --- Entries

static bool is_same_key(struct model_key a, struct model_key b) {
    return slice_equal(model_key_slice(&a), model_key_slice(&b));
}

static uint32_t *holder_of(struct transaction *self, struct model_key key) {
    struct sim_old_view *view = &self->client->old;
    uint32_t i = 0;
    while (!is_same_key(view->keys[i], key)) {
        i++;
        ASSERT(i < view->key_count);
    }
    note_read(self, key);
    return &view->holders[i];
}

// Returns false for a wrong type or a duplicate.
static bool put_entry(struct transaction *self, enum model_index index, uint32_t number,
                      const struct model_document *document, struct command_expiry expiry) {
    const struct sim_old_view *view = &self->client->old;
    const struct model_entries entries = model_derive(&view->schema, index, document, number);
    if (entries.count == 0) { return !entries.has_wrong_type; }
    const struct model_entry *entry = &entries.items[0];
    uint32_t *holder = entry->is_unique ? holder_of(self, entry->key) : NULL;
    if (holder != NULL && *holder != 0 && *holder != number) {
        note_read(self, model_document_key(*holder));
        const struct model_entries held =
            model_derive(&view->schema, index, &view->documents[*holder], *holder);
        if (is_same_key(held.items[0].key, entry->key)) { return false; }
    }
    if (holder != NULL) { *holder = number; }
    const struct model_key primary = model_primary(number);
    put(self, entry->key, model_key_slice(&primary), expiry);
    return true;
}

// --- Transactions. Each returns false if it has nothing to commit.

static bool write_document(struct transaction *self) {
    const struct sim_old_view *view = &self->client->old;
    const struct model_write *write = &sim_collection_op(self->client)->writes[0];
    const struct command_mutation mutation = sim_collection_mutation(self->client, write);
    note_read(self, model_document_key(write->number));
    add(self, mutation);
    for (uint32_t i = 0; i < MODEL_T; i++) {
        const enum model_index index = (enum model_index)i;
        const struct model_entries old =
            model_derive(&view->schema, index, &view->documents[write->number], write->number);
        if (old.count > 0 &&
            (!old.items[0].is_unique || *holder_of(self, old.items[0].key) == write->number)) {
            erase(self, old.items[0].key);
        }
        if (mutation.kind == COMMAND_PUT &&
            !put_entry(self, index, write->number, &write->values, mutation.expiry)) {
            return false;
        }
    }
    return true;
}

static bool drop_index(struct transaction *self) {
    struct sim_collection_client *client = self->client;
    struct model_schema *schema = &client->old.schema;
    uint32_t *id = &schema->ids[client->index];
    if (*id != 0 && (client->old.index_id == 0 || client->old.index_id == *id)) {
        client->old.index_id = *id;
        schema->dropped[schema->dropped_count++] = (uint8_t)*id;
        *id = 0;
        put_schema(self);
        return true;
    }
    if (schema->dropped_count > 0) {
        const struct model_key prefix = model_index_key(schema->dropped[--schema->dropped_count]);
        add(self,
            (struct command_mutation){COMMAND_DELETE_RANGE, sim_collection_key(client, prefix),
                                      .value = sim_collection_end(client, prefix)});
        put_schema(self);
        return true;
    }
    client->has_succeeded = true;
    return false;
}

static bool backfill(struct transaction *self, uint32_t position) {
    struct sim_collection_client *client = self->client;
    const struct sim_old_view *view = &client->old;
    uint32_t number = position;
    while (number < MODEL_DOCUMENTS && number < position + BATCH_DOCUMENTS) {
        const struct model_document *document = &view->documents[++number];
        const struct command_expiry expiry = {document->expires != 0 ? COMMAND_EXPIRES_AT
                                                                     : COMMAND_EXPIRES_NEVER,
                                              .at = {document->expires}};
        if (document->exists) { note_read(self, model_document_key(number)); }
        if (!put_entry(self, client->index, number, document, expiry)) {
            client->task = SIM_TASK_OLD_DROP;
            self->commit.mutation_count = 0;
            return drop_index(self);
        }
    }
    const struct model_key last = model_document_key(number);
    put(self, model_index_key(view->index_id), model_key_slice(&last), (struct command_expiry){0});
    return true;
}

static bool create_index(struct transaction *self) {
    struct sim_collection_client *client = self->client;
    struct model_schema *schema = &client->old.schema;
    uint32_t *id = &schema->ids[client->index];
    if (client->old.index_id != 0 && client->old.index_id != *id) { return false; }
    if (*id == 0) {
        client->old.index_id = *id = schema->next_id++;
        put_schema(self);
        return true;
    }
    client->old.index_id = *id;
    client->has_succeeded = schema->is_ready[client->index];
    if (client->has_succeeded) { return false; }
    const uint32_t position = *holder_of(self, model_index_key(*id));
    if (position < MODEL_DOCUMENTS) { return backfill(self, position); }
    schema->is_ready[client->index] = true;
    put_schema(self);
    erase(self, model_index_key(*id));
    return true;
}

// --- Steps

static void on_changed(struct sim_collection_client *self, const struct collection_result *result) {
    if (prng_chance(&self->actor.prng, result->base.status == STATUS_OK ? 15 : 12, 16)) {
        self->next = sim_collection_as_old_client;
    }
}

static void commit(struct sim_collection_client *self) {
    struct transaction txn = {.client = self};
    txn.commit = (struct command_commit){
        .snapshot = self->old.snapshot, .reads = txn.reads, .mutations = txn.mutations};
    note_read(&txn, model_schema_key());
    if (self->task == SIM_TASK_OLD_WRITE) {
        if (write_document(&txn)) {
            sim_collection_commit(self, txn.commit, sim_collection_settle);
        }
    } else if (self->task == SIM_TASK_OLD_CREATE ? create_index(&txn) : drop_index(&txn)) {
        sim_collection_commit(self, txn.commit, on_changed);
    }
}

static void ask_for_rows(struct sim_collection_client *self, struct command_read read,
                         sim_collection_answer_fn answered) {
    struct codec_writer w = sim_call_set(&self->actor.call, COMMAND_READ, read.keys[0]);
    command_read_encode(&w, &read);
    ASSERT(w.status == STATUS_OK);
    sim_collection_ask_raw(self, answered);
}

static struct command_row next_row(struct codec_reader *r) {
    struct command_row row;
    const enum status st = command_read_row_decode(r, &row);
    ASSERT(st == STATUS_OK);
    return row.found ? row : (struct command_row){0};
}

// Both an entry and a position end with a primary.
static void on_entries(struct sim_collection_client *self, const struct collection_result *result) {
    if (result->base.status != STATUS_OK) { return; }
    struct codec_reader r;
    codec_reader_init(&r, result->base.payload);
    for (uint32_t i = 0; i < self->old.key_count; i++) {
        const struct slice value = next_row(&r).value;
        self->old.holders[i] =
            value.size < 2 ? 0 : model_number(slice_make(value.data + value.size - 2, 2));
    }
    self->next = commit;
}

static void read_entries(struct sim_collection_client *self) {
    struct slice keys[MODEL_DOCUMENTS + 1] = {0};
    for (uint32_t i = 0; i < self->old.key_count; i++) {
        keys[i] = sim_collection_key(self, self->old.keys[i]);
    }
    const struct command_snapshot at = {.at = self->old.snapshot, .contact = COMMAND_CONTACT_EXACT};
    ask_for_rows(self, (struct command_read){at, self->old.key_count, keys}, on_entries);
}

static void want_entry(struct sim_old_view *view, enum model_index index, uint32_t number,
                       const struct model_document *document) {
    const struct model_entry entry = model_derive(&view->schema, index, document, number).items[0];
    if (entry.is_unique) { view->keys[view->key_count++] = entry.key; }
}

static void choose_entries(struct sim_collection_client *self) {
    struct sim_old_view *view = &self->old;
    view->key_count = 0;
    for (uint32_t index = 0; self->task == SIM_TASK_OLD_WRITE && index < MODEL_T; index++) {
        const struct model_write *write = &sim_collection_op(self)->writes[0];
        want_entry(view, (enum model_index)index, write->number, &write->values);
        want_entry(view, (enum model_index)index, write->number, &view->documents[write->number]);
    }
    if (self->task != SIM_TASK_OLD_CREATE || view->schema.ids[self->index] == 0) { return; }
    view->keys[view->key_count++] = model_index_key(view->schema.ids[self->index]);
    for (uint32_t number = 1; number <= MODEL_DOCUMENTS; number++) {
        want_entry(view, self->index, number, &view->documents[number]);
    }
}

static void on_documents(struct sim_collection_client *self,
                         const struct collection_result *result) {
    if (result->base.status != STATUS_OK) { return; }
    struct sim_old_view *view = &self->old;
    struct codec_reader r;
    codec_reader_init(&r, result->base.payload);
    view->snapshot = result->base.certificate.timestamp;
    const struct slice text = next_row(&r).value;
    view->schema_text = (struct model_text){""};
    if (text.size > 0) { model_text_add(&view->schema_text, "%.*s", (int)text.size, text.data); }
    if (!model_schema_parse(text, &view->schema)) {
        sim_fail(self->load->world, "collections: a client cannot parse the schema");
    }
    for (uint32_t number = 1; number <= MODEL_DOCUMENTS; number++) {
        const struct command_row row = next_row(&r);
        view->documents[number] = sim_collection_parse(self, row.value, row.version, row.expires);
    }
    if (view->schema.format != 1) { return; }
    choose_entries(self);
    self->next = view->key_count > 0 ? read_entries : commit;
}

// It reads nothing. Conditions validate the last schema that it saw, and the absence of its keys.
static bool insert_blindly(struct sim_collection_client *self) {
    const struct sim_old_view *view = &self->old;
    struct model_write *write = &sim_collection_op(self)->writes[0];
    if (view->schema.format != 1 || write->action != MODEL_PUT ||
        write->values.p == MODEL_WRONG_TYPE) {
        return false;
    }
    struct transaction txn = {.client = self};
    const struct command_mutation document = sim_collection_mutation(self, write);
    const struct slice text = slice_from_string(view->schema_text.bytes);
    struct command_condition conditions[MODEL_INDEX_COUNT + 2] = {
        {text.size > 0 ? COMMAND_VALUE_EQUALS : COMMAND_ABSENT,
         sim_collection_key(self, model_schema_key()), .value = text},
        {COMMAND_ABSENT, .key = document.key}};
    txn.commit = (struct command_commit){
        .condition_count = 2, .conditions = conditions, .mutations = txn.mutations};
    add(&txn, document);
    const struct model_key primary = model_primary(write->number);
    for (uint32_t index = 0; index < MODEL_T; index++) {
        const struct model_entry entry =
            model_derive(&view->schema, (enum model_index)index, &write->values, write->number)
                .items[0];
        if (entry.key.size > 0) {
            put(&txn, entry.key, model_key_slice(&primary), document.expiry);
        }
        if (!entry.is_unique) { continue; }
        conditions[txn.commit.condition_count++] =
            (struct command_condition){COMMAND_ABSENT, .key = sim_collection_key(self, entry.key)};
    }
    write->action = MODEL_INSERT;
    sim_collection_commit(self, txn.commit, sim_collection_settle);
    return true;
}

void sim_collection_as_old_client(struct sim_collection_client *self) {
    if (self->task == SIM_TASK_OLD_WRITE && prng_chance(&self->actor.prng, 1, 3) &&
        insert_blindly(self)) {
        return;
    }
    struct slice keys[MODEL_DOCUMENTS + 1] = {sim_collection_key(self, model_schema_key())};
    for (uint32_t number = 1; number <= MODEL_DOCUMENTS; number++) {
        keys[number] = sim_collection_key(self, model_document_key(number));
    }
    ask_for_rows(self, (struct command_read){.key_count = MODEL_DOCUMENTS + 1, .keys = keys},
                 on_documents);
}
