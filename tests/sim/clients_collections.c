// SPDX-License-Identifier: Apache-2.0
// Draws the tasks, carries their calls to the gateways, and records the outcomes. The first two
// clients change indexes, and the others write and find.
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "tests/sim/clients_collections_internal.h"
#include "tests/sim/damage.h"
#include "tests/sim/world.h"
#include "txn/gateway/gateway_cutoff.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define MS UINT64_C(1000000)

enum {
    CHANGERS = 2,
    OPS_MAX = 1000,
    FINDS_MAX = 1000,
    CHANGES_MAX = 100,
    STEPS_MAX = 40,
    U_VALUES = 30,
    P_VALUES = 5,
    FINAL_LEAD_US = 10000000,
};

// --- Memory and keys

void *sim_collection_keep(struct sim_collection_client *self, size_t size) {
    ARRAY_RESERVE(self->kept, self->kept_count, self->kept_capacity, 64);
    self->kept[self->kept_count] = mem_alloc(size + 1);
    return self->kept[self->kept_count++];
}

static void forget(struct sim_collection_client *self) {
    while (self->kept_count > 0) {
        mem_free(self->kept[--self->kept_count]);
    }
    interactive_deinit(&self->buffer);
}

struct slice sim_collection_copy(struct sim_collection_client *self, struct slice bytes) {
    if (bytes.size == 0) { return SLICE_EMPTY; }
    return slice_make(memcpy(sim_collection_keep(self, bytes.size), bytes.data, bytes.size),
                      bytes.size);
}

static struct slice full_key(const struct sim_world *world, struct model_key key, uint8_t *out) {
    for (uint32_t i = 0; i < SHARD_KEYSPACE_PREFIX_SIZE; i++) {
        out[i] = (uint8_t)(world->keyspace >> (8 * (SHARD_KEYSPACE_PREFIX_SIZE - 1 - i)));
    }
    memcpy(out + SHARD_KEYSPACE_PREFIX_SIZE, key.bytes, key.size);
    return slice_make(out, SHARD_KEYSPACE_PREFIX_SIZE + key.size);
}

static struct model_key end_of(struct model_key key) {
    key.bytes[key.size++] = UINT8_MAX;
    return key;
}

struct slice sim_collection_key(struct sim_collection_client *self, struct model_key key) {
    return full_key(self->load->world, key,
                    sim_collection_keep(self, SHARD_KEYSPACE_PREFIX_SIZE + key.size));
}

struct slice sim_collection_end(struct sim_collection_client *self, struct model_key key) {
    return sim_collection_key(self, end_of(key));
}

struct model_key sim_collection_outside(void) {
    return (struct model_key){"\2d", 3};
}

struct model_op *sim_collection_op(const struct sim_collection_client *self) {
    ASSERT(self->op != 0);
    return &self->load->history.ops[self->op - 1];
}

struct command_mutation sim_collection_mutation(struct sim_collection_client *self,
                                                const struct model_write *write) {
    const struct slice key = sim_collection_key(self, model_document_key(write->number));
    if (write->action == MODEL_DELETE_IF_FOUND) {
        return (struct command_mutation){COMMAND_DELETE, .key = key};
    }
    const struct model_text text = model_document_text(&write->values);
    return (struct command_mutation){
        COMMAND_PUT, key, sim_collection_copy(self, slice_from_string(text.bytes)),
        .expiry = {write->ttl_ms != 0 ? COMMAND_EXPIRES_AFTER : COMMAND_EXPIRES_NEVER,
                   .ttl_ms = write->ttl_ms}};
}

struct model_document sim_collection_parse(struct sim_collection_client *self, struct slice text,
                                           struct hlc_ts version, struct hlc_ts expires) {
    struct model_document document;
    if (!model_document_parse(text, &document)) {
        sim_fail(self->load->world, "collections: a client got %.*s", (int)text.size, text.data);
    }
    document.version = version.v;
    document.expires = expires.v;
    return document;
}

// --- Calls

static void on_call_done(struct collection_call *call, const struct collection_result *result) {
    struct sim_collection_client *self =
        (void *)((char *)call - offsetof(struct sim_collection_client, call));
    self->result = result;
    self->actor.call.call.done(&self->actor.call.call, &result->base);
    self->result = NULL;
}

