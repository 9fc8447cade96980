// SPDX-License-Identifier: Apache-2.0
// The plan for one shard: voters that are right stay, the others are replaced one by one by the
// best node, and all changes go into one set of targets. Where no node can be had, the unfit voter
// stays.
#include "controlplane/operations/operations_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/plural.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct planner {
    struct operations_view *view;
    const struct shard_descriptor *shard;
    struct operations_desired desired;
    struct shard_tally now;
    uint64_t voters;  // as they are
    uint64_t learners;
    uint64_t fit_readers;         // may hold a learner, even outside the allowed regions
    enum operations_cause cause;  // the most urgent of all members
    uint32_t culprit;             // position of the member that has it
};

// A set of voters, and its drawbacks; smaller is better.
struct choice {
    uint64_t voters;  // 0 = there is none
    uint32_t node;    // that it adds
    struct operations_score score;
    uint32_t drawback;
    double fill;
};

static void consider(const struct planner *self, uint64_t others, uint32_t node,
                     struct choice *best) {
    const struct operations_place *place = &self->view->places[node];
    const bool copies = ((self->voters | self->learners) & operations__bit(node)) == 0;
    struct choice next = {.voters = others | operations__bit(node), .node = node};
    next.score = operations__score(self->view, &self->desired, next.voters);
    next.drawback = 4U * place->unhealthy + copies;
    next.drawback += 2U * (copies && place->incoming >= OPERATIONS_INCOMING_MAX);
    for (uint32_t r = 0; r < OPERATIONS_RESOURCES; r++) {
        next.fill += place->use[r] / self->view->mean[r];
    }
    int order = best->voters == 0 ? -1 : operations__compare(next.score, best->score);
    // An impaired voter adds no safety, so only the failure domains outrank a healthy disk.
    if (best->voters != 0 && operations__compare_safety(next.score, best->score) == 0 &&
        place->impaired != self->view->places[best->node].impaired) {
        order = place->impaired ? 1 : -1;
    }
    if (order == 0) { order = (int)next.drawback - (int)best->drawback; }
    if (order < 0 || (order == 0 && next.fill < best->fill)) { *best = next; }
}

static struct choice best_addition(const struct planner *self, uint64_t voters, uint64_t from) {
    struct choice best = {0};
    for (from &= ~voters; from != 0; from &= from - 1) {
        consider(self, voters, operations__first(from), &best);
    }
    return best;
}

// Drops a silent voter first, then an impaired one, else the one without which the rest is best,
// else the fullest.
static uint64_t without_worst(const struct planner *self, uint64_t voters) {
    struct choice best = {0};
    for (uint64_t rest = voters; rest != 0; rest &= rest - 1) {
        const uint32_t at = operations__first(rest);
        const struct operations_place *place = &self->view->places[at];
        struct choice next = {.voters = voters & ~operations__bit(at)};
        if (!place->alive) { return next.voters; }
        next.score = operations__score(self->view, &self->desired, next.voters);
        next.fill = place->use[OPERATIONS_BY_NUMBER];
        next.drawback = !place->impaired;
        int order = best.voters == 0 ? -1 : (int)next.drawback - (int)best.drawback;
        if (order == 0) { order = operations__compare(next.score, best.score); }
        if (order < 0 || (order == 0 && next.fill > best.fill)) { best = next; }
    }
    return best.voters;
}

static uint64_t with_cause(const struct planner *self, uint64_t set, enum operations_cause cause) {
    uint64_t found = 0;
    for (; set != 0; set &= set - 1) {
        const uint32_t at = operations__first(set);
        if (self->desired.unfit[at] == cause) { found |= operations__bit(at); }
    }
    return found;
}

// Takes unfit voters back, the least unfit first, until there are as many as before.
static uint64_t with_unfit(const struct planner *self, uint64_t voters, uint32_t count) {
    for (uint32_t cause = OPERATIONS_CAUSE_POLICY; cause < OPERATIONS_CAUSE_COUNT; cause++) {
        uint64_t set = with_cause(self, self->voters, (enum operations_cause)cause);
        for (; set != 0 && operations__count(voters) < count; set &= set - 1) {
            const uint32_t at = operations__first(set);
            if (self->view->places[at].state == CATALOG_NODE_DECOMMISSIONED) { continue; }
            voters |= operations__bit(at);
        }
    }
    return voters;
}

