// SPDX-License-Identifier: Apache-2.0
//
// Design note. What time does. A follower whose deadline passed asks for pre-votes. A leader looks
// at each peer: is there something it waits for (an acknowledgement, a read round, to be fortified
// under the epoch that the peer's node now grants, a first word in this term), and if so, was the
// peer silent long enough to ask again. With nothing to wait for there is no deadline, so an idle
// shard is silent. A hollow follower uses its deadline to retry its snapshot request.
//
// Without a quorum of support the leader is worried: it asks every peer each resend_ns, as classic
// Raft does with its heartbeats, and gives up when no quorum answered for raft__patience_ns (check
// quorum, Ongaro 6.2), so that its clients go and look for the leader that the other side may have.
#include "dataplane/raft/raft_internal.h"

// Looks whether a quorum supports this leader, and remembers since when none does.
static bool raft_look_worried(struct raft_core *core) {
    bool worried = raft__quorum_of(core, RAFT_QUANTITY_FORTIFIED) <= core->now_ns;
    if (!worried) {
        core->worried_since_ns = UINT64_MAX;
    } else if (core->worried_since_ns == UINT64_MAX) {
        // Not since the lease ended: an idle shard may have slept for hours, and when support is
        // back under a new epoch the leader must have its chance to be fortified again.
        core->worried_since_ns = core->now_ns;
    }
    // While a transfer is under way heartbeats would only renew promises that hinder its target.
    return worried && !core->transfer.told;
}

// The instant at which a worried leader that hears nothing more gives up.
static uint64_t raft_give_up_ns(const struct raft_core *core) {
    ASSERT(core->worried_since_ns != UINT64_MAX);
    uint64_t heard_ns = raft__quorum_of(core, RAFT_QUANTITY_HEARD);
    return raft__add(max_u64(core->worried_since_ns, heard_ns), raft__patience_ns(core));
}

static bool raft_wants_fortification(const struct raft_core *core,
                                     const struct raft_progress *peer) {
    // While a transfer is under way its target must be able to win.
    if (core->transfer.told) { return false; }
    const struct support *support = core->config.support;
    const struct support_peer *pair = support_find(support, peer->node);
    if (pair == NULL || pair->held_epoch == 0) { return false; }
    // A learner fortifies nobody, but it may have lost its state or forgotten its leader.
    const uint64_t answered_epoch = peer->read_round >= peer->epoch_round ? peer->sent_epoch : 0;
    const uint64_t known = raft__counts(peer) ? peer->fort_epoch : answered_epoch;
    if (pair->held_epoch == known) { return false; }
    return support_held_until(support, peer->node, pair->held_epoch) > core->now_ns;
}

static bool raft_is_waiting(const struct raft_core *core, const struct raft_progress *peer,
                            bool worried) {
    // With nothing in flight, a shard that is queued for a full link has nothing to ask about.
    const bool queued = peer->awaits_link && peer->state == RAFT_REPLICATE &&
                        peer->next == peer->match + 1 &&
                        support_link_is_full(raft__link(core, peer), 0);
    if (worried || peer->heard_ns == 0 || (peer->match < core->log.last && !queued)) {
        return true;
    }
    // It came back since it acknowledged all that: an empty append tells it where it stands.
    if (peer->verified < peer->match) { return true; }
    // Its answer is what a snapshot is begun upon.
    if (peer->wants && !peer->sending) { return true; }
    const struct raft_reads *reads = &core->reads;
    if (reads->inflight && raft__counts(peer) && peer->read_round < reads->inflight_round) {
        return true;
    }
    return raft_wants_fortification(core, peer);
}

// When to ask a peer again that something is waited for from. Silence makes the questions rarer, up
// to a bound that no distance moves: a peer that stood still before it fell silent seems to be far
// away, and the driver sleeps until the instant that was told last.
static uint64_t raft_due_ns(const struct raft_core *core, const struct raft_progress *peer,
                            bool worried) {
    const struct support_peer *pair = support_find(core->config.support, peer->node);
    if (peer->sent_ns == 0 || (pair != NULL && peer->sent_ns < pair->link.connected_ns)) {
        return 0;
    }
    bool present = support_granted(core->config.support, peer->node, core->now_ns) != 0;
    uint32_t shift = worried || present ? 0 : peer->backoff;
    uint64_t patience_ns = support_distance_ns(core->config.support, peer->node);
    if (worried || patience_ns < core->config.resend_ns) { patience_ns = core->config.resend_ns; }
    uint64_t rarest_ns = max_u64(patience_ns, core->config.resend_ns << RAFT_BACKOFF_MAX);
    uint64_t interval_ns = min_u64(patience_ns << shift, rarest_ns);
    return raft__add(max_u64(peer->sent_ns, peer->heard_ns), interval_ns);
}