// Production's lead would keep writers from trusting their caches for the rest of a run.
static void send(struct sim_call *call) {
    struct sim_collection_client *self = (struct sim_collection_client *)call;
    struct node_core *core = call->node->core;
    gateway_set_cutoff_lead(node_core_gateway(core), self->load->final_tasks != NULL
                                                         ? FINAL_LEAD_US
                                                         : call->world->plan.cutoff_lead_us);
    SIM_NOTE(call->world, call->node, SIM_TRACE_INVOKE, "collection task, step, op", self->task,
             self->steps, self->op);
    if (self->is_raw) {
        collection_admit(node_core_collections(core), &call->call, GATEWAY_RATE_NEW);
        return;
    }
    self->call.deadline_ns = call->call.deadline_ns;
    self->call.done = on_call_done;
    collection_start(node_core_collections(core), &self->call);
}

void sim_collection_ask(struct sim_collection_client *self, sim_collection_answer_fn answered) {
    self->call.root = sim_collection_key(self, model_root());
    (void)sim_call_set(&self->actor.call, COMMAND_PIN, self->call.root);  // which is never sent
    self->is_raw = false;
    self->answered = answered;
}

void sim_collection_ask_raw(struct sim_collection_client *self, sim_collection_answer_fn answered) {
    self->is_raw = true;
    self->answered = answered;
}

void sim_collection_commit(struct sim_collection_client *self, struct command_commit commit,
                           sim_collection_answer_fn answered) {
    commit.txn = self->id = sim_actor_id(&self->actor);
    sim_call_set_commit(&self->actor.call, &commit);
    sim_collection_ask_raw(self, answered);
}

static bool is_refusal_of_document(const struct router_result *result) {
    return result->status == STATUS_INVALID_ARGUMENT && result->reason != NULL &&
           (strcmp(result->reason, "DUPLICATE") == 0 || strcmp(result->reason, "WRONG_TYPE") == 0);
}

// All requests are valid, and the model of release 0.5 checks its own documents.
static bool is_unexpected(const struct sim_collection_client *self,
                          const struct router_result *result) {
    if (is_refusal_of_document(result)) { return self->task >= SIM_TASK_OLD_WRITE; }
    return result->status == STATUS_INVALID_ARGUMENT || result->status == STATUS_CORRUPT ||
           (result->reason != NULL && strcmp(result->reason, "INDEXED_COLLECTION") == 0 &&
            self->task != SIM_TASK_DELETE_PART);
}

static void told(struct sim_actor *actor, const struct router_result *result) {
    struct sim_collection_client *self = (struct sim_collection_client *)actor;
    struct collection_result full = {.base.status = STATUS_UNKNOWN_OUTCOME};
    if (result != NULL) {
        full = self->result != NULL ? *self->result : (struct collection_result){.base = *result};
    }
    SIM_NOTE(actor->call.world, actor->call.node, SIM_TRACE_RETURN, "collection task, status, op",
             self->task, full.base.status, self->op);
    if (is_unexpected(self, &full.base)) {
        sim_fail(actor->call.world, "collections: task %d, operation %u got %s: %.*s", self->task,
                 self->op, status_name(full.base.status), (int)full.base.detail.size,
                 full.base.detail.data);
    }
    self->next = NULL;
    self->answered(self, &full);
    const bool rests = self->next == NULL && self - self->load->clients < CHANGERS &&
                       !actor->call.world->clients_stop;
    actor->rest_ns = rests ? prng_below(&actor->prng, actor->call.world->plan.index_change_ns) : 0;
}

// --- Outcomes

// The call is still set, so it goes to another gateway as it is.
static void repeat(struct sim_collection_client *self) {
    if (!sim_actor_retry(&self->actor)) { self->answered = NULL; }
}

void sim_collection_reject(struct sim_collection_client *self, const char *reason,
                           uint32_t position) {
    struct model_op *op = sim_collection_op(self);
    self->load->rejections++;
    op->end = MODEL_REJECTED;
    op->position = position;
    op->timestamp =
        hlc_larger(node_core_hlc(self->actor.call.node->core)->last, self->outcome_at).v;
    (void)snprintf(op->reason, sizeof(op->reason), "%s", reason);
}

