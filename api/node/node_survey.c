// SPDX-License-Identifier: Apache-2.0
// Gauges hold counts and the largest lags, never a shard's name: 10 000 shards add no series.
// `shard list --worst` asks node_survey_shard for the names.
#include "api/node/node_survey.h"

#include "api/node/node_core_internal.h"
#include "dataplane/obs/metrics.h"

#define PASS_NS UINT64_C(1000000000)
// A look at a shard misses the processor's caches, and takes about 2 us: this keeps passes at half
// a percent of a core, however many shards there are.
#define PASS_NS_A_SHARD UINT64_C(400000)

static uint64_t larger(uint64_t a, uint64_t b) {
    return a > b ? a : b;
}

static uint64_t excess(uint64_t a, uint64_t b) {
    return a > b ? a - b : 0;
}

static bool is_among(struct node_id node, const struct node_id *nodes, uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        if (node_id_equal(nodes[i], node)) { return true; }
    }
    return false;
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
        if (node_hearing_has(hearing, node) && !is_among(node, incomplete, incomplete_count)) {
            out->replication_lag =
                larger(out->replication_lag, excess(last, replica_match(leader, node)));
        } else if (members->members[i].role != RAFT_LEARNER) {
            out->voters_short++;
        }
    }
}

void node_survey_shard(struct node_core *core, const struct node_hearing *hearing,
                       const struct shard_descriptor *shard, struct node_trouble *out) {
    *out = (struct node_trouble){.leaderless = !node_health_is_led(core, hearing, shard)};
    const struct replica *replica = replica_table_find(core->table, shard->id);
    if (replica == NULL) { return; }
    struct replica_frontiers at;
    replica_frontiers(replica, &at);
    if (at.role == RAFT_LEADER) { survey_members(replica, at.last, hearing, out); }
    if (at.health != RAFT_WHOLE) { return; }
    out->apply_lag = excess(at.commit, at.applied);
    // On an idle shard `closed` rests at the ceiling, and its age says nothing.
    if (at.closed.v != 0 && hlc_before(at.closed, at.ceiling)) {
        out->closed_age_us = excess(node_core_wall_us(core), hlc_wall_us(at.closed));
    }
}

static void add(struct node_survey *self, const struct replica *replica,
                const struct node_trouble *trouble) {
    if (replica != NULL && replica_is_leader(replica)) {
        self->leaders++;
    } else if (replica != NULL) {
        self->followers++;
    }
    self->leaderless += trouble->leaderless;
    self->short_of_voters += trouble->voters_short > 0;
    self->worst.replication_lag = larger(self->worst.replication_lag, trouble->replication_lag);
    self->worst.apply_lag = larger(self->worst.apply_lag, trouble->apply_lag);
    self->worst.closed_age_us = larger(self->worst.closed_age_us, trouble->closed_age_us);
}

static void publish(const struct node_survey *self) {
    metrics_set(METRIC_replicas, "leader", self->leaders);
    metrics_set(METRIC_replicas, "follower", self->followers);
    metrics_set(METRIC_shards_without_leader, NULL, self->leaderless);
    metrics_set(METRIC_shards_short_of_voters, NULL, self->short_of_voters);
    metrics_set(METRIC_replication_lag_entries, NULL, (int64_t)self->worst.replication_lag);
    metrics_set(METRIC_apply_lag_entries, NULL, (int64_t)self->worst.apply_lag);
    metrics_set(METRIC_closed_timestamp_age_seconds, NULL,
                (int64_t)self->worst.closed_age_us * 1000);
}

void node_survey_step(struct node_survey *self, struct node_core *core, uint64_t now_ns) {
    const uint32_t count = catalog_shard_count(core->catalog);
    if (self->position == 0) {
        if (now_ns < self->due_ns) { return; }
        self->due_ns = now_ns + larger(PASS_NS, count * PASS_NS_A_SHARD);
    }
    struct node_hearing hearing;
    node_health_hearing(core, &hearing);
    for (uint32_t i = 0; i < NODE_SURVEY_STEP && self->position < count; i++) {
        const struct shard_descriptor *shard = catalog_shard_at(core->catalog, self->position++);
        struct node_trouble trouble;
        node_survey_shard(core, &hearing, shard, &trouble);
        add(self, replica_table_find(core->table, shard->id), &trouble);
    }
    if (self->position < count) { return; }
    publish(self);
    *self = (struct node_survey){.due_ns = self->due_ns};
}
