// SPDX-License-Identifier: Apache-2.0
// Outbox.Amend: effects that follow one another in one shard go in one entry, entry after entry.
#include "api/admin/admin_access.h"
#include "api/rpc/admission.h"
#include "api/stream/effect_wire.h"

#include <string.h>

enum { EFFECTS_MAX = 1000 };

struct amend {
    enum command_act_kind kind;
    struct slice reason;
    uint32_t count;
    uint32_t next;
    struct slice locked;  // the key of the latest effect that met a lock
    Lightcone__V1__OutboxAmendResponse response;
    struct command_effect effects[EFFECTS_MAX];
};

static void ask(struct admin_call *call);

static void told(struct router_call *router, const struct router_result *result) {
    if (result->status == STATUS_STALE_SHARD_MAP) {  // the messages are grouped again
        admin__go_on(
            (struct admin_call *)(void *)((char *)router - offsetof(struct admin_call, router)),
            ask);
        return;
    }
    struct admin_call *call = admin__told(router, result);
    if (call == NULL) { return; }
    struct amend *self = call->progress;
    for (size_t i = 0; i < result->payload.size && self->next < self->count; i++, self->next++) {
        const enum status st = result->payload.data[i];
        self->response.amended += st == STATUS_OK;
        self->response.absent += st == STATUS_NOT_FOUND;
        self->response.locked += st == STATUS_ABORTED_RETRY;
        if (st == STATUS_ABORTED_RETRY) { self->locked = self->effects[self->next].key; }
    }
    // Later letters of a locked key must not overtake.
    for (; self->next < self->count && slice_equal(self->effects[self->next].key, self->locked);
         self->next++) {
        self->response.locked++;
    }
    admin__go_on(call, ask);
}

static void ask(struct admin_call *call) {
    const struct amend *self = call->progress;
    if (self->next == self->count) {
        admin__reply(call, &self->response.base);
        return;
    }
    const struct shard_map *map = catalog_shard_map(node_core_catalog(admin__core(call)));
    const struct command_effect *first = &self->effects[self->next];
    const struct shard_descriptor *shard = shard_map_find(map, first->key);
    const struct command_effect *it = first;
    struct codec_writer w = codec_rewrite(&call->payload);
    do {
        command_act_encode(
            &w, &(struct command_act){self->kind, .effect = *it++, .reason = self->reason});
    } while (it < self->effects + self->count && it - first < COMMAND_BACKS_MAX &&
             command_effect_before(it - 1, it) && shard != NULL &&
             shard_map_find(map, it->key) == shard);
    if (w.status != STATUS_OK) {
        admin__fail(call, w.status, NULL, "out of memory for the request");
        return;
    }
    call->router = (struct router_call){COMMAND_ACTS,
                                        first->key,
                                        .payload = buf_slice(&call->payload),
                                        .deadline_ns = admin__deadline_ns(call),
                                        .done = told,
                                        .epoch = shard != NULL ? shard->epoch : 0,
                                        .privileged = rpc_call_is_privileged(call->call)};
    gateway_start(node_core_gateway(admin__core(call)), &call->router);
}

// False: the call has failed.
static bool take_effect(struct admin_call *call, const struct catalog_keyspace *keyspace,
                        const Lightcone__V1__EffectRef *ref, struct command_effect *out) {
    uint8_t key[SHARD_KEY_SIZE_MAX];
    struct err err;
    shard_keyspace_prefix(keyspace->id, key);
    if (effect_wire_name(slice_make(ref->key.data, ref->key.len), slice_from_string(ref->position),
                         key, out, &err) != STATUS_OK) {
        admin__fail(call, err.status, "effects", err.message);
        return false;
    }
    out->key.data = memcpy(admin__alloc(call, out->key.size), key, out->key.size);
    if (!admin__permit(call, access_span_of_key(out->key), ACCESS_WRITE)) { return false; }
    out->topic = admin__topic_of(call, keyspace, ref->topic);
    return out->topic != 0;
}

void admin__outbox_amend(struct admin_call *call) {
    static const enum command_act_kind kinds[] = {COMMAND_SKIP, COMMAND_BACK, COMMAND_DROP,
                                                  COMMAND_BURY};
    const Lightcone__V1__OutboxAmendRequest *request = (const void *)call->request;
    const struct catalog_keyspace *keyspace =
        admin__keyspace_granted(call, request->keyspace, request->keyspace_id);
    const uint32_t kind = (uint32_t)request->amendment - 1;
    if (keyspace == NULL) { return; }
    if (kind >= sizeof(kinds) / sizeof(kinds[0])) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "amendment", "must be SKIP, BACK, DROP or BURY");
        return;
    }
    if (strlen(request->reason) > COMMAND_REASON_SIZE_MAX) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "reason", "too long");
        return;
    }
    if (request->n_effects > EFFECTS_MAX) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "effects",
                    "at most 1000 outbox messages are allowed per call");
        return;
    }
    struct amend *self = call->progress = admin__alloc(call, sizeof(*self));
    self->kind = kinds[kind];
    self->reason = slice_from_string(request->reason);
    lightcone__v1__outbox_amend_response__init(&self->response);
    for (; self->count < request->n_effects; self->count++) {
        if (!take_effect(call, keyspace, request->effects[self->count],
                         &self->effects[self->count])) {
            return;
        }
    }
    ask(call);
}