static void acknowledge(struct sim_collection_client *self, struct hlc_ts at) {
    struct sim_collections *load = self->load;
    struct model_op *op = sim_collection_op(self);
    op->end = MODEL_COMMITTED;
    op->timestamp = at.v;
    self->session = hlc_larger(self->session, at);
    self->has_succeeded = true;
    if (at.v > load->newest) { load->newest = at.v; }
    for (uint32_t number = 1; number <= MODEL_DOCUMENTS; number++) {
        bool is_written = op->deletes_all;
        for (uint32_t i = 0; i < op->write_count; i++) {
            is_written |= op->writes[i].number == number;
        }
        if (is_written && at.v > load->acknowledged[number]) { load->acknowledged[number] = at.v; }
    }
}

// Returns false if they differ from those of an earlier answer.
static bool take_documents(struct sim_collection_client *self,
                           const struct collection_result *result) {
    struct model_op *op = sim_collection_op(self);
    uint32_t count = 0;
    for (uint32_t i = 0; !self->is_raw && i < op->write_count; i++) {
        if (!self->call.writes.items[i].returns_document) { continue; }
        if (count == result->document_count) { return false; }
        const struct collection_document *got = &result->documents[count++];
        const struct model_document document =
            sim_collection_parse(self, got->json, got->version, got->expires);
        struct model_write *write = &op->writes[i];
        if (write->has_returned && !model_document_equal(&write->returned, &document)) {
            return false;
        }
        write->has_returned = true;
        write->returned = document;
    }
    return count == result->document_count;
}

static bool take_outcome(struct sim_collection_client *self,
                         const struct collection_result *result) {
    const struct model_op *op = sim_collection_op(self);
    struct codec_reader r;
    struct command_outcome outcome;
    codec_reader_init(&r, result->base.payload);
    if (command_outcome_decode(&r, &outcome) != STATUS_OK) { return false; }
    const bool is_first = self->outcome_at.v == 0;
    if (!is_first && !hlc_equal(self->outcome_at, outcome.timestamp)) { return false; }
    self->outcome_at = outcome.timestamp;
    if (result->base.status == STATUS_OK) {
        if (!is_first && op->end != MODEL_COMMITTED) { return false; }
        acknowledge(self, outcome.timestamp);
        return take_documents(self, result);
    }
    if (self->task == SIM_TASK_OLD_WRITE && is_first) {
        sim_collection_op(self)->end = MODEL_FAILED;
    }
    if (result->rejection == NULL) {
        return self->task == SIM_TASK_OLD_WRITE && op->end == MODEL_FAILED;
    }
    if (is_first) { sim_collection_reject(self, result->rejection->reason, result->position); }
    return op->end == MODEL_REJECTED && op->position == result->position &&
           strcmp(op->reason, result->rejection->reason) == 0;
}

void sim_collection_settle(struct sim_collection_client *self,
                           const struct collection_result *result) {
    const enum status st = result->base.status;
    struct model_op *op = sim_collection_op(self);
    const bool is_refused = is_refusal_of_document(&result->base);
    bool is_consistent = !is_refused || self->outcome_at.v == 0;
    if (st == STATUS_OK || st == STATUS_CONDITION_FAILED) {
        is_consistent = take_outcome(self, result);
    } else if (self->outcome_at.v == 0) {
        self->is_in_doubt |= st == STATUS_UNKNOWN_OUTCOME;
        op->end = self->is_in_doubt ? MODEL_UNKNOWN : MODEL_FAILED;
        if (is_refused && !self->is_in_doubt) {
            sim_collection_reject(self, result->base.reason, MODEL_WRITES_MAX);
        }
    }
    if (!is_consistent) {
        sim_fail(self->load->world, "collections: operation %u got an inconsistent answer: %s",
                 self->op, status_name(st));
    }
    const uint64_t percent = op->end == MODEL_UNKNOWN ? 80 : 15;
    const bool has_id = self->is_raw || !self->call.writes.is_only_copy;
    if (has_id && prng_chance(&self->actor.prng, percent, 100)) { self->next = repeat; }
}

// --- Tasks

static struct model_document draw_values(struct sim_collection_client *self) {
    struct prng *prng = &self->actor.prng;
    struct model_document values = {.exists = true, .op = self->load->history.op_count + 1};
    values.n = (int32_t)prng_below(prng, 4);
    values.tags = (uint32_t)prng_below(prng, 1U << MODEL_TAGS);
    values.p = (int32_t)prng_below(prng, P_VALUES + 1);
    if (prng_chance(prng, 2, 3)) { values.u = (int32_t)prng_between(prng, 1, U_VALUES); }
    if (prng_chance(prng, 1, 60)) { values.p = MODEL_WRONG_TYPE; }
    return values;
}

