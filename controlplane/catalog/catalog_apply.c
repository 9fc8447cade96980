// SPDX-License-Identifier: Apache-2.0
// Design: applying is decide first, change after. All that may be refused is refused before the
// first field changes, so there is nothing to undo and "anything but OK leaves the state unchanged"
// holds by construction. Nothing here reads a clock, a random number or a leader hint.
#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"

#include <string.h>

enum { RECEIPT_SIZE_MAX = 64 };

// --- REGISTER_NODE ------------------------------------------------------------------------------

static const struct catalog_node *catalog_node_by_incarnation(const struct catalog *self,
                                                              uint64_t incarnation) {
    for (uint32_t i = 0; i < self->node_count; i++) {
        if (self->nodes[i].incarnation == incarnation) { return &self->nodes[i]; }
    }
    return NULL;
}

static bool catalog_is_member(const struct catalog *self, struct node_id id) {
    const struct shard_descriptor *group = catalog__shard(self, SHARD_CATALOG);
    return group != NULL && shard_descriptor_has_node(group, id);
}

static enum status catalog_refuse_former(struct node_id id, struct err *err) {
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "id: node %u was decommissioned and cannot rejoin", id.v);
}

// Whether the id that a node claims is its own: either on record with its incarnation, or that of
// a founding member that has not registered yet.
static enum status catalog_check_claim(const struct catalog *self, const struct catalog_node *node,
                                       const struct catalog_node *known, struct err *err) {
    if (known != NULL) {
        if (node->id.v == 0 || node_id_equal(node->id, known->id)) { return STATUS_OK; }
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "id: node %u was requested, but the incarnation belongs to node %u",
                       node->id.v, known->id.v);
    }
    if (node->id.v == 0) { return STATUS_OK; }
    if (catalog_node(self, node->id) != NULL) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "incarnation: node %u is registered with a different one; a node with a new "
                       "data directory must join as a new node",
                       node->id.v);
    }
    if (catalog_is_member(self, node->id)) { return STATUS_OK; }
    if (catalog_node_is_removed(self, node->id)) { return catalog_refuse_former(node->id, err); }
    return err_set(err, STATUS_FAILED_PRECONDITION, "id: node id %u was never assigned",
                   node->id.v);
}

static bool catalog_node_same(const struct catalog_node *a, const struct catalog_node *b) {
    return strcmp(a->peer_address, b->peer_address) == 0 &&
           strcmp(a->rpc_address, b->rpc_address) == 0 && strcmp(a->region, b->region) == 0 &&
           strcmp(a->zone, b->zone) == 0 && a->latitude_microdegrees == b->latitude_microdegrees &&
           a->longitude_microdegrees == b->longitude_microdegrees && a->state == b->state &&
           strcmp(a->certificate, b->certificate) == 0 && catalog_node_same_services(a, b) &&
           strcmp(a->host, b->host) == 0;
}

static enum status catalog_apply_register(struct catalog *self,
                                          const struct catalog_register_node *command,
                                          uint64_t *out_id, struct err *err) {
    enum status st = catalog_register_node_check(command, err);
    if (st == STATUS_OK && command->node.host[0] != '\0') {
        st = catalog__check_version(self, CLUSTER_VERSION_HOST_DOMAINS, "naming a host requires",
                                    err);
    }
    if (st != STATUS_OK) { return st; }
    const struct catalog_node *known = catalog_node_by_incarnation(self, command->node.incarnation);
    st = catalog_check_claim(self, &command->node, known, err);
    if (st != STATUS_OK) { return st; }
    struct catalog_node node = command->node;
    node.state = CATALOG_NODE_LIVE;
    if (known != NULL) {
        if (known->state == CATALOG_NODE_DECOMMISSIONED) {
            return catalog_refuse_former(known->id, err);
        }
        node.id = known->id;
        node.slot_shift = known->slot_shift;
        if (!catalog_node_takes_name(known, node.certificate)) {
            memcpy(node.certificate, known->certificate, sizeof(node.certificate));
        }
        if (known->state == CATALOG_NODE_DRAINED || known->state == CATALOG_NODE_LEAVING) {
            node.state = known->state;
            node.intent = known->intent;
        }
        *out_id = known->id.v;
        if (catalog_node_same(&node, known)) {
            MARK("catalog.register.repeated");
            return STATUS_OK;
        }
    } else {
        catalog__remove_former_nodes(self);  // with one of them gone, nothing is refused below
    }
    if (known == NULL && self->node_count == CATALOG_NODES_MAX) {
        return err_set(err, STATUS_RESOURCE_EXHAUSTED, "nodes: a cluster can have at most %d",
                       CATALOG_NODES_MAX);
    }
    if (node.id.v == 0) { node.id.v = self->next_node++; }
    self->version++;
    node.version = self->version;
    catalog__assign_slot(self, &node);
    *out_id = node.id.v;
    st = catalog__put_node(self, &node);
    ASSERT(st == STATUS_OK);
    return STATUS_OK;
}

