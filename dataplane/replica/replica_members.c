// SPDX-License-Identifier: Apache-2.0
// replica_members.c - the way from the members that a shard has to those that are wanted.
//
//     IDLE --> ADD --------------> CATCH_UP --> ENTER ------> (TRANSFER) --> LEAVE -------> DONE
//     n        n + 1, + learners                n + 2, joint                 n + 3, final
//
// The plan keeps no state: it is made from the membership in the log and the targets, whenever it
// is asked for. A new leader, a repeated call or targets that changed midway need no code of their
// own. What a crash leaves at any point is a configuration of the log, and the next leader plans
// from there; a joint one is left even when nobody remembers why it was entered. Rejected: a step
// machine with its own record of progress, which would have to agree with the log after each crash.
//
// A node comes as learner first, however small the shard: a voter with an empty log would raise the
// majority without being able to help it. All roles then change in one joint step, so that a move
// never passes through a group of even size. Before a leader that is to go leaves the joint
// configuration it hands its leadership over, since committing its own removal costs an election
// (Ongaro 4.2.2 allows it, and it is done when nobody else can lead).
#include "dataplane/replica/replica_members.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mutant.h"
#include "dataplane/replica/replica_internal.h"
#include "dataplane/replica/replica_resign.h"
#include "dataplane/shard/shard_quorum.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

enum { MEMBERS_ENTRY_SIZE_MAX = 1 << 12 };
// A leader that is to go and finds nobody to lead leaves by itself after this.
#define MEMBERS_TRANSFER_NS UINT64_C(10000000000)

static_assert((int)SHARD_MEMBERS_MAX == (int)RAFT_MEMBERS_MAX, "a descriptor holds a membership");

const char *replica_members_step_name(enum replica_members_step step) {
    static const char *const names[REPLICA_MEMBERS_STEP_COUNT] = {
        [REPLICA_MEMBERS_IDLE] = "idle",          [REPLICA_MEMBERS_COMMIT] = "commit",
        [REPLICA_MEMBERS_ADD] = "add-learners",   [REPLICA_MEMBERS_CATCH_UP] = "catch-up",
        [REPLICA_MEMBERS_ENTER] = "change-roles", [REPLICA_MEMBERS_TRANSFER] = "transfer",
        [REPLICA_MEMBERS_LEAVE] = "leave-joint",  [REPLICA_MEMBERS_DONE] = "done",
    };
    return (unsigned)step < REPLICA_MEMBERS_STEP_COUNT ? names[step] : "unknown";
}

// --- The plan -----------------------------------------------------------------------------------

static struct replica_members_node look(const struct replica_members_view *view,
                                        struct node_id node) {
    if (node_id_equal(node, view->self)) {
        return (struct replica_members_node){true, .ready = true, .impaired = view->impaired};
    }
    struct replica_members_node out = {.lag = UINT64_MAX};
    view->look(view->ctx, node, &out);
    return out;
}

static enum raft_member_role role_of(enum shard_role role) {
    switch (role) {
    case SHARD_VOTER:
        return RAFT_VOTER;
    case SHARD_LEARNER:
        return RAFT_LEARNER;
    case SHARD_LEAVING:
    case SHARD_ROLE_COUNT:
        break;
    }
    return RAFT_LEAVING;
}

static const struct shard_target *target_of(const struct replica_members_view *view,
                                            struct node_id node) {
    for (uint32_t i = 0; i < view->target_count; i++) {
        if (node_id_equal(view->targets[i].node, node)) { return &view->targets[i]; }
    }
    return NULL;
}

__attribute__((format(printf, 3, 4))) static void decide(struct replica_members_decision *out,
                                                         enum replica_members_step step,
                                                         const char *format, ...) {
    va_list list;
    va_start(list, format);
    out->step = step;
    (void)vsnprintf(out->text, sizeof(out->text), format, list);
    va_end(list);
}

// What raft refuses here was decided wrongly before, or comes from targets that nobody checked: the
// operation then waits, and says so.
static void propose_changes(const struct replica_members_view *view,
                            const struct raft_change *changes, uint32_t count,
                            struct replica_members_decision *out) {
    struct err err = {STATUS_OK, ""};
    if (raft_membership_change(view->members, changes, count, &out->next, &err) == STATUS_OK) {
        out->propose = true;
        return;
    }
    decide(out, out->step, "cannot proceed: %.120s", err.message);
}