// Exchanges voters for as long as that lets the shard outlast more, or brings it a better region
// for its leader. Distances and zones alone move nothing, and a shard in cooldown moves only to
// outlast more.
static uint64_t improved(const struct planner *self, uint64_t voters) {
    for (;;) {
        const struct operations_score now = operations__score(self->view, &self->desired, voters);
        struct choice best = {0};
        for (uint64_t rest = voters; rest != 0 && now.exposed + now.stacked + now.away > 0;
             rest &= rest - 1) {
            const uint64_t others = voters & ~operations__bit(operations__first(rest));
            for (uint64_t from = self->desired.takers & ~voters; from != 0; from &= from - 1) {
                consider(self, others, operations__first(from), &best);
            }
        }
        const bool healthy = !self->view->places[best.node].impaired;
        const int safety = operations__compare_safety(best.score, now);
        const bool better = safety != 0
                                ? safety < 0
                                : healthy && !self->desired.rests && best.score.away < now.away;
        if (best.voters == 0 || !better) { return voters; }
        voters = best.voters;
    }
}

static uint64_t choose_voters(const struct planner *self) {
    const uint32_t wanted = self->desired.voters;
    const uint32_t least = wanted < self->now.voters ? wanted : self->now.voters;
    uint64_t voters = with_cause(self, self->voters, OPERATIONS_CAUSE_NONE);
    uint64_t before_last = voters;
    while (operations__count(voters) > wanted) {
        voters = without_worst(self, voters);
    }
    while (operations__count(voters) < wanted) {
        const struct choice best = best_addition(self, voters, self->desired.takers);
        if (best.voters == 0) { break; }
        before_last = voters;
        voters = best.voters;
    }
    if (operations__count(voters) > least && operations__count(voters) % 2 == 0) {
        voters = before_last;
    }
    voters = with_unfit(self, voters, least);
    if (operations__count(voters) < least) { return self->voters; }
    return self->desired.pinned ? voters : improved(self, voters);
}

static uint64_t choose_learners(const struct planner *self, uint64_t voters) {
    const uint64_t learners =
        operations__choose_learners(self->view, self->shard, &self->desired, voters);
    if (!self->desired.wants_learner || learners != 0 || operations__count(voters) > 1) {
        return learners;
    }
    return best_addition(self, voters, self->desired.takers).voters & ~voters;
}

static void find_cause(struct planner *self) {
    for (uint64_t set = self->voters | (self->learners & ~self->fit_readers); set != 0;
         set &= set - 1) {
        const uint32_t at = operations__first(set);
        if (self->desired.unfit[at] <= self->cause) { continue; }
        self->cause = self->desired.unfit[at];
        self->culprit = at;
    }
}

// --- Sentences ----------------------------------------------------------------------------------

// Says why the first of these nodes that lacks a replica gets none. Returns false if there is none.
static bool explain_refusal(const struct planner *self, const char *lack, uint64_t nodes,
                            struct operations_plan *out) {
    for (uint32_t i = 0; i < self->view->count; i++) {
        const struct operations_place *place = &self->view->places[i];
        const bool gone =
            place->state == CATALOG_NODE_DECOMMISSIONED || place->state == CATALOG_NODE_LEAVING;
        const bool takes = (self->desired.takers & operations__bit(i)) != 0;
        if (gone || (nodes & ~self->voters & operations__bit(i)) == 0 ||
            (takes && !place->impaired)) {
            continue;
        }
        const char *other = shard_id_equal(self->shard->id, SHARD_CATALOG)
                                ? "it has been live for less than catalog.grow_after_ms"
                                : "its region is not allowed";
        if (takes) { other = "its disk is slow or failing"; }
        (void)snprintf(out->why, sizeof(out->why), "%s; node %" PRIu32 " is not eligible: %s", lack,
                       place->node->id.v, place->refusal != NULL ? place->refusal : other);
        return true;
    }
    return false;
}

