// SPDX-License-Identifier: Apache-2.0
// Outbox.Amend: messages that follow one another in one shard go in one entry. A round sends each
// shard its next entry, so the messages of a key stay in order.
#include "api/admin/admin_access.h"
#include "api/admin/admin_round.h"
#include "api/stream/effect_wire.h"

#include <string.h>

enum { EFFECTS_MAX = 1000 };

struct entry {
    struct admin_request request;  // first
    struct shard_id shard;
    uint32_t first;  // of the effects
    uint32_t end;
};

struct amend {
    struct admin_round round;  // first
    enum command_act_kind kind;
    struct slice reason;
    uint32_t count;
    uint32_t done_count;
    uint32_t entry_count;
    struct entry entries[ADMIN_ROUND_MAX];
    Lightcone__V1__OutboxAmendResponse response;
    struct command_effect effects[EFFECTS_MAX];
    bool is_done[EFFECTS_MAX];
};

static void finish_effect(struct amend *self, uint32_t index, enum status st) {
    self->is_done[index] = true;
    self->done_count++;
    self->response.amended += st == STATUS_OK;
    self->response.absent += st == STATUS_NOT_FOUND;
    self->response.locked += st == STATUS_ABORTED_RETRY;
}

static void on_answer(struct admin_round *round, struct admin_request *request,
                      const struct router_result *result) {
    struct amend *self = (struct amend *)round;
    const struct entry *entry = (struct entry *)request;
    if (result->status == STATUS_STALE_SHARD_MAP) { return; }  // the messages are grouped again
    if (result->status != STATUS_OK) {
        admin__round_fail(round, result);
        return;
    }
    struct slice locked = SLICE_EMPTY;
    uint32_t next = entry->first;
    for (size_t i = 0; i < result->payload.size && next < entry->end; i++, next++) {
        const enum status st = result->payload.data[i];
        finish_effect(self, next, st);
        if (st == STATUS_ABORTED_RETRY) { locked = self->effects[next].key; }
    }
    // Later letters of a locked key must not overtake.
    for (; next < self->count && slice_equal(self->effects[next].key, locked); next++) {
        finish_effect(self, next, STATUS_ABORTED_RETRY);
    }
}

static bool has_entry(const struct amend *self, struct shard_id shard) {
    for (uint32_t i = 0; i < self->entry_count; i++) {
        if (shard_id_equal(self->entries[i].shard, shard)) { return true; }
    }
    return false;
}

// Does nothing if this round has an entry for that shard already.
static void send_entry(struct amend *self, uint32_t first) {
    struct admin_call *call = self->round.call;
    const struct shard_map *map = catalog_shard_map(node_core_catalog(admin__core(call)));
    const struct command_effect *effects = self->effects;
    const struct shard_descriptor *shard = shard_map_find(map, effects[first].key);
    const struct shard_id id = shard != NULL ? shard->id : (struct shard_id){0};
    if (has_entry(self, id)) { return; }
    uint32_t end = first;
    struct codec_writer w = codec_rewrite(&call->payload);
    do {
        command_act_encode(&w, &(struct command_act){self->kind, .effect = effects[end++],
                                                     .reason = self->reason});
    } while (end < self->count && !self->is_done[end] && end - first < COMMAND_BACKS_MAX &&
             command_effect_before(&effects[end - 1], &effects[end]) && shard != NULL &&
             shard_map_find(map, effects[end].key) == shard);
    struct entry *entry = &self->entries[self->entry_count++];
    *entry = (struct entry){.shard = id, .first = first, .end = end};
    entry->request.router = (struct router_call){COMMAND_ACTS, effects[first].key,
                                                 .deadline_ns = admin__deadline_ns(call),
                                                 .epoch = shard != NULL ? shard->epoch : 0};
    admin__round_send(&self->round, &entry->request, &w);
}

static void ask(struct admin_call *call) {
    struct amend *self = call->progress;
    if (self->done_count == self->count) {
        admin__reply(call, &self->response.base);
        return;
    }
    self->entry_count = 0;
    admin__round_begin(&self->round, GATEWAY_RATE_FREE);
    for (uint32_t i = 0; i < self->count && self->entry_count < ADMIN_ROUND_MAX; i++) {
        if (!self->is_done[i]) { send_entry(self, i); }
    }
    admin__round_close(&self->round);
}

static void on_round_end(struct admin_round *round) {
    if (!admin__round_report(round)) { admin__go_on(round->call, ask); }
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
    self->round = (struct admin_round){call, .on_answer = on_answer, .on_end = on_round_end};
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