static struct model_write draw_write(struct sim_collection_client *self, bool is_raw) {
    static const enum model_action actions[] = {
        MODEL_PUT,    MODEL_PUT,    MODEL_PUT,    MODEL_DELETE_IF_FOUND,
        MODEL_DELETE, MODEL_INSERT, MODEL_INSERT, MODEL_UPDATE,
        MODEL_UPDATE, MODEL_UPDATE, MODEL_UPDATE, MODEL_UPDATE};
    static const char *const patches[] = {"", "", "", "u", "p", "t", "upt"};
    struct prng *prng = &self->actor.prng;
    struct model_write write = {.action = actions[prng_below(prng, is_raw ? 4 : 12)]};
    write.number = (uint32_t)prng_between(prng, 1, prng_chance(prng, 1, 4) ? 2 : MODEL_DOCUMENTS);
    write.values = draw_values(self);
    write.patched = patches[prng_below(prng, sizeof(patches) / sizeof(patches[0]))];
    write.floor = self->load->acknowledged[write.number];
    if (write.floor == 0 && !is_raw) { write.action = MODEL_INSERT; }
    const bool deletes = write.action == MODEL_DELETE || write.action == MODEL_DELETE_IF_FOUND;
    if (!deletes && prng_chance(prng, 1, 6)) { write.ttl_ms = prng_between(prng, 1, 2000); }
    if (is_raw || write.action == MODEL_INSERT) { return write; }
    if (prng_chance(prng, 1, 10)) { write.if_p = (int32_t)prng_between(prng, 1, P_VALUES); }
    if (prng_chance(prng, 1, 10)) { write.if_version = write.floor; }
    return write;
}

// A raw write comes first in a third of the transactions. Only the commit can reject it, so it has
// no value that an index could object to.
static void draw_transaction(struct sim_collection_client *self, struct model_op *op) {
    const bool is_raw = prng_chance(&self->actor.prng, 1, 3);
    op->write_count = 2;
    op->writes[0] = draw_write(self, is_raw);
    op->writes[1] = draw_write(self, false);
    op->writes[0].ttl_ms = op->writes[1].ttl_ms = 0;
    if (is_raw) { op->writes[0].values.u = op->writes[0].values.p = 0; }
    self->txn = (struct collection_txn){&self->buffer, .has_raw_writes = is_raw};
}

static void draw_op(struct sim_collection_client *self) {
    struct prng *prng = &self->actor.prng;
    struct model_op op = {.deletes_all = self->task == SIM_TASK_DELETE_ALL, .end = MODEL_FAILED};
    if (self->task == SIM_TASK_TRANSACTION) {
        draw_transaction(self, &op);
    } else if (!op.deletes_all && self->task != SIM_TASK_DELETE_PART) {
        const bool is_single = self->task == SIM_TASK_OLD_WRITE || prng_chance(prng, 3, 4);
        const bool is_raw = self->task != SIM_TASK_WRITE;
        op.write_count = is_single ? 1 : (uint32_t)prng_between(prng, 2, MODEL_WRITES_MAX);
        for (uint32_t i = 0; i < op.write_count; i++) {
            op.writes[i] = draw_write(self, is_raw);
            // A commit cannot name a key twice.
            if (is_raw && i > 0) {
                op.writes[i].number = op.writes[i - 1].number % MODEL_DOCUMENTS + 1;
            }
        }
    }
    self->op = model_history_add_op(&self->load->history, &op);
}

