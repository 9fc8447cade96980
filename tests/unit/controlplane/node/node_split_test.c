// SPDX-License-Identifier: Apache-2.0
// How a node that has missed a split gets the right half, and how often a split is retried.
// Nodes 1 to 3 hold the shard.
#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/node/node_core.h"
#include "dataplane/base/mark.h"
#include "dataplane/replica/replica_room.h"
#include "dataplane/replica/replica_snapshot_internal.h"
#include "tests/lib/mvcc_checks.h"
#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/fleet.h"

#include <stdint.h>

#define KEY(text) SLICE_LITERAL("\0\0\0\1" text)
enum { LEFT = CATALOG_FIRST_DATA_SHARD, RIGHT, SECOND = 1000 };

static struct fleet *fleet;
static enum status split_status;
static struct env network;
static uint32_t lagging;  // this node hears nothing from the left half; 0 = none
static uint64_t stalled;  // this shard replicates nothing; 0 = none

static void send_filtered(void *ctx, struct node_id peer, enum peer_message_type type,
                          struct slice body) {
    struct codec_reader r;
    codec_reader_init(&r, body);
    const uint64_t shard = type == PEER_RAFT ? codec_get_varint(&r) : UINT64_MAX;
    if (shard == stalled || (peer.v == lagging && shard == LEFT)) { return; }
    network.send(ctx, peer, type, body);
}