// Writes stop during a transfer, so a voter that has ignored one gets no second offer.
static bool may_succeed(const struct replica_members_view *view, uint32_t position) {
    const struct raft_member *member = &view->members->members[position];
    if (member->role != RAFT_VOTER) { return false; }
    if ((view->offered >> position & 1) != 0) { return false; }
    const struct replica_members_node node = look(view, member->node);
    return node.ready && !node.unfit;
}

bool replica_members_majority(const struct raft_membership *members,
                              bool (*counts)(const void *ctx, struct node_id node),
                              const void *ctx) {
    int32_t margin = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->members[i].role != RAFT_VOTER) { continue; }
        margin += counts(ctx, members->members[i].node) ? 1 : -1;
    }
    return margin > 0;
}

static bool has_confirmed_copy(const void *view, struct node_id id) {
    const struct replica_members_node node = look(view, id);
    return !node.gone && !node.unconfirmed;
}

// An incomplete replica acknowledges entries too, so the commit of the joint configuration does not
// prove that the remaining voters have the data.
static bool has_too_few_copies(const struct replica_members_view *view) {
    return !replica_members_majority(view->members, has_confirmed_copy, view);
}

// Prefers the earliest target. A canceled move has none.
static struct node_id successor_of(const struct replica_members_view *view) {
    struct node_id best = {0};
    uint32_t best_place = UINT32_MAX;
    for (uint32_t i = 0; i < view->members->count; i++) {
        const struct node_id node = view->members->members[i].node;
        uint32_t place = 0;
        while (place < view->target_count && !node_id_equal(view->targets[place].node, node)) {
            place++;
        }
        if (place < best_place && may_succeed(view, i)) {
            best = node;
            best_place = place;
        }
    }
    return best;
}

// In a joint configuration: the final one, led by somebody who stays.
static void plan_leave(const struct replica_members_view *view,
                       struct replica_members_decision *out) {
    const struct raft_member *self = raft_membership_find(view->members, view->self);
    bool stays = self != NULL && self->role == RAFT_VOTER;
    if (!stays && view->waited_ns < MEMBERS_TRANSFER_NS) {
        out->transfer = successor_of(view);
        if (out->transfer.v != 0) {
            decide(out, REPLICA_MEMBERS_TRANSFER, "transferring leadership to node %" PRIu32,
                   out->transfer.v);
        } else {
            decide(out, REPLICA_MEMBERS_TRANSFER,
                   "waiting for a remaining voter to be ready to lead");
        }
        return;
    }
    if (has_too_few_copies(view)) {
        decide(out, REPLICA_MEMBERS_LEAVE,
               "waiting for the remaining voters to receive a snapshot");
        return;
    }
    raft_membership_leave(view->members, &out->next);
    out->propose = true;
    decide(out, REPLICA_MEMBERS_LEAVE, "leaving the joint configuration");
}

// Nodes that are wanted and no members yet. True when something was decided: they are added, or one
// that is to vote is waited for.
static bool plan_add(const struct replica_members_view *view,
                     struct replica_members_decision *out) {
    struct raft_change changes[SHARD_REPLICAS_MAX];
    uint32_t count = 0;
    struct node_id absent = {0};
    for (uint32_t i = 0; i < view->target_count; i++) {
        const struct shard_target *target = &view->targets[i];
        if (raft_membership_find(view->members, target->node) != NULL) { continue; }
        if (look(view, target->node).alive) {
            changes[count++] = (struct raft_change){target->node, RAFT_LEARNER};
        } else if (target->role == SHARD_VOTER) {
            absent = target->node;
        }
    }
    if (count > 0) {
        decide(out, REPLICA_MEMBERS_ADD, "adding node %" PRIu32 " as learner", changes[0].node.v);
        propose_changes(view, changes, count, out);
    } else if (absent.v != 0) {
        decide(out, REPLICA_MEMBERS_ADD, "waiting for node %" PRIu32 ", which does not answer",
               absent.v);
    }
    return count > 0 || absent.v != 0;
}