// Silence resends nothing, it asks: an empty append, which arrives behind all that was sent, since
// connections keep order. A peer that is only slow has everything by then and says so; one that
// lacks something refuses, and names what it has.
static void raft_ask_again(struct raft_core *core, struct raft_progress *peer) {
    bool first = peer->sent_ns == 0;
    bool flying = peer->state == RAFT_REPLICATE && peer->match + 1 < peer->next;
    // A live node may never answer for this shard. Probing returns its bytes to the other shards.
    enum { UNANSWERED_MAX = 3 };
    const bool blocks_link =
        peer->backoff >= UNANSWERED_MAX && support_link_is_full(raft__link(core, peer), 0);
    if (flying && (blocks_link || !raft__is_present(core, peer, core->now_ns))) {
        // Nothing more goes to one that is away until it has answered this very question: an answer
        // that was under way already does not tell what else has arrived.
        MARK("raft.progress.silent_peer_probed");
        raft__progress_enter(peer, RAFT_PROBE, peer->match + 1);
        core->reads.round++;
        peer->ask_round = core->reads.round;
    }
    if (!first && peer->backoff < RAFT_BACKOFF_MAX) { peer->backoff++; }
    raft__send_append(core, peer, first);
}

void raft__tick_leader(struct raft_core *core) {
    ASSERT(core->role == RAFT_LEADER);
    raft__transfer_expire(core);
    bool worried = raft_look_worried(core);
    if (worried && core->now_ns >= raft_give_up_ns(core)) {
        MARK("raft.leader.lost_its_quorum");
        raft__step_aside(core, RAFT_REASON_LEASE);
        return;
    }
    for (uint32_t i = 0; i < core->peer_count; i++) {
        struct raft_progress *peer = &core->peers[i];
        if (!raft_is_waiting(core, peer, worried)) { continue; }
        if (core->now_ns >= raft_due_ns(core, peer, worried)) { raft_ask_again(core, peer); }
    }
}

uint64_t raft__leader_deadline(struct raft_core *core) {
    bool worried = raft_look_worried(core);
    uint64_t deadline_ns = worried ? raft_give_up_ns(core) : UINT64_MAX;
    if (core->transfer.target.v != 0) {
        deadline_ns = min_u64(deadline_ns, core->transfer.deadline_ns);
    }
    for (uint32_t i = 0; i < core->peer_count; i++) {
        const struct raft_progress *peer = &core->peers[i];
        if (!raft_is_waiting(core, peer, worried)) { continue; }
        deadline_ns = min_u64(deadline_ns, raft_due_ns(core, peer, worried));
    }
    return max_u64(deadline_ns, core->now_ns);
}

// Election timeouts without a leader, and how many of them remain once a candidate lacks entries.
enum { RELUCTANCE = 16, RELUCTANCE_IF_NEEDED = 4 };

void raft__note_stale_candidate(struct raft_core *core) {
    if (!core->config.support->reluctant) { return; }
    core->held_back = (uint32_t)max_u64(core->held_back, RELUCTANCE - RELUCTANCE_IF_NEEDED);
}

// A reluctant replica campaigns only after the others have failed for many time-outs: their logs
// may lack a committed entry.
static bool raft_holds_back(struct raft_core *core) {
    if (!core->config.support->reluctant || raft__is_alone(core)) { return false; }
    core->held_back++;
    if (core->held_back < RELUCTANCE) { return true; }
    MARK("raft.campaign.reluctantly");
    core->held_back = 0;
    return false;
}

enum status raft__on_tick(struct raft_core *core) {
    if (core->role == RAFT_LEADER) {
        raft__tick_leader(core);
        return STATUS_OK;
    }
    if (core->now_ns < core->election_deadline_ns) { return STATUS_OK; }
    if (raft__must_request_snapshot(core)) { raft__request_snapshot(core); }
    if (!raft__may_lead(core)) { return STATUS_OK; }
    if (core->role == RAFT_CANDIDATE && core->now_ns < core->candidate_until_ns &&
        raft__may_campaign(core)) {
        raft__repeat_vote_requests(core);
        return STATUS_OK;
    }
    if (core->leaderless_terms > 0 && raft__may_campaign(core) &&
        raft__awaits_syncs(core, core->term_entered_ns)) {
        core->election_deadline_ns = raft__add(core->now_ns, raft__timeout(core));
        return STATUS_OK;
    }
    if (raft__may_campaign(core) && !raft_holds_back(core)) {
        // Every other window at most is left to others: they may hear more voters than this one.
        core->duel.yields = core->role != RAFT_FOLLOWER && !core->duel.yields;
        raft__start_prevote(core);
        return STATUS_OK;
    }
    // Try again later: promises, the quiet time and reluctance end without an event.
    raft__become_follower(core, core->term, core->leader);
    if (raft__is_quiet(core)) {
        uint64_t end_ns = support_quiet_until_ns(core->config.support);
        core->election_deadline_ns = raft__soon_ns(core, end_ns);
    }
    return STATUS_OK;
}
