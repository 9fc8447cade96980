// SPDX-License-Identifier: Apache-2.0
// Gauges hold counts and the largest lags, never a shard's name: 10 000 shards add no series.
// `shard list --worst` asks node_trouble_of for the names.
#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/health/node_health_internal.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/metrics.h"
#include "dataplane/replica/replica_range.h"

#include <string.h>

#define PASS_NS UINT64_C(1000000000)
// Checking a shard misses the processor's caches, and takes about 2 us: this keeps passes at half
// a percent of a core, however many shards there are.
#define PASS_NS_A_SHARD UINT64_C(400000)

#define CEDED_US_MAX UINT64_C(10000000)

static uint64_t excess(uint64_t a, uint64_t b) {
    return a > b ? a - b : 0;
}

// A member that is away is short, and adds no lag: one incident raises one alert.
static void survey_members(const struct replica *leader, uint64_t last,
                           const struct node_hearing *hearing, struct node_trouble *out) {
    const struct raft_membership *members = replica_members(leader);
    struct node_id incomplete[RAFT_MEMBERS_MAX];
    const uint32_t incomplete_count = replica_incomplete(leader, incomplete);
    for (uint32_t i = 0; i < members->count; i++) {
        const struct node_id node = members->members[i].node;
        if (node_id_equal(node, hearing->self)) { continue; }
        if (node_hearing_has(hearing, node) &&
            !catalog_is_among(node, incomplete, incomplete_count)) {
            out->replication_lag =
                max_u64(out->replication_lag, excess(last, replica_match(leader, node)));
            out->is_behind |= !replica_keeps_up(leader, node);
        } else if (members->members[i].role != RAFT_LEARNER) {
            out->voters_short++;
        }
    }
}

void node_trouble_of(struct node_core *core, const struct node_hearing *hearing,
                     const struct shard_descriptor *shard, struct node_trouble *out) {
    *out = (struct node_trouble){.leaderless = !node_health_is_led(core, hearing, shard)};
    const struct replica *replica = node_health_replica(core, shard);
    if (replica == NULL) { return; }
    struct replica_frontiers at;
    replica_frontiers(replica, &at);
    if (at.role == RAFT_LEADER) { survey_members(replica, at.last, hearing, out); }
    if (at.health != RAFT_WHOLE) { return; }
    out->apply_lag = excess(at.commit, at.applied);
    out->is_behind |= !replica_keeps_up(replica, hearing->self);
    // On an idle shard `closed` rests at the ceiling, and its age says nothing.
    if (at.closed.v != 0 && hlc_before(at.closed, at.ceiling)) {
        out->closed_age_us = excess(node_host_wall_us(core), hlc_wall_us(at.closed));
    }
}

static void note(struct node_shards *self, struct shard_id shard) {
    if (self->count < NODE_SUMMARY_NAMED) { self->first[self->count] = shard; }
    self->count++;
}

struct disks {
    uint32_t full_count;
    uint32_t impaired_count;
    struct node_id full[CATALOG_NODES_MAX];
    struct node_id impaired[CATALOG_NODES_MAX];
};

static void find_disks(const struct node_core *core, struct disks *out) {
    *out = (struct disks){0};
    for (uint32_t i = 0; i < catalog_node_count(node_host(core)->catalog); i++) {
        const struct node_id node = catalog_node_at(node_host(core)->catalog, i)->id;
        const struct operations_health health = node_core_health_of(core, node);
        if (operations_is_full(&health)) { out->full[out->full_count++] = node; }
        if (operations_is_impaired(&health)) { out->impaired[out->impaired_count++] = node; }
    }
}

// Returns 0 for the catalog's shard, and for a deleted keyspace.
static uint32_t voters_wanted(const struct catalog *catalog, const struct shard_descriptor *shard) {
    const struct slice start = bytes_slice(shard->start);
    if (start.size < SHARD_KEYSPACE_PREFIX_SIZE) { return 0; }
    const struct catalog_keyspace *keyspace =
        catalog_keyspace_shown(catalog, shard_keyspace_of(start));
    return keyspace != NULL ? catalog_keyspace_voters(keyspace) : 0;
}