// A gateway below cluster version 14 has no collection calls, and lets raw writes break indexes.
static enum sim_task draw_task(struct sim_collection_client *self, bool is_guarded) {
    static const enum sim_task changes[] = {
        SIM_TASK_OLD_CREATE, SIM_TASK_OLD_CREATE, SIM_TASK_OLD_DROP, SIM_TASK_CREATE,
        SIM_TASK_CREATE,     SIM_TASK_CREATE,     SIM_TASK_CREATE,   SIM_TASK_CREATE,
        SIM_TASK_DROP,       SIM_TASK_DROP,       SIM_TASK_VERIFY,   SIM_TASK_DELETE_ALL};
    static const enum sim_task uses[] = {
        SIM_TASK_OLD_WRITE,   SIM_TASK_RAW_WRITE, SIM_TASK_RAW_WRITE,  SIM_TASK_WRITE,
        SIM_TASK_WRITE,       SIM_TASK_WRITE,     SIM_TASK_WRITE,      SIM_TASK_WRITE,
        SIM_TASK_FIND,        SIM_TASK_FIND,      SIM_TASK_FIND,       SIM_TASK_TRANSACTION,
        SIM_TASK_TRANSACTION, SIM_TASK_OLD_WRITE, SIM_TASK_DELETE_PART};
    struct prng *prng = &self->actor.prng;
    const bool is_changer = self - self->load->clients < CHANGERS;
    return is_changer ? changes[prng_below(prng, is_guarded ? 12 : 3)]
                      : uses[prng_below(prng, is_guarded ? 15 : 1)];
}

static bool is_guarded(const struct sim_node *node) {
    return node_core_cluster_version(node->core) >= CLUSTER_VERSION_COLLECTIONS;
}

// Returns false if the client has nothing more to do.
static bool choose_task(struct sim_collection_client *self) {
    struct sim_collections *load = self->load;
    const struct sim_world *world = load->world;
    if (load->final_tasks != NULL) {
        load->final_done += self->has_succeeded;
        if (load->final_done == load->final_count) { return false; }
        self->task = load->final_tasks[load->final_done];
        self->index = MODEL_P;
        return true;
    }
    if ((world->clients_stop && !world->actors_go_on) || load->history.op_count >= OPS_MAX ||
        load->history.find_count >= FINDS_MAX || load->change_count >= CHANGES_MAX) {
        return false;
    }
    self->task = draw_task(self, is_guarded(self->actor.gateway));
    const bool may_be_array = world->plan.array_indexes && self->task < SIM_TASK_OLD_WRITE;
    self->index =
        (enum model_index)prng_below(&self->actor.prng, may_be_array ? MODEL_INDEX_COUNT : MODEL_T);
    const bool finds = self->task == SIM_TASK_FIND || self->task == SIM_TASK_TRANSACTION;
    if (finds && prng_chance(&self->actor.prng, 2, 3)) { self->index = load->built; }
    if (self->task == SIM_TASK_DELETE_ALL && prng_chance(&self->actor.prng, 1, 2)) {
        self->task = SIM_TASK_CREATE;
    }
    load->change_count += self->task == SIM_TASK_CREATE || self->task == SIM_TASK_OLD_CREATE;
    return true;
}

static bool begin_task(struct sim_collection_client *self) {
    static const struct {
        sim_collection_step_fn first;
        bool writes;
    } tasks[] = {[SIM_TASK_WRITE] = {sim_collection_write, true},
                 [SIM_TASK_FIND] = {sim_collection_find, false},
                 [SIM_TASK_TRANSACTION] = {sim_collection_transact, true},
                 [SIM_TASK_RAW_WRITE] = {sim_collection_write_raw, true},
                 [SIM_TASK_DELETE_ALL] = {sim_collection_write_raw, true},
                 [SIM_TASK_DELETE_PART] = {sim_collection_delete_part, true},
                 [SIM_TASK_CREATE] = {sim_collection_change, false},
                 [SIM_TASK_DROP] = {sim_collection_change, false},
                 [SIM_TASK_VERIFY] = {sim_collection_verify, false},
                 [SIM_TASK_OLD_WRITE] = {sim_collection_as_old_client, true},
                 [SIM_TASK_OLD_CREATE] = {sim_collection_as_old_client, false},
                 [SIM_TASK_OLD_DROP] = {sim_collection_as_old_client, false}};
    if (self->has_succeeded &&
        (self->task == SIM_TASK_CREATE || self->task == SIM_TASK_OLD_CREATE)) {
        self->load->built = self->index;
    }
    if (!choose_task(self)) { return false; }
    forget(self);
    self->op = self->steps = self->old.index_id = 0;
    self->has_succeeded = self->is_in_doubt = false;
    self->outcome_at = HLC_ZERO;
    self->call = (struct collection_call){0};
    if (tasks[self->task].writes) { draw_op(self); }
    self->next = tasks[self->task].first;
    return true;
}

