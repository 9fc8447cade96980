// SPDX-License-Identifier: Apache-2.0
// Removes orphans: replicas whose addition was rolled back. An orphan cannot tell a rollback from
// a stale catalog, so it asks the leader to commit the current members under the epoch that was to
// add it. The usual rule then removes it (node_core__is_removed).
//
//   PEER_ORPHAN  varint shard | varint incarnation
#include "controlplane/node/cleanup/node_cleanup_internal.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/base/assert.h"

#define CHECK_NS UINT64_C(1000000000)

static void ask_members(void *ctx, struct replica *replica) {
    const struct node_host *host = node_host(ctx);
    const uint64_t incarnation = replica_incarnation(replica);
    const struct shard_descriptor *at = catalog_shard(host->catalog, replica_shard(replica));
    if (at == NULL || incarnation <= at->config_epoch) { return; }
    struct codec_writer w = codec_rewrite(host->scratch);
    codec_put_varint(&w, at->id.v);
    codec_put_varint(&w, incarnation);
    ASSERT(w.status == STATUS_OK);
    for (uint32_t i = 0; i < at->replica_count; i++) {
        if (node_id_equal(at->replicas[i].node, host->id)) { continue; }
        env_send(host->env, at->replicas[i].node, PEER_ORPHAN, buf_slice(host->scratch));
    }
}

void node_core__orphans_check(struct node_core *self) {
    const struct node_host *host = node_host(self);
    const uint64_t now_ns = env_now(host->env);
    if (now_ns < host->cleanup->orphans_due_ns ||
        !env_has_version(host->env, CLUSTER_VERSION_ORPHANS)) {
        return;
    }
    host->cleanup->orphans_due_ns = now_ns + CHECK_NS;
    replica_table_each(host->table, ask_members, self);
}

enum status node_core__on_orphan(struct node_core *self, struct slice body) {
    struct codec_reader r;
    codec_reader_init(&r, body);
    const struct shard_id shard = {codec_get_varint(&r)};
    const uint64_t incarnation = codec_get_varint(&r);
    if (codec_finish(&r) != STATUS_OK) { return STATUS_CORRUPT; }
    struct replica *replica = replica_table_find(node_host(self)->table, shard);
    const struct shard_descriptor *at = catalog_shard(node_host(self)->catalog, shard);
    if (replica == NULL || !replica_is_leader(replica) || at == NULL || at->target_count > 0 ||
        node_core_is_rebuilding(self)) {
        return STATUS_OK;
    }
    struct raft_membership next = *replica_members(replica);
    if (next.config_epoch >= incarnation || raft_membership_is_joint(&next)) { return STATUS_OK; }
    next.config_epoch++;
    (void)!replica_propose_membership(replica, &next);  // the orphan asks again
    return STATUS_OK;
}
