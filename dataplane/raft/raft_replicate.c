// SPDX-License-Identifier: Apache-2.0
//
// Design note. Sending entries and deciding what is committed.
//
// Appends leave at once, in parallel with the leader's own sync: the leader's share in the quorum
// is its durable index, so an entry can be committed by others before it is durable here. What the
// driver is told (announced) is held back to what is also durable here. Otherwise the state
// machine, which flushes on its own schedule, could hold the effects of an entry that this node's
// log lost in a crash. A leader cannot lack an entry that a predecessor announced: its vote
// requests left behind the persist of all it had.
//
// Advancing commit sends nothing. Followers learn it with the next append or, in an idle shard,
// from the node-wide side channel (RAFT_EVENT_FRONTIER); an extra empty append for each commit
// would double the messages of a lightly loaded shard.
#include "dataplane/raft/raft_internal.h"

// Parts of a link's budget.
enum { PROBE_PARTS = 1024, HOLLOW_PARTS = 8 };

// How many entries from `first` one message takes: at least one, at most append_size_max bytes.
static uint32_t raft_batch_count(const struct raft_core *core, uint64_t first) {
    uint64_t size = 0;
    uint32_t count = 0;
    while (count < RAFT_APPEND_ENTRIES_MAX && first + count <= core->log.last) {
        const struct log_entry *entry = raft__entry(core, first + count);
        if (entry == NULL) { break; }
        size += entry->record.size;
        if (count > 0 && size > core->config.append_size_max) { break; }
        count++;
    }
    return count;
}

static uint64_t raft_batch_size(const struct raft_core *core, uint64_t first, uint32_t count) {
    uint64_t size = 0;
    for (uint32_t i = 0; i < count; i++) {
        size += raft_flow_size(core->config.shard, raft__entry(core, first + i));
    }
    return size;
}

// Returns whether the peer's next message is known to count for at most `size` bytes.
static bool raft_next_fits(const struct raft_core *core, const struct raft_progress *peer,
                           uint64_t size) {
    if (shard_id_equal(core->config.shard, SHARD_CATALOG)) { return true; }
    const uint32_t count = raft_batch_count(core, peer->next);
    return count > 0 && raft_batch_size(core, peer->next, count) <= size;
}

// A learner forgets its leader when the liveness lease expires, and its replies carry no epoch. A
// new round distinguishes current replies from delayed ones.
static void raft_track_learner_epoch(struct raft_core *core, struct raft_progress *peer) {
    const struct support_peer *pair = support_find(core->config.support, peer->node);
    if (pair == NULL || pair->held_epoch == peer->sent_epoch) { return; }
    core->reads.round++;
    peer->sent_epoch = pair->held_epoch;
    peer->epoch_round = core->reads.round;
}

void raft__send_append(struct raft_core *core, struct raft_progress *peer, bool with_entries) {
    ASSERT(core->role == RAFT_LEADER);
    ASSERT(peer->next > peer->match);
    ASSERT(peer->next <= core->log.last + 1);
    if (peer->next <= core->log.trim_index) {
        // Should it hold what comes before the rest of the log all the same, its answer says so;
        // else that asks for a snapshot.
        MARK("raft.progress.needs_snapshot");
        raft__progress_enter(peer, RAFT_SNAPSHOT, core->log.trim_index + 1);
    }
    if (!raft__counts(peer)) { raft_track_learner_epoch(core, peer); }
    struct raft_message append = raft__message(core, RAFT_APPEND_REQUEST, peer);
    append.index = peer->next - 1;
    append.index_term = raft__term_at(core, append.index);
    append.commit = core->commit;
    append.read_round = core->reads.round;
    if (with_entries && peer->state != RAFT_SNAPSHOT && peer->next <= core->log.last) {
        bool held = raft__entry(core, peer->next) != NULL || raft__catchup_fill(core, peer);
        append.entry_count = held ? raft_batch_count(core, peer->next) : 0;
    }
    raft__send(core, &append, 0);
    peer->sent_ns = core->now_ns;
    if (peer->state == RAFT_PROBE) {
        peer->probe_sent = true;
    } else if (append.entry_count > 0) {
        ASSERT(peer->state == RAFT_REPLICATE);
        peer->next += append.entry_count;
        raft__window_add(&peer->window, peer->next - 1,
                         raft_batch_size(core, append.index + 1, append.entry_count),
                         core->config.inflight_messages_max);
    }
}

