// SPDX-License-Identifier: Apache-2.0
// Turns the ranges of a plan into the report of one keyspace.
#include "api/admin/admin_keyspace.h"
#include "controlplane/catalog/catalog_homes.h"
#include "dataplane/base/assert.h"

#include <stdio.h>
#include <string.h>

// The end of a keyspace is the prefix of the next, so its user key is empty.
static ProtobufCBinaryData user_key(struct admin_call *call, const struct bytes *full) {
    ASSERT(full != NULL);
    return admin__bytes(call, shard_user_key(bytes_slice(full)));
}

static bool is_of(const struct node_range *range, uint32_t keyspace) {
    ASSERT(range->start != NULL);
    return shard_keyspace_of(bytes_slice(range->start)) == keyspace;
}

static Lightcone__V1__RangeRemains *range_of(struct admin_call *call,
                                             const struct node_range *range) {
    Lightcone__V1__RangeRemains *out = ADMIN_NEW(call, range_remains);
    out->shard = range->shard.v;
    out->start = user_key(call, range->start);
    out->end = user_key(call, range->end);
    out->fate = LIGHTCONE__V1__RANGE_FATE__RANGE_FATE_INTACT;
    if (range->fate == NODE_FATE_RECOVERED) {
        out->fate = LIGHTCONE__V1__RANGE_FATE__RANGE_FATE_RECOVERED;
        out->node = range->copy->node.v;
        out->complete_until = range->copy->closed.v;
    } else if (range->fate == NODE_FATE_LOST) {
        out->fate = LIGHTCONE__V1__RANGE_FATE__RANGE_FATE_LOST;
        out->node = range->unused != NULL ? range->unused->node.v : 0;
    }
    return out;
}

static bool has_lost_range(const struct node_plan *plan, uint32_t keyspace) {
    for (uint32_t i = 0; i < plan->layout.count; i++) {
        const struct node_range *range = &plan->layout.ranges[i];
        if (is_of(range, keyspace) && range->fate == NODE_FATE_LOST) { return true; }
    }
    return false;
}

static char *other_homes(struct admin_call *call, const struct node_plan *plan, uint32_t keyspace) {
    const struct shard_homes homes = catalog_siblings(plan->catalog, keyspace);
    char regions[CATALOG_REGIONS_SIZE] = "";
    bool has_data = false;
    for (uint32_t i = 0; i < homes.count; i++) {
        const uint32_t home = homes.keyspaces[i];
        const size_t size = strlen(regions);
        if (has_lost_range(plan, home)) { continue; }
        has_data |= !catalog_home_is_initializing(catalog_keyspace_by_id(plan->catalog, home));
        (void)snprintf(regions + size, sizeof(regions) - size, "%s%s", size > 0 ? "," : "",
                       catalog_home_region(plan->catalog, home, shard_home_number(home)));
    }
    return admin__text(call, has_data ? regions : "");
}

Lightcone__V1__KeyspaceRemains *admin__remains(struct admin_call *call,
                                               const struct node_plan *plan,
                                               const struct catalog_keyspace *keyspace) {
    Lightcone__V1__KeyspaceRemains *out = ADMIN_NEW(call, keyspace_remains);
    const struct node_range *ranges = plan->layout.ranges;
    const struct node_range *end = ranges + plan->layout.count;
    while (ranges != end && !is_of(ranges, keyspace->id)) {
        ranges++;
    }
    while (ranges + out->shard_count != end && is_of(&ranges[out->shard_count], keyspace->id)) {
        out->shard_count++;
    }
    out->name = admin__text(call, keyspace->name);
    out->ranges = admin__alloc(call, out->shard_count * sizeof(Lightcone__V1__RangeRemains *));
    out->lost_shards = admin__alloc(call, out->shard_count * sizeof(*out->lost_shards));
    struct hlc_ts complete = HLC_MAX;
    for (const struct node_range *it = ranges; it != ranges + out->shard_count; it++) {
        out->ranges[out->n_ranges++] = range_of(call, it);
        if (it->fate == NODE_FATE_LOST) { out->lost_shards[out->n_lost_shards++] = it->shard.v; }
        if (it->fate == NODE_FATE_RECOVERED) { complete = hlc_smaller(complete, it->copy->closed); }
    }
    const bool recovered = !hlc_equal(complete, HLC_MAX);
    if (!recovered) { complete = hlc_from_wall(node_core_wall_us(admin__core(call))); }
    out->complete_until = out->n_lost_shards < out->shard_count ? complete.v : 0;
    out->restore_cut = recovered && hlc_before(complete, node_plan_restored(plan, keyspace->id));
    out->detached = recovered && shard_is_home(keyspace->id);
    if (shard_is_home(keyspace->id) && out->n_lost_shards > 0) {
        out->other_homes = other_homes(call, plan, keyspace->id);
    }
    return out;
}
