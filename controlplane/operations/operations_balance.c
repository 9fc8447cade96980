// SPDX-License-Identifier: Apache-2.0
// Rebalancing lowers two sums of squares over the nodes, and worsens no term of the score. The
// first sum is of their rates, and the second of their sizes and counts.
//
// A move by load lowers the first sum by a margin, and relieves only hot nodes. A move by size and
// count lowers the second, and makes no node hot. A leader transfer raises neither. So nothing goes
// in a circle, and a shard that is heavier than the gap stays.
//
// Led requests and applied writes are separate terms. One weighted total would need their relative
// cost, and would leave the old nodes with all followers and the new ones with all leaders.
//
// All moves of a window of shards are weighed, so a gap that a policy wants hides no other.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/operations/operations_internal.h"
#include "controlplane/operations/operations_load.h"
#include "dataplane/base/assert.h"

#define PERCENT     100.0
#define WEIGHT_MIN  0.02  // of its node's rates; a lighter replica is not worth copying
#define NEARLY      0.75
#define MEASURED_NS (5 * OPERATIONS_SECOND)   // before that, the rate of a new range is too rough
#define PAUSE_NS    (10 * OPERATIONS_SECOND)  // without a round; the pressure is then outdated

bool operations__is_ordered(const struct catalog_steer *steer, struct shard_id shard) {
    for (uint32_t i = 0; i < steer->count; i++) {
        if (shard_id_equal(steer->items[i].place.shard, shard)) { return true; }
    }
    return false;
}

struct search {
    struct operations_view *view;
    enum operations_cause cause;
    const struct catalog_steer *ordered;  // NULL = it only looks for `relieved`
    double band;
    uint64_t sources;               // the nodes that may give a replica away
    uint64_t relieved;              // those that a move would relieve, now or later
    struct operations_rates least;  // of any node that takes replicas
    double gain;                    // the best so far
    const struct shard_descriptor *shard;
    uint64_t voters;
    uint64_t learners;
};

// A shard whose moves are being weighed.
struct candidate {
    const struct shard_descriptor *shard;
    const struct operations_shard *known;
    uint64_t voters;
    uint64_t learners;
    uint64_t leader;
    double weights[OPERATIONS_RESOURCES];
    struct operations_rates rates;
    struct operations_desired desired;
    struct operations_score score;
    struct operations_readers readers;
};

// --- Gains

static double total(struct operations_rates rates) {
    return rates.of[OPERATIONS_LED] + rates.of[OPERATIONS_APPLIED];
}

static struct operations_rates rates_at(const struct candidate *self, uint32_t node) {
    struct operations_rates rates = self->rates;
    if (self->leader != operations__bit(node)) { rates.of[OPERATIONS_LED] = 0; }
    return rates;
}

static uint32_t busy_of(const struct operations_view *view, uint32_t node) {
    const struct operations_place *place = &view->places[node];
    return operations__busy(view->operations, place->node->id, place->rates);
}

static bool is_hot(const struct operations_view *view, uint32_t node) {
    return busy_of(view, node) >= operations_hot_load(view->operations);
}

// On a node with very many replicas, each is light, but together they are not.
static double weight_min(const struct operations_place *place) {
    const double half_of_mean = 0.5 / (place->holds + 1);
    return total(place->rates) * (half_of_mean < WEIGHT_MIN ? half_of_mean : WEIGHT_MIN);
}

static double slowness_of(const struct operations_view *view, uint32_t node) {
    return operations__slowness(view->operations, view->places[node].node->id);
}

static struct operations_rates times(struct operations_rates rates, double factor) {
    for (uint32_t r = 0; r < OPERATIONS_RATES; r++) {
        rates.of[r] *= factor;
    }
    return rates;
}

static struct operations_rates weighted_rates(const struct operations_view *view, uint32_t node) {
    return times(view->places[node].rates, slowness_of(view, node));
}

// The band is relative to the two nodes, because a policy may keep the load off most others.
static double load_gain(struct operations_rates moved, struct operations_rates from,
                        struct operations_rates to, double band) {
    double gain = 0;
    for (uint32_t r = 0; r < OPERATIONS_RATES; r++) {
        const double margin = band * (from.of[r] + to.of[r]) / 2;
        gain += moved.of[r] * (from.of[r] - to.of[r] - margin - moved.of[r]);
    }
    return gain;
}

