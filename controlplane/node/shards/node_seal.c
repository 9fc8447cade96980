// SPDX-License-Identifier: Apache-2.0
// Matches the seals of the shards led here to the catalog: a deleted keyspace is sealed, and
// one that has changed since its seal is unsealed. Orders carry the keyspace's version, so those of
// a node with an old catalog are harmless.
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/node_core_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

enum {
    CHECK_NS = 250000000,
    CHECKS_MAX = 256,  // of shards, each time; and proposals in flight
};

struct sealing {
    struct replica_proposal proposal;  // first
    struct node_core *core;
};

// If it has failed, a later check proposes it again.
static void on_done(struct replica_proposal *proposal,
                    const struct replica_proposal_result *result) {
    struct sealing *self = (struct sealing *)proposal;
    (void)result;
    self->core->seal.in_flight--;
    mem_free(self);
}

static void propose(struct node_core *self, struct replica *replica,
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
        self->seal.in_flight++;
    } else {
        mem_free(sealing);
    }
    buf_deinit(&payload);
}

static void check(struct node_core *self, struct replica *replica) {
    const struct shard_descriptor *shard = replica_descriptor(replica);
    const struct slice start = bytes_slice(shard->start);
    if (!replica_is_ready(replica)) { return; }
    const struct catalog_keyspace *keyspace = catalog_keyspace_by_key(self->catalog, start);
    if (keyspace == NULL) { return; }
    const struct command_fence *fence = apply_fence(self->apply, shard->id);
    const bool deleted = catalog_keyspace_is_deleted(keyspace);
    if (deleted == fence->sealed || keyspace->version <= fence->seal_version) { return; }
    propose(self, replica,
            &(struct command_fence_order){deleted ? COMMAND_FENCE_SEAL : COMMAND_FENCE_UNSEAL,
                                          .version = keyspace->version});
}

static bool keyspaces_have_changed(struct node_core *self) {
    const uint64_t seen = self->seal.catalog_version;
    self->seal.catalog_version = catalog_version(self->catalog);
    if (seen == self->seal.catalog_version) { return false; }
    for (uint32_t i = 0; i < catalog_keyspace_count(self->catalog); i++) {
        if (catalog_keyspace_at(self->catalog, i)->version > seen) { return true; }
    }
    return false;
}

void node_core__seal_on_time(void *ctx) {
    struct node_core *self = ctx;
    const uint64_t now_ns = env_now(self->config.env);
    node_core__schedule(self, NODE_TASK_SEAL, now_ns + CHECK_NS);
    if (self->seal.in_flight == 0 && self->seal.left < CHECKS_MAX) { self->seal.left = CHECKS_MAX; }
}

void node_core__seal_turn(struct node_core *self) {
    struct node_seal *seal = &self->seal;
    const uint32_t count = replica_table_count(self->table);
    if (keyspaces_have_changed(self) || seal->left > count) { seal->left = count; }
    for (; seal->left > 0 && seal->in_flight < CHECKS_MAX; seal->left--) {
        seal->position = (seal->position + 1) % count;
        check(self, replica_table_at(self->table, seal->position));
    }
}
