// SPDX-License-Identifier: Apache-2.0
// The states of nodes. The catalog guards only what cannot be taken back: a decommissioned node
// holds nothing and never returns, and one node stays. When a state is due is the controller's
// matter.
#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mutant.h"

#include <string.h>

const char *catalog_node_state_name(enum catalog_node_state state) {
    static const char *const names[CATALOG_NODE_STATE_COUNT] = {
        "joining", "live", "suspect", "drained", "decommissioned", "leaving", "dead"};
    ASSERT(state < CATALOG_NODE_STATE_COUNT);
    return names[state];
}

static bool departs(enum catalog_node_state state) {
    return state == CATALOG_NODE_LEAVING || state == CATALOG_NODE_DECOMMISSIONED;
}

bool catalog_node_departs(const struct catalog_node *node) {
    return departs(node->state);
}

enum status catalog__check_version(const struct catalog *self, uint32_t version,
                                   const char *subject, struct err *err) {
    if (self->cluster_version >= version) { return STATUS_OK; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "%s cluster version %u: run `lightcone cluster upgrade`", subject, version);
}

void catalog_set_state_encode(struct codec_writer *w, const struct catalog_set_state *self) {
    codec_put_u8(w, CATALOG_SET_NODE_STATE);
    codec_put_u64(w, self->since.v);
    catalog__put_text(w, self->by, sizeof(self->by));
    codec_put_varint(w, self->count);
    for (uint32_t i = 0; i < self->count; i++) {
        codec_put_u32(w, self->items[i].node.v);
        codec_put_u8(w, (uint8_t)self->items[i].from);
        codec_put_u8(w, (uint8_t)self->items[i].to);
        codec_put_u32(w, self->items[i].boot);
    }
}

static enum catalog_node_state get_state(struct codec_reader *r) {
    const uint8_t state = codec_get_u8(r);
    if (state == CATALOG_NODE_JOINING || state >= CATALOG_NODE_STATE_COUNT) { codec_fail(r); }
    return (enum catalog_node_state)state;
}

void catalog__set_state_decode(struct codec_reader *r, struct catalog_set_state *out) {
    out->since.v = codec_get_u64(r);
    catalog__get_text(r, out->by, sizeof(out->by));
    const uint64_t count = codec_get_count(r, 1);
    if (count > CATALOG_NODES_MAX) { codec_fail(r); }
    for (out->count = 0; out->count < count && r->status == STATUS_OK; out->count++) {
        struct catalog_state_item *item = &out->items[out->count];
        item->node.v = codec_get_u32(r);
        item->from = get_state(r);
        item->to = get_state(r);
        item->boot = codec_get_u32(r);
    }
}

bool catalog__holds_replicas(const struct catalog *self, struct node_id node) {
    for (uint32_t i = 0; i < self->shard_count; i++) {
        struct shard_recovery order;
        if ((shard_recovery_is_pending(&self->shards[i], &order) && order.survivor.v == node.v) ||
            shard_descriptor_has_node(&self->shards[i], node) ||
            shard_descriptor_target(&self->shards[i], node) != NULL) {
            return true;
        }
    }
    return false;
}

static enum status check_item(const struct catalog *self, const struct catalog_state_item *item,
                              struct err *err) {
    const struct catalog_node *node = catalog_node(self, item->node);
    if (node == NULL) {
        return err_set(err, STATUS_NOT_FOUND, "there is no node %u", item->node.v);
    }
    if (node->state == item->to) { return STATUS_OK; }
    const bool late = node->state != item->from && !MUTANT(DRIVER_UNGUARDED);
    if (late || node->state == CATALOG_NODE_DECOMMISSIONED) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "node %u is %s", node->id.v,
                       catalog_node_state_name(node->state));
    }
    if (item->to == CATALOG_NODE_DECOMMISSIONED && catalog__holds_replicas(self, node->id)) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "node %u still holds replicas", node->id.v);
    }
    return STATUS_OK;
}

static const struct catalog_state_item *item_of(const struct catalog_set_state *command,
                                                struct node_id node) {
    for (uint32_t i = 0; i < command->count; i++) {
        if (node_id_equal(command->items[i].node, node)) { return &command->items[i]; }
    }
    return NULL;
}

enum status catalog_set_state_check(const struct catalog *catalog,
                                    const struct catalog_set_state *self, struct err *err) {
    enum status st = STATUS_OK;
    for (uint32_t i = 0; i < self->count && st == STATUS_OK; i++) {
        const struct catalog_state_item *item = &self->items[i];
        st = item_of(self, item->node) == item
                 ? check_item(catalog, item, err)
                 : err_set(err, STATUS_INVALID_ARGUMENT, "node %u is listed twice", item->node.v);
    }
    if (st != STATUS_OK) { return st; }
    for (uint32_t i = 0; i < catalog->node_count; i++) {
        const struct catalog_state_item *item = item_of(self, catalog->nodes[i].id);
        if (!departs(item != NULL ? item->to : catalog->nodes[i].state)) { return STATUS_OK; }
    }
    return err_set(err, STATUS_FAILED_PRECONDITION, "no node would be left");
}

enum status catalog__apply_set_state(struct catalog *self, const struct catalog_set_state *command,
                                     struct err *err) {
    const enum status st = catalog_set_state_check(self, command, err);
    if (st != STATUS_OK) { return st; }
    const uint64_t version = self->version + 1;
    for (uint32_t i = 0; i < self->node_count; i++) {
        struct catalog_node *node = &self->nodes[i];
        const struct catalog_state_item *item = item_of(command, node->id);
        if (item == NULL || (item->to == node->state && item->boot <= node->intent.boot)) {
            continue;
        }
        // The name on a decommission stays, when the controller completes it.
        if (item->to != CATALOG_NODE_DECOMMISSIONED) {
            memcpy(node->intent.by, command->by, sizeof(command->by));
        }
        node->intent.since = command->since;
        node->intent.boot = item->boot;
        if (item->to == CATALOG_NODE_LIVE) { node->intent = (struct catalog_intent){.boot = 0}; }
        node->state = item->to;
        node->version = version;
        self->version = version;
    }
    return STATUS_OK;
}