// Learners that are to vote. True when one of them is waited for.
static bool plan_catch_up(const struct replica_members_view *view,
                          struct replica_members_decision *out) {
    for (uint32_t i = 0; i < view->members->count; i++) {
        const struct raft_member *member = &view->members->members[i];
        const struct shard_target *target = target_of(view, member->node);
        bool comes = member->role == RAFT_LEARNER && target != NULL && target->role == SHARD_VOTER;
        if (!comes) { continue; }
        struct replica_members_node node = look(view, member->node);
        if (!node.alive) {
            decide(out, REPLICA_MEMBERS_CATCH_UP,
                   "waiting for node %" PRIu32 ", which does not answer", member->node.v);
            return true;
        }
        if (node.lag == UINT64_MAX) {
            decide(out, REPLICA_MEMBERS_CATCH_UP,
                   "waiting for node %" PRIu32 ": it has not started copying data", member->node.v);
            return true;
        }
        if (node.is_behind) {
            decide(out, REPLICA_MEMBERS_CATCH_UP,
                   "waiting for node %" PRIu32 ": %" PRIu64 " entries behind", member->node.v,
                   node.lag);
            return true;
        }
    }
    return false;
}

static struct shard_tally tally_of(const struct replica_members_view *view,
                                   const struct raft_membership *members, bool outgoing) {
    struct shard_tally tally = {0};
    for (uint32_t i = 0; i < members->count; i++) {
        const struct raft_member *member = &members->members[i];
        if (outgoing ? !member->outgoing : member->role != RAFT_VOTER) { continue; }
        tally.voters++;
        const struct replica_members_node node = look(view, member->node);
        tally.alive += node.alive;
        tally.impaired += node.alive && node.impaired;
    }
    return tally;
}

// A damaged replica is alive, but neither stores entries nor votes, and only a leader can rebuild
// it. With a majority of such voters the joint configuration would never elect one again.
static bool majority_follows(const struct replica_members_view *view,
                             struct replica_members_decision *out) {
    uint32_t voters = 0;
    uint32_t lacking = 0;
    struct node_id named = {0};
    for (uint32_t i = 0; i < out->next.count; i++) {
        const struct raft_member *member = &out->next.members[i];
        if (member->role != RAFT_VOTER) { continue; }
        const struct replica_members_node node = look(view, member->node);
        voters++;
        if (node.alive && !node.gone && node.lag != UINT64_MAX) { continue; }
        lacking++;
        if (node.alive) { named = member->node; }
    }
    if (2 * lacking < voters || named.v == 0) { return true; }
    decide(out, REPLICA_MEMBERS_ENTER, "waiting for node %" PRIu32 ": its replica is incomplete",
           named.v);
    return false;
}

static bool joint_is_safe(const struct replica_members_view *view,
                          struct replica_members_decision *out) {
    struct shard_tally before = tally_of(view, &out->next, true);
    struct shard_tally after = tally_of(view, &out->next, false);
    if (shard_margin_allows(before, after)) { return true; }
    if (shard_margin_is_impaired(before, after)) {
        decide(out, REPLICA_MEMBERS_ENTER,
               "waiting: %" PRIu32 " of %" PRIu32 " voters would have a full or slow disk",
               after.impaired, after.voters);
        return false;
    }
    decide(out, REPLICA_MEMBERS_ENTER,
           "waiting: %" PRIu32 " of %" PRIu32 " voters would be alive, compared with %" PRIu32
           " of %" PRIu32 " now",
           after.alive, after.voters, before.alive, before.voters);
    return false;
}