// Names the allowed regions, or the first one for leaders, that have no node. Returns false if all
// have one.
static bool explain_unknown_region(const struct planner *self, const char *lack,
                                   struct operations_plan *out) {
    const struct operations *operations = self->view->operations;
    const struct catalog_keyspace *keyspace = operations__keyspace(operations, self->shard);
    if (keyspace == NULL) { return false; }
    const struct catalog_policy *policy = &keyspace->policy;
    char first[CATALOG_REGIONS_SIZE];
    (void)snprintf(first, sizeof(first), "%.*s", (int)strcspn(policy->leaders, ","),
                   policy->leaders);
    const char *regions = policy->allowed[0] != '\0' ? policy->allowed : first;
    struct err err;
    if (operations_check_regions(operations->catalog, regions, &err) == STATUS_OK) { return false; }
    (void)snprintf(out->why, sizeof(out->why), "%.50s; %.180s", lack, err.message);
    out->unknown_region = true;
    return true;
}

static void explain_lack(const struct planner *self, const char *lack,
                         struct operations_plan *out) {
    if (explain_unknown_region(self, lack, out) ||
        explain_refusal(self, lack, ~self->desired.outside, out) ||
        explain_refusal(self, lack, self->desired.outside, out)) {
        return;
    }
    (void)snprintf(out->why, sizeof(out->why), "%s; add a node", lack);
}

// Only a node on a host with room for another voter would help.
static void explain_hosts(const struct planner *self, const char *lack,
                          struct operations_plan *out) {
    const uint32_t count = self->desired.voters;
    const uint32_t stacked = operations__stacked(self->view, self->voters, count);
    const uint64_t staying = self->voters & self->desired.eligible;
    uint64_t helpful = 0;
    for (uint64_t rest = self->desired.eligible & ~self->voters; rest != 0; rest &= rest - 1) {
        const uint64_t node = operations__bit(operations__first(rest));
        if (operations__stacked(self->view, staying | node, count) <= stacked) { helpful |= node; }
    }
    out->blocked = true;
    if (explain_refusal(self, lack, helpful, out)) { return; }
    (void)snprintf(out->why, sizeof(out->why), "%s; add a node on another host", lack);
}

// Says what is wrong with a shard for which there are no better members.
static void explain_blocked(const struct planner *self, struct operations_plan *out) {
    const struct operations_score score =
        operations__score(self->view, &self->desired, self->voters);
    char lack[OPERATIONS_TEXT_SIZE / 2];
    char quorum[OPERATIONS_TEXT_SIZE / 3];
    if (self->cause != OPERATIONS_CAUSE_NONE) {
        (void)snprintf(lack, sizeof(lack), "no node can take the place of node %" PRIu32,
                       self->view->places[self->culprit].node->id.v);
    } else if (self->now.voters < self->desired.voters) {
        (void)snprintf(lack, sizeof(lack), "%" PRIu32 " of %" PRIu32 " voters", self->now.voters,
                       self->desired.voters);
    } else if (!self->desired.pinned && score.exposed > 0) {
        (void)snprintf(lack, sizeof(lack), "it would not survive the loss of a %s",
                       catalog_survive_name(self->desired.survive));
    } else if (operations__has_enough_hosts(self->view, self->desired.eligible) &&
               operations__describe_critical_host(self->view, self->voters, quorum,
                                                  sizeof(quorum))) {
        (void)snprintf(lack, sizeof(lack), "it has %s", quorum);
        explain_hosts(self, lack, out);
        return;
    } else if (self->desired.nowhere) {
        (void)snprintf(lack, sizeof(lack), "no node is in an allowed region");
    } else if (!self->desired.pinned && operations__violates_goal(self->view, self->shard)) {
        out->blocked = true;
        (void)snprintf(out->why, sizeof(out->why),
                       "its survival goal needs at least 3 voters; see `keyspace alter`");
        return;
    } else if (!self->desired.rests && score.away > 0) {
        (void)snprintf(lack, sizeof(lack), "no voter is in the preferred leader region");
    } else {
        out->blocked = operations__lacks_reader(self->view, self->shard, out);
        if (!out->blocked) { out->cause = OPERATIONS_CAUSE_NONE; }
        return;
    }
    out->blocked = true;
    explain_lack(self, lack, out);
}

