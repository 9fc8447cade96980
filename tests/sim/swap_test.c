// SPDX-License-Identifier: Apache-2.0
// The keyspace swap on simulated nodes, with something happening between its steps.
#include "controlplane/node/shards/node_swap.h"
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"
#include "txn/command/command_retain.h"

#define OLD_KEY SLICE_LITERAL("\0\0\0\1a")
#define NEW_KEY SLICE_LITERAL("\0\0\0\2a")
#define CALL_NS UINT64_C(3000000000)
#define HOUR_US UINT64_C(3600000000)
enum { NODES = 3, OLD = 1, NEW = 2, SETTLE_MS = 6000, REFUSALS = 7, FOLLOWER = 77 };

static struct fleet *fleet;
static struct node_swap swap;
static bool waiting;

static struct node_core *core(void) {
    fleet->nodes[1].touched = true;
    return fleet->nodes[1].core;
}

static const struct catalog *catalog(void) {
    fleet_run(fleet, 200);
    return fleet_catalog(fleet, 1);
}

static uint32_t holder(void) {
    return catalog_keyspace_by_name(catalog(), SLICE_LITERAL("shop"))->id;
}

static uint32_t topic_of(uint32_t keyspace, const char *name) {
    return catalog_topic(catalog_keyspace_by_id(catalog(), keyspace), slice_from_string(name));
}

static uint32_t refusals_of(uint32_t keyspace, const char *name) {
    const uint32_t topic = topic_of(keyspace, name);
    assert_int_not_equal(topic, 0);
    return catalog_topic_settings(catalog(), keyspace, topic).refusals_max;
}

static void add_topic(uint32_t keyspace, const char *name, uint32_t refusals) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_create_topic_encode(&w,
                                &(struct catalog_create_topic){keyspace, slice_from_string(name)});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    struct catalog_alter_topic command = {keyspace, topic_of(keyspace, name),
                                          CATALOG_SET_REFUSALS_MAX, COMMAND_TOPIC_DEFAULT};
    command.settings.refusals_max = refusals;
    w = fleet_writer(fleet);
    catalog_alter_topic_encode(&w, &command);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

// --- Steps

static void wake(void *ctx) {
    (void)ctx;
    waiting = false;
}

static void await(void) {
    while (waiting) {
        (void)core();
        fleet_run(fleet, FLEET_STEP_MS);
    }
    waiting = true;
}

static void on_proposal(struct router_call *call, const struct router_result *result) {
    node_swap_on_proposal(&swap, result);
    wake(call);
}

static void run_job(struct fence_config config) {
    config.router = node_core_router(core());
    config.map = catalog_shard_map(node_core_catalog(core()));
    config.deadline_ns = fleet->now_ns + CALL_NS;
    config.wake = wake;
    struct fence_job *job = fence_create(&config);
    const struct fence_result *result = fence_step(job);
    for (; result == NULL; result = fence_step(job)) {
        await();
    }
    node_swap_on_job(&swap, result);
    fence_destroy(job);
}

static void propose(struct slice payload) {
    struct router_call call = {COMMAND_CATALOG, .payload = payload,
                               .deadline_ns = fleet->now_ns + CALL_NS, .done = on_proposal};
    router_start(node_core_router(core()), &call);
    await();
}

static void on_tally(struct router_call *call, const struct router_result *result) {
    node_swap_on_tally(&swap, node_core_catalog(core()), result);
    wake(call);
}

static void tally(struct slice payload) {
    struct router_call call = {COMMAND_TALLY, .key = node_swap_tally_key(&swap), .payload = payload,
                               .deadline_ns = fleet->now_ns + CALL_NS, .done = on_tally};
    router_start(node_core_router(core()), &call);
    await();
}

static void step(void) {
    const struct catalog *current = catalog();
    struct codec_writer w = fleet_writer(fleet);
    struct fence_config job;
    const enum node_swap_request request = node_swap_request(&swap, current, &w, &job);
    waiting = true;
    if (request == NODE_SWAP_JOB) { run_job(job); }
    if (request == NODE_SWAP_TALLY) { tally(buf_slice(&fleet->payload)); }
    if (request == NODE_SWAP_PROPOSAL) { propose(buf_slice(&fleet->payload)); }
}

