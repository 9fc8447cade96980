// SPDX-License-Identifier: Apache-2.0
// What a proposal has waited for: the leader's own sync, or a follower's answer.
#include "tests/lib/test.h"
#include "tests/unit/dataplane/replica/replica_cluster.h"

enum { KEPT_MAX = 64 };

struct write {
    struct replica_proposal proposal;  // first
    struct replica *replica;
    struct log_completion sync;  // that the leader has not heard of
    bool done;
    bool waited_for_disk;
};

static struct cluster_letter kept[KEPT_MAX];
static uint32_t kept_count;

static bool keep_those_to_the_leader(struct cluster *self, const struct cluster_letter *letter) {
    (void)self;
    if (letter->to.v != 1 || letter->type != PEER_RAFT) { return true; }
    assert_true(kept_count < KEPT_MAX);
    kept[kept_count++] = *letter;
    return false;
}

static void done(struct replica_proposal *proposal, const struct replica_proposal_result *result) {
    struct write *self = (struct write *)(void *)proposal;
    assert_int_equal(result->status, STATUS_OK);
    self->done = true;
    self->waited_for_disk = replica_waits_for_disk(self->replica, proposal);
}

static void propose_unsynced(struct cluster *cluster, struct write *out) {
    struct cluster_node *leader = &cluster->nodes[0];
    *out = (struct write){{.payload = SLICE_LITERAL("x"), .shard_epoch = 1, .done = done},
                          .replica = cluster_replica(cluster, 1, 0)};
    assert_int_equal(replica_propose(out->replica, &out->proposal), STATUS_OK);
    replica_table_turn(leader->table);
    assert_int_equal(leader->done_count, 1);
    out->sync = leader->done[0];
    leader->done_count = 0;
    cluster_run(cluster, 10);
}

// Regression: a follower's ack of a later entry made a slow sync look like replication.
TEST(test_each_proposal_of_a_turn_has_its_own_cause) {
    struct cluster *cluster = cluster_create(1, CLUSTER_NODES);
    cluster_run(cluster, 1000);
    struct write first;
    struct write second;
    propose_unsynced(cluster, &first);
    cluster->filter = keep_those_to_the_leader;
    propose_unsynced(cluster, &second);
    replica_table_on_durable(cluster->nodes[0].table, &first.sync, 1);
    replica_table_on_durable(cluster->nodes[0].table, &second.sync, 1);
    for (uint32_t i = 0; i < kept_count; i++) {
        assert_int_equal(cluster_deliver(cluster, &kept[i]), STATUS_OK);
        bytes_unref(kept[i].body);
    }
    cluster_turn(&cluster->nodes[0]);
    assert_true(first.done && second.done);
    assert_true(first.waited_for_disk);
    assert_false(second.waited_for_disk);
    cluster_destroy(cluster);
}
