// SPDX-License-Identifier: Apache-2.0
// The log says which node led a shard in which term, and why that changed.
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_members.h"
#include "tests/lib/test.h"
#include "tests/unit/dataplane/replica/replica_cluster.h"

#include <stddef.h>
#include <stdio.h>
#include <string.h>

// One shard, 16, that node 1 leads in term 1, and the lines of all three nodes.
struct scene {
    struct cluster *cluster;
    char log[1 << 16];
    size_t size;
};

static void take_line(void *ctx, enum log_level level, const char *line, size_t size) {
    struct scene *self = ctx;
    (void)level;
    assert_true(self->size + size < sizeof(self->log));
    memcpy(self->log + self->size, line, size);
    self->size += size;
    self->log[self->size] = '\0';
}

static int setup(void **state) {
    struct scene *self = test_calloc(1, sizeof(*self));
    log_set_sink(take_line, self);
    log_set_level(LOG_LEVEL_DEBUG);
    self->cluster = cluster_create(1, CLUSTER_NODES);
    cluster_run(self->cluster, 2000);
    assert_int_equal(cluster_leader(self->cluster, 0), 1);
    *state = self;
    return 0;
}

static int teardown(void **state) {
    struct scene *self = *state;
    cluster_destroy(self->cluster);
    log_set_sink(NULL, NULL);
    test_free(self);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static uint32_t count(const struct scene *self, const char *text) {
    uint32_t found = 0;
    for (const char *at = strstr(self->log, text); at != NULL; at = strstr(at + 1, text)) {
        found++;
    }
    return found;
}

static void expect(const struct scene *self, const char *text) {
    if (count(self, text) != 1) { fail_msg("not once: %s\n%s", text, self->log); }
}

// Expects the line of the replica that leads now, after node 1.
static void expect_won(const struct scene *self, const char *reason) {
    const uint32_t node = cluster_leader(self->cluster, 0);
    uint64_t term = 0;
    (void)replica_leader(cluster_replica(self->cluster, node, 0), &term);
    char text[128];
    (void)snprintf(text, sizeof(text),
                   "raft.leader.won shard=16 term=%u reason=%s node=%u previous=1 keyspace=0\n",
                   (unsigned)term, reason, node);
    expect(self, text);
}

TEST(test_replica_events_first_leader_is_of_a_new_shard) {
    expect(*state, "raft.election.started shard=16 term=1 reason=new_shard node=1 previous=0\n");
    expect(*state, "raft.election.ended shard=16 term=1 reason=won node=1\n");
    expect(*state,
           "raft.leader.won shard=16 term=1 reason=new_shard node=1 previous=0 keyspace=0\n");
    assert_int_equal(count(*state, "raft.leader."), 1);
}

// Goal: both sides of a partition say what they saw, and the side that cannot win says it once.
TEST(test_replica_events_leader_that_is_cut_off_loses_its_lease) {
    struct scene *self = *state;
    self->cluster->cut = 1;
    cluster_run(self->cluster, 20000);
    expect(self, "raft.leader.lost shard=16 term=1 reason=lease node=1 successor=0\n");
    expect(self, "raft.election.started shard=16 term=2 reason=no_leader node=1 previous=1\n");
    expect_won(self, "leader_silent");
    self->cluster->cut = 0;
    cluster_run(self->cluster, 5000);
    expect(self, "raft.election.ended shard=16 term=2 reason=lost node=1\n");
}

TEST(test_replica_events_transfer_names_both_nodes) {
    struct scene *self = *state;
    assert_int_equal(replica_transfer(cluster_replica(self->cluster, 1, 0), (struct node_id){3}),
                     STATUS_OK);
    cluster_run(self->cluster, 100);
    expect(self, "raft.leader.lost shard=16 term=1 reason=transfer node=1 successor=3\n");
    expect(self, "raft.election.started shard=16 term=2 reason=transfer node=3 previous=1\n");
    expect_won(self, "transfer");
}

// Goal: a transfer that the node began for a cause of its own is told by that cause.
TEST(test_replica_events_giving_away_keeps_its_cause) {
    struct scene *self = *state;
    replica_table_give_away(self->cluster->nodes[0].table, RAFT_REASON_CLOCK);
    cluster_run(self->cluster, 100);
    expect(self, "raft.leader.lost shard=16 term=1 reason=clock node=1 successor=");
    expect_won(self, "transfer");
}

static bool drop_raft_of_one(struct cluster *self, const struct cluster_letter *letter) {
    (void)self;
    if (letter->type != PEER_RAFT || letter->from.v != 1) { return true; }
    bytes_unref(letter->body);
    return false;
}

TEST(test_replica_events_sick_leader_resigns) {
    struct scene *self = *state;
    self->cluster->filter = drop_raft_of_one;  // so that no offer arrives
    replica_table_resign(self->cluster->nodes[0].table, true);
    cluster_run(self->cluster, 2000);
    expect(self, "raft.leader.lost shard=16 term=1 reason=disk node=1");
    expect_won(self, "leader_resigned");
}

TEST(test_replica_events_stop_is_a_reason) {
    struct scene *self = *state;
    replica_table_resign(self->cluster->nodes[0].table, false);
    expect(self, "raft.leader.lost shard=16 term=1 reason=stop node=1");
}

// Goal: a leader that slept through an election learns of it by the term.
TEST(test_replica_events_higher_term_ends_a_leadership) {
    struct scene *self = *state;
    const struct raft_message append = {.type = RAFT_APPEND_REQUEST,
                                        .from_incarnation = 1,
                                        .to_incarnation = 1,
                                        .term = 2,
                                        .sequence = 1};
    struct buf body;
    struct codec_writer w;
    buf_init(&body, 256);
    codec_writer_init(&w, &body);
    codec_put_varint(&w, CLUSTER_FIRST_SHARD);
    raft_message_encode(&w, &append);
    const struct cluster_letter letter = {{2}, {1}, PEER_RAFT, bytes_copy(buf_slice(&body))};
    assert_int_equal(cluster_deliver(self->cluster, &letter), STATUS_OK);
    bytes_unref(letter.body);
    buf_deinit(&body);
    expect(self, "raft.leader.lost shard=16 term=1 reason=higher_term node=1 successor=0\n");
}

static void change(struct scene *self, uint32_t node, enum raft_member_role role) {
    struct replica *leader = cluster_replica(self->cluster, 1, 0);
    const struct raft_change wanted = {{node}, role};
    struct raft_membership next;
    struct err err;
    assert_int_equal(raft_membership_change(replica_members(leader), &wanted, 1, &next, &err),
                     STATUS_OK);
    assert_int_equal(replica_propose_membership(leader, &next), STATUS_OK);
    cluster_run(self->cluster, 100);
    if (!raft_membership_is_joint(&next)) { return; }
    struct raft_membership last;
    raft_membership_leave(&next, &last);
    assert_int_equal(replica_propose_membership(leader, &last), STATUS_OK);
    cluster_run(self->cluster, 100);
}

// Goal: each committed change is one line in its term, also the one that removes its leader.
TEST(test_replica_events_members_are_told_by_their_leader) {
    struct scene *self = *state;
    change(self, 3, RAFT_LEARNER);
    expect(self, "term=1 reason=joint node=1 config_epoch=2 voters=1,2 learners=3 leaving=\"\"");
    expect(self, "term=1 reason=voters node=1 config_epoch=3 voters=1,2 learners=3");
    change(self, 3, RAFT_LEAVING);
    expect(self, "term=1 reason=learners node=1 config_epoch=4 voters=1,2 learners=\"\"");
    change(self, 1, RAFT_LEAVING);
    expect(self, "term=1 reason=joint node=1 config_epoch=5 voters=2 learners=\"\" leaving=1\n");
    expect(self, "term=1 reason=voters node=1 config_epoch=6 voters=2 ");
    expect(self, "raft.leader.lost shard=16 term=1 reason=removed node=1");
    assert_int_equal(count(self, "members.changed shard=16 term=1 "), 5);
}