static enum status run_until(enum node_swap_phase phase) {
    while (swap.phase < phase) {
        step();
    }
    return swap.err.status;
}

static void begin(void) {
    node_swap_init(&swap, &(struct catalog_alter_keyspace){NEW, CATALOG_ALTER_NAME, .name = "shop",
                                                           .replaced = OLD});
}

static int setup(void **state) {
    (void)state;
    fleet = fleet_create(NODES);
    fleet_run(fleet, SETTLE_MS);
    assert_int_equal(fleet_keyspace(fleet, "shop", 1), STATUS_OK);
    assert_int_equal(fleet_keyspace(fleet, "restoring-1", 1), STATUS_OK);
    fleet_run(fleet, 1000);
    assert_int_equal(fleet_put(fleet, 1, OLD_KEY, 1), STATUS_OK);
    assert_int_equal(fleet_put(fleet, 1, NEW_KEY, 2), STATUS_OK);
    begin();
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fleet_destroy(fleet);
    return 0;
}

TEST_FIXTURE(setup, teardown);

// --- Cases

TEST(test_the_old_keyspace_is_sealed_before_the_rename) {
    assert_int_equal(run_until(NODE_SWAP_RENAME), STATUS_OK);
    assert_int_equal(fleet_put(fleet, 2, OLD_KEY, 3), STATUS_UNAVAILABLE);
    assert_int_equal(run_until(NODE_SWAP_DONE), STATUS_OK);
    assert_int_equal(holder(), NEW);
    assert_int_equal(swap.unsealed, 0);
    assert_int_equal(fleet_put(fleet, 2, NEW_KEY, 3), STATUS_OK);
}

TEST(test_the_new_keyspace_begins_at_its_history_start) {
    const struct hlc_ts filled = hlc_from_wall(fleet_true_time_us(fleet));
    assert_int_equal(run_until(NODE_SWAP_DONE), STATUS_OK);
    fleet_run(fleet, 1000);
    const struct shard_id shard =
        shard_map_find(catalog_shard_map(node_core_catalog(core())), NEW_KEY)->id;
    const struct hlc_ts history_start = apply_gc(node_core_apply(core()), shard);
    assert_true(hlc_before(filled, history_start));
    assert_int_equal(apply_fence(node_core_apply(core()), shard)->created.v, history_start.v);
}

TEST(test_a_silent_shard_is_reported) {
    fleet->nodes[1].side = 1;
    step();
    fleet->nodes[1].side = 0;
    fleet_run(fleet, SETTLE_MS);
    assert_int_equal(run_until(NODE_SWAP_DONE), STATUS_OK);
    assert_int_equal(swap.unsealed, 1);
    assert_true(swap.lacks_alert);
}

// Regression: without a topic, the swap went on, and the shard could still accept commits.
TEST(test_a_silent_shard_fails_a_swap_that_is_not_forced) {
    node_swap_require_empty_outbox(&swap);
    fleet->nodes[1].side = 1;
    step();
    fleet->nodes[1].side = 0;
    fleet_run(fleet, SETTLE_MS);
    assert_int_equal(run_until(NODE_SWAP_DONE), STATUS_UNAVAILABLE);
    assert_int_equal(holder(), OLD);
    fleet_run(fleet, SETTLE_MS);
    assert_int_equal(fleet_put(fleet, 2, OLD_KEY, 3), STATUS_OK);
}

static void retain(struct slice key, struct command_retain order) {
    struct codec_writer w = fleet_writer(fleet);
    command_retain_encode(&w, &order);
    assert_int_equal(fleet_call(fleet, 1, COMMAND_RETAIN, key), STATUS_OK);
}

static void pin_new_keyspace(void) {
    retain(NEW_KEY, (struct command_retain){COMMAND_RETAIN_PIN, HLC_ZERO, 1, .ttl_us = HOUR_US});
}

TEST(test_a_failed_history_start_unseals_the_old_keyspace) {
    pin_new_keyspace();
    assert_int_equal(run_until(NODE_SWAP_DONE), STATUS_FAILED_PRECONDITION);
    assert_false(swap.stays_sealed);
    assert_int_equal(holder(), OLD);
    assert_int_equal(fleet_put(fleet, 2, OLD_KEY, 3), STATUS_OK);
}

