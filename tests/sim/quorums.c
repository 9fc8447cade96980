// SPDX-License-Identifier: Apache-2.0
// A configuration takes effect once it is in a log, so the catalog alone does not show them all.
#include "tests/sim/quorums.h"

#include "controlplane/catalog/catalog_merge.h"
#include "dataplane/replica/replica_members.h"
#include "tests/sim/world.h"

struct loss {
    const struct sim_world *world;
    uint32_t lost;
    struct shard_id shard;
};

static bool is_unstaged(const struct loss *self, const struct sim_node *node) {
    const struct sim_shard_record *record = sim_checks_find(&self->world->checks, self->shard);
    return record != NULL && record->unstaged[node->position];
}

static bool half_survives(const struct loss *self, const struct raft_membership *members,
                          bool outgoing) {
    uint32_t voters = 0;
    int32_t margin = 0;
    bool affected = false;
    bool has_copy = false;
    bool erased = false;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct raft_member *member = &members->members[i];
        const struct sim_node *node = sim_world_node(self->world, member->node);
        const bool lost = node != NULL && (self->lost >> node->position & 1) != 0;
        // Once the quorum is gone, even a learner may have the only copy of committed entries.
        affected |= lost;
        if (outgoing ? !member->outgoing : member->role != RAFT_VOTER) { continue; }
        const bool stays = node != NULL && !node->damaged && !lost;
        voters++;
        margin += stays ? 1 : -1;
        has_copy |= stays && !sim_checks_is_hollow(&self->world->checks, node, self->shard);
        erased |= stays && is_unstaged(self, node);
    }
    return !affected || voters == 0 || (margin > 0 && (has_copy || !erased));
}

static bool survives(const struct loss *self, const struct raft_membership *members) {
    return half_survives(self, members, false) && half_survives(self, members, true);
}

// The requested voters may already have answered the heartbeat that confirms them.
static bool targets_survive(const struct loss *self, const struct shard_descriptor *shard) {
    struct raft_membership members = {0};
    for (uint32_t i = 0; shard != NULL && i < shard->target_count; i++) {
        if (shard->targets[i].role != SHARD_VOTER) { continue; }
        members.members[members.count++] =
            (struct raft_member){.node = shard->targets[i].node, .role = RAFT_VOTER};
    }
    return survives(self, &members);
}

static bool logs_survive(const struct loss *self, const struct sim_shard_record *record,
                         uint64_t epoch_min) {
    for (uint32_t i = 0; i < self->world->plan.node_count; i++) {
        const struct sim_node *node = &self->world->nodes[i];
        const struct raft_membership *used = &record->members[i];
        const struct raft_membership *committed = &record->committed_members[i];
        if ((used->config_epoch >= epoch_min && !survives(self, used)) ||
            (committed->config_epoch >= epoch_min && !survives(self, committed)) ||
            (node->up && node_core_is_confirming_move(node->core, record->id) &&
             !targets_survive(self, catalog_shard(node_core_catalog(node->core), record->id)))) {
            return false;
        }
    }
    return true;
}

// A keyspace that is being created may get any three nodes, or a single one if there are fewer.
static bool new_voters_survive(const struct sim_world *world, const struct catalog *newest,
                               uint32_t lost) {
    uint32_t live = 0;
    uint32_t failed = 0;
    for (uint32_t i = 0; i < catalog_node_count(newest); i++) {
        const struct catalog_node *member = catalog_node_at(newest, i);
        const struct sim_node *node = sim_world_node(world, member->id);
        if (member->state == CATALOG_NODE_DECOMMISSIONED) { continue; }
        live += member->state == CATALOG_NODE_LIVE;
        failed += node == NULL || node->damaged || (lost >> node->position & 1) != 0;
    }
    return live >= CATALOG_REPLICAS_DEFAULT_MAX && failed <= 1;
}

bool sim_quorums_survive(const struct sim_world *world, const struct catalog *newest,
                         uint32_t lost) {
    if (sim_swaps_are_placing(world) && !new_voters_survive(world, newest, lost)) { return false; }
    for (uint32_t i = 0; i < catalog_shard_count(newest); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(newest, i);
        struct raft_membership members;
        replica_members_of(shard, &members);
        if (!survives(&(struct loss){world, lost, shard->id}, &members)) { return false; }
    }
    for (uint32_t i = 0; i < world->checks.shard_count; i++) {
        const struct sim_shard_record *record = &world->checks.shards[i];
        const struct shard_descriptor *shard = catalog_shard(newest, record->id);
        if (catalog_absorbed(newest, record->id) == NULL &&
            !logs_survive(&(struct loss){world, lost, record->id}, record,
                          shard != NULL ? shard->config_epoch : 0)) {
            return false;
        }
    }
    return true;
}
