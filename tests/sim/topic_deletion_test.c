// SPDX-License-Identifier: Apache-2.0
// Topic deletion on simulated nodes, with something happening between its steps.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/node/cleanup/node_cleanup.h"
#include "controlplane/node/node_core.h"
#include "dataplane/base/mark.h"
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"
#include "txn/command/command_act.h"
#include "txn/command/command_records.h"
#include "txn/outbox/outbox.h"

#include <stddef.h>

#define KEY(text) SLICE_LITERAL("\0\0\0\1" text)
#define LOW       KEY("a")
#define HIGH      KEY("\xf0")  // in the second shard
#define CALL_NS   UINT64_C(8000000000)
enum { NODES = 3, TOPIC = 1, OTHER_TOPIC = 2, SETTLE_MS = 6000 };

static struct fleet *fleet;
static struct node_topic_deletion deletion;
static struct hlc_ts began;
static bool calling;
static struct router_result last;  // its views are invalid

static struct node_core *core(void) {
    fleet->nodes[1].touched = true;
    return fleet->nodes[1].core;
}

static struct shard_id shard_of(struct slice key) {
    return shard_map_find(catalog_shard_map(fleet_catalog(fleet, 1)), key)->id;
}

static struct command_topic settings(void) {
    fleet_run(fleet, 200);
    return catalog_topic_settings(fleet_catalog(fleet, 1), 1, TOPIC);
}

static bool has_messages(struct slice key) {
    struct outbox_walk walk;
    outbox_walk_open(&walk, apply_effects(node_core_apply(core()), shard_of(key)),
                     (struct command_effect){.key = key});
    const bool found = outbox_walk_next(&walk) == STATUS_OK;
    outbox_walk_close(&walk);
    return found;
}

static void restart_all(void) {
    for (uint32_t node = 1; node <= NODES; node++) {
        fleet_stop(fleet, node);
        fleet_start(fleet, node);
    }
    fleet_run(fleet, SETTLE_MS);
}

// --- Calls

static void on_answer(struct router_call *call, const struct router_result *result) {
    (void)call;
    last = *result;
    calling = false;
}

static void on_step(struct router_call *call, const struct router_result *result) {
    node_topic_deletion_on_result(&deletion, result);
    on_answer(call, result);
}

static void await(void) {
    while (calling) {
        fleet_run(fleet, FLEET_STEP_MS);
    }
}

// Sends what fleet_writer holds.
static enum status run(struct router_call call) {
    call.payload = buf_slice(&fleet->payload);
    call.deadline_ns = fleet->now_ns + CALL_NS;
    calling = true;
    gateway_start(node_core_gateway(core()), &call);
    await();
    return last.status;
}

static enum status request(enum command_kind kind, struct slice key) {
    return run((struct router_call){kind, key, .done = on_answer});
}

static void step(void) {
    struct codec_writer w = fleet_writer(fleet);
    struct router_call call = node_topic_deletion_request(&deletion, fleet->now_ns, &w);
    call.done = on_step;
    (void)run(call);
}

static enum status run_until(enum node_topic_phase phase) {
    while (deletion.phase != phase) {
        step();
    }
    return deletion.err.status;
}

static void change_topic(enum catalog_topic_step change) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_delete_topic_encode(&w, &(struct catalog_delete_topic){1, TOPIC, .step = change});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

static void encode_emit(struct txn_id txn, struct slice key, uint32_t topic) {
    struct codec_writer w = fleet_writer(fleet);
    command_emit_encode(&w, &(struct command_emit){.topic = topic});
    struct bytes *value = bytes_copy(buf_slice(&fleet->payload));
    const struct command_mutation mutation = {COMMAND_EMIT, key, .value = bytes_slice(value)};
    w = fleet_writer(fleet);
    command_commit_encode(
        &w, &(struct command_commit){txn, .mutation_count = 1, .mutations = &mutation});
    bytes_unref(value);
}

static enum status emit(struct slice key, uint32_t topic) {
    encode_emit((struct txn_id){{(uint8_t)++fleet->txn_count}}, key, topic);
    return request(COMMAND_COMMIT, key);
}

// The transaction has no coordinator, so it stays prepared until recovery commits it.
static enum status prepare_emit(uint64_t attempt) {
    const struct txn_id txn = {{0xff}};
    const struct slice key = HIGH;
    encode_emit(txn, key, TOPIC);
    struct bytes *part = bytes_copy(buf_slice(&fleet->payload));
    struct codec_writer w = fleet_writer(fleet);
    command_prepare_encode(&w, &(struct command_prepare){txn,
                                                         {began.v + attempt, 1},
                                                         began,
                                                         .participant_count = 1,
                                                         .participants = &key,
                                                         .part = bytes_slice(part)});
    bytes_unref(part);
    return request(COMMAND_PREPARE, key);
}