static int setup(void **state) {
    (void)state;
    fleet = fleet_create(3);
    network = fleet->nodes[1].env;
    lagging = 0;
    stalled = 0;
    for (uint32_t node = 1; node <= 3; node++) {
        fleet_stop(fleet, node);
        fleet->nodes[node].env.send = send_filtered;
        fleet_start(fleet, node);
    }
    fleet_run(fleet, 5 * SECOND);
    assert_int_equal(fleet_keyspace(fleet, "some", 1), STATUS_OK);
    fleet_run(fleet, SECOND);
    assert_int_equal(fleet_put(fleet, 1, KEY("a"), 1), STATUS_OK);
    assert_int_equal(fleet_put(fleet, 1, KEY("z"), 2), STATUS_OK);
    fleet_run(fleet, 2 * SECOND);
    mark_reset_all();
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fleet_destroy(fleet);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void on_split(struct node_split_call *call, enum status status,
                     const struct command_split *answer, struct slice text) {
    (void)call;
    (void)answer;
    (void)text;
    split_status = status;
}

static void split(void) {
    struct node_split_call call = {KEY("m"), .deadline_ns = fleet->now_ns + UINT64_C(3000000000),
                                   .done = on_split};
    split_status = STATUS_COUNT;
    node_core_split(fleet->nodes[1].core, &call);
    fleet->nodes[1].touched = true;
    fleet_run(fleet, 4 * SECOND);
    assert_int_equal(split_status, STATUS_OK);
}

// Splits while the node is down. After its restart only the catalogue tells it of the split.
static void split_without(uint32_t node) {
    fleet_stop(fleet, node);
    fleet_run(fleet, 4 * SECOND);
    split();
    lagging = node;
    fleet_start(fleet, node);
    fleet_run(fleet, 8 * SECOND);
    assert_non_null(catalog_shard(fleet_catalog(fleet, node), (struct shard_id){RIGHT}));
    assert_int_equal(replica_descriptor(fleet_replica(fleet, node, LEFT))->epoch, 1);
}

static uint64_t digest_of_right(uint32_t node) {
    uint64_t digest = 0;
    assert_int_equal(mvcc_digest(apply_store(node_core_apply(fleet->nodes[node].core)), KEY("m"),
                                 SLICE_EMPTY, &digest),
                     STATUS_OK);
    return digest;
}

static void expect_right_half(uint32_t node) {
    assert_int_equal(fleet_put(fleet, 1, KEY("y"), 3), STATUS_OK);
    fleet_run(fleet, 15 * SECOND);
    assert_non_null(fleet_replica(fleet, node, RIGHT));
    assert_int_equal(replica_health(fleet_replica(fleet, node, RIGHT)), RAFT_WHOLE);
    assert_int_equal(digest_of_right(node), digest_of_right(1));
}

// Goal: a node that learns of the split from the catalogue first still gets the right half from its
// own log, without a snapshot.
TEST(test_node_split_right_half_waits_for_the_entry) {
    split_without(3);
    assert_null(fleet_replica(fleet, 3, RIGHT));
    lagging = 0;
    expect_right_half(3);
    assert_int_equal(mark_count("node.holds_nothing"), 0);
}

// Goal: a new member of a right half will never see the SPLIT. It opens without it, and does not
// count as complete until it has the data.
TEST(test_node_split_new_member_awaits_a_snapshot) {
    split();
    assert_int_equal(fleet_join(fleet, 1), 4);
    const struct catalog_place_shard place = {
        {RIGHT},
        catalog_shard(fleet_catalog(fleet, 1), (struct shard_id){RIGHT})->config_epoch,
        3,
        {{{1}, SHARD_VOTER}, {{2}, SHARD_VOTER}, {{4}, SHARD_VOTER}}};
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(&w, &place);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    for (uint32_t ms = 0; fleet_replica(fleet, 4, RIGHT) == NULL; ms += FLEET_STEP_MS) {
        assert_true(ms < 10 * SECOND);
        fleet_run(fleet, FLEET_STEP_MS);
    }
    assert_int_not_equal(replica_health(fleet_replica(fleet, 4, RIGHT)), RAFT_WHOLE);
    expect_right_half(4);
}

// Goal: after a crash during a snapshot, the left replica still owns all keys, and erases those of
// the right half when it shrinks. The right half's snapshot has to wait until then.
TEST(test_node_split_snapshot_waits_until_its_keys_are_free) {
    const struct fleet_node *node = &fleet->nodes[3];
    const struct state_machine *machine = apply_machine(node_core_apply(node->core));
    machine->ingest_begin(machine->ctx, (struct shard_id){LEFT});
    sim_engine_make_durable(node->data_engine, sim_engine_sequence(node->data_engine));
    split_without(3);
    assert_non_null(fleet_replica(fleet, 3, RIGHT));
    assert_int_not_equal(replica_health(fleet_replica(fleet, 3, RIGHT)), RAFT_WHOLE);
    lagging = 0;
    expect_right_half(3);
    assert_int_equal(replica_health(fleet_replica(fleet, 3, LEFT)), RAFT_WHOLE);
}

// Regression: a snapshot that arrived right after a restart replaced the left half before it had
// replayed its SPLIT, so the node lost its unflushed copy of the right half.
TEST(test_node_split_is_replayed_before_a_snapshot) {
    fleet->nodes[3].flushes = false;
    split();
    fleet_stop(fleet, 3);
    fleet_start(fleet, 3);
    node_core_turn(fleet->nodes[3].core);
    replica_table_set_spare(node_core_table(fleet->nodes[3].core), 0);  // so nothing is staged
    const struct replica *left = fleet_replica(fleet, 3, LEFT);
    assert_int_equal(replica_descriptor(left)->epoch, 1);
    struct replica_frontiers at;
    replica_frontiers(left, &at);
    struct codec_writer w = fleet_writer(fleet);
    raft_membership_encode(&w, replica_members(left));
    const struct replica_snapshot_message offer = {
        REPLICA_SNAPSHOT_HEADER,
        {LEFT},
        1,
        1,
        .id = 7,
        .header = {.term = at.term,
                   .index = at.last + 100,
                   .index_term = at.term,
                   .shard_epoch = 2,
                   .membership = buf_slice(&fleet->payload)},
        .end = KEY("m")};
    struct buf message;
    buf_init(&message, 1 << 12);
    replica__snapshot_encode(&message, &offer);
    assert_int_equal(node_core_on_message(fleet->nodes[3].core, (struct node_id){1}, PEER_SNAPSHOT,
                                          NULL, buf_slice(&message)),
                     STATUS_OK);
    buf_deinit(&message);
    node_core_turn(fleet->nodes[3].core);
    assert_int_equal(digest_of_right(3), digest_of_right(1));
    assert_non_null(fleet_replica(fleet, 3, RIGHT));
    assert_int_equal(replica_health(fleet_replica(fleet, 3, RIGHT)), RAFT_WHOLE);
}

static enum status commit_status;

static void on_commit(struct router_call *call, const struct router_result *result) {
    (void)call;
    commit_status = result->status;
}

// Commits 400 KiB to each of two keys.
static enum status put_pair(uint8_t txn, struct slice first, struct slice second) {
    static const uint8_t value[400 << 10];
    const struct command_mutation puts[] = {
        {.kind = COMMAND_PUT, .key = first, .value = slice_make(value, sizeof(value))},
        {.kind = COMMAND_PUT, .key = second, .value = slice_make(value, sizeof(value))}};
    struct codec_writer w = fleet_writer(fleet);
    command_commit_encode(
        &w, &(struct command_commit){.txn = {{txn, txn}}, .mutation_count = 2, .mutations = puts});
    assert_int_equal(w.status, STATUS_OK);
    struct router_call call = {COMMAND_COMMIT,
                               first,
                               second,
                               .payload = buf_slice(&fleet->payload),
                               .deadline_ns = fleet->now_ns + UINT64_C(1000000000),
                               .done = on_commit};
    commit_status = STATUS_COUNT;
    gateway_start(node_core_gateway(fleet->nodes[1].core), &call);
    fleet->nodes[1].touched = true;
    fleet_run(fleet, 2 * SECOND);
    return commit_status;
}

// Goal: a stuck transaction fails each split by size. The attempts pause the shard for at most a
// fifth of the time, and the split succeeds once the transaction is decided.
TEST(test_node_split_backs_off_while_a_transaction_is_stuck) {
    enum { PAUSE_MS = 2 * SECOND, ATTEMPTS_MAX = 4 };
    split();
    assert_int_equal(put_pair(1, KEY("b"), KEY("c")), STATUS_OK);
    assert_int_equal(put_pair(2, KEY("d"), KEY("e")), STATUS_OK);
    stalled = RIGHT;
    assert_int_equal(put_pair(3, KEY("f"), KEY("y")), STATUS_UNKNOWN_OUTCOME);
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(&w, &(struct catalog_set){2,
                                                 {{CATALOG_KEY_RANGES_SIZE_MAX_MB, 1},
                                                  {CATALOG_KEY_RANGES_PAUSE_MAX_MS, PAUSE_MS}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, 5 * PAUSE_MS * ATTEMPTS_MAX);
    assert_in_range(mark_count("participant.split_given_up"), 2, ATTEMPTS_MAX);
    assert_int_equal(replica_descriptor(fleet_replica(fleet, 1, LEFT))->epoch, 2);
    stalled = 0;
    fleet_run(fleet, 30 * SECOND);
    assert_true(replica_descriptor(fleet_replica(fleet, 1, LEFT))->epoch > 2);
}

// Regression: only the start of the pause checked for a move, so the right half inherited the
// move's learner and kept it forever.
TEST(test_node_split_yields_to_a_move_during_its_pause) {
    split();
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(
        &w, &(struct catalog_set){
                2, {{CATALOG_KEY_BALANCE, 0}, {CATALOG_KEY_RANGES_PAUSE_MAX_MS, 10000}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    assert_int_equal(fleet_join(fleet, 1), 4);
    lagging = 4;
    stalled = RIGHT;
    assert_int_equal(put_pair(1, KEY("f"), KEY("y")), STATUS_UNKNOWN_OUTCOME);
    static struct node_split_call call;
    call = (struct node_split_call){KEY("c"), .deadline_ns = fleet->now_ns + UINT64_C(15000000000),
                                    .done = on_split};
    split_status = STATUS_COUNT;
    node_core_split(fleet->nodes[1].core, &call);
    fleet->nodes[1].touched = true;
    fleet_run(fleet, 200);

    const struct catalog_place_shard place = {
        {LEFT}, 1, 3, {{{1}, SHARD_VOTER}, {{2}, SHARD_VOTER}, {{4}, SHARD_VOTER}}};
    w = fleet_writer(fleet);
    catalog_place_shard_encode(&w, &place);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, 500);
    assert_int_equal(replica_descriptor(fleet_replica(fleet, 1, LEFT))->replica_count, 4);
    assert_int_equal(split_status, STATUS_COUNT);

    stalled = 0;
    fleet_run(fleet, 15 * SECOND);
    assert_int_equal(split_status, STATUS_FAILED_PRECONDITION);
    assert_int_equal(mark_count("participant.split_given_up"), 0);
    assert_int_equal(replica_descriptor(fleet_replica(fleet, 1, LEFT))->epoch, 2);
    assert_int_equal(put_pair(2, KEY("f"), KEY("y")), STATUS_OK);
}
