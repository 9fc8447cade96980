// SPDX-License-Identifier: Apache-2.0
// Balance lowers one sum of squares, over size and number, and worsens no term of the score. Each
// move lowers it by a margin, so there is no way round in a circle, and a shard that is heavier
// than the gap stays. All moves of a window of shards are weighed, so a gap that a policy wants
// hides no other.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/operations/operations_internal.h"
#include "dataplane/base/assert.h"

#define PERCENT 100.0

bool operations__is_ordered(const struct catalog_steer *steer, struct shard_id shard) {
    for (uint32_t i = 0; i < steer->count; i++) {
        if (shard_id_equal(steer->items[i].place.shard, shard)) { return true; }
    }
    return false;
}

struct search {
    struct operations_view *view;
    double band;
    double gain;  // the best so far
    const struct shard_descriptor *shard;
    uint64_t voters;
    uint64_t learners;
};

static double gain_of(const struct search *self, const double *weights, uint32_t from,
                      uint32_t to) {
    const struct operations_view *view = self->view;
    double gain = 0;
    for (uint32_t r = 0; r < OPERATIONS_RESOURCES; r++) {
        const double gap = (view->places[from].use[r] - view->places[to].use[r]) / view->mean[r];
        gain += 2 * weights[r] * (gap - self->band - weights[r]);
    }
    return gain;
}

// A read replica moves within its region.
static void weigh_reader_moves(struct search *self, const struct shard_descriptor *shard,
                               const struct operations_readers *readers, const double *weights) {
    const struct operations_view *view = self->view;
    const uint64_t voters = operations__members(view, shard, SHARD_VOTER);
    const uint64_t learners = operations__members(view, shard, SHARD_LEARNER);
    for (uint64_t rest = learners & readers->nodes; rest != 0; rest &= rest - 1) {
        const uint32_t from = operations__first(rest);
        uint64_t takers = readers->takers & ~(voters | learners) &
                          operations__regions_of(view, operations__bit(from));
        for (; takers != 0; takers &= takers - 1) {
            const uint32_t to = operations__first(takers);
            const double gain = gain_of(self, weights, from, to);
            if (view->places[to].incoming > 0 || view->places[to].unhealthy || gain <= self->gain) {
                continue;
            }
            self->gain = gain;
            self->shard = shard;
            self->voters = voters;
            self->learners = learners ^ operations__bit(from) ^ operations__bit(to);
        }
    }
}

// Such a move would add or remove a learner too, which its gain does not include.
static bool changes_readers(const struct operations_view *view, uint64_t readers, uint64_t voters,
                            uint64_t next) {
    return operations__regions_of(view, voters & readers) !=
           operations__regions_of(view, next & readers);
}

static void weigh_moves(struct search *self, const struct shard_descriptor *shard) {
    struct operations_view *view = self->view;
    const uint64_t voters = operations__members(view, shard, SHARD_VOTER);
    const struct shard_tally tally = operations__tally_now(view, shard);
    if (tally.alive < tally.voters) { return; }
    if (shard->replica_count > SHARD_REPLICAS_MAX) { return; }  // they would not fit into an order
    struct operations_desired desired;
    operations__desired(view, shard, &desired);
    const struct operations_score score = operations__score(view, &desired, voters);
    const double weights[OPERATIONS_RESOURCES] = {
        operations__weight(view, shard, OPERATIONS_BY_SIZE),
        operations__weight(view, shard, OPERATIONS_BY_NUMBER)};
    const struct operations_readers readers = operations__readers(view, shard);
    const uint64_t learners = operations__members(view, shard, SHARD_LEARNER);
    weigh_reader_moves(self, shard, &readers, weights);
    uint64_t takers = desired.takers & ~voters & ~learners;
    for (; takers != 0; takers &= takers - 1) {
        const uint32_t to = operations__first(takers);
        // Balance takes one of a node's two turns at most, so that no repair waits for it.
        if (view->places[to].incoming > 0 || view->places[to].unhealthy) { continue; }
        for (uint64_t rest = voters; rest != 0; rest &= rest - 1) {
            const uint32_t from = operations__first(rest);
            const uint64_t next = voters ^ operations__bit(from) ^ operations__bit(to);
            const double gain = gain_of(self, weights, from, to);
            if (gain <= self->gain || changes_readers(view, readers.nodes, voters, next) ||
                operations__compare(operations__score(view, &desired, next), score) > 0) {
                continue;
            }
            self->gain = gain;
            self->shard = shard;
            self->voters = next;
            self->learners = learners;
        }
    }
}

const struct shard_descriptor *operations__balance(struct operations_view *view,
                                                   const struct catalog_steer *ordered,
                                                   struct operations_plan *out) {
    const struct operations *self = view->operations;
    const uint32_t count = catalog_shard_count(self->catalog);
    const int64_t rest_ns = operations__setting_ns(self, CATALOG_KEY_PLACEMENT_REST_MS);
    const uint64_t band = catalog_setting(self->catalog, CATALOG_KEY_PLACEMENT_BAND_PERCENT);
    struct search search = {.view = view, .band = (double)band / PERCENT};
    for (uint32_t i = 0; i < count && i < OPERATIONS_WINDOW; i++) {
        const struct shard_descriptor *shard =
            catalog_shard_at(self->catalog, (self->cursor + i) % count);
        const struct operations_shard *known = operations__shard(self, shard->id);
        if (shard_id_equal(shard->id, SHARD_CATALOG) || shard->target_count > 0 ||
            shard_descriptor_is_joint(shard) || operations__is_ordered(ordered, shard->id) ||
            catalog_merge_of(self->catalog, shard) != NULL ||
            (known->moved && self->now_ns - known->moved_ns < rest_ns)) {
            continue;
        }
        weigh_moves(&search, shard);
    }
    if (search.shard == NULL) { return NULL; }
    // A move replaces exactly one replica.
    const uint64_t before = operations__members(view, search.shard, SHARD_VOTER) |
                            operations__members(view, search.shard, SHARD_LEARNER);
    const uint64_t after = search.voters | search.learners;
    ASSERT(operations__count(after & ~before) == 1);
    ASSERT(operations__count(before & ~after) == 1);
    *out = (struct operations_plan){.cause = OPERATIONS_CAUSE_BALANCE,
                                    .ready = true,
                                    .voters = search.voters,
                                    .learners = search.learners};
    return search.shard;
}