// A step that leaves `answered` NULL has ended its task without a call.
static bool ask(struct sim_actor *actor) {
    struct sim_collection_client *self = (struct sim_collection_client *)actor;
    struct sim_world *world = actor->call.world;
    actor->gateway = sim_draw_gateway(world, &actor->prng);
    if (self->steps >= STEPS_MAX) { self->next = NULL; }
    if (self->next == NULL && !begin_task(self)) { return false; }
    self->steps++;
    if (self->task < SIM_TASK_OLD_WRITE && !is_guarded(actor->gateway)) {
        return sim_actor_wait(actor, 50 * MS);
    }
    const sim_collection_step_fn step = self->next;
    self->next = NULL;
    if (step != repeat) { self->answered = NULL; }
    step(self);
    return self->answered != NULL || sim_actor_wait(actor, MS);
}

// --- Phases

void sim_collections_start(struct sim_world *world) {
    if (!world->plan.collections) { return; }
    struct sim_collections *self = mem_alloc(sizeof(*self));
    self->world = world;
    world->collections = self;
    for (uint32_t i = 0; i < SIM_COLLECTION_CLIENTS; i++) {
        struct sim_collection_client *client = &self->clients[i];
        client->load = self;
        client->actor = (struct sim_actor){.ask = ask, .told = told, .outlasts = true};
        sim_actor_init(&client->actor, world, "collections", i);
        client->actor.call.send = send;
        client->actor.think_ns_max = MS;
        // A change takes many round trips.
        if (i < CHANGERS) { client->actor.budget_ns = 4 * world->plan.deadline_ns_max; }
        sim_actor_start(&client->actor);
    }
}

void sim_collections_deinit(struct sim_world *world) {
    struct sim_collections *self = world->collections;
    if (self == NULL) { return; }
    for (uint32_t i = 0; i < SIM_COLLECTION_CLIENTS; i++) {
        sim_actor_deinit(&self->clients[i].actor);
        forget(&self->clients[i]);
        mem_free((void *)self->clients[i].kept);
    }
    model_history_deinit(&self->history);
    mem_free(self);
}

static bool is_boundary(const struct sim_world *world, struct model_key key) {
    uint8_t space[SHARD_KEYSPACE_PREFIX_SIZE + MODEL_KEY_SIZE];
    const struct slice full = full_key(world, key, space);
    const struct catalog *catalog = sim_newest_catalog(world);
    for (uint32_t i = 0; catalog != NULL && i < catalog_shard_count(catalog); i++) {
        if (slice_equal(bytes_slice(catalog_shard_at(catalog, i)->start), full)) { return true; }
    }
    return false;
}

bool sim_collections_want_split(const struct sim_world *world) {
    return world->collections != NULL && world->checks.shard_count < world->plan.shard_count + 4;
}

struct slice sim_collections_split_key(struct sim_world *world, struct prng *prng, uint8_t *out) {
    struct model_key key = model_schema_key();
    if (is_boundary(world, key)) { key = model_index_key(0); }
    if (is_boundary(world, key)) { key = sim_collection_outside(); }
    if (!sim_collections_want_split(world) && prng_chance(prng, 2, 3)) {
        const uint32_t number = (uint32_t)prng_between(prng, 2, MODEL_DOCUMENTS);
        key = model_document_key(number);
        if (prng_chance(prng, 1, 2)) {
            // In the middle of an index on `p`.
            key = model_index_key(number / 2);
            memcpy(key.bytes + key.size, model_primary(3).bytes, 2);
            key.size += 2;
        }
    }
    return full_key(world, key, out);
}

static bool is_idle(struct sim_world *world) {
    for (uint32_t i = 0; i < SIM_COLLECTION_CLIENTS; i++) {
        const struct sim_actor *actor = &world->collections->clients[i].actor;
        if (actor->call.active || heap_has(&actor->step.heap)) { return false; }
    }
    return true;
}

// Across distant regions and many shards, the pages of one task can outlast a wait. So can a run of
// random writes that are rejected, which the audit checks like any others.
static uint64_t count_final_steps(struct sim_world *world) {
    const struct sim_collections *self = world->collections;
    return ((uint64_t)self->final_done + self->rejections) * STEPS_MAX + self->clients[0].steps;
}

