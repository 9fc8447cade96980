// SPDX-License-Identifier: Apache-2.0
// Voters come first: an order that changes them copies no data for a read replica, so a repair
// never waits for a distant region. The next order adds the learner.
#include "controlplane/operations/operations_internal.h"
#include "dataplane/base/plural.h"

#include <inttypes.h>
#include <stdio.h>

static uint64_t nodes_listed(const struct operations_view *view, const char *regions) {
    return regions[0] != '\0' ? operations__nodes_in(view, regions) : 0;
}

static uint64_t holders_of(const struct operations_view *view,
                           const struct shard_descriptor *shard) {
    return operations__members(view, shard, SHARD_VOTER) |
           operations__members(view, shard, SHARD_LEARNER);
}

static const struct operations_place *first_of(const struct operations_view *view, uint64_t nodes) {
    return &view->places[operations__first(nodes)];
}

struct operations_readers operations__readers(const struct operations_view *view,
                                              const struct shard_descriptor *shard) {
    const struct catalog_keyspace *keyspace = operations__keyspace(view->operations, shard);
    if (keyspace == NULL) { return (struct operations_readers){.regions = ""}; }
    struct operations_readers readers = {.regions = keyspace->policy.readers,
                                         .nodes = nodes_listed(view, keyspace->policy.readers),
                                         .former =
                                             nodes_listed(view, keyspace->policy.former_readers)};
    for (uint64_t rest = readers.nodes; rest != 0; rest &= rest - 1) {
        const struct operations_place *place = first_of(view, rest);
        const bool dead = place->state == CATALOG_NODE_DEAD;
        if (dead || place->state == CATALOG_NODE_LEAVING || place->full) { continue; }
        readers.fit |= operations__bit(operations__first(rest));
        if (place->refusal == NULL) { readers.takers |= operations__bit(operations__first(rest)); }
    }
    return readers;
}

uint64_t operations__regions_of(const struct operations_view *view, uint64_t nodes) {
    uint64_t regions = 0;
    for (; nodes != 0; nodes &= nodes - 1) {
        regions |= operations__bit(first_of(view, nodes)->region);
    }
    for (uint32_t i = 0; i < view->count && regions != 0; i++) {
        if ((regions & operations__bit(view->places[i].region)) != 0) {
            nodes |= operations__bit(i);
        }
    }
    return nodes;
}

// Removes the nodes of one region from a set that is not empty, and returns them.
static uint64_t take_region(const struct operations_view *view, uint64_t *nodes) {
    const uint64_t region =
        *nodes & operations__regions_of(view, operations__bit(operations__first(*nodes)));
    *nodes &= ~region;
    return region;
}

// --- Planning ---

// Returns the healthiest of the nodes, and of those the emptiest, as a set.
static uint64_t best_of(const struct operations_view *view, uint64_t nodes) {
    uint64_t best = 0;
    uint32_t best_drawback = UINT32_MAX;
    double best_fill = 0;
    for (; nodes != 0; nodes &= nodes - 1) {
        const struct operations_place *place = first_of(view, nodes);
        const uint32_t drawback = 4U * !place->alive + 2U * (place->impaired || place->unhealthy) +
                                  (place->incoming >= OPERATIONS_INCOMING_MAX);
        const double fill = place->use[OPERATIONS_BY_SIZE];
        if (drawback < best_drawback || (drawback == best_drawback && fill < best_fill)) {
            best = operations__bit(operations__first(nodes));
            best_drawback = drawback;
            best_fill = fill;
        }
    }
    return best;
}

static uint64_t fit_learners(const struct operations_view *view,
                             const struct shard_descriptor *shard,
                             const struct operations_desired *desired) {
    uint64_t fit = 0;
    uint64_t rest = operations__members(view, shard, SHARD_LEARNER);
    for (; rest != 0; rest &= rest - 1) {
        const uint32_t at = operations__first(rest);
        if (desired->unfit[at] == OPERATIONS_CAUSE_NONE) { fit |= operations__bit(at); }
    }
    return fit;
}

// Adds one of the candidates for each of their regions that has no fit member yet.
static uint64_t cover(const struct operations_view *view, uint64_t members, uint64_t fit,
                      uint64_t candidates) {
    candidates &= ~operations__regions_of(view, members & fit);
    while (candidates != 0 && operations__count(members) < SHARD_REPLICAS_MAX) {
        members |= best_of(view, take_region(view, &candidates));
    }
    return members;
}