// Returns whether the replica would matter on a node that is then nearly hot. Only load may put it
// there. Both thresholds keep a distance from those for a move by load, so noise reverses nothing.
static bool adds_heat(const struct operations_view *view, struct operations_rates moved,
                      uint32_t from, uint32_t to) {
    const struct operations *self = view->operations;
    const struct operations_place *source = &view->places[from];
    if (total(moved) <= weight_min(&view->places[to]) / 2 || total(source->rates) <= 0 ||
        !operations__has_load_moves(self)) {
        return false;
    }
    const double added = busy_of(view, from) * total(moved) * slowness_of(view, to) /
                         total(weighted_rates(view, from));
    return busy_of(view, to) + added >= NEARLY * operations_hot_load(self) ||
           (operations__is_significant(self, added) &&
            operations__is_busier(self, view->places[to].node->id, source->node->id));
}

static double gain_of(const struct search *self, const struct candidate *shard, uint32_t from,
                      uint32_t to) {
    const struct operations_view *view = self->view;
    const struct operations_rates moved = rates_at(shard, from);
    if (self->cause == OPERATIONS_CAUSE_LOAD) {
        // A node may be slow because of this very shard, so the slower node counts.
        const double slowness =
            slowness_of(view, slowness_of(view, from) > slowness_of(view, to) ? from : to);
        return load_gain(times(moved, slowness), weighted_rates(view, from),
                         weighted_rates(view, to), self->band);
    }
    double gain = 0;
    for (uint32_t r = 0; r < OPERATIONS_RESOURCES; r++) {
        const double gap = (view->places[from].use[r] - view->places[to].use[r]) / view->mean[r];
        gain += 2 * shard->weights[r] * (gap - self->band - shard->weights[r]);
    }
    return gain > self->gain && adds_heat(view, moved, from, to) ? 0 : gain;
}

// --- Rules

static struct candidate candidate_of(const struct operations_view *view,
                                     const struct shard_descriptor *shard) {
    struct candidate self = {.shard = shard,
                             .known = operations__shard(view->operations, shard->id),
                             .voters = operations__members(view, shard, SHARD_VOTER),
                             .learners = operations__members(view, shard, SHARD_LEARNER)};
    self.leader = operations__leader_among(view, shard, self.voters | self.learners);
    self.rates = operations__rates(view->operations, self.known);
    return self;
}

// Returns false if the shard cannot be rebalanced.
static bool read_rules(struct operations_view *view, struct candidate *self) {
    const struct shard_tally tally = operations__tally_now(view, self->shard);
    // More members would not fit into an order.
    if (tally.alive < tally.voters || self->shard->replica_count > SHARD_REPLICAS_MAX) {
        return false;
    }
    operations__desired(view, self->shard, &self->desired);
    self->score = operations__score(view, &self->desired, self->voters);
    self->readers = operations__readers(view, self->shard);
    return true;
}

// A read replica moves within its region.
static uint64_t takers_of(const struct operations_view *view, const struct candidate *shard,
                          uint32_t from) {
    const uint64_t takers =
        (shard->voters & operations__bit(from)) != 0
            ? shard->desired.takers
            : shard->readers.takers & operations__regions_of(view, operations__bit(from));
    return takers & ~(shard->voters | shard->learners);
}

// A voter that enters or leaves a read region would add or remove a learner too, which the gain
// does not include.
static bool keeps_placement(struct operations_view *view, const struct candidate *shard,
                            uint32_t from, uint32_t to) {
    if ((shard->voters & operations__bit(from)) == 0) { return true; }
    const uint64_t next = shard->voters ^ operations__bit(from) ^ operations__bit(to);
    return operations__regions_of(view, shard->voters & shard->readers.nodes) ==
               operations__regions_of(view, next & shard->readers.nodes) &&
           operations__compare(operations__score(view, &shard->desired, next), shard->score) <= 0;
}

// A leadership moves with its replica, so the receiver must be allowed to keep it.
static bool takes_load(const struct operations_view *view, const struct candidate *shard,
                       uint32_t from, uint32_t to) {
    const struct operations *self = view->operations;
    const struct catalog_node *source = view->places[from].node;
    const struct catalog_node *target = view->places[to].node;
    if (operations__is_busier(self, target->id, source->id)) { return false; }
    if (shard->leader != operations__bit(from)) { return true; }
    const struct catalog_keyspace *keyspace = operations__keyspace(self, shard->shard);
    return catalog_setting(self->catalog, CATALOG_KEY_LEADERS) != 0 &&
           shard->known->affinity.host.v == 0 &&
           operations__leader_rank(self, keyspace, target) <=
               operations__leader_rank(self, keyspace, source);
}

