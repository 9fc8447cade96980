// SPDX-License-Identifier: Apache-2.0
// Prints the catalog and all replicas after a failure.
#include "dataplane/replica/replica_range.h"
#include "tests/sim/checks.h"
#include "tests/sim/damage.h"
#include "tests/sim/world.h"

#include <inttypes.h>
#include <stdio.h>

static void print_replica(void *ctx, struct replica *replica) {
    const struct sim_checks *self = ctx;
    static const char *const roles[] = {"follower", "precandidate", "candidate", "leader"};
    struct replica_frontiers f;
    replica_frontiers(replica, &f);
    (void)printf("n%u shard %" PRIu64 " %-12s term %" PRIu64 " leader n%u last %" PRIu64
                 " durable %" PRIu64 " commit %" PRIu64 " applied %" PRIu64 " trim %" PRIu64
                 " pending %" PRIu64 " lease %" PRIu64 " us, incarnation %" PRIu64
                 " config %" PRIu64 " health %d epoch %" PRIu64 "%s%s\n",
                 self->node->id.v, replica_shard(replica).v, roles[f.role], f.term, f.leader.v,
                 f.last, f.durable, f.commit, f.applied, f.trim, f.pending, f.lease_remaining_us,
                 f.incarnation, f.config_epoch, (int)f.health, replica_descriptor(replica)->epoch,
                 replica_is_ceded(replica) ? " ceded" : "",
                 f.snapshot_in ? " snapshot coming" : "");
}

static void print_members(const struct shard_descriptor *at) {
    static const char *const roles[] = {"voter", "learner", "leaving"};
    for (uint32_t i = 0; i < at->replica_count; i++) {
        const struct shard_replica *member = &at->replicas[i];
        (void)printf(" n%u/%" PRIu64 " %s%s", member->node.v, member->incarnation,
                     roles[member->role], member->outgoing ? " (outgoing)" : "");
    }
    (void)printf(at->target_count > 0 ? ", ordered at %" PRIu64 ":" : "", at->targets_epoch);
    for (uint32_t i = 0; i < at->target_count; i++) {
        (void)printf(" n%u %s", at->targets[i].node.v, roles[at->targets[i].role]);
    }
    (void)printf("\n");
}

// Where the catalogue places shards, as the node that knows most has it.
static void print_catalog(const struct sim_checks *self) {
    const struct catalog *catalog = sim_newest_catalog(self->world);
    (void)printf("catalogue %" PRIu64 "%s\n", self->catalog_version,
                 catalog == NULL ? ", held by no node that is up" : "");
    for (uint32_t i = 0; catalog != NULL && i < catalog_shard_count(catalog); i++) {
        const struct shard_descriptor *at = catalog_shard_at(catalog, i);
        (void)printf("shard %" PRIu64 " epoch %" PRIu64 " merge %d config %" PRIu64 ":", at->id.v,
                     at->epoch, (int)at->merge, at->config_epoch);
        print_members(at);
    }
}

void sim_checks_print(struct sim_checks *self) {
    print_catalog(self);
    for (uint32_t i = 0; i < self->world->plan.node_count; i++) {
        self->node = &self->world->nodes[i];
        (void)printf("n%u boot %u, %s", self->node->id.v, self->node->boot,
                     self->node->up ? "up" : "down\n");
        if (!self->node->up) { continue; }
        (void)printf(", catalogue %" PRIu64 "\n",
                     catalog_version(node_core_catalog(self->node->core)));
        replica_table_each(node_core_table(self->node->core), print_replica, self);
    }
}