TEST(test_a_failed_undo_is_reported) {
    pin_new_keyspace();
    (void)run_until(NODE_SWAP_UNDO);
    fleet->nodes[1].side = 1;
    assert_int_equal(run_until(NODE_SWAP_DONE), STATUS_FAILED_PRECONDITION);
    assert_true(swap.stays_sealed);
}

static void emit(const char *topic) {
    const struct command_emit message = {.topic = topic_of(OLD, topic)};
    struct codec_writer w = fleet_writer(fleet);
    command_emit_encode(&w, &message);
    struct bytes *value = bytes_copy(buf_slice(&fleet->payload));
    const struct command_mutation mutation = {COMMAND_EMIT, OLD_KEY, .value = bytes_slice(value)};
    const struct txn_id txn = {{0xff}};
    w = fleet_writer(fleet);
    command_commit_encode(
        &w, &(struct command_commit){txn, .mutation_count = 1, .mutations = &mutation});
    bytes_unref(value);
    assert_int_equal(fleet_call(fleet, 1, COMMAND_COMMIT, OLD_KEY), STATUS_OK);
}

TEST(test_an_empty_outbox_lets_the_swap_pass) {
    add_topic(OLD, "jobs", REFUSALS);
    node_swap_require_empty_outbox(&swap);
    assert_int_equal(run_until(NODE_SWAP_DONE), STATUS_OK);
    assert_int_equal(holder(), NEW);
}

TEST(test_a_message_emitted_just_before_the_seal_fails_the_swap) {
    add_topic(OLD, "jobs", REFUSALS);
    node_swap_require_empty_outbox(&swap);
    assert_int_equal(run_until(NODE_SWAP_TOPICS), STATUS_OK);
    emit("jobs");
    assert_int_equal(run_until(NODE_SWAP_DONE), STATUS_FAILED_PRECONDITION);
    assert_int_equal(holder(), OLD);
    fleet_run(fleet, SETTLE_MS);
    assert_int_equal(fleet_put(fleet, 2, OLD_KEY, 3), STATUS_OK);
}

TEST(test_missing_topics_are_copied) {
    add_topic(OLD, "jobs", REFUSALS);
    add_topic(OLD, "mail", REFUSALS);
    add_topic(NEW, "mail", REFUSALS + 1);
    assert_int_equal(run_until(NODE_SWAP_DONE), STATUS_OK);
    assert_int_equal(refusals_of(NEW, "jobs"), REFUSALS);
    assert_int_equal(refusals_of(NEW, "mail"), REFUSALS + 1);
}

// Regression: the second swap found the topic, and left it with default settings.
TEST(test_a_second_swap_completes_a_copied_topic) {
    add_topic(OLD, "jobs", REFUSALS);
    step();
    assert_int_not_equal(refusals_of(NEW, "jobs"), REFUSALS);
    begin();
    assert_int_equal(run_until(NODE_SWAP_DONE), STATUS_OK);
    assert_int_equal(refusals_of(NEW, "jobs"), REFUSALS);
}

TEST(test_a_topic_created_after_the_seal_fails_the_rename) {
    assert_int_equal(run_until(NODE_SWAP_RENAME), STATUS_OK);
    add_topic(OLD, "jobs", REFUSALS);
    assert_int_equal(run_until(NODE_SWAP_DONE), STATUS_FAILED_PRECONDITION);
    assert_int_equal(holder(), OLD);
    assert_int_equal(fleet_put(fleet, 2, OLD_KEY, 3), STATUS_OK);
}

static struct hlc_ts now(void) {
    return hlc_from_wall(fleet_true_time_us(fleet));
}

static struct hlc_ts follow(struct slice key) {
    const struct hlc_ts at = now();
    retain(key, (struct command_retain){COMMAND_RETAIN_PIN, at, FOLLOWER, HOUR_US,
                                        SHARD_FOLLOW_PIN_OWNER, .effects = true});
    return at;
}