uint64_t operations__successors(struct operations_view *view,
                                const struct shard_descriptor *shard) {
    const struct operations *self = view->operations;
    struct candidate candidate = candidate_of(view, shard);
    candidate.leader = operations__set_of(view, self->self);
    if (!operations__has_load_moves(self) || !catalog_setting(self->catalog, CATALOG_KEY_BALANCE) ||
        (candidate.leader & candidate.voters) == 0 || !read_rules(view, &candidate)) {
        return 0;
    }
    const uint32_t from = operations__first(candidate.leader);
    uint64_t successors = 0;
    for (uint64_t rest = takers_of(view, &candidate, from); rest != 0; rest &= rest - 1) {
        const uint32_t to = operations__first(rest);
        if (!view->places[to].unhealthy && takes_load(view, &candidate, from, to) &&
            keeps_placement(view, &candidate, from, to)) {
            successors |= operations__bit(to);
        }
    }
    return successors;
}

// A busy leader sends one copy at a time, which bounds what its clients lose.
static bool may_start(const struct search *self, const struct candidate *shard) {
    const struct operations_view *view = self->view;
    const struct operations *operations = view->operations;
    const struct operations_shard *known = shard->known;
    if (operations__is_ordered(self->ordered, shard->shard->id) ||
        operations__splits_first(operations, known)) {
        return false;
    }
    if (shard->leader != 0 && view->places[operations__first(shard->leader)].sending > 0 &&
        is_hot(view, operations__first(shard->leader))) {
        return false;
    }
    // The half of a hot shard may turn out to need another split.
    const int64_t age_ns = operations->now_ns - known->measured_ns;
    const bool is_measured =
        known->report.epoch == shard->shard->epoch &&
        (age_ns >= MEASURED_NS ||
         age_ns >= operations__setting_ns(operations, CATALOG_KEY_RANGES_BUSY_MS));
    if (self->cause == OPERATIONS_CAUSE_LOAD || (known->hot_ns != 0 && !is_measured)) {
        return is_measured;
    }
    return !known->moved || operations->now_ns - known->moved_ns >=
                                operations__setting_ns(operations, CATALOG_KEY_PLACEMENT_REST_MS);
}

// --- Searching

// Returns the members whose replica might be worth moving.
static uint64_t sources_of(const struct search *self, const struct candidate *shard) {
    uint64_t sources = (shard->voters | shard->learners) & self->sources & ~self->relieved;
    if (self->cause != OPERATIONS_CAUSE_LOAD) { return sources; }
    for (uint64_t rest = sources; rest != 0; rest &= rest - 1) {
        const uint32_t from = operations__first(rest);
        const struct operations_place *place = &self->view->places[from];
        const struct operations_rates moved = rates_at(shard, from);
        if (total(moved) < weight_min(place) ||
            load_gain(times(moved, slowness_of(self->view, from)), weighted_rates(self->view, from),
                      self->least, self->band) <= self->gain) {
            sources &= ~operations__bit(from);
        }
    }
    return sources != 0 && operations__is_placed_by_hand(self->view->operations, shard->shard)
               ? 0
               : sources;
}

static void weigh_move(struct search *self, const struct candidate *shard, uint32_t from,
                       uint32_t to) {
    struct operations_view *view = self->view;
    // Rebalancing takes one of a node's two turns at most, so that no repair waits for it.
    if (view->places[to].unhealthy || (self->ordered != NULL && view->places[to].incoming > 0)) {
        return;
    }
    const double gain = gain_of(self, shard, from, to);
    if (gain <= self->gain ||
        (self->cause == OPERATIONS_CAUSE_LOAD && !takes_load(view, shard, from, to)) ||
        !keeps_placement(view, shard, from, to)) {
        return;
    }
    if (self->ordered == NULL) {
        self->relieved |= operations__bit(from);
        return;
    }
    const uint64_t both = operations__bit(from) | operations__bit(to);
    const bool votes = (shard->voters & both) != 0;
    self->gain = gain;
    self->shard = shard->shard;
    self->voters = shard->voters ^ (votes ? both : 0);
    self->learners = shard->learners ^ (votes ? 0 : both);
}

// Returns whether that took the shard's place in the window.
static bool weigh_moves(struct search *self, const struct shard_descriptor *shard) {
    struct operations_view *view = self->view;
    if (shard_id_equal(shard->id, SHARD_CATALOG) || shard->target_count > 0 ||
        shard_descriptor_is_joint(shard)) {
        return false;
    }
    struct candidate candidate = candidate_of(view, shard);
    uint64_t sources = sources_of(self, &candidate);
    if (sources == 0 || catalog_merge_of(view->operations->catalog, shard) != NULL ||
        (self->ordered != NULL && !may_start(self, &candidate)) || !read_rules(view, &candidate)) {
        return false;
    }
    for (uint32_t r = 0; r < OPERATIONS_RESOURCES; r++) {
        candidate.weights[r] = operations__weight(view, shard, r);
    }
    for (sources &= candidate.voters | candidate.readers.nodes; sources != 0;
         sources &= sources - 1) {
        const uint32_t from = operations__first(sources);
        for (uint64_t rest = takers_of(view, &candidate, from);
             rest != 0 && (self->relieved & operations__bit(from)) == 0; rest &= rest - 1) {
            weigh_move(self, &candidate, from, operations__first(rest));
        }
    }
    return true;
}