// The deletion removes whatever could keep the index from being built.
void sim_collections_finish(struct sim_world *world) {
    static const enum sim_task tasks[] = {
        SIM_TASK_VERIFY,     SIM_TASK_WRITE,       SIM_TASK_DELETE_ALL, SIM_TASK_CREATE,
        SIM_TASK_OLD_WRITE,  SIM_TASK_RAW_WRITE,   SIM_TASK_WRITE,      SIM_TASK_DROP,
        SIM_TASK_OLD_CREATE, SIM_TASK_TRANSACTION, SIM_TASK_FIND,       SIM_TASK_VERIFY};
    static const enum sim_task old_tasks[] = {SIM_TASK_OLD_DROP, SIM_TASK_OLD_WRITE};
    struct sim_collections *self = world->collections;
    if (self == NULL || !sim_await(world, is_idle, "collection calls ended")) { return; }
    self->final_tasks = world->plan.keeps_version ? old_tasks : tasks;
    const size_t count =
        (world->plan.keeps_version ? sizeof(old_tasks) : sizeof(tasks)) / sizeof(tasks[0]);
    const struct sim_wait wait = {"a collection task succeeded", is_idle, .under_load = true,
                                  .progress = count_final_steps};
    struct sim_collection_client *client = &self->clients[0];
    client->actor.budget_ns = SIM_FINAL_BUDGET_NS;
    do {
        self->final_count++;
        client->has_succeeded = false;
        client->steps = 0;
        sim_actor_start(&client->actor);
    } while (sim_await_with(world, wait) && self->final_count < count);
}

// --- The audit

static void add_versions(struct sim_collections *self, struct slice start, struct slice end) {
    uint8_t space[MVCC_KEY_SIZE_MAX];
    struct shard_id shard;
    struct engine_cursor *cursor =
        engine_cursor_create(apply_store(sim_state_of(self->world, start, &shard)), ENGINE_VERSION);
    engine_cursor_seek(cursor, slice_make(space, mvcc_key_encode(start, HLC_MAX, space)));
    for (; engine_cursor_valid(cursor); engine_cursor_next(cursor)) {
        struct slice key = {space, 0};
        struct hlc_ts ts;
        struct mvcc_version stored;
        const bool decodes =
            mvcc_key_decode(engine_cursor_key(cursor), space, &key.size, &ts) == STATUS_OK &&
            mvcc_version_decode(engine_cursor_value(cursor), ts, &stored) == STATUS_OK;
        ASSERT(decodes);
        if (slice_compare(key, end) >= 0) { break; }
        key = shard_user_key(key);
        ASSERT(key.size <= MODEL_KEY_SIZE);
        struct model_version version = {{.size = (uint32_t)key.size},
                                        ts.v,
                                        stored.expires.v,
                                        stored.kind == MVCC_DELETE ? NULL
                                                                   : bytes_copy(stored.value)};
        memcpy(version.key.bytes, key.data, key.size);
        model_history_add_version(&self->history, version);
    }
    engine_cursor_destroy(cursor);
}

static void print_history(const struct model_history *history) {
    for (uint32_t i = 0; i < history->version_count; i++) {
        const struct model_version *it = &history->versions[i];
        (void)printf("collection version %" PRIu64 " expires %" PRIu64 " ", it->timestamp,
                     it->expires);
        const struct slice parts[] = {model_key_slice(&it->key), SLICE_LITERAL(" = "),
                                      bytes_slice(it->value)};
        for (const struct slice *part = parts; part < parts + 3; part++) {
            for (size_t j = 0; j < part->size; j++) {
                (void)printf(part->data[j] >= ' ' ? "%c" : "\\%02x", part->data[j]);
            }
        }
        (void)printf("\n");
    }
}

void sim_collections_audit(struct sim_world *world) {
    struct sim_collections *self = world->collections;
    if (self == NULL) { return; }
    struct sim_collection_client *client = &self->clients[0];
    const struct slice end = sim_collection_end(client, model_root());
    for (struct slice start = sim_collection_key(client, model_root());
         slice_compare(start, end) < 0;) {
        const struct slice border = sim_piece_end(world, start, end);
        add_versions(self, start, border);
        start = border;
    }
    const char *violation = model_history_check(&self->history);
    if (violation != NULL) { sim_fail(world, "collections: %s", violation); }
    if (world->trace.echo) { print_history(&self->history); }
}