// A decommission is not urgent, so it waits for a node that keeps the quorum off one host.
static bool waits_for_host(const struct planner *self, struct operations_plan *out) {
    const uint32_t count = operations__count(out->voters);
    char quorum[OPERATIONS_TEXT_SIZE / 3];
    if (self->cause != OPERATIONS_CAUSE_LEAVING || self->now.alive < self->now.voters ||
        operations__critical_host(self->view, self->voters) != NULL ||
        operations__least_stacked(self->view, self->desired.eligible, count) > 0 ||
        !operations__describe_critical_host(self->view, out->voters, quorum, sizeof(quorum))) {
        return false;
    }
    char lack[OPERATIONS_TEXT_SIZE / 2];
    (void)snprintf(lack, sizeof(lack), "the move would put %s", quorum);
    explain_hosts(self, lack, out);
    return true;
}

// Returns whether the change may be ordered now, and says why not.
static bool may_begin(const struct planner *self, struct operations_plan *out) {
    const struct shard_tally after = operations__tally(self->view, out->voters);
    const bool off = catalog_setting(self->view->operations->catalog, CATALOG_KEY_REPAIR) == 0;
    bool leaves = false;
    for (uint64_t set = self->voters | self->learners; set != 0; set &= set - 1) {
        leaves = leaves || self->view->places[operations__first(set)].state == CATALOG_NODE_LEAVING;
    }
    out->blocked = true;
    if (off && !leaves) {
        (void)snprintf(out->why, sizeof(out->why), "the `repair` setting is off");
        return false;
    }
    if (shard_margin_is_impaired(self->now, after)) {
        (void)snprintf(out->why, sizeof(out->why), "it would depend on a full or slow disk");
        return false;
    }
    if (shard_margin(self->now) < 0 || !shard_margin_allows(self->now, after)) {
        (void)snprintf(out->why, sizeof(out->why),
                       "only %" PRIu32 " of %" PRIu32 " voters are alive: %s", self->now.alive,
                       self->now.voters,
                       shard_margin(self->now) < 0 ? "membership cannot change without a quorum"
                                                   : "the change would reduce fault tolerance");
        return false;
    }
    if (waits_for_host(self, out)) { return false; }
    out->blocked = false;
    uint64_t coming = (out->voters | out->learners) & ~(self->voters | self->learners);
    for (; coming != 0; coming &= coming - 1) {
        const struct operations_place *place = &self->view->places[operations__first(coming)];
        if (place->incoming < OPERATIONS_INCOMING_MAX) { continue; }
        (void)snprintf(out->why, sizeof(out->why),
                       "node %" PRIu32 " is receiving %" PRIu32 " replica%s", place->node->id.v,
                       place->incoming, plural(place->incoming));
        return false;
    }
    (void)snprintf(out->why, sizeof(out->why), "it is next in the queue");
    return true;
}

void operations__plan(struct operations_view *view, const struct shard_descriptor *shard,
                      struct operations_plan *out) {
    const struct operations *operations = view->operations;
    struct planner self = {.view = view,
                           .shard = shard,
                           .now = operations__tally_now(view, shard),
                           .voters = operations__members(view, shard, SHARD_VOTER),
                           .learners = operations__members(view, shard, SHARD_LEARNER)};
    *out = (struct operations_plan){.voters = self.voters, .learners = self.learners};
    // An initial member that has not registered gets as long as a silent one.
    const bool unknown = operations__count(self.voters) < self.now.voters;
    const int64_t wait_ns =
        operations__setting_ns(operations, CATALOG_KEY_CATALOG_REPLACE_AFTER_MS);
    if (self.voters == 0 || (unknown && operations->now_ns - operations->awake_ns < wait_ns)) {
        return;
    }
    operations__desired(view, shard, &self.desired);
    self.fit_readers = operations__readers(view, shard).fit;
    find_cause(&self);
    out->cause = self.cause != OPERATIONS_CAUSE_NONE ? self.cause : OPERATIONS_CAUSE_POLICY;
    out->voters = choose_voters(&self);
    out->learners = choose_learners(&self, out->voters);
    // Only fit nodes gain a vote or a replica, and a lack of them never costs the shard a voter.
    ASSERT((out->voters & ~self.voters & ~self.desired.takers) == 0);
    ASSERT((out->learners & ~self.learners & ~self.desired.takers & ~self.fit_readers) == 0);
    ASSERT_IF(operations__count(out->voters) < operations__count(self.voters),
              operations__count(out->voters) >= self.desired.voters);
    if (out->voters == self.voters && (unknown || out->learners == self.learners)) {
        explain_blocked(&self, out);
    } else {
        out->ready = may_begin(&self, out);
    }
}