static enum status amend(enum command_act_kind kind, struct hlc_ts commit) {
    struct codec_writer w = fleet_writer(fleet);
    command_act_encode(&w, &(struct command_act){kind, .effect = {LOW, TOPIC, {commit, 0}}});
    return request(COMMAND_ACTS, LOW);
}

static enum status import_message(void) {
    uint8_t key[COMMAND_RECORD_KEY_SIZE_MAX];
    const struct txn_id txn = {{0xfe}};
    const struct command_fact fact = {SLICE_LITERAL("a"), .topic = TOPIC, .position = {began, 0}};
    struct codec_writer w = fleet_writer(fleet);
    codec_put_raw(&w, slice_make(txn.v, sizeof(txn.v)));
    command_emit_encode(&w, &(struct command_emit){.topic = TOPIC});
    struct bytes *value = bytes_copy(buf_slice(&fleet->payload));
    w = fleet_writer(fleet);
    command_record_encode(
        &w, &(struct command_record){command_fact_key(&fact, key), bytes_slice(value), began});
    struct bytes *records = bytes_copy(buf_slice(&fleet->payload));
    w = fleet_writer(fleet);
    command_import_encode(&w, &(struct command_import){began, bytes_slice(records)});
    bytes_unref(records);
    bytes_unref(value);
    return request(COMMAND_IMPORT, LOW);
}

static void on_split(struct node_split_call *call, enum status st,
                     const struct command_split *answer, struct slice text) {
    (void)call;
    (void)answer;
    (void)text;
    assert_int_equal(st, STATUS_OK);
    calling = false;
}

static void split(struct slice key) {
    struct node_split_call call = {key, .deadline_ns = fleet->now_ns + CALL_NS, .done = on_split};
    calling = true;
    node_core_split(core(), &call);
    await();
}

static int setup(void **state) {
    (void)state;
    fleet = fleet_create(NODES);
    restart_all();
    assert_int_equal(fleet_keyspace(fleet, "t", 2), STATUS_OK);
    for (size_t size = 1; size <= OTHER_TOPIC; size++) {
        struct codec_writer w = fleet_writer(fleet);
        catalog_create_topic_encode(&w, &(struct catalog_create_topic){1, slice_make("ab", size)});
        assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    }
    fleet_run(fleet, 1000);
    assert_int_equal(emit(LOW, OTHER_TOPIC), STATUS_OK);
    began = last.certificate.timestamp;
    node_topic_deletion_init(&deletion, 1, TOPIC);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fleet_destroy(fleet);
    return 0;
}

TEST_FIXTURE(setup, teardown);

// --- Cases

// Regression: a message that committed after the count was discarded.
TEST(test_a_late_emit_prevents_the_deletion) {
    run_until(NODE_TOPIC_CLOSE);
    assert_int_equal(emit(HIGH, TOPIC), STATUS_OK);
    assert_int_equal(run_until(NODE_TOPIC_DONE), STATUS_FAILED_PRECONDITION);
    assert_int_equal(settings().closed, 0);
    assert_int_equal(emit(LOW, TOPIC), STATUS_OK);
}

TEST(test_a_prepared_emit_prevents_the_deletion) {
    run_until(NODE_TOPIC_CLOSE);
    assert_int_equal(prepare_emit(1), STATUS_OK);
    run_until(NODE_TOPIC_RECOUNT);
    assert_int_equal(prepare_emit(1), STATUS_OK);
    assert_int_equal(prepare_emit(2), STATUS_UNAVAILABLE);
    assert_false(has_messages(HIGH));
    assert_int_equal(run_until(NODE_TOPIC_DONE), STATUS_FAILED_PRECONDITION);
}

TEST(test_a_closed_topic_blocks_emits) {
    run_until(NODE_TOPIC_FENCE);
    split(HIGH);
    run_until(NODE_TOPIC_FINISH);
    assert_int_equal(emit(HIGH, OTHER_TOPIC), STATUS_OK);
    assert_int_equal(prepare_emit(1), STATUS_UNAVAILABLE);
    assert_int_equal(emit(HIGH, TOPIC), STATUS_UNAVAILABLE);
    assert_int_equal(apply_fence(node_core_apply(core()), shard_of(HIGH))->topics_version,
                     deletion.version);
    assert_int_equal(run_until(NODE_TOPIC_DONE), STATUS_OK);
    assert_true(settings().deleted);
    assert_int_equal(emit(HIGH, TOPIC), STATUS_NOT_FOUND);
}

