// SPDX-License-Identifier: Apache-2.0
// admin_recover.c - a shard without a majority is recovered.
//
// A confirmation plans again, and proceeds only if the plan has the token that the operator saw.

#include "api/admin/admin_keyspace.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/base/assert.h"
#include "dataplane/obs/log.h"

static Lightcone__V1__ShardRecovery *recovery_of(struct admin_call *call,
                                                 const struct shard_recovery *recovery) {
    Lightcone__V1__ShardRecovery *out = ADMIN_NEW(call, shard_recovery);
    out->survivor = recovery->survivor.v;
    out->last_term = recovery->last_term;
    out->last_index = recovery->last_index;
    out->config_epoch = recovery->epoch;
    out->since = recovery->since.v;
    out->by = admin__text(call, recovery->by);
    out->reason = admin__text(call, recovery->reason);
    return out;
}

Lightcone__V1__ShardRecovery *admin__recovery(struct admin_call *call,
                                              const struct shard_descriptor *shard) {
    struct shard_recovery recovery;
    return shard_recovery_of(shard, &recovery) ? recovery_of(call, &recovery) : NULL;
}

enum status admin__sign_recovery(struct admin_call *call, const char *by, const char *reason,
                                 struct shard_recovery *recovery, struct err *err) {
    if (reason[0] == '\0') {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "reason: required; it is recorded with the recovery");
    }
    const enum status st = admin__access_by(call, by, recovery->by, err);
    if (st != STATUS_OK) { return st; }
    return admin__take_text("reason", reason, recovery->reason, sizeof(recovery->reason), err);
}

bool admin__take_gone(struct admin_call *call, const uint32_t *nodes, size_t count,
                      struct catalog_gone *out) {
    if (count > CATALOG_NODES_MAX) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "gone", "at most 64 nodes are allowed");
        return false;
    }
    for (out->count = 0; out->count < count; out->count++) {
        out->nodes[out->count].v = nodes[out->count];
    }
    return true;
}

// --- ShardUnsafeRecover ---

struct recovering {
    struct node_plan plan;  // first
    struct admin_call *call;
    Lightcone__V1__ShardUnsafeRecoverResponse response;
};

// The recovery of the shard itself if it remains, or else of the first range.
static const struct node_range *main_range(const struct node_plan *plan) {
    const struct node_range *found = NULL;
    for (uint32_t i = 0; i < plan->layout.count; i++) {
        const struct node_range *it = &plan->layout.ranges[i];
        if (it->fate != NODE_FATE_RECOVERED) { continue; }
        if (found == NULL || shard_id_equal(it->shard, plan->shard)) { found = it; }
    }
    ASSERT(found != NULL);
    return found;
}

static void add_replicas(struct recovering *self, struct shard_id shard) {
    const struct node_inventory *all = &self->plan.inventory;
    Lightcone__V1__ShardUnsafeRecoverResponse *response = &self->response;
    response->remains =
        admin__alloc(self->call, all->count * sizeof(Lightcone__V1__ShardRemains *));
    for (const struct node_copy *it = all->copies; it != all->copies + all->count; it++) {
        if (!shard_id_equal(it->shard, shard) || it->kind >= NODE_COPY_REMOVED) { continue; }
        Lightcone__V1__ShardRemains *out = ADMIN_NEW(self->call, shard_remains);
        out->node = it->node.v;
        out->health = admin__health(it->kind == NODE_COPY_DAMAGED ? RAFT_DAMAGED
                                    : it->kind == NODE_COPY_EMPTY ? RAFT_HOLLOW
                                                                  : RAFT_WHOLE);
        out->last_term = it->last_term;
        out->last_index = it->last_index;
        out->commit = it->commit;
        response->remains[response->n_remains++] = out;
    }
}