// Everything that is left: roles of members, and those that are to go.
static void plan_enter(const struct replica_members_view *view,
                       struct replica_members_decision *out) {
    struct raft_change changes[RAFT_MEMBERS_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < view->members->count; i++) {
        const struct raft_member *member = &view->members->members[i];
        const struct shard_target *target = target_of(view, member->node);
        enum raft_member_role role = target == NULL ? RAFT_LEAVING : role_of(target->role);
        if (role != member->role) { changes[count++] = (struct raft_change){member->node, role}; }
    }
    if (count == 0) {
        bool all = view->target_count == view->members->count;
        decide(out, all ? REPLICA_MEMBERS_DONE : REPLICA_MEMBERS_ADD,
               all ? "the membership matches the target" : "waiting for an unreachable learner");
        return;
    }
    out->step = REPLICA_MEMBERS_ENTER;
    propose_changes(view, changes, count, out);
    if (!out->propose) { return; }
    if (!raft_membership_is_joint(&out->next)) {
        decide(out, REPLICA_MEMBERS_ENTER, "changing learners");
        return;
    }
    out->propose = joint_is_safe(view, out) && majority_follows(view, out);
    if (out->propose) { decide(out, REPLICA_MEMBERS_ENTER, "entering the joint configuration"); }
}

// A node joins as a learner, and becomes a voter only through a joint configuration.
static void check_step(const struct raft_membership *now, const struct raft_membership *next) {
    ASSERT(raft_membership_check(next));
    ASSERT(next->config_epoch == now->config_epoch + 1);
    for (uint32_t i = 0; i < next->count; i++) {
        if (next->members[i].role != RAFT_VOTER) { continue; }
        const struct raft_member *before = raft_membership_find(now, next->members[i].node);
        ASSERT(before != NULL);
        ASSERT(before->incarnation == next->members[i].incarnation);
        ASSERT_IF(before->role != RAFT_VOTER, raft_membership_is_joint(next));
    }
}

void replica_members_plan(const struct replica_members_view *view,
                          struct replica_members_decision *out) {
    ASSERT(raft_membership_check(view->members));
    ASSERT(view->target_count <= SHARD_REPLICAS_MAX);
    *out = (struct replica_members_decision){.step = REPLICA_MEMBERS_IDLE};
    if (!view->committed) {
        decide(out, REPLICA_MEMBERS_COMMIT, "waiting for configuration %" PRIu64 " to be committed",
               view->members->config_epoch);
        return;
    }
    if (raft_membership_is_joint(view->members)) {
        plan_leave(view, out);
    } else if (view->target_count > 0 && !plan_add(view, out) && !plan_catch_up(view, out)) {
        plan_enter(view, out);
    }
    ASSERT(!(out->propose && out->transfer.v != 0));
    if (out->propose) { check_step(view->members, &out->next); }
}

// --- At a replica -------------------------------------------------------------------------------

const struct raft_membership *replica_members_committed(const struct replica *self) {
    uint64_t index = 0;
    return raft_members_committed(self->raft, &index);
}

static void look_at(void *ctx, struct node_id node, struct replica_members_node *out) {
    const struct replica *self = ctx;
    out->alive = support_is_answering(self->table->config.support, node, replica__now(self));
    uint64_t match = raft_match_index(self->raft, node);
    out->lag = match == 0 ? UINT64_MAX : raft_last_index(self->raft) - match;
    out->is_behind = !replica_keeps_up(self, node);
    out->ready = raft_is_ready(self->raft, node, RAFT_NEED_PACE);
    out->gone = raft_copy_of(self->raft, node) == RAFT_COPY_GONE;
    uint64_t config_index = 0;
    (void)raft_members_committed(self->raft, &config_index);
    out->unconfirmed = match < config_index;
    const enum replica_fitness fitness = replica_table_fitness(self->table, node);
    out->unfit = fitness != REPLICA_FIT;
    out->impaired = fitness == REPLICA_IMPAIRED;
}

// Raft refuses what comes too early; the driver does not even ask. So a mutant that is to show what
// the rule is for has to leave it out here as well.
static bool may_change(const struct replica *self) {
    return MUTANT(CONFIG_BEFORE_OWN_TERM) ? raft_is_leader(self->raft) : replica__in_office(self);
}

static bool is_settled(const struct replica *self, uint64_t config_epoch) {
    if (MUTANT(CONFIG_BEFORE_OWN_TERM)) { return true; }
    return replica_members_committed(self)->config_epoch == config_epoch;
}

