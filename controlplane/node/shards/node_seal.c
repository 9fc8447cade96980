// SPDX-License-Identifier: Apache-2.0
// Matches the seals of the shards led here to the catalog: a deleted keyspace is sealed, and
// one that has changed since its seal is unsealed. Orders carry the keyspace's version, so those of
// a node with an old catalog are harmless.
#include "controlplane/node/shards/node_seal.h"

#include "controlplane/catalog/catalog_removal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

enum {
    CHECK_NS = 250000000,
    CHECKS_MAX = 256,  // of shards, each time; and proposals in flight
};

struct node_seal {
    struct node_lane *lane;
    struct node_seal_config config;
    uint64_t catalog_version;  // that was last seen
    uint32_t position;         // in the table of replicas
    uint32_t left;             // shards still to check
    uint32_t in_flight;
};

struct sealing {
    struct replica_proposal proposal;  // first
    struct node_seal *owner;
};

// If it has failed, a later check proposes it again.
static void on_done(struct replica_proposal *proposal,
                    const struct replica_proposal_result *result) {
    struct sealing *self = (struct sealing *)proposal;
    (void)result;
    self->owner->in_flight--;
    mem_free(self);
}

static void propose(struct node_seal *self, struct replica *replica,
                    const struct command_fence_order *order) {
    struct buf payload;
    struct codec_writer w;
    buf_init(&payload, COMMAND_FENCE_ORDER_SIZE_MAX);
    codec_writer_init(&w, &payload);
    command_fence_order_encode(&w, order);
    ASSERT(w.status == STATUS_OK);
    struct sealing *sealing = mem_alloc(sizeof(*sealing));
    *sealing = (struct sealing){{.payload = buf_slice(&payload),
                                 .shard_epoch = replica_descriptor(replica)->epoch,
                                 .in_reserve = true,
                                 .done = on_done},
                                self};
    if (replica_propose(replica, &sealing->proposal) == STATUS_OK) {
        self->in_flight++;
    } else {
        mem_free(sealing);
    }
    buf_deinit(&payload);
}

static void check(struct node_seal *self, struct replica *replica) {
    const struct shard_descriptor *shard = replica_descriptor(replica);
    const struct slice start = bytes_slice(shard->start);
    if (!replica_is_ready(replica)) { return; }
    const struct catalog_keyspace *keyspace = catalog_keyspace_by_key(self->config.catalog, start);
    if (keyspace == NULL) { return; }
    const struct command_fence *fence = apply_fence(self->lane->apply, shard->id);
    const bool deleted = catalog_keyspace_is_deleted(keyspace);
    if (deleted == fence->sealed || keyspace->version <= fence->seal_version) { return; }
    propose(self, replica,
            &(struct command_fence_order){deleted ? COMMAND_FENCE_SEAL : COMMAND_FENCE_UNSEAL,
                                          .version = keyspace->version});
}

static bool keyspaces_have_changed(struct node_seal *self) {
    const uint64_t seen = self->catalog_version;
    self->catalog_version = catalog_version(self->config.catalog);
    if (seen == self->catalog_version) { return false; }
    for (uint32_t i = 0; i < catalog_keyspace_count(self->config.catalog); i++) {
        if (catalog_keyspace_at(self->config.catalog, i)->version > seen) { return true; }
    }
    return false;
}

static void on_time(void *ctx) {
    struct node_seal *self = ctx;
    const uint64_t now_ns = env_now(self->lane->env);
    node_task_schedule(self->config.task, now_ns + CHECK_NS);
    if (self->in_flight == 0 && self->left < CHECKS_MAX) { self->left = CHECKS_MAX; }
}

void node_seal_turn(struct node_seal *self) {
    const uint32_t count = replica_table_count(self->lane->table);
    if (keyspaces_have_changed(self) || self->left > count) { self->left = count; }
    for (; self->left > 0 && self->in_flight < CHECKS_MAX; self->left--) {
        self->position = (self->position + 1) % count;
        check(self, replica_table_at(self->lane->table, self->position));
    }
}

struct node_seal *node_seal_create(struct node_lane *lane, const struct node_seal_config *config) {
    struct node_seal *self = mem_alloc(sizeof(*self));
    self->lane = lane;
    self->config = *config;
    node_task_bind(config->task, on_time, self);
    return self;
}

void node_seal_destroy(struct node_seal *self) {
    mem_free(self);
}