static void raft_await_link(struct raft_core *core, struct raft_progress *peer) {
    if (peer->awaits_link || support_find(core->config.support, peer->node) == NULL) { return; }
    peer->awaits_link = true;
    raft__emit(core, RAFT_ACTION_AWAIT_LINK)->u.awaited = peer->node;
}

void raft__replicate(struct raft_core *core, struct raft_progress *peer, uint32_t messages_max) {
    ASSERT(messages_max > 0);
    const struct support_link *link = raft__link(core, peer);
    const uint64_t budget = link->unacked_size_max;
    const uint64_t charged = peer->window.size;
    if (peer->state == RAFT_PROBE) {
        if (peer->probe_sent) { return; }
        // Probes are not charged to the link, and all shards probe a returning node at once.
        const bool small = budget == 0 || raft_next_fits(core, peer, budget / PROBE_PARTS);
        raft__send_append(core, peer, small && !link->crowded);
        return;
    }
    if (peer->state == RAFT_SNAPSHOT) { return; }
    for (uint32_t i = 0; i < messages_max && peer->next <= core->log.last; i++) {
        if (peer->window.messages >= core->config.inflight_messages_max) {
            MARK("raft.replicate.window_full");
            return;
        }
        // A peer that awaits a snapshot may be dropping entries, and must not tie up the link.
        if (peer->wants && budget != 0 && peer->window.size > budget / HOLLOW_PARTS) { return; }
        if (!raft__catchup_fits(core, peer)) { return; }
        const bool full = support_link_is_full(link, peer->window.size - charged);
        if (link->crowded || ((full || link->has_waiters) && !raft_next_fits(core, peer, 0))) {
            raft_await_link(core, peer);
            return;
        }
        uint64_t next = peer->next;
        if (!raft__catchup_load(core, peer)) { return; }
        if (raft__entry(core, next) == NULL && core->catchup.count > 0) {
            // The buffer holds another message in this step.
            MARK("raft.replicate.catchup_taken");
            raft_await_link(core, peer);
            return;
        }
        raft__send_append(core, peer, true);
        if (peer->next == next) { return; }
    }
}

// Sends one message and goes to the end of the line, so that shards share a link evenly.
enum status raft__on_link_free(struct raft_core *core, struct node_id node) {
    struct raft_progress *peer = raft__progress(core, node);
    if (core->role != RAFT_LEADER || peer == NULL || !peer->awaits_link) { return STATUS_OK; }
    peer->awaits_link = false;
    const uint64_t next = peer->next;
    raft__replicate(core, peer, 1);
    if (peer->next > next && peer->next <= core->log.last) { raft_await_link(core, peer); }
    return STATUS_OK;
}

// A step can serve only one peer from the store, so each waits for its turn at the link.
enum status raft__on_loaded(struct raft_core *core) {
    for (uint32_t i = 0; core->role == RAFT_LEADER && i < core->peer_count; i++) {
        struct raft_progress *peer = &core->peers[i];
        if (peer->state == RAFT_REPLICATE && peer->next < core->log.first) {
            raft_await_link(core, peer);
        }
    }
    return STATUS_OK;
}

void raft__advance_commit(struct raft_core *core) {
    ASSERT(core->role == RAFT_LEADER);
    uint64_t index = raft__quorum_of(core, RAFT_QUANTITY_MATCH);
    if (index <= core->commit) { return; }
    ASSERT(index <= core->log.last);
    if (index < core->term_start && !MUTANT(COUNT_OLD_TERM)) {
        // Entries of earlier terms are never committed by counting (Raft 5.4.2, figure 8).
        MARK("raft.commit.old_term_not_counted");
        return;
    }
    core->commit = index;
}

void raft__announce(struct raft_core *core) {
    uint64_t index = min_u64(core->commit, core->log.durable);
    if (index <= core->announced) { return; }
    core->announced = index;
    raft__emit(core, RAFT_ACTION_COMMIT)->u.commit_index = index;
}
