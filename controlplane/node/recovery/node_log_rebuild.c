// SPDX-License-Identifier: Apache-2.0
// The data store holds all shards as of one moment, so what is lost is the end of the node's
// history. Transactions that were in progress then are resolved as after any crash.
#include "controlplane/catalog/catalog.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mutant.h"
#include "dataplane/replica/replica_members.h"
#include "dataplane/shard/shard_recovery.h"
#include "txn/apply/apply.h"

enum { MEMBERSHIP_SIZE_MAX = 1024, US_PER_S = 1000000 };

struct builder {
    const struct node_log_rebuild *rebuild;
    const struct catalog *catalog;
    const struct log_store *log;
};

static bool is_alone(const struct catalog *catalog, struct node_id self) {
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct catalog_node *node = catalog_node_at(catalog, i);
        if (!node_id_equal(node->id, self) && node->state != CATALOG_NODE_DECOMMISSIONED) {
            return false;
        }
    }
    for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(catalog, i);
        if (shard->replica_count != 1 || !shard_descriptor_has_node(shard, self)) { return false; }
    }
    return catalog_node(catalog, self) != NULL;
}

static void submit_base(const struct builder *self, const struct state_machine *machine,
                        struct shard_id shard) {
    const uint64_t applied = machine->applied(machine->ctx, shard);
    if (applied == 0) { return; }
    // The catalog may not list the right half of a split yet.
    struct raft_membership members = {
        1, 1, {{.node = self->rebuild->self, .incarnation = 1, .role = RAFT_VOTER}}};
    const struct shard_descriptor *descriptor = catalog_shard(self->catalog, shard);
    if (descriptor != NULL) { replica_members_of(descriptor, &members); }
    struct buf encoded;
    buf_init(&encoded, MEMBERSHIP_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&encoded);
    raft_membership_encode(&w, &members);
    ASSERT(w.status == STATUS_OK);
    const struct hlc_ts now = self->rebuild->now;
    const uint64_t term = hlc_wall_us(now) / US_PER_S + 1;  // the last term is unknown, but smaller
    const struct log_base base = {applied, term, now, now, buf_slice(&encoded)};
    const struct log_hard_state hard = {term, .commit = applied,
                                        .incarnation = members.members[0].incarnation};
    const struct log_write write = {shard, .base = &base, .hard_state = &hard};
    self->log->submit(self->log->ctx, &write, 1);
    buf_deinit(&encoded);
}

static void submit_data_shards(const struct builder *self) {
    struct apply *apply = apply_create(self->rebuild->data);
    struct shard_id id;
    for (uint32_t i = 0; i < catalog_shard_count(self->catalog); i++) {
        id = catalog_shard_at(self->catalog, i)->id;
        if (!shard_id_equal(id, SHARD_CATALOG)) { submit_base(self, apply_machine(apply), id); }
    }
    for (uint32_t i = 0; (id = apply_ranged_at(apply, i)).v != 0; i++) {
        if (catalog_shard(self->catalog, id) == NULL && !shard_is_remnant(id)) {
            submit_base(self, apply_machine(apply), id);
        }
    }
    apply_destroy(apply);
}

enum status node_log_rebuild(const struct node_log_rebuild *rebuild, struct raftlog *log,
                             struct err *err) {
    struct catalog *catalog = catalog_create();
    struct catalog_machine *machine = NULL;
    const struct catalog_machine_config config = {.catalog = catalog, .engine = rebuild->data};
    enum status st = catalog_machine_create(&config, &machine, err);
    if (st == STATUS_OK && !is_alone(catalog, rebuild->self) && !MUTANT(LOG_REBUILT_WITH_PEERS)) {
        st = err_set(
            err, STATUS_FAILED_PRECONDITION,
            "the data store does not hold a single-node cluster; replace this node instead");
    }
    if (st == STATUS_OK && log != NULL) {
        const struct builder builder = {rebuild, catalog, raftlog_store(log)};
        submit_base(&builder, catalog_machine_port(machine), SHARD_CATALOG);
        submit_data_shards(&builder);
    }
    if (machine != NULL) { catalog_machine_destroy(machine); }
    catalog_destroy(catalog);
    return st;
}
