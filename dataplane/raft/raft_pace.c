// SPDX-License-Identifier: Apache-2.0
// Lag is measured in time, because a count of entries says nothing about their size. No entry's
// commit time is stored. Instead, a replica is given the current commit index as its goal. Once it
// gets there, it is known to be current as of the moment that the goal was set, and gets the next.
// This can overstate a steady lag by a factor of two, but never understates it.
#include "dataplane/raft/raft_internal.h"

#define LAG_NS_MAX UINT64_C(1000000000)

static struct raft_pace advanced(struct raft_pace pace, uint64_t index, uint64_t commit,
                                 uint64_t now_ns) {
    if (index >= commit) { return (struct raft_pace){commit, now_ns, now_ns}; }
    return index >= pace.goal ? (struct raft_pace){commit, now_ns, pace.goal_ns} : pace;
}

void raft__note_pace(struct raft_core *core) {
    core->apply_pace = advanced(core->apply_pace, core->applied, core->announced, core->now_ns);
    for (uint32_t i = 0; core->role == RAFT_LEADER && i < core->peer_count; i++) {
        struct raft_progress *peer = &core->peers[i];
        peer->pace = advanced(peer->pace, peer->match, core->commit, core->now_ns);
    }
}

// A peer needs a round trip and a sync for each goal. This node's disk stands in for its own.
bool raft_keeps_up(const struct raft_core *core, struct node_id node, uint64_t now_ns) {
    const struct support *support = core->config.support;
    const struct raft_progress *peer = raft__find_peer(core, node);
    struct raft_pace pace = {0};
    if (node_id_equal(node, core->config.self)) {
        pace = advanced(core->apply_pace, core->applied, core->announced, now_ns);
    } else if (core->role == RAFT_LEADER && peer != NULL) {
        pace = advanced(peer->pace, peer->match, core->commit, now_ns);
    }
    const uint64_t goal_ns = support_steady_distance_ns(support, node) + support->sync_ns;
    return pace.current_ns != 0 && now_ns <= raft__add(pace.current_ns, LAG_NS_MAX + 2 * goal_ns);
}
