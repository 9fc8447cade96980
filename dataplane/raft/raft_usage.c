// SPDX-License-Identifier: Apache-2.0
// Usage is derived from the core's state, so no change of role or membership can leak a charge.
#include "dataplane/raft/raft_usage.h"

#include "dataplane/raft/raft_internal.h"

uint64_t raft_flow_size(struct shard_id shard, const struct log_entry *entry) {
    const bool exempt = entry->kind != LOG_ENTRY_COMMAND || shard_id_equal(shard, SHARD_CATALOG);
    return exempt ? 0 : entry->record.size;
}

void raft_usage(const struct raft_core *core, struct raft_usage *out) {
    const struct raft_log *log = &core->log;
    out->cache_size = log->size + (log->capacity - RAFT_RING_MIN) * sizeof(*log->slots);
    out->unsynced_size = log->unsynced_size;
    out->peer_count = 0;
    for (uint32_t i = 0; core->role == RAFT_LEADER && i < core->peer_count; i++) {
        if (core->peers[i].window.size == 0) { continue; }
        out->unacked[out->peer_count].node = core->peers[i].node;
        out->unacked[out->peer_count++].size = core->peers[i].window.size;
    }
}

uint64_t raft_first_cached(const struct raft_core *core) {
    return core->log.first;
}

uint64_t raft_sent_index(const struct raft_core *core, struct node_id peer) {
    const struct raft_progress *found = raft__find_peer(core, peer);
    return core->role == RAFT_LEADER && found != NULL ? found->next - 1 : 0;
}

void raft_release_reads(struct raft_core *core) {
    raft__catchup_release(core);
}

// A leader derives read timestamps from its unapplied entries.
void raft_evict(struct raft_core *core, uint64_t size, bool even_unapplied) {
    ASSERT(core->out == NULL);
    const bool all = even_unapplied && core->role != RAFT_LEADER;
    raft__log_shrink(&core->log, all ? core->log.durable : core->applied, size);
}