// Hot shards may be few among many, so the window of a search by load skips the others.
static void run(struct search *self) {
    const struct operations_view *view = self->view;
    const struct operations *operations = view->operations;
    const struct catalog *catalog = operations->catalog;
    const uint32_t count = catalog_shard_count(catalog);
    self->band = (double)catalog_setting(catalog, CATALOG_KEY_PLACEMENT_BAND_PERCENT) / PERCENT;
    self->least = (struct operations_rates){{INT32_MAX, INT32_MAX}};
    for (uint32_t i = 0; i < view->count; i++) {
        for (uint32_t r = 0; r < OPERATIONS_RATES && view->places[i].refusal == NULL; r++) {
            const double rate = weighted_rates(view, i).of[r];
            if (rate < self->least.of[r]) { self->least.of[r] = rate; }
        }
    }
    uint32_t weighed = 0;
    for (uint32_t i = 0;
         i < count && weighed < OPERATIONS_WINDOW && self->sources != self->relieved; i++) {
        const bool counts =
            weigh_moves(self, catalog_shard_at(catalog, (operations->cursor + i) % count));
        weighed += counts || self->cause != OPERATIONS_CAUSE_LOAD;
    }
}

// The pressure falls twice as fast as it rises, so neither noise nor occasional bursts add up. It
// outlasts a short lull, as between two moves.
void operations__weigh_load(struct operations *self, struct operations_view *view) {
    const int64_t most_ns = 2 * operations__setting_ns(self, CATALOG_KEY_RANGES_BUSY_MS);
    const int64_t elapsed_ns = self->now_ns - self->weighed_ns;
    struct search search = {.view = view, .cause = OPERATIONS_CAUSE_LOAD};
    for (uint32_t i = 0; i < view->count && operations__has_load_moves(self); i++) {
        if (view->places[i].alive && is_hot(view, i)) { search.sources |= operations__bit(i); }
    }
    run(&search);
    self->weighed_ns = self->now_ns;
    for (uint32_t i = 0; i < view->count; i++) {
        const uint32_t at = operations__node_position(self, view->places[i].node->id);
        if (at == self->node_count) { continue; }
        int64_t *pressure_ns = &self->nodes[at].pressure_ns;
        if ((search.relieved & operations__bit(i)) != 0) {
            *pressure_ns += elapsed_ns;
        } else if (view->places[i].outgoing == 0) {
            *pressure_ns -= 2 * elapsed_ns;
        }
        if (*pressure_ns < 0 || elapsed_ns > PAUSE_NS) { *pressure_ns = 0; }
        if (*pressure_ns > most_ns) { *pressure_ns = most_ns; }
    }
}

const struct shard_descriptor *operations__balance(struct operations_view *view,
                                                   enum operations_cause cause,
                                                   const struct catalog_steer *ordered,
                                                   struct operations_plan *out) {
    const struct operations *self = view->operations;
    const int64_t busy_ns = operations__setting_ns(self, CATALOG_KEY_RANGES_BUSY_MS);
    struct search search = {.view = view, .cause = cause, .ordered = ordered};
    for (uint32_t i = 0; i < view->count; i++) {
        const int64_t pressure_ns = operations__node(self, view->places[i].node->id)->pressure_ns;
        if (cause != OPERATIONS_CAUSE_LOAD || (pressure_ns >= busy_ns && is_hot(view, i))) {
            search.sources |= operations__bit(i);
        }
    }
    run(&search);
    if (search.shard == NULL) { return NULL; }
    // A move replaces exactly one replica.
    const uint64_t before = operations__members(view, search.shard, SHARD_VOTER) |
                            operations__members(view, search.shard, SHARD_LEARNER);
    const uint64_t after = search.voters | search.learners;
    ASSERT(operations__count(after & ~before) == 1);
    ASSERT(operations__count(before & ~after) == 1);
    *out = (struct operations_plan){
        .cause = cause, .ready = true, .voters = search.voters, .learners = search.learners};
    return search.shard;
}