enum status replica_propose_membership(struct replica *self, const struct raft_membership *next) {
    ASSERT(raft_membership_check(next));
    if (!raft_is_leader(self->raft)) { return STATUS_NOT_LEADER; }
    if (!may_change(self)) { return STATUS_UNAVAILABLE; }
    // In a batch of its own: raft refuses a batch as a whole, and others must not pay for this one.
    replica__flush_gathered(self);
    if (self->gathered_count > 0) { return STATUS_OVERLOADED; }
    struct buf payload;
    struct codec_writer w;
    buf_init(&payload, MEMBERS_ENTRY_SIZE_MAX);
    codec_writer_init(&w, &payload);
    raft_membership_encode(&w, next);
    ASSERT(w.status == STATUS_OK);
    struct log_entry entry = {.index = raft_last_index(self->raft) + 1,
                              .term = raft_term(self->raft),
                              .shard_epoch = self->descriptor.epoch,
                              .kind = LOG_ENTRY_CONFIG,
                              .payload = buf_slice(&payload)};
    replica__stamp(self, &entry, false);
    log_entry_seal(&entry);
    struct raft_event event = {.type = RAFT_EVENT_PROPOSE};
    event.u.propose.entries = &entry;
    event.u.propose.count = 1;
    enum status st = replica__step(self, &event);
    log_entry_unref(&entry);
    buf_deinit(&payload);
    replica__mark_dirty(self);
    return st;
}

static void carry_out(struct replica *self, struct replica_members_decision *decision,
                      uint32_t *offered) {
    enum status st = STATUS_OK;
    if (decision->transfer.v != 0) {
        st = replica_transfer(self, decision->transfer);
        if (st == STATUS_OK) {
            const struct raft_membership *members = raft_members(self->raft);
            *offered |=
                1U << (raft_membership_find(members, decision->transfer) - members->members);
            self->events.leave = RAFT_REASON_REMOVED;
        }
    } else if (decision->propose) {
        st = replica_propose_membership(self, &decision->next);
    }
    if (st != STATUS_OK) {
        (void)snprintf(decision->text, sizeof(decision->text), "waiting: %s",
                       st == STATUS_UNAVAILABLE ? "leader change under way" : status_text(st));
    }
}

static void note(struct replica_members_progress *progress, uint64_t now_ns, uint64_t config_epoch,
                 const struct replica_members_decision *decision) {
    bool same = progress->step == decision->step && progress->config_epoch == config_epoch;
    if (!same || progress->since_ns == 0) { progress->since_ns = now_ns; }
    progress->step = decision->step;
    progress->config_epoch = config_epoch;
    static_assert(sizeof(progress->text) == sizeof(decision->text), "the same sentence");
    (void)snprintf(progress->text, sizeof(progress->text), "%s", decision->text);
}

static bool has_answered_since(const struct replica *self, struct node_id node, uint64_t since_ns) {
    const struct support_peer *peer = support_find(self->table->config.support, node);
    return node_id_equal(node, self->table->config.self) ||
           (peer != NULL && peer->held_sent_ns >= since_ns);
}

// A joint configuration cannot be undone, and a failed node looks alive until its liveness lease
// expires. So both quorums must answer a heartbeat that was sent after the change was due.
static void confirm_quorums(const struct replica *self, uint64_t *due_ns,
                            struct replica_members_decision *decision) {
    if (!decision->propose || !raft_membership_is_joint(&decision->next)) {
        *due_ns = 0;
        return;
    }
    if (*due_ns == 0) { *due_ns = replica__now(self); }
    struct shard_quorum quorum = {0};
    for (uint32_t i = 0; i < decision->next.count; i++) {
        const struct raft_member *member = &decision->next.members[i];
        shard_quorum_count(&quorum, member->role == RAFT_VOTER, member->outgoing,
                           has_answered_since(self, member->node, *due_ns));
    }
    if (shard_quorum_is_reached(&quorum)) { return; }
    decision->propose = false;
    decide(decision, REPLICA_MEMBERS_ENTER, "confirming that the voters are reachable");
}