uint64_t operations__choose_learners(const struct operations_view *view,
                                     const struct shard_descriptor *shard,
                                     const struct operations_desired *desired, uint64_t voters) {
    const struct operations_readers readers = operations__readers(view, shard);
    const uint64_t holders = holders_of(view, shard);
    uint64_t kept = fit_learners(view, shard, desired) & ~voters;
    if (!desired->rests) { kept &= ~(readers.nodes | readers.former); }
    while (kept != 0 && operations__count(voters | kept) > SHARD_REPLICAS_MAX) {
        kept &= kept - 1;
    }
    uint64_t members = cover(view, voters | kept, readers.fit, readers.fit & holders);
    if (voters == operations__members(view, shard, SHARD_VOTER)) {
        members = cover(view, members, readers.fit, readers.takers);
    }
    return members & ~voters;
}

// --- Explanations ---

bool operations__lacks_reader(const struct operations_view *view,
                              const struct shard_descriptor *shard, struct operations_plan *out) {
    const struct operations_readers readers = operations__readers(view, shard);
    struct err err;
    if (readers.regions[0] == '\0') { return false; }
    if (operations_check_regions(view->operations->catalog, readers.regions, &err) != STATUS_OK) {
        (void)snprintf(out->why, sizeof(out->why), "a read replica is missing; %.180s",
                       err.message);
        out->unknown_region = true;
        return true;
    }
    const uint64_t holders = holders_of(view, shard);
    const uint64_t lacking = readers.nodes & ~operations__regions_of(view, holders & readers.fit);
    if (lacking == 0) { return false; }
    const struct operations_place *place = first_of(view, lacking);
    if (operations__count(holders) >= SHARD_REPLICAS_MAX) {
        (void)snprintf(out->why, sizeof(out->why),
                       "read region %s has no replica; a shard can have at most %d",
                       place->node->region, SHARD_REPLICAS_MAX);
    } else {
        (void)snprintf(out->why, sizeof(out->why),
                       "read region %s has no replica; node %" PRIu32 " is not eligible: %s",
                       place->node->region, place->node->id.v,
                       place->refusal != NULL ? place->refusal : "its disk is nearly full");
    }
    return true;
}

void operations__explain_readers(const struct operations_view *view,
                                 const struct shard_descriptor *shard,
                                 const struct operations_listener *to) {
    for (uint64_t rest = operations__readers(view, shard).nodes; rest != 0;) {
        const char *name = first_of(view, rest)->node->region;
        const uint64_t node = best_of(view, take_region(view, &rest) & holders_of(view, shard));
        if (node == 0) {
            operations__say(to->fact, to->ctx, "read region %s has no replica", name);
            continue;
        }
        const bool votes = (node & operations__members(view, shard, SHARD_VOTER)) != 0;
        operations__say(to->fact, to->ctx, "read region %s has a %s on node %" PRIu32 "%s", name,
                        votes ? "voter" : "learner", first_of(view, node)->node->id.v,
                        first_of(view, node)->alive ? "" : ", which is unreachable");
    }
}

void operations__preview_readers(const struct operations_view *view, uint64_t nodes,
                                 bool are_leaving, const struct operations_listener *to) {
    const struct catalog *catalog = view->operations->catalog;
    while (nodes != 0) {
        const uint64_t going = take_region(view, &nodes);
        const uint64_t others = operations__regions_of(view, going) & ~going;
        uint32_t count = 0;
        for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
            const struct shard_descriptor *shard = catalog_shard_at(catalog, i);
            const uint64_t holders = holders_of(view, shard);
            if ((holders & going) == 0) { continue; }
            const struct operations_readers readers = operations__readers(view, shard);
            const uint64_t left = (holders & readers.fit) | (are_leaving ? readers.takers : 0);
            count += (readers.nodes & going) != 0 && (left & others) == 0;
        }
        if (count == 0) { continue; }
        operations__say(to->fact, to->ctx,
                        "warning: %" PRIu32 " shard%s would have no replica in read region %s%s",
                        count, plural(count), first_of(view, going)->node->region,
                        are_leaving ? "" : " while the node is stopped");
    }
}
