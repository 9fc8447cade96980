// SPDX-License-Identifier: Apache-2.0
// admin_recover.c - a shard without a majority is recovered.
//
// A confirmation plans again, and goes on only when the plan has the token that the operator saw.

#include "api/admin/admin_permit.h"
#include "controlplane/node/node_recover.h"
#include "dataplane/base/assert.h"
#include "dataplane/obs/log.h"

struct recovering {
    struct node_recover_call plan;  // first
    struct admin_call *call;
};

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

static void reply(struct admin_call *call) {
    const struct node_recover_call *plan = call->progress;
    Lightcone__V1__ShardUnsafeRecoverResponse response =
        LIGHTCONE__V1__SHARD_UNSAFE_RECOVER_RESPONSE__INIT;
    response.recovery = recovery_of(call, &plan->order.recovery);
    response.token = plan->token;
    response.catalog_version = call->version;
    response.remains = admin__alloc(call, plan->count * sizeof(Lightcone__V1__ShardRemains *));
    for (uint32_t i = 0; i < plan->count; i++) {
        const struct node_remains *remains = &plan->remains[i];
        if (remains->incarnation == 0) { continue; }
        Lightcone__V1__ShardRemains *out = ADMIN_NEW(call, shard_remains);
        out->node = remains->node.v;
        out->health = admin__health(remains->health);
        out->last_term = remains->last_term;
        out->last_index = remains->last_index;
        out->commit = remains->commit;
        response.remains[response.n_remains++] = out;
    }
    admin__reply(call, &response.base);
}

static void reply_ordered(struct admin_call *call) {
    const struct catalog_recover *order = &((struct recovering *)call->progress)->plan.order;
    LOG_WARN("shard.unsafe_recovery", LOG_U64("shard", order->shard.v),
             LOG_U64("survivor", order->recovery.survivor.v),
             LOG_U64("last", order->recovery.last_index), LOG_STR("by", order->recovery.by),
             LOG_STR("reason", order->recovery.reason));
    reply(call);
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

static enum status confirm(struct recovering *self, struct err *err) {
    struct admin_call *call = self->call;
    const Lightcone__V1__ShardUnsafeRecoverRequest *request = (const void *)call->request;
    struct shard_recovery *recovery = &self->plan.order.recovery;
    if (request->confirm != self->plan.token) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "the plan has changed; review it again");
    }
    const enum status st = admin__sign_recovery(call, request->by, request->reason, recovery, err);
    if (st != STATUS_OK) { return st; }
    recovery->since = hlc_from_wall(node_core_wall_us(admin__core(call)));
    struct codec_writer w;
    codec_writer_init(&w, &call->payload);
    catalog_recover_encode(&w, &self->plan.order);
    ASSERT(w.status == STATUS_OK);
    admin__change(call, reply_ordered);
    return STATUS_OK;
}

static void planned(struct node_recover_call *plan, enum status st, const char *text) {
    struct recovering *self = (struct recovering *)plan;
    const Lightcone__V1__ShardUnsafeRecoverRequest *request = (const void *)self->call->request;
    struct err err;
    if (st != STATUS_OK) {
        admin__fail(self->call, st, NULL, text);
    } else if (request->confirm == 0) {
        reply(self->call);
    } else if (confirm(self, &err) != STATUS_OK) {
        admin__fail(self->call, err.status, NULL, err.message);
    }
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

void admin__shard_unsafe_recover(struct admin_call *call) {
    const Lightcone__V1__ShardUnsafeRecoverRequest *request = (const void *)call->request;
    struct recovering *self = admin__alloc(call, sizeof(*self));
    if (!admin__take_gone(call, request->gone, request->n_gone, &self->plan.order.gone)) { return; }
    self->call = call;
    self->plan.order.shard.v = request->shard;
    self->plan.done = planned;
    call->progress = self;
    call->version = 0;
    node_core_plan_recovery(admin__core(call), &self->plan);
}