static struct command_backup new_backups(void) {
    fleet_run(fleet, 1000);
    const struct shard_map *map = catalog_shard_map(node_core_catalog(core()));
    return apply_backup_status(node_core_apply(core()), shard_map_find(map, NEW_KEY)->id);
}

// Regression: the alert of a stopped backup ended with the replaced keyspace.
TEST(test_the_lag_carries_over_until_the_new_keyspace_is_followed) {
    const struct hlc_ts saved = follow(OLD_KEY);
    assert_int_equal(run_until(NODE_SWAP_DONE), STATUS_OK);
    assert_false(swap.lacks_alert);
    pin_new_keyspace();
    assert_int_equal(new_backups().saved.v, saved.v);
    const struct hlc_ts followed = follow(NEW_KEY);
    assert_int_equal(new_backups().saved.v, followed.v);
}

// Regression: the first follower of the new keyspace ended the alerts of all earlier ones.
TEST(test_the_lag_of_each_follower_stays_until_it_is_released) {
    struct hlc_ts saved[2] = {follow(OLD_KEY)};
    fleet_run(fleet, 1000);
    saved[1] = now();
    for (uint64_t i = 0; i < 2; i++) {
        retain(OLD_KEY,
               (struct command_retain){COMMAND_RETAIN_BACKUP, saved[i], .id = FOLLOWER + 2 * i});
    }
    assert_int_equal(run_until(NODE_SWAP_DONE), STATUS_OK);
    const struct hlc_ts followed = follow(NEW_KEY);
    for (uint64_t i = 0; i < 2; i++) {
        assert_int_equal(new_backups().saved.v, saved[i].v);
        const uint64_t id = command_backup_inherited_id(OLD, FOLLOWER + 2 * i);
        retain(NEW_KEY, (struct command_retain){COMMAND_RETAIN_UNPIN, .id = id});
    }
    assert_int_equal(new_backups().saved.v, followed.v);
}

TEST(test_an_overdue_backup_stays_overdue) {
    retain(OLD_KEY, (struct command_retain){COMMAND_RETAIN_BACKUP, now(), COMMAND_BACKUP_SCHEDULE,
                                            .ttl_us = 1});
    assert_int_equal(run_until(NODE_SWAP_DONE), STATUS_OK);
    const struct command_backup backups = new_backups();
    assert_in_range(backups.due.v, 1, now().v);
    assert_int_equal(backups.saved.v, 0);
}

TEST(test_the_pin_of_a_follower_gives_way) {
    (void)follow(NEW_KEY);
    assert_int_equal(run_until(NODE_SWAP_DONE), STATUS_OK);
    assert_true(swap.followed);
}

static void rename_old_keyspace(void) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_alter_keyspace_encode(
        &w, &(struct catalog_alter_keyspace){OLD, CATALOG_ALTER_NAME, .name = "retired"});
    assert_int_equal(fleet_order(fleet, 2), STATUS_OK);
}

// Regression: the swap succeeded, but the old keyspace stayed writable and kept the grants.
TEST(test_a_concurrent_rename_fails_the_swap) {
    assert_int_equal(run_until(NODE_SWAP_START_HISTORY), STATUS_OK);
    rename_old_keyspace();
    assert_int_equal(run_until(NODE_SWAP_DONE), STATUS_FAILED_PRECONDITION);
    assert_int_equal(fleet_put(fleet, 2, OLD_KEY, 3), STATUS_OK);
}

// Regression: the undo gave the keyspace its former name back.
TEST(test_an_undo_keeps_a_concurrent_rename) {
    pin_new_keyspace();
    (void)run_until(NODE_SWAP_UNDO);
    struct buf undo;
    buf_init(&undo, COMMAND_PAYLOAD_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&undo);
    assert_int_equal(node_swap_request(&swap, catalog(), &w, &(struct fence_config){0}),
                     NODE_SWAP_PROPOSAL);
    rename_old_keyspace();
    propose(buf_slice(&undo));
    buf_deinit(&undo);
    assert_string_equal(catalog_keyspace_by_id(catalog(), OLD)->name, "retired");
    assert_false(swap.stays_sealed);
    assert_int_equal(fleet_put(fleet, 2, OLD_KEY, 3), STATUS_OK);
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