// An unreachable node can be decommissioned once the catalog shows no replica on it, so a learner
// must be recorded before it votes. Its incarnation is the config_epoch that added it, and never 0.
// This wait overlaps with that of confirm_quorums, which sets `due_ns`.
static void await_report(uint64_t reported_epoch, uint64_t *due_ns,
                         struct replica_members_decision *decision) {
    if (*due_ns == 0) { return; }
    for (uint32_t i = 0; i < decision->next.count; i++) {
        const struct raft_member *member = &decision->next.members[i];
        if (member->role != RAFT_VOTER || member->incarnation <= reported_epoch) { continue; }
        if (decision->propose) { *due_ns = 0; }  // the confirmation would be stale by then
        decision->propose = false;
        if (reported_epoch == 0) {
            decide(decision, REPLICA_MEMBERS_ENTER, "waiting for the catalog to record a split");
            return;
        }
        decide(decision, REPLICA_MEMBERS_ENTER,
               "waiting for the catalog to record the learner on node %" PRIu32, member->node.v);
        return;
    }
}

void replica_members_drive(struct replica *self, const struct shard_target *targets, uint32_t count,
                           uint64_t reported_epoch, struct replica_members_progress *progress) {
    if (!may_change(self)) {
        *progress = (struct replica_members_progress){.step = REPLICA_MEMBERS_IDLE};
        return;
    }
    // Support is exchanged with those that are to come, so that it shows whether they are alive.
    for (uint32_t i = 0; i < count; i++) {
        replica__add_peer(self->table, targets[i].node);
    }
    const struct raft_membership *members = raft_members(self->raft);
    uint64_t now = replica__now(self);
    uint64_t config_epoch = members->config_epoch;
    bool same = progress->config_epoch == config_epoch && progress->since_ns != 0;
    if (!same) {
        progress->offered = 0;
        progress->due_ns = 0;
    }
    struct replica_members_view view = {
        .self = self->table->config.self,
        .members = members,
        .committed = is_settled(self, config_epoch),
        .targets = targets,
        .target_count = count,
        .waited_ns =
            same && progress->step == REPLICA_MEMBERS_TRANSFER ? now - progress->since_ns : 0,
        .offered = progress->offered,
        .impaired =
            replica_table_fitness(self->table, self->table->config.self) == REPLICA_IMPAIRED,
        .look = look_at,
        .ctx = self,
    };
    struct replica_members_decision decision;
    replica_members_plan(&view, &decision);
    confirm_quorums(self, &progress->due_ns, &decision);
    await_report(reported_epoch, &progress->due_ns, &decision);
    carry_out(self, &decision, &progress->offered);
    note(progress, now, config_epoch, &decision);
}

// The membership in use is another: who gets the side channel and the list of leaderships follows.
void replica__members_changed(struct replica *self) {
    struct replica_table *table = self->table;
    const struct raft_membership *members = raft_members(self->raft);
    if (members->count == 0) { return; }  // nothing is known: a replica that is still to hear of it
    self->descriptor.config_epoch = members->config_epoch;
    self->descriptor.replica_count = replica_members_describe(members, self->descriptor.replicas);
    for (uint32_t i = 0; i < members->count; i++) {
        replica__add_peer(table, members->members[i].node);
    }
    table->leads_version++;
    if (table->config.members_changed != NULL) {
        table->config.members_changed(table->config.ctx, self->descriptor.id);
    }
}

// --- Forms --------------------------------------------------------------------------------------

void replica_members_of(const struct shard_descriptor *descriptor, struct raft_membership *out) {
    *out = (struct raft_membership){.config_epoch = descriptor->config_epoch,
                                    .count = descriptor->replica_count};
    for (uint32_t i = 0; i < descriptor->replica_count; i++) {
        const struct shard_replica *replica = &descriptor->replicas[i];
        out->members[i] = (struct raft_member){.node = replica->node,
                                               .incarnation = replica->incarnation,
                                               .role = role_of(replica->role),
                                               .outgoing = replica->outgoing};
    }
}

uint32_t replica_members_describe(const struct raft_membership *members,
                                  struct shard_replica out[SHARD_MEMBERS_MAX]) {
    for (uint32_t i = 0; i < members->count; i++) {
        const struct raft_member *member = &members->members[i];
        out[i] = (struct shard_replica){
            .node = member->node,
            .role = member->role == RAFT_VOTER     ? SHARD_VOTER
                    : member->role == RAFT_LEARNER ? SHARD_LEARNER
                                                   : SHARD_LEAVING,
            .incarnation = member->incarnation,
            .outgoing = member->outgoing,
        };
    }
    return members->count;
}
