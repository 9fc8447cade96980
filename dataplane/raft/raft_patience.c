// SPDX-License-Identifier: Apache-2.0
//
// Design note. How long to wait before something is taken for lost. An election needs two round
// trips within its window, a pre-vote and a vote; a constant is either too short for voters on
// several continents, which then never elect anybody, or makes a rack slow. So each patience is a
// constant plus the distance of the farthest voter. Not that of the nearest majority: the near ones
// may be the dead ones. A voter that was never measured counts as near.
#include "dataplane/raft/raft_internal.h"

static uint64_t raft_farthest_ns(const struct raft_core *core) {
    uint64_t farthest_ns = 0;
    for (uint32_t i = 0; i < core->peer_count; i++) {
        const struct raft_progress *peer = &core->peers[i];
        if (!raft__counts(peer)) { continue; }
        uint64_t distance_ns = support_distance_ns(core->config.support, peer->node);
        farthest_ns = max_u64(farthest_ns, distance_ns);
    }
    return farthest_ns;
}

uint64_t raft__window_ns(const struct raft_core *core) {
    return core->config.election_ns_min + raft_farthest_ns(core);
}

uint64_t raft__timeout(const struct raft_core *core) {
    // The spread lets one replica be first (Raft 5.2).
    uint64_t window_ns = raft__window_ns(core);
    return window_ns + core->random % window_ns;
}

// An election or a transfer needs two writes in a row, and each may queue behind another one.
// This node's disk stands in for the others, since disks are often slow together.
bool raft__awaits_syncs(const struct raft_core *core, uint64_t since_ns) {
    enum { SYNCS = 4 };
    return core->now_ns < raft__add(since_ns, SYNCS * core->config.support->sync_ns);
}

// The backoff covers voters whose disks are slower than this node's.
uint64_t raft__vote_timeout(const struct raft_core *core) {
    enum { FAST_TERMS = 2, DOUBLINGS_MAX = 10 };
    const uint64_t limit_ns = UINT64_C(10000000000);
    if (core->leaderless_terms <= FAST_TERMS) { return raft__timeout(core); }
    const uint64_t base_ns = raft__window_ns(core);
    const uint64_t doublings = min_u64(core->leaderless_terms - FAST_TERMS, DOUBLINGS_MAX);
    const uint64_t window_ns = max_u64(base_ns, min_u64(base_ns << doublings, limit_ns));
    return window_ns + core->random % window_ns;
}

uint64_t raft__patience_ns(const struct raft_core *core) {
    return 4 * core->config.election_ns_min + raft_farthest_ns(core);
}

uint64_t raft_transfer_ns(const struct raft_core *core) {
    return 2 * raft__window_ns(core);
}

uint64_t raft__soon_ns(const struct raft_core *core, uint64_t from_ns) {
    uint64_t spread_ns = core->config.election_ns_min / 2 + 1;
    return raft__add(from_ns, 1 + core->random % spread_ns);
}

uint64_t raft__majority_distance_ns(const struct raft_core *core) {
    return DISTANCE_NS_MAX - raft__quorum_of(core, RAFT_QUANTITY_NEARNESS);
}