TEST(test_a_closed_topic_blocks_imports) {
    run_until(NODE_TOPIC_FINISH);
    assert_int_equal(import_message(), STATUS_UNAVAILABLE);
    change_topic(CATALOG_TOPIC_REOPEN);
    assert_int_equal(import_message(), STATUS_OK);
}

TEST(test_a_closed_topic_blocks_requeues) {
    run_until(NODE_TOPIC_CLOSE);
    assert_int_equal(emit(LOW, TOPIC), STATUS_OK);
    const struct hlc_ts commit = last.certificate.timestamp;
    run_until(NODE_TOPIC_RECOUNT);
    assert_int_equal(amend(COMMAND_BURY, commit), STATUS_OK);
    assert_int_equal(amend(COMMAND_BACK, commit), STATUS_UNAVAILABLE);
    assert_int_equal(run_until(NODE_TOPIC_DONE), STATUS_FAILED_PRECONDITION);
    assert_int_equal(amend(COMMAND_BACK, commit), STATUS_OK);
}

static void on_proposed(struct replica_proposal *proposal,
                        const struct replica_proposal_result *result) {
    (void)proposal;
    assert_int_equal(result->status, STATUS_OK);
    calling = false;
}

TEST(test_a_leader_waits_for_its_catalog) {
    const uint64_t version = catalog_version(fleet_catalog(fleet, 1)) + 20;
    struct codec_writer w = fleet_writer(fleet);
    command_fence_order_encode(
        &w, &(struct command_fence_order){COMMAND_FENCE_TOPICS, .version = version});
    assert_int_not_equal(request(COMMAND_RETAIN, HIGH), STATUS_OK);
    // Log it as a former leader with a newer catalog would have.
    uint64_t term;
    const uint32_t leader = replica_leader(fleet_replica(fleet, 1, shard_of(HIGH).v), &term).v;
    struct replica *replica = fleet_replica(fleet, leader, shard_of(HIGH).v);
    struct replica_proposal proposal = {.payload = buf_slice(&fleet->payload),
                                        .shard_epoch = replica_descriptor(replica)->epoch,
                                        .done = on_proposed};
    calling = true;
    fleet->nodes[leader].touched = true;
    assert_int_equal(replica_propose(replica, &proposal), STATUS_OK);
    await();
    split(HIGH);
    restart_all();
    assert_int_equal(emit(HIGH, TOPIC), STATUS_UNAVAILABLE);
    assert_int_equal(fleet_put(fleet, 1, HIGH, 1), STATUS_OK);
    while (catalog_version(fleet_catalog(fleet, 1)) < version) {
        change_topic(CATALOG_TOPIC_REOPEN);
    }
    assert_int_equal(emit(HIGH, TOPIC), STATUS_OK);
}

TEST(test_a_stalled_deletion_is_undone) {
    run_until(NODE_TOPIC_FINISH);
    restart_all();
    assert_int_not_equal(settings().closed, 0);
    fleet_run(fleet, 15000);
    assert_int_equal(emit(LOW, TOPIC), STATUS_OK);
    change_topic(CATALOG_TOPIC_CLOSE);  // by another deletion
    assert_int_equal(run_until(NODE_TOPIC_DONE), STATUS_UNAVAILABLE);
    assert_false(settings().deleted);
}

TEST(test_a_slow_deletion_succeeds) {
    while (deletion.phase != NODE_TOPIC_DONE) {
        step();
        fleet_run(fleet, 3000);
    }
    assert_int_equal(deletion.err.status, STATUS_OK);
}

// Regression: the purge kept scanning forever.
TEST(test_the_purge_ends_after_prepared_emits) {
    assert_int_equal(prepare_emit(1), STATUS_OK);
    change_topic(CATALOG_TOPIC_FORCE);
    fleet_run(fleet, 4500);
    assert_true(has_messages(HIGH));
    fleet_run(fleet, 15000);
    assert_false(has_messages(HIGH));
    assert_true(has_messages(LOW));
    const uint64_t passes = mark_count("node.purge_pass");
    assert_true(passes > 0);
    fleet_run(fleet, 15000);
    assert_int_equal(mark_count("node.purge_pass"), passes);
}

// The left shard's leader has finished its purge, and the right one's is between two passes.
TEST(test_the_purge_covers_absorbed_keys) {
    assert_int_equal(prepare_emit(1), STATUS_OK);
    change_topic(CATALOG_TOPIC_FORCE);
    struct codec_writer w = fleet_writer(fleet);
    catalog_plan_merge_encode(&w, shard_of(HIGH), 1);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, 20000);
    assert_int_equal(shard_of(HIGH).v, shard_of(LOW).v);
    assert_false(has_messages(HIGH));
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