static void add_voters(struct node_summary *self, const struct shard_descriptor *shard,
                       uint32_t wanted, const struct node_hearing *hearing,
                       const struct disks *disks) {
    uint32_t voters = 0;
    uint32_t heard = 0;
    uint32_t full = 0;
    uint32_t impaired = 0;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const struct node_id node = shard->replicas[i].node;
        if (shard->replicas[i].role != SHARD_VOTER) { continue; }
        voters++;
        if (!node_hearing_has(hearing, node)) { continue; }
        heard++;
        full += catalog_is_among(node, disks->full, disks->full_count);
        impaired += catalog_is_among(node, disks->impaired, disks->impaired_count);
    }
    if (heard - impaired < max_u64(voters, wanted)) { note(&self->under_replicated, shard->id); }
    // Full followers store entries only until their reserve is used up, which no heartbeat shows.
    if (wanted > 0 && full > 0 && heard - full <= voters / 2) {
        note(&self->unwritable, shard->id);
    }
}

static void add(struct node_summary *self, const struct replica *replica,
                const struct node_trouble *trouble) {
    if (replica != NULL && replica_is_leader(replica)) {
        struct node_id nodes[RAFT_MEMBERS_MAX];
        if (replica_incomplete(replica, nodes) > 0) {
            note(&self->incomplete, replica_shard(replica));
        }
        self->leaders++;
    } else if (replica != NULL) {
        self->followers++;
    }
    self->short_of_voters += trouble->voters_short > 0;
    self->worst.replication_lag = max_u64(self->worst.replication_lag, trouble->replication_lag);
    self->worst.apply_lag = max_u64(self->worst.apply_lag, trouble->apply_lag);
    self->worst.closed_age_us = max_u64(self->worst.closed_age_us, trouble->closed_age_us);
}

// A staging keyspace is fenced under its own id, and has no clients.
static void add_fence(struct node_summary *self, struct node_core *core,
                      const struct shard_descriptor *shard) {
    const struct command_fence *fence = apply_fence(node_host(core)->apply, shard->id);
    const uint32_t keyspace = shard_keyspace_of(bytes_slice(shard->start));
    if (fence->raised && fence->restore.id != shard_restore_id(keyspace)) {
        self->fenced_keyspace = keyspace;
        self->fenced_by = fence->restore.id;
    }
    if (fence->sealed && fence->seal_version >=
                             catalog_keyspace_by_id(node_host(core)->catalog, keyspace)->version) {
        self->sealed_keyspace = keyspace;
    }
}

static uint64_t age_us(struct node_core *core, struct hlc_ts time) {
    return time.v != 0 ? excess(node_host_wall_us(core), hlc_wall_us(time)) : 0;
}

static void add_backups(struct node_summary *self, struct node_core *core,
                        const struct shard_descriptor *shard) {
    const struct command_backup status = apply_backup_status(node_host(core)->apply, shard->id);
    const uint64_t lag_us =
        max_u64(age_us(core, status.saved),
                age_us(core, apply_followed_until(node_host(core)->apply, shard->id)));
    if (lag_us > self->follower_lag_us) {
        self->follower_lag_us = lag_us;
        self->follower_keyspace = shard_keyspace_of(bytes_slice(shard->start));
    }
    self->backup_lag_us = max_u64(self->backup_lag_us, age_us(core, status.saved));
    self->backup_overdue_us = max_u64(self->backup_overdue_us, age_us(core, status.due));
}

static bool is_unabsorbed(struct node_core *core, const struct replica *replica) {
    if (replica == NULL || !replica_is_ceded(replica)) { return false; }
    const struct hlc_ts ceded = apply_latest(node_host(core)->apply, replica_shard(replica));
    return excess(node_host_wall_us(core), hlc_wall_us(ceded)) > CEDED_US_MAX;
}

static void publish(const struct node_summary *self) {
    metrics_set(METRIC_backup_lag_seconds, NULL, (int64_t)self->backup_lag_us * 1000);
    metrics_set(METRIC_backup_overdue_seconds, NULL, (int64_t)self->backup_overdue_us * 1000);
    metrics_set(METRIC_replicas, "leader", self->leaders);
    metrics_set(METRIC_replicas, "follower", self->followers);
    metrics_set(METRIC_shards_without_leader, NULL, self->leaderless.count + self->electing.count);
    metrics_set(METRIC_shards_short_of_voters, NULL, self->short_of_voters);
    metrics_set(METRIC_shards_behind, NULL, self->behind.count);
    metrics_set(METRIC_replication_lag_entries, NULL, (int64_t)self->worst.replication_lag);
    metrics_set(METRIC_apply_lag_entries, NULL, (int64_t)self->worst.apply_lag);
    metrics_set(METRIC_closed_timestamp_age_seconds, NULL,
                (int64_t)self->worst.closed_age_us * 1000);
}

