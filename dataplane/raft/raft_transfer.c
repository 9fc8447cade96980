// SPDX-License-Identifier: Apache-2.0
//
// Design note. Leadership transfer (Ongaro 3.10): stop taking proposals, bring the target up to
// date, send it TIMEOUT_NOW, and let it campaign without a pre-vote and against the stickiness of
// others.
//
// TIMEOUT_NOW gives up the lease of this term: who receives the target's vote request may break
// its promise to this leader. So every fortification known here is forgotten, and only answers to
// appends sent later count again (fort_round_min, carried by the read round that each answer
// echoes). Voters keep the same line from their side: the request carries the sequence of the
// TIMEOUT_NOW, and only promises made to appends before it are released
// (raft__promise_binds_transfer).
#include "dataplane/raft/raft_internal.h"

enum status raft__on_transfer(struct raft_core *core, struct node_id target) {
    if (core->role != RAFT_LEADER) { return STATUS_NOT_LEADER; }
    if (node_id_equal(target, core->config.self)) { return STATUS_OK; }
    struct raft_progress *peer = raft__progress(core, target);
    if (peer == NULL || !peer->voter) { return STATUS_INVALID_ARGUMENT; }
    if (core->transfer.target.v != 0) { return STATUS_UNAVAILABLE; }
    if (!raft_is_ready(core, target, RAFT_NEED_PACE)) {
        MARK("raft.transfer.target_not_ready");
        return STATUS_FAILED_PRECONDITION;
    }
    core->transfer.target = target;
    core->transfer.started_ns = core->now_ns;
    core->transfer.deadline_ns = raft__add(core->now_ns, raft_transfer_ns(core));
    raft__replicate(core, peer, RAFT_SENDS_REPLY_MAX);
    raft__transfer_advance(core);
    return STATUS_OK;
}

// Only answers to what is sent from now on fortify again.
static void raft_give_lease_up(struct raft_core *core) {
    core->reads.round++;
    core->fort_round_min = core->reads.round;
    for (uint32_t i = 0; i < core->peer_count; i++) {
        core->peers[i].fort_epoch = 0;
    }
}

void raft__transfer_advance(struct raft_core *core) {
    struct raft_transfer *transfer = &core->transfer;
    if (transfer->target.v == 0 || transfer->told) { return; }
    struct raft_progress *peer = raft__progress(core, transfer->target);
    if (peer->match != core->log.last) { return; }
    transfer->told = true;
    if (!MUTANT(TRANSFER_KEEPS_LEASE)) { raft_give_lease_up(core); }
    struct raft_message message = raft__message(core, RAFT_TIMEOUT_NOW, peer);
    raft__send(core, &message, 0);
}

// An outgoing voter is the last resort, because it must hand over again.
static const struct raft_progress *raft_best_successor(const struct raft_core *core) {
    const struct raft_progress *outgoing = NULL;
    for (uint32_t i = 0; i < core->peer_count; i++) {
        const struct raft_progress *peer = &core->peers[i];
        if (!raft__counts(peer) || !raft__can_take_over(core, peer, RAFT_NEED_EVERY_ENTRY)) {
            continue;
        }
        if (peer->voter) { return peer; }
        outgoing = peer;
    }
    return outgoing;
}

static void raft_hand_over(struct raft_core *core, enum raft_reason reason) {
    const struct raft_progress *successor = raft_best_successor(core);
    if (successor != NULL && !core->transfer.told) {
        struct raft_message message = raft__message(core, RAFT_TIMEOUT_NOW, successor);
        raft__send(core, &message, 0);
    }
    raft__step_aside(core, reason);
}

// A hollow leader cannot send snapshots, so it may never commit. A voter with its whole log can.
// One successor alone may fail to win, so the leader stays while the others catch up. This needs no
// timer, because it keeps probing a stalled peer. An unhealthy peer is usually absent by then.
static bool raft_relay_has_stalled(const struct raft_core *core) {
    const uint64_t since_ns = core->matched_ns;
    return core->now_ns >= raft__add(since_ns, 2 * raft__patience_ns(core)) &&
           !raft__awaits_syncs(core, since_ns);
}

void raft__leave_office(struct raft_core *core) {
    if (core->role == RAFT_LEADER && core->health != RAFT_WHOLE) {
        if (core->commit >= core->term_start) {
            raft__step_aside(core, RAFT_REASON_STATE_LOST);
        } else if (raft_best_successor(core) != NULL && raft_relay_has_stalled(core)) {
            raft_hand_over(core, RAFT_REASON_STATE_LOST);
        }
    }
    if (core->role != RAFT_LEADER || raft_votes(core)) { return; }
    if (core->relays && core->commit < core->term_start) { return; }
    // Those whose entries wait for this node's disk shall hear of them first.
    if (raft__config_index(core) > core->announced) { return; }
    MARK("raft.leader.left_office");
    raft_hand_over(core, RAFT_REASON_REMOVED);
}

// Slow disks extend a transfer. A target may also just ignore it, so after a failure a cooldown
// keeps retries from pausing writes most of the time.
void raft__transfer_expire(struct raft_core *core) {
    enum { COOLDOWN_PAUSES = 4 };
    if (core->transfer.target.v == 0 || core->now_ns < core->transfer.deadline_ns) { return; }
    const uint64_t started_ns = core->transfer.started_ns;
    const bool may_extend = started_ns >= core->transfer_cooldown_ns;
    if (may_extend && raft__awaits_syncs(core, started_ns) &&
        raft_is_ready(core, core->transfer.target, RAFT_NEED_PACE)) {
        core->transfer.deadline_ns = raft__add(core->now_ns, raft_transfer_ns(core));
        // It sends no heartbeats meanwhile, so the silence says nothing about its quorum.
        if (core->transfer.told) { core->worried_since_ns = UINT64_MAX; }
        return;
    }
    MARK("raft.transfer.given_up");
    if (may_extend) {
        // Not until now, because the process may have been stopped for hours.
        const uint64_t paused_ns = core->transfer.deadline_ns - started_ns;
        core->transfer_cooldown_ns = raft__add(core->now_ns, COOLDOWN_PAUSES * paused_ns);
    }
    core->transfer = (struct raft_transfer){0};
}

enum status raft__on_timeout_now(struct raft_core *core, const struct raft_message *message) {
    bool of_leader = message->term == core->term && core->role == RAFT_FOLLOWER &&
                     node_id_equal(message->from, core->term_leader);
    if (!of_leader || !raft__may_lead(core)) { return STATUS_OK; }
    if (core->term >= RAFT_NUMBER_MAX || core->config.support->withhold) { return STATUS_OK; }
    if (core->config.support->reluctant) { return STATUS_OK; }
    // One that was overtaken by a later append is void: that append was answered, which fortified
    // the leader again.
    bool released = message->sequence > core->promise.sequence || core->promise.leader.v == 0;
    bool to_sender = core->promise.leader.v == 0 || core->promise.term == core->term;
    if (raft__is_quiet(core) ||
        (raft__promise_binds(core, core->config.self) && !(released && to_sender))) {
        MARK("raft.transfer.timeout_now_refused");
        return STATUS_OK;
    }
    core->promise = (struct raft_promise){0};
    core->reasons.campaign = RAFT_REASON_TRANSFER;
    raft__start_election(core, message->sequence);
    return STATUS_OK;
}

bool raft_is_transferring(const struct raft_core *core) {
    return core->transfer.target.v != 0;
}