// --- RAISE_VERSION ------------------------------------------------------------------------------

static enum status catalog_apply_raise(struct catalog *self,
                                       const struct catalog_raise_version *command,
                                       struct err *err) {
    if (command->cluster_version <= self->cluster_version) { return STATUS_OK; }
    for (uint32_t i = 0; i < self->node_count; i++) {
        const struct catalog_node *node = &self->nodes[i];
        if (node->state != CATALOG_NODE_DECOMMISSIONED &&
            !catalog_is_among(node->id, command->nodes, command->node_count)) {
            return err_set(err, STATUS_FAILED_PRECONDITION,
                           "nodes: node %u joined during the upgrade, and its support for cluster "
                           "version %u was not checked",
                           node->id.v, command->cluster_version);
        }
    }
    const bool has_bound_jobs = self->cluster_version >= CLUSTER_VERSION_JOB_OPTIONS;
    self->version++;
    self->cluster_version = command->cluster_version;
    if (!has_bound_jobs) { catalog__bind_jobs(self); }
    return STATUS_OK;
}

// --- Dispatch -----------------------------------------------------------------------------------

static enum status catalog_apply_order(struct catalog *self, const struct catalog__command *command,
                                       struct err *err) {
    if (command->kind == CATALOG_SET) { return catalog__apply_set(self, &command->set, err); }
    if (command->kind == CATALOG_SET_NODE_STATE) {
        return catalog__apply_set_state(self, &command->set_state, err);
    }
    if (command->kind == CATALOG_STEER_SHARDS) {
        catalog__apply_steer(self, command->steer);
        return STATUS_OK;
    }
    if (command->kind == CATALOG_RETIRE_KEYSPACE) {
        return catalog__apply_retire(self, &command->retire, err);
    }
    if (command->kind == CATALOG_RECOVER_SHARD) {
        return catalog__apply_recover(self, &command->recover, err);
    }
    if (command->kind == CATALOG_ALTER_TOPIC) {
        return catalog__apply_alter_topic(self, &command->alter_topic, err);
    }
    if (command->kind == CATALOG_DELETE_TOPIC) {
        return catalog__apply_delete_topic(self, &command->delete_topic, err);
    }
    if (command->kind == CATALOG_SET_HOMES) {
        return catalog__apply_set_homes(self, &command->set_homes, err);
    }
    if (command->kind == CATALOG_RECOVER_RANGES) {
        return catalog__apply_recover_ranges(self, &command->recover_ranges, err);
    }
    if (command->kind == CATALOG_REPLACE) {
        return catalog__apply_replace(self, command->replace, err);
    }
    if (command->kind == CATALOG_ADD_EPOCH) {
        catalog__apply_add_epoch(self, &command->add_epoch);
        return STATUS_OK;
    }
    if (command->kind == CATALOG_REBUILD) {
        return catalog__apply_rebuild(self, &command->rebuild, err);
    }
    if (command->kind == CATALOG_CHANGE_JOB) {
        return catalog__apply_job(self, &command->job, err);
    }
    if (command->kind == CATALOG_MERGE) { return catalog__apply_merge(self, &command->merge, err); }
    return catalog__apply_alter_keyspace(self, &command->alter_keyspace, err);
}