static void describe_plan(struct recovering *self) {
    const struct node_plan *plan = &self->plan;
    const struct node_range *range = main_range(plan);
    Lightcone__V1__ShardUnsafeRecoverResponse *out = &self->response;
    struct shard_recovery recovery = plan->signature;
    recovery.survivor = range->copy->node;
    recovery.epoch = plan->epoch;
    recovery.last_term = range->copy->last_term;
    recovery.last_index = range->copy->last_index;
    out->recovery = recovery_of(self->call, &recovery);
    out->token = plan->token;
    out->keyspace =
        admin__remains(self->call, plan, catalog_keyspace_by_id(plan->catalog, plan->keyspace));
    add_replicas(self, range->copy->shard);
    const struct shard_descriptor all = {.start = plan->layout.ranges[0].start,
                                         .end = plan->layout.ranges[plan->layout.count - 1].end};
    const uint32_t count = catalog_shard_count(plan->catalog);
    out->replaces = admin__alloc(self->call, count * sizeof(*out->replaces));
    for (uint32_t i = 0; i < count; i++) {
        const struct shard_descriptor *it = catalog_shard_at(plan->catalog, i);
        if (shard_descriptor_overlaps(it, &all)) { out->replaces[out->n_replaces++] = it->id.v; }
    }
}

static void reply_recovered(struct admin_call *call) {
    struct recovering *self = call->progress;
    const Lightcone__V1__ShardRecovery *recovery = self->response.recovery;
    LOG_WARN("shard.unsafe_recovery", LOG_U64("shard", self->plan.shard.v),
             LOG_U64("survivor", recovery->survivor), LOG_U64("last", recovery->last_index),
             LOG_STR("by", recovery->by), LOG_STR("reason", recovery->reason));
    self->response.catalog_version = call->version;
    admin__reply(call, &self->response.base);
}

static void planned(struct node_plan *plan, enum status st, const char *text) {
    struct recovering *self = (struct recovering *)plan;
    struct admin_call *call = self->call;
    const Lightcone__V1__ShardUnsafeRecoverRequest *request = (const void *)call->request;
    if (st == STATUS_OK && plan->confirms && request->confirm != plan->token) {
        st = STATUS_FAILED_PRECONDITION;
        text = "the plan has changed; review it again";
    }
    if (st == STATUS_OK) {
        describe_plan(self);
        st = buf_append(&call->payload, buf_slice(&plan->command));
        text = "the plan is too large for one request";
    }
    node_plan_deinit(plan);
    if (st != STATUS_OK) {
        admin__fail(call, st, NULL, text);
    } else if (plan->confirms) {
        admin__change(call, reply_recovered);
    } else {
        admin__reply(call, &self->response.base);
    }
}

static void refuse_catalog(struct admin_call *call, const struct catalog_gone *gone) {
    struct err err = {0};
    const enum status st = catalog_gone_check(node_core_catalog(admin__core(call)), gone, &err);
    if (admin__failed(call, st, &err)) { return; }
    admin__fail(call, STATUS_FAILED_PRECONDITION, NULL,
                "this is the catalog: see `lightcone help cluster unsafe-recover`");
}

void admin__shard_unsafe_recover(struct admin_call *call) {
    const Lightcone__V1__ShardUnsafeRecoverRequest *request = (const void *)call->request;
    struct recovering *self = admin__alloc(call, sizeof(*self));
    *self =
        (struct recovering){{{request->shard}, .confirms = request->confirm != 0, .done = planned},
                            call,
                            LIGHTCONE__V1__SHARD_UNSAFE_RECOVER_RESPONSE__INIT};
    struct shard_recovery *signature = &self->plan.signature;
    struct err err = {0};
    if (!admin__take_gone(call, request->gone, request->n_gone, &self->plan.gone)) { return; }
    if (shard_id_equal(self->plan.shard, SHARD_CATALOG)) {
        refuse_catalog(call, &self->plan.gone);
        return;
    }
    if (self->plan.confirms) {
        const enum status st =
            admin__sign_recovery(call, request->by, request->reason, signature, &err);
        if (admin__failed(call, st, &err)) { return; }
        signature->since = hlc_from_wall(node_core_wall_us(admin__core(call)));
    }
    call->progress = self;
    node_core_plan(admin__core(call), &self->plan);
}
