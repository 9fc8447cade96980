// SPDX-License-Identifier: Apache-2.0
// Producers turn to a round's topic only after its first count, so that they race with the rest.
#include "tests/sim/clients_deletions.h"

#include "dataplane/base/assert.h"
#include "tests/sim/world.h"

static struct slice topic_name(const struct sim_deletions *self) {
    static const char names[SIM_DELETION_ROUNDS + 2] = "race0123456789abc";
    return slice_make(names, self->round + 1);
}

// Returns 0 until the gateway has heard of the topic. Other workloads take slots too.
static uint32_t find_topic(const struct sim_deletions *self) {
    const struct sim_call *call = &self->actor.call;
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_by_id(node_core_catalog(call->node->core), call->world->keyspace);
    return keyspace == NULL ? 0 : catalog_topic(keyspace, topic_name(self));
}

static bool ask(struct sim_actor *actor) {
    struct sim_deletions *self = (struct sim_deletions *)actor;
    const struct sim_world *world = actor->call.world;
    struct codec_writer w = sim_call_set(&actor->call, COMMAND_CATALOG, SLICE_EMPTY);
    if (self->stage == SIM_DELETION_CREATE) {
        if (world->clients_stop || self->round == SIM_DELETION_ROUNDS) { return false; }
        catalog_create_topic_encode(
            &w, &(struct catalog_create_topic){world->keyspace, topic_name(self)});
    } else if (self->stage == SIM_DELETION_FORCE) {
        catalog_delete_topic_encode(&w, &(struct catalog_delete_topic){
                                            world->keyspace, .topic = self->topics[self->round]});
    } else {
        const struct router_call call =
            node_topic_deletion_request(&self->steps, world->now_ns, &w);
        const enum status st = buf_append(&actor->call.key, call.key);
        ASSERT(st == STATUS_OK);
        actor->call.call.kind = call.kind;
    }
    return true;
}

static void begin_attempt(struct sim_deletions *self) {
    self->stage = SIM_DELETION_TRY;
    node_topic_deletion_init(&self->steps, self->actor.call.world->keyspace,
                             self->topics[self->round]);
}

static void end_round(struct sim_deletions *self) {
    self->unforced[self->round++] = self->stage == SIM_DELETION_TRY;
    self->stage = SIM_DELETION_CREATE;
}

static void on_step(struct sim_deletions *self, const struct router_result *result) {
    node_topic_deletion_on_result(&self->steps, result);
    if (self->steps.phase == NODE_TOPIC_CLOSE) { self->target = self->round; }
    if (self->steps.phase != NODE_TOPIC_DONE) { return; }
    if (self->steps.err.status == STATUS_OK) {
        end_round(self);
    } else if (self->steps.err.status == STATUS_FAILED_PRECONDITION) {
        self->stage = SIM_DELETION_FORCE;
    } else {
        begin_attempt(self);
    }
}

static void told(struct sim_actor *actor, const struct router_result *result) {
    struct sim_deletions *self = (struct sim_deletions *)actor;
    if (result == NULL) {
        if (self->stage == SIM_DELETION_TRY) { begin_attempt(self); }
    } else if (self->stage == SIM_DELETION_TRY) {
        on_step(self, result);
    } else if (self->stage == SIM_DELETION_FORCE) {
        if (result->status == STATUS_OK) { end_round(self); }
    } else if (result->status == STATUS_OK || result->status == STATUS_ALREADY_EXISTS) {
        self->topics[self->round] = find_topic(self);
        if (self->topics[self->round] != 0) { begin_attempt(self); }
    }
}

void sim_deletions_init(struct sim_deletions *self, struct sim_world *world) {
    *self = (struct sim_deletions){
        {.ask = ask, .told = told}, .round = 1, .topics = {SIM_DOOMED_TOPIC}};
    sim_actor_init(&self->actor, world, "deletions", 0);
}