// The detail is the receipt when there is one.
static void catalog_put_result(struct buf *out, uint64_t id, const char *detail,
                               const struct catalog_receipt *receipt) {
    struct catalog_result result = {id, slice_from_string(detail)};
    struct buf encoded;
    struct codec_writer w;
    buf_init(&encoded, RECEIPT_SIZE_MAX);
    if (receipt->version != 0) {
        codec_writer_init(&w, &encoded);
        catalog__receipt_encode(&w, receipt);
        result = (struct catalog_result){receipt->version, buf_slice(&encoded)};
    }
    w = codec_rewrite(out);
    codec_put_varint(&w, result.id);
    codec_put_slice(&w, result.detail);
    ASSERT(w.status == STATUS_OK);
    buf_deinit(&encoded);
}

enum status catalog__dispatch(struct catalog *self, const struct catalog__command *command,
                              uint64_t *out_id, struct catalog_receipt *out_receipt,
                              struct err *err) {
    enum status st = STATUS_OK;
    switch (command->kind) {
    case CATALOG_REGISTER_NODE:
        st = catalog_apply_register(self, &command->register_node, out_id, err);
        break;
    case CATALOG_CREATE_KEYSPACE:
        st = catalog__apply_create(self, &command->create_keyspace, out_id, err);
        break;
    case CATALOG_PLACE_SHARD:
        *out_id = command->place_shard.shard.v;
        st = catalog__apply_place(self, &command->place_shard, err);
        if (st == STATUS_OK) { catalog__note_manual_learners(self, &command->place_shard); }
        break;
    case CATALOG_CANCEL_SHARD:
        *out_id = command->cancel_shard.shard.v;
        st = catalog__apply_cancel(self, &command->cancel_shard, err);
        break;
    case CATALOG_REPORT_SHARD:
        *out_id = command->report_shard.shard.v;
        st = catalog__apply_report(self, &command->report_shard, err);
        break;
    case CATALOG_TAKE_ID:
        st = catalog__apply_take_id(self, out_id, err);
        break;
    case CATALOG_REPORT_SPLIT:
        *out_id = command->report_split.split.right.v;
        st = catalog__apply_report_split(self, &command->report_split, err);
        break;
    case CATALOG_RAISE_VERSION:
        *out_id = command->raise_version.cluster_version;
        st = catalog_apply_raise(self, &command->raise_version, err);
        break;
    case CATALOG_CREATE_TOPIC:
        *out_id = command->create_topic.keyspace;
        st = catalog__apply_create_topic(self, &command->create_topic, err);
        break;
    case CATALOG_ALTER_TOPIC:
    case CATALOG_DELETE_TOPIC:
    case CATALOG_SET:
    case CATALOG_SET_NODE_STATE:
    case CATALOG_STEER_SHARDS:
    case CATALOG_ALTER_KEYSPACE:
    case CATALOG_RETIRE_KEYSPACE:
    case CATALOG_RECOVER_SHARD:
    case CATALOG_RECOVER_RANGES:
    case CATALOG_REPLACE:
    case CATALOG_ADD_EPOCH:
    case CATALOG_REBUILD:
    case CATALOG_MERGE:
    case CATALOG_SET_HOMES:
    case CATALOG_CHANGE_JOB:
        st = catalog_apply_order(self, command, err);
        *out_id = self->version;
        break;
    case CATALOG_CHANGE_ACCESS:
        st = catalog__apply_access(self, &command->access, out_receipt, err);
        break;
    case CATALOG_COMMAND_KIND_COUNT:
        assert_fail(__FILE__, __LINE__, "a decoded command has a kind");
    }
    return st;
}

enum status catalog_apply(struct catalog *self, struct slice command, struct buf *out_result) {
    struct err err = {STATUS_OK, ""};
    uint64_t id = 0;
    struct catalog_receipt receipt = {0};
    struct catalog__command decoded;
    enum status st = catalog__command_decode(command, &decoded, &err);
    if (st == STATUS_OK) {
        st = self->cluster_version >= CLUSTER_VERSION_MIN
                 ? catalog__dispatch(self, &decoded, &id, &receipt, &err)
                 : catalog__legacy_dispatch(self, &decoded, &id, &receipt, &err);
    }
    catalog__command_deinit(&decoded);
    catalog_put_result(out_result, id, st == STATUS_OK ? "" : err.message, &receipt);
    return st;
}

enum status catalog_apply_entry(struct catalog *self, const struct log_entry *entry,
                                struct buf *out_result) {
    self->applying = entry->timestamp;
    const enum status st = catalog_apply(self, entry->payload, out_result);
    self->applying = HLC_ZERO;
    return st;
}