static void advance(struct node_summary *self, struct node_core *core, uint32_t end) {
    const struct node_host *host = node_host(core);
    struct node_hearing hearing;
    struct disks disks;
    node_health_hearing(core, &hearing);
    find_disks(core, &disks);
    const bool in_doubt = node_host_clock_is_in_doubt(core);
    operations_audit(node_core__operations(core), self->position, end, &self->placement);
    while (self->position < end) {
        const struct shard_descriptor *shard = catalog_shard_at(host->catalog, self->position++);
        struct node_trouble trouble;
        node_trouble_of(core, &hearing, shard, &trouble);
        const uint32_t wanted = voters_wanted(host->catalog, shard);
        const bool deleted = catalog_shard_is_deleted(host->catalog, shard);
        if (trouble.leaderless && node_health_is_electing(core, &hearing, shard)) {
            note(&self->electing, shard->id);
        } else if (trouble.leaderless) {
            note(deleted ? &self->deleted : &self->leaderless, shard->id);
        }
        const struct replica *replica = replica_table_find(host->table, shard->id);
        if (in_doubt && !shard_key_is_in_home(bytes_slice(shard->start)) && wanted > 0 &&
            replica != NULL && replica_is_leader(replica)) {
            note(&self->in_doubt, shard->id);
        }
        if (wanted > 0 && replica != NULL && replica_is_leader(replica)) {
            add_fence(self, core, shard);
            add_backups(self, core, shard);
        }
        if (wanted > 0 && is_unabsorbed(core, replica)) { note(&self->unabsorbed, shard->id); }
        if (trouble.is_behind) { note(&self->behind, shard->id); }
        add(self, replica, &trouble);
        if (!deleted || !trouble.leaderless) { add_voters(self, shard, wanted, &hearing, &disks); }
    }
}

bool node_summary_step(struct node_summary *self, struct node_core *core, uint64_t now_ns) {
    const uint32_t count = catalog_shard_count(node_host(core)->catalog);
    if (self->position == 0) {
        if (now_ns < self->due_ns) { return false; }
        *self = (struct node_summary){.due_ns = now_ns + max_u64(PASS_NS, count * PASS_NS_A_SHARD)};
    }
    const uint32_t end = self->position + NODE_SUMMARY_STEP;
    advance(self, core, end < count ? end : count);
    if (self->position < count) { return false; }
    publish(self);
    self->position = 0;
    return true;
}

void node_summary_take(struct node_core *core, struct node_summary *out) {
    *out = (struct node_summary){0};
    advance(out, core, catalog_shard_count(node_host(core)->catalog));
}

static bool has_other_region(const struct catalog *catalog, const char *region) {
    for (uint32_t i = 0; i < catalog_node_count(catalog); i++) {
        const struct catalog_node *node = catalog_node_at(catalog, i);
        if (node->state != CATALOG_NODE_DECOMMISSIONED && strcmp(node->region, region) != 0) {
            return true;
        }
    }
    return false;
}

const char *node_health_catalog_region(const struct catalog *catalog) {
    const struct shard_descriptor *group = catalog_shard(catalog, SHARD_CATALOG);
    const char *regions[SHARD_MEMBERS_MAX];
    uint32_t voters = 0;
    for (uint32_t i = 0; group != NULL && i < group->replica_count; i++) {
        const struct catalog_node *node = catalog_node(catalog, group->replicas[i].node);
        if (group->replicas[i].role != SHARD_VOTER) { continue; }
        regions[voters++] = node != NULL ? node->region : "";
    }
    for (uint32_t i = 0; i < voters; i++) {
        uint32_t others = 0;
        for (uint32_t k = 0; k < voters; k++) {
            others += strcmp(regions[k], regions[i]) != 0;
        }
        if (others <= voters / 2 && regions[i][0] != '\0' &&
            has_other_region(catalog, regions[i])) {
            return regions[i];
        }
    }
    return NULL;
}
