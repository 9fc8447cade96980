// SPDX-License-Identifier: Apache-2.0
// ShardSplit. The answer waits until this node's catalog shows the right half, so that the next
// command finds it.
#include "api/admin/admin_internal.h"
#include "controlplane/node/node_core.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct splitting {
    struct node_split_call split;  // first
    struct admin_call *call;
    Lightcone__V1__ShardSplitResponse response;
    uint8_t key[SHARD_KEY_SIZE_MAX];
};

static bool is_shown(struct admin_call *call) {
    const struct splitting *self = call->progress;
    return catalog_shard(node_core_catalog(admin__core(call)),
                         (struct shard_id){self->response.right}) != NULL;
}

static void reply(struct admin_call *call) {
    const struct splitting *self = call->progress;
    admin__reply(call, &self->response.base);
}

static void on_done(struct node_split_call *split, enum status st,
                    const struct command_split *answer, struct slice text) {
    struct splitting *self = (struct splitting *)split;
    if (st != STATUS_OK) {
        admin__fail_with(self->call, (struct rpc_error){.status = st, .message = text});
        return;
    }
    const struct slice key = shard_user_key(answer->key);
    memmove(self->key, key.data, key.size);
    self->response.right = answer->right.v;
    self->response.key = (ProtobufCBinaryData){key.size, self->key};
    self->response.was_border = answer->paused_us == 0;
    self->response.paused_us = answer->paused_us;
    admin__wait_before(self->call, is_shown, reply);
}

// Returns false when the call has ended: the key is already a boundary, or lies in another shard.
static bool place_key(struct splitting *self, const struct shard_descriptor *shard) {
    const struct shard_map *map = catalog_shard_map(node_core_catalog(admin__core(self->call)));
    const struct shard_descriptor *holder = shard_map_find(map, self->split.key);
    if (holder == NULL) { return true; }
    if (slice_equal(bytes_slice(holder->start), self->split.key)) {
        on_done(&self->split, STATUS_OK, &(struct command_split){holder->id, self->split.key, 0},
                SLICE_EMPTY);
        return false;
    }
    if (shard_id_equal(holder->id, shard->id)) { return true; }
    char text[ERR_MESSAGE_SIZE];
    (void)snprintf(text, sizeof(text), "the key lies in shard %" PRIu64 ", not in shard %" PRIu64,
                   holder->id.v, shard->id.v);
    admin__fail(self->call, STATUS_INVALID_ARGUMENT, "key", text);
    return false;
}

static const struct shard_descriptor *shard_asked(const struct admin_call *call) {
    const Lightcone__V1__ShardSplitRequest *request = (const void *)call->request;
    return shard_map_by_id(catalog_shard_map(node_core_catalog(admin__core(call))),
                           (struct shard_id){request->shard});
}

void admin__shard_split(struct admin_call *call) {
    const Lightcone__V1__ShardSplitRequest *request = (const void *)call->request;
    const struct shard_descriptor *shard = shard_asked(call);
    if (shard == NULL) {
        admin__not_found(call, "shard", "shard", "");
        return;
    }
    if (shard_descriptor_is_empty(shard)) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "shard",
                    "the catalog holds no user keys and cannot be split");
        return;
    }
    struct splitting *self = call->progress = admin__alloc(call, sizeof(*self));
    self->call = call;
    self->split =
        (struct node_split_call){.deadline_ns = admin__deadline_ns(call), .done = on_done};
    lightcone__v1__shard_split_response__init(&self->response);
    if (request->key.len == 0) {
        memcpy(self->key, shard->start->data, shard->start->size);
        self->split.key = slice_make(self->key, shard->start->size);
        self->split.epoch = shard->epoch;
        self->split.at_middle = true;
    } else if (!admin__full_key(call, admin__shard_keyspace(shard), request->key, "key",
                                &self->split.key) ||
               !place_key(self, shard)) {
        return;
    }
    node_core_split(admin__core(call), &self->split);
}
