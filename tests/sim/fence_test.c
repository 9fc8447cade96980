// SPDX-License-Identifier: Apache-2.0
// The rules of docs/internals/protocols/restore.md on simulated nodes: one case each, then seeded
// runs with concurrent clients, splits, crashes and partitions.
#include "txn/fence/fence.h"

#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/node/node_core.h"
#include "dataplane/base/prng.h"
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet_recovery.h"
#include "txn/watch/watch.h"

#include <stddef.h>
#include <string.h>

#define KEY(text) SLICE_LITERAL("\0\0\0\1" text)
#define LOW       KEY("a")
#define MIDDLE    KEY("m")
#define HIGH      KEY("\xf0")  // in the second shard
#define CLIENT    ((struct command_restore){0})
#define CALL_NS   UINT64_C(3000000000)
enum { NODES = 3, RESTORE = 7, SETTLE_MS = 6000, RESTORED = 1000000, SEEDS = 100 };

struct call {
    struct router_call router;  // first
    struct buf payload;
    bool active;
    enum status status;
    struct hlc_ts timestamp;
    uint64_t value;  // of all rows read; UINT64_MAX if they differ
};

static struct fleet *fleet;
static uint32_t gateway;
static void (*background)(void);    // runs before each step
static struct command_fence fence;  // of the first shard, after the latest job

static struct node_core *core(void) {
    fleet->nodes[gateway].touched = true;
    return fleet->nodes[gateway].core;
}

static void await(const bool *active) {
    while (*active) {
        if (background != NULL) { background(); }
        fleet_run(fleet, FLEET_STEP_MS);
    }
}

static void restart(uint32_t node, uint32_t settle_ms) {
    fleet_stop(fleet, node);
    fleet_start(fleet, node);
    fleet_run(fleet, settle_ms);
}

// --- Calls

static void on_answer(struct router_call *router, const struct router_result *result) {
    struct call *self = (struct call *)router;
    struct codec_reader r;
    self->active = false;
    self->status = result->status;
    self->timestamp = result->certificate.timestamp;
    codec_reader_init(&r, router->kind == COMMAND_READ ? result->payload : SLICE_EMPTY);
    for (uint32_t i = 0; codec_remaining(&r) > 0; i++) {
        struct command_row row;
        uint64_t value = 0;
        assert_int_equal(command_read_row_decode(&r, &row), STATUS_OK);
        if (row.found) { memcpy(&value, row.value.data, sizeof(value)); }
        self->value = i == 0 || value == self->value ? value : UINT64_MAX;
    }
    buf_deinit(&self->payload);
}

// Sends what fleet_writer holds.
static void start(struct call *call, enum command_kind kind, struct slice low, struct slice high) {
    *call =
        (struct call){{kind, low, high, .deadline_ns = fleet->now_ns + CALL_NS, .done = on_answer},
                      .active = true};
    buf_init(&call->payload, fleet->payload.size);
    assert_int_equal(buf_append(&call->payload, buf_slice(&fleet->payload)), STATUS_OK);
    call->router.payload = buf_slice(&call->payload);
    gateway_start(node_core_gateway(core()), &call->router);
}

static enum status finish(struct call *call) {
    await(&call->active);
    return call->status;
}

// Writes one key, or all three for an empty one.
static void start_put(struct call *call, struct command_restore writer, struct slice key,
                      uint64_t value) {
    const struct slice bytes = slice_make(&value, sizeof(value));
    const struct command_mutation puts[] = {{COMMAND_PUT, key.size > 0 ? key : LOW, .value = bytes},
                                            {COMMAND_PUT, MIDDLE, .value = bytes},
                                            {COMMAND_PUT, HIGH, .value = bytes}};
    struct command_commit commit = {
        .mutation_count = key.size > 0 ? 1 : 3, .mutations = puts, .restore = writer};
    struct codec_writer w = fleet_writer(fleet);
    codec_store_u64(commit.txn.v, ++fleet->txn_count);
    command_commit_encode(&w, &commit);
    start(call, COMMAND_COMMIT, puts[0].key, puts[commit.mutation_count - 1].key);
}

static struct call put(struct command_restore writer, struct slice key, uint64_t value) {
    struct call call;
    start_put(&call, writer, key, value);
    (void)finish(&call);
    return call;
}

static void start_read(struct call *call, struct command_snapshot snapshot) {
    const struct slice keys[] = {LOW, MIDDLE, HIGH};
    struct codec_writer w = fleet_writer(fleet);
    command_read_encode(&w, &(struct command_read){snapshot, 3, keys});
    start(call, COMMAND_READ, LOW, HIGH);
}

static struct call read_all(struct command_snapshot snapshot) {
    struct call call;
    start_read(&call, snapshot);
    (void)finish(&call);
    return call;
}

static struct call read_at(struct hlc_ts at) {
    return read_all((struct command_snapshot){COMMAND_AT, .at = at});
}

// This and the next two go to the first shard.
static void start_order(struct call *call, struct command_fence_order order) {
    struct codec_writer w = fleet_writer(fleet);
    command_fence_order_encode(&w, &order);
    start(call, COMMAND_RETAIN, LOW, LOW);
}

static struct call send_order(struct command_fence_order order) {
    struct call call;
    start_order(&call, order);
    (void)finish(&call);
    return call;
}

static enum status retain(enum command_retain_action action, struct hlc_ts at) {
    struct call call;
    struct codec_writer w = fleet_writer(fleet);
    command_retain_encode(
        &w, &(struct command_retain){action, at, 1, .ttl_us = COMMAND_PIN_TTL_US_MAX});
    start(&call, COMMAND_RETAIN, LOW, LOW);
    return finish(&call);
}

static void wake(void *ctx) {
    *(bool *)ctx = false;
}

static enum status run_job(enum fence_goal goal, struct command_restore restore,
                           enum command_fence_decision decision) {
    bool asleep = true;
    const struct fleet_node *node = &fleet->nodes[gateway];
    const uint32_t boot = node->boot;
    struct fence_job *job =
        fence_create(&(struct fence_config){node_core_router(core()),
                                            catalog_shard_map(node_core_catalog(core())),
                                            1,
                                            goal,
                                            {.restore = restore, .decision = decision},
                                            .random = (uint32_t)++fleet->txn_count,
                                            fleet->now_ns + 2 * CALL_NS,
                                            wake,
                                            &asleep});
    const struct fence_result *result = fence_step(job);
    while (result == NULL) {
        (void)core();
        await(&asleep);
        asleep = true;
        if (node->boot != boot) { break; }
        result = fence_step(job);
    }
    const enum status st = result != NULL ? result->err.status : STATUS_CANCELLED;
    if (st == STATUS_OK) { fence = result->first; }
    fence_destroy(job);
    return st;
}

static enum status try_raise(uint32_t restore) {
    return run_job(FENCE_RAISE, (struct command_restore){.id = restore}, COMMAND_FENCE_UNDECIDED);
}

static struct command_restore new_run(void) {
    assert_int_equal(try_raise(RESTORE), STATUS_OK);
    return fence.restore;
}

static void lift(struct command_restore run) {
    assert_int_equal(run_job(FENCE_LIFT, run, COMMAND_FENCE_FINISH), STATUS_OK);
}

static struct {
    struct node_split_call call;
    bool active;
    uint32_t count;
} splits;

static void on_split(struct node_split_call *call, enum status st,
                     const struct command_split *answer, struct slice text) {
    (void)call;
    (void)text;
    splits.active = false;
    splits.count += st == STATUS_OK && answer->paused_us > 0;
}

static void start_split(struct slice key) {
    splits.call =
        (struct node_split_call){key, .deadline_ns = fleet->now_ns + CALL_NS, .done = on_split};
    splits.active = true;
    node_core_split(core(), &splits.call);
}

static void split(struct slice key) {
    const uint32_t before = splits.count;
    start_split(key);
    await(&splits.active);
    assert_int_equal(splits.count, before + 1);
}

static int setup(void **state) {
    (void)state;
    gateway = 1;
    background = NULL;
    fleet = fleet_create(NODES);
    fleet->trim_lag_max = 4;
    for (uint32_t node = 1; node <= NODES; node++) {
        restart(node, node == NODES ? SETTLE_MS : 0);
    }
    assert_int_equal(fleet_keyspace(fleet, "t", 2), STATUS_OK);
    fleet_run(fleet, 1000);
    assert_int_equal(put(CLIENT, SLICE_EMPTY, 1).status, STATUS_OK);
    fleet_run(fleet, 1000);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fleet_destroy(fleet);
    return 0;
}

TEST_FIXTURE(setup, teardown);

// --- The fence

TEST(test_clients_wait_and_repeats_pass) {
    static struct call calls[3];
    const uint64_t before = fleet->txn_count;
    const struct hlc_ts first = put(CLIENT, LOW, 1).timestamp;
    const struct command_restore run = new_run();
    fleet->txn_count = before;
    assert_int_equal(put(CLIENT, LOW, 1).timestamp.v, first.v);
    assert_int_equal(put(CLIENT, SLICE_EMPTY, 2).status, STATUS_UNAVAILABLE);
    fleet->txn_count--;  // the refusal has not ended the id
    start_put(&calls[0], CLIENT, SLICE_EMPTY, 2);
    start_put(&calls[1], CLIENT, KEY("b"), 2);
    start_read(&calls[2], (struct command_snapshot){0});
    fleet_run(fleet, 1500);
    lift(run);
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(finish(&calls[i]), STATUS_OK);
        assert_false(hlc_before(calls[i].timestamp, fence.reopened));
    }
}

TEST(test_a_write_in_flight_is_refused) {
    static struct call calls[3];
    start_order(&calls[0], (struct command_fence_order){.restore = {RESTORE, 1}});
    start_put(&calls[1], CLIENT, KEY("b"), 2);
    start_put(&calls[2], CLIENT, SLICE_EMPTY, 2);
    assert_int_equal(finish(&calls[0]), STATUS_OK);
    assert_int_equal(finish(&calls[1]), STATUS_UNAVAILABLE);
    assert_int_equal(finish(&calls[2]), STATUS_UNAVAILABLE);
}

TEST(test_prepared_transactions_resolve_first) {
    const struct slice anchor = HIGH;
    const uint64_t value = 2;
    const struct hlc_ts now = put(CLIENT, KEY("b"), 0).timestamp;
    const struct command_mutation write = {COMMAND_PUT, HIGH,
                                           .value = slice_make(&value, sizeof(value))};
    struct codec_writer w = fleet_writer(fleet);
    command_commit_encode(
        &w, &(struct command_commit){{{0xff}}, .mutation_count = 1, .mutations = &write});
    struct bytes *part = bytes_copy(buf_slice(&fleet->payload));
    w = fleet_writer(fleet);
    command_prepare_encode(&w, &(struct command_prepare){{{0xff}},
                                                         {now.v, 1},
                                                         now,
                                                         .participant_count = 1,
                                                         .participants = &anchor,
                                                         .part = bytes_slice(part)});
    bytes_unref(part);
    struct call prepare;  // has no coordinator, so it stays until it is recovered
    start(&prepare, COMMAND_PREPARE, HIGH, HIGH);
    assert_int_equal(finish(&prepare), STATUS_OK);
    (void)new_run();
    const struct shard_id shard =
        shard_map_find(catalog_shard_map(node_core_catalog(core())), HIGH)->id;
    assert_int_equal(lock_table_count(apply_locks(node_core_apply(core()), shard)), 0);
    assert_int_equal(
        fleet_get_at(fleet, 1, HIGH, (struct command_snapshot){COMMAND_AT, .at = fence.frozen}), 2);
}

TEST(test_both_halves_of_a_split_remember) {
    const struct command_restore run = new_run();
    split(MIDDLE);
    assert_int_equal(put(CLIENT, MIDDLE, 2).status, STATUS_UNAVAILABLE);
    lift(run);
    split(HIGH);
    (void)new_run();
    assert_int_equal(put(CLIENT, SLICE_EMPTY, 2).status, STATUS_OK);
}

TEST(test_a_snapshot_carries_the_fence) {
    fleet_stop(fleet, 3);
    fleet_run(fleet, SETTLE_MS);
    const struct command_restore run = new_run();
    for (uint64_t i = 0; i < 50; i++) {
        assert_int_equal(put(run, LOW, i).status, STATUS_OK);
    }
    fleet_run(fleet, SETTLE_MS);
    fleet_start(fleet, 3);
    fleet_run(fleet, SETTLE_MS);
    gateway = 3;
    restart(3, SETTLE_MS);
    const struct shard_id shard =
        shard_map_find(catalog_shard_map(node_core_catalog(core())), LOW)->id;
    assert_int_equal(apply_fence(node_core_apply(core()), shard)->frozen.v, fence.frozen.v);
}

TEST(test_a_fence_holds_gc_and_never_expires) {
    const struct hlc_ts written = put(new_run(), LOW, 2).timestamp;
    for (uint32_t node = 1; node <= NODES; node++) {
        fleet_stop(fleet, node);
    }
    fleet_run(fleet, FLEET_STEP_MS);
    fleet->now_ns += 2 * COMMAND_PIN_TTL_US_MAX * 1000;
    for (uint32_t node = 1; node <= NODES; node++) {
        fleet_start(fleet, node);
    }
    fleet_run(fleet, 2 * SETTLE_MS);
    assert_int_equal(retain(COMMAND_RETAIN_FRONTIER, written), STATUS_OK);
    fleet_run(fleet, 1000);
    assert_int_equal(read_at(fence.frozen).value, 1);
    assert_int_equal(put(CLIENT, LOW, 3).status, STATUS_UNAVAILABLE);
}

TEST(test_a_new_run_shuts_out_the_old) {
    const struct command_restore old = new_run();
    const struct hlc_ts frozen = fence.frozen;
    const struct command_restore run = new_run();
    assert_int_equal(fence.frozen.v, frozen.v);
    assert_int_equal(put(old, SLICE_EMPTY, 2).status, STATUS_FAILED_PRECONDITION);
    assert_int_equal(run_job(FENCE_LIFT, old, COMMAND_FENCE_ABORT), STATUS_FAILED_PRECONDITION);
    assert_int_equal(send_order((struct command_fence_order){COMMAND_FENCE_DECIDE, old, frozen,
                                                             .decision = COMMAND_FENCE_ABORT})
                         .status,
                     STATUS_FAILED_PRECONDITION);
    assert_int_equal(send_order((struct command_fence_order){.restore = {RESTORE + 1, 1}}).status,
                     STATUS_FAILED_PRECONDITION);
    assert_int_equal(put(run, SLICE_EMPTY, 2).status, STATUS_OK);
}

TEST(test_the_first_decision_stands) {
    assert_int_equal(run_job(FENCE_DECIDE, new_run(), COMMAND_FENCE_ABORT), STATUS_OK);
    lift(new_run());
    assert_int_equal(fence.decision, COMMAND_FENCE_ABORT);
}

TEST(test_a_finished_restore_has_no_effect) {
    const struct command_restore filling = {.id = RESTORE};
    assert_int_equal(put(filling, LOW, 2).status, STATUS_OK);
    const struct command_restore run = new_run();
    assert_int_equal(put(filling, LOW, 2).status, STATUS_FAILED_PRECONDITION);
    lift(run);
    assert_int_equal(put(filling, LOW, 2).status, STATUS_FAILED_PRECONDITION);
    assert_int_equal(put(run, HIGH, 2).status, STATUS_FAILED_PRECONDITION);
    assert_int_equal(send_order((struct command_fence_order){.restore = run}).status, STATUS_OK);
    assert_int_equal(put(CLIENT, LOW, 3).status, STATUS_OK);
    assert_int_equal(try_raise(RESTORE + 1), STATUS_OK);
    lift(fence.restore);
    assert_int_equal(send_order((struct command_fence_order){.restore = run}).status,
                     STATUS_FAILED_PRECONDITION);
}

TEST(test_no_snapshot_lies_within_a_restore) {
    const struct command_restore run = new_run();
    const struct hlc_ts half = put(run, LOW, 2).timestamp;
    assert_int_equal(read_at(half).status, STATUS_UNAVAILABLE);
    assert_int_equal(read_all((struct command_snapshot){.ignores_fence = true}).value, UINT64_MAX);
    assert_int_equal(retain(COMMAND_RETAIN_PIN, HLC_ZERO), STATUS_UNAVAILABLE);
    assert_int_equal(put(run, SLICE_EMPTY, 2).status, STATUS_OK);
    lift(run);
    assert_int_equal(read_at(fence.frozen).value, 1);
    assert_int_equal(read_at(fence.reopened).value, 2);
    assert_int_equal(read_all((struct command_snapshot){COMMAND_SESSION, .at_least = half}).value,
                     2);
    assert_int_equal(retain(COMMAND_RETAIN_PIN, half), STATUS_SNAPSHOT_TOO_OLD);
    for (uint32_t i = 1; i <= COMMAND_GAPS_MAX + 1; i++) {
        assert_int_equal(try_raise(RESTORE + i), STATUS_OK);
        lift(fence.restore);
        assert_int_equal(read_at(half).status, STATUS_SNAPSHOT_TOO_OLD);
    }
}

TEST(test_a_shard_reopens_above_the_restore) {
    const struct command_restore run = new_run();
    const struct hlc_ts ahead = hlc_add_us(put(run, HIGH, 2).timestamp, 200000);
    assert_int_equal(send_order((struct command_fence_order){COMMAND_FENCE_LIFT, run, ahead,
                                                             .decision = COMMAND_FENCE_FINISH})
                         .status,
                     STATUS_OK);
    assert_true(hlc_before(ahead, put(CLIENT, LOW, 3).timestamp));
}

// --- Unsafe recovery

// From now on, node 1 misses the entries of the key's shard, and only those.
static void fall_behind(struct slice key) {
    const uint64_t behind = shard_map_find(catalog_shard_map(node_core_catalog(core())), key)->id.v;
    for (uint64_t shard = CATALOG_FIRST_DATA_SHARD; shard < CATALOG_FIRST_DATA_SHARD + 2; shard++) {
        const struct node_id leader = {shard == behind ? 3 : 2};
        for (uint32_t node = 1; node <= NODES; node++) {
            struct replica *replica = fleet_replica(fleet, node, shard);
            if (node == leader.v || !replica_is_leader(replica)) { continue; }
            assert_int_equal(replica_transfer(replica, leader), STATUS_OK);
        }
    }
    fleet_run(fleet, 1000);
    fleet->nodes[1].deaf_to = 3;
    gateway = 2;
}

static void rebuild(void) {
    const struct catalog_gone gone = {.count = 2, .nodes = {{2}, {3}}};
    struct fleet_plan plan = {0};
    fleet_run(fleet, 100);
    fleet_stop(fleet, 2);
    fleet_stop(fleet, 3);
    fleet_run(fleet, SETTLE_MS);
    gateway = 1;
    assert_int_equal(fleet_plan(fleet, 1, SHARD_CATALOG, &gone, &plan), STATUS_OK);
    assert_int_not_equal(node_plan_restored(&plan.plan, 1).v, 0);
    assert_int_equal(fleet_confirm(fleet, &plan), STATUS_OK);
    fleet_plan_deinit(&plan);
    fleet_run(fleet, SETTLE_MS);
}

// Writes the restore's rows, of which the survivor gets some.
static void expect_torn(struct command_restore run, enum fence_goal last_step) {
    assert_int_equal(put(run, LOW, 2).status, STATUS_OK);
    assert_int_equal(put(run, MIDDLE, 2).status, STATUS_OK);
    assert_int_equal(put(run, HIGH, 2).status, STATUS_OK);
    assert_int_equal(run_job(last_step, run, COMMAND_FENCE_FINISH), STATUS_OK);
    rebuild();
    assert_int_equal(read_all((struct command_snapshot){.ignores_fence = true}).value, UINT64_MAX);
    assert_int_equal(try_raise(RESTORE), STATUS_FAILED_PRECONDITION);
    assert_int_equal(run_job(FENCE_LIFT, run, COMMAND_FENCE_ABORT), STATUS_FAILED_PRECONDITION);
    assert_int_equal(read_all((struct command_snapshot){0}).status, STATUS_UNAVAILABLE);
}

// Regression: after an unsafe recovery, a resume or abort could reopen a partial restore.
TEST_WITH(test_a_survivor_lacks_the_writes, NULL, NULL) {
    for (uint32_t i = 0; i < 3; i++) {
        (void)setup(state);
        const struct command_restore run = new_run();
        fall_behind(i == 2 ? LOW : HIGH);
        expect_torn(run, i == 0 ? FENCE_DECIDE : FENCE_LIFT);
        (void)teardown(state);
    }
}

TEST_WITH(test_a_survivor_lacks_the_fence, NULL, NULL) {
    for (uint32_t i = 0; i < 2; i++) {
        (void)setup(state);
        fall_behind(i == 0 ? LOW : HIGH);
        expect_torn(new_run(), FENCE_LOOK);
        (void)teardown(state);
    }
}

TEST(test_a_recovered_staging_keyspace_only_aborts) {
    assert_int_equal(fleet_keyspace(fleet, "staging", 1), STATUS_OK);
    fleet_run(fleet, 1000);
    assert_int_equal(try_raise(2), STATUS_OK);
    rebuild();
    assert_int_equal(try_raise(2), STATUS_OK);
    assert_int_equal(run_job(FENCE_DECIDE, fence.restore, COMMAND_FENCE_FINISH),
                     STATUS_FAILED_PRECONDITION);
    assert_int_equal(run_job(FENCE_DECIDE, fence.restore, COMMAND_FENCE_ABORT), STATUS_OK);
    lift(fence.restore);
    assert_int_equal(read_all((struct command_snapshot){0}).value, 1);
    lift(new_run());
}

// --- History start and seal

TEST(test_the_history_start_ends_older_reads) {
    const struct hlc_ts last = put(CLIENT, SLICE_EMPTY, 2).timestamp;
    assert_int_equal(retain(COMMAND_RETAIN_PIN, last), STATUS_OK);
    assert_int_equal(run_job(FENCE_START_HISTORY, CLIENT, 0), STATUS_FAILED_PRECONDITION);
    assert_int_equal(read_at(last).value, 2);
    assert_int_equal(retain(COMMAND_RETAIN_UNPIN, HLC_ZERO), STATUS_OK);
    assert_int_equal(run_job(FENCE_START_HISTORY, CLIENT, 0), STATUS_OK);
    fleet_run(fleet, 1000);
    assert_int_equal(read_at(last).status, STATUS_SNAPSHOT_TOO_OLD);
    assert_int_equal(read_all((struct command_snapshot){COMMAND_SESSION, .at_least = last}).value,
                     2);
}

static enum status alter(struct catalog_alter_keyspace command) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_alter_keyspace_encode(&w, &command);
    return fleet_order(fleet, 1);
}

TEST(test_a_cancelled_swap_cannot_apply) {
    const uint64_t version = catalog_keyspace_by_id(node_core_catalog(core()), 1)->version;
    assert_int_equal(fleet_keyspace(fleet, "new", 1), STATUS_OK);
    assert_int_equal(
        send_order((struct command_fence_order){COMMAND_FENCE_SEAL, .version = version}).status,
        STATUS_OK);
    assert_int_equal(
        send_order((struct command_fence_order){COMMAND_FENCE_UNSEAL, .version = version}).status,
        STATUS_OK);
    assert_int_equal(put(CLIENT, LOW, 2).status, STATUS_UNAVAILABLE);
    assert_int_equal(alter((struct catalog_alter_keyspace){1, CATALOG_ALTER_NAME, .name = "t"}),
                     STATUS_OK);
    assert_int_equal(put(CLIENT, LOW, 2).status, STATUS_OK);
    assert_int_equal(
        alter((struct catalog_alter_keyspace){2, CATALOG_ALTER_NAME, .name = "t", .replaced = 1,
                                              .replaced_version = version}),
        STATUS_FAILED_PRECONDITION);
}

static void retire(enum catalog_retire_step step) {
    const uint64_t version = catalog_keyspace_by_id(node_core_catalog(core()), 1)->version;
    struct codec_writer w = fleet_writer(fleet);
    catalog_retire_encode(&w, &(struct catalog_retire){step, 1, {.version = version}, "t"});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

TEST(test_a_deleted_keyspace_is_sealed) {
    retire(CATALOG_RETIRE_DELETE);
    fleet_run(fleet, 500);
    assert_int_equal(put(CLIENT, SLICE_EMPTY, 2).status, STATUS_UNAVAILABLE);
    assert_int_equal(read_all((struct command_snapshot){0}).status, STATUS_UNAVAILABLE);
    retire(CATALOG_RETIRE_RESTORE);
    assert_int_equal(put(CLIENT, SLICE_EMPTY, 2).status, STATUS_OK);
}

// --- Watches

enum { CHECKPOINTS_MAX = 16384, WATCH_INTERVAL_NS = 1000000000 };

// A client with atomic restores. It resumes at the current gateway when its node restarts.
static struct {
    struct watch *watch;
    uint32_t node;
    uint32_t boot;
    struct hlc_ts checkpoint;
    struct hlc_ts checkpoints[CHECKPOINTS_MAX];
    uint32_t checkpoint_count;
} watcher;

static void resume_watcher(void) {
    static bool unused;
    watcher.node = gateway;
    watcher.boot = fleet->nodes[gateway].boot;
    watcher.watch = watch_open(node_core_watches(core()),
                               &(struct watch_config){LOW, KEY("\xff"), watcher.checkpoint,
                                                      .interval_ns = WATCH_INTERVAL_NS,
                                                      .wake = wake, .ctx = &unused});
}

static void start_watcher(struct hlc_ts after) {
    watcher.checkpoint = after;
    watcher.checkpoint_count = 0;
    resume_watcher();
}

static void run_watcher(void) {
    struct command_change change;
    if (fleet->nodes[watcher.node].boot != watcher.boot) { resume_watcher(); }
    fleet->nodes[watcher.node].touched = true;
    do {
        if (hlc_before(watcher.checkpoint, watch_snapshot(watcher.watch))) {
            assert_true(watcher.checkpoint_count < CHECKPOINTS_MAX);
            watcher.checkpoint = watch_snapshot(watcher.watch);
            watcher.checkpoints[watcher.checkpoint_count++] = watcher.checkpoint;
        }
    } while (watch_next(watcher.watch, &change));
}

static void watch_until(struct hlc_ts goal) {
    for (uint32_t ms = 0; run_watcher(), hlc_before(watcher.checkpoint, goal);
         ms += FLEET_STEP_MS) {
        assert_in_range(ms, 0, 10 * SETTLE_MS);
        fleet_run(fleet, FLEET_STEP_MS);
    }
}

static void check_checkpoints(void) {
    watch_until(fence.reopened);
    for (uint32_t i = 0; i < watcher.checkpoint_count; i++) {
        assert_int_equal(command_fence_gap_end(&fence, watcher.checkpoints[i]).v, 0);
    }
    watch_close(watcher.watch);
}

// Regression: a mirror showed a mix of old and restored rows.
TEST(test_no_checkpoint_lies_within_a_restore) {
    start_watcher((struct hlc_ts){1});
    background = run_watcher;
    const struct command_restore run = new_run();
    assert_int_equal(put(run, LOW, RESTORED).status, STATUS_OK);
    watch_until(fence.frozen);
    split(MIDDLE);
    restart(gateway, SETTLE_MS);
    assert_int_equal(put(run, HIGH, RESTORED).status, STATUS_OK);
    lift(run);
    check_checkpoints();
    start_watcher((struct hlc_ts){1});
    check_checkpoints();
}

// Regression: a scan at the start of the watch failed.
TEST(test_a_watch_from_now_starts_before_a_running_restore) {
    assert_int_equal(put(new_run(), LOW, RESTORED).status, STATUS_OK);
    start_watcher(HLC_ZERO);
    fleet_run(fleet, 2000);
    assert_int_equal(watch_origin(watcher.watch).v, fence.frozen.v);
    struct command_change change;
    assert_true(watch_next(watcher.watch, &change) && slice_equal(change.key, LOW));
}

// --- Seeded runs. Clients write one value to all keys; the restore writes them one by one.

enum { COMMITS_MAX = 4096, RESTORES = 5, RUNS_MAX = 100 };

static struct {
    struct prng prng;
    struct call writer;
    struct call reader;
    struct hlc_ts commits[COMMITS_MAX];
    uint32_t commit_count;
    uint8_t split_key[SHARD_KEYSPACE_PREFIX_SIZE + 1];
} load;

static void run_clients(void) {
    if (!load.writer.active && load.commit_count < COMMITS_MAX) {
        if (load.writer.status == STATUS_OK) {
            load.commits[load.commit_count++] = load.writer.timestamp;
        }
        start_put(&load.writer, CLIENT, SLICE_EMPTY, fleet->txn_count);
    }
    if (load.reader.active) { return; }
    assert_int_not_equal(load.reader.value, UINT64_MAX);
    const struct hlc_ts past =
        hlc_from_wall(fleet_true_time_us(fleet) - prng_below(&load.prng, 500000));
    const struct command_snapshot snapshots[] = {{.consistency = COMMAND_STRONG},
                                                 {.consistency = COMMAND_ANY},
                                                 {COMMAND_SESSION, .at_least = past},
                                                 {COMMAND_AT, .at = past}};
    start_read(&load.reader, snapshots[prng_below(&load.prng, 4)]);
}

static void run_clients_and_faults(void) {
    const uint32_t restorer = gateway;
    gateway = 1 + (uint32_t)prng_below(&load.prng, NODES);
    run_watcher();
    run_clients();
    if (!splits.active && prng_chance(&load.prng, 1, 100)) {
        shard_keyspace_prefix(1, load.split_key);
        load.split_key[SHARD_KEYSPACE_PREFIX_SIZE] = (uint8_t)(16 * prng_below(&load.prng, 16) + 8);
        start_split(slice_make(load.split_key, sizeof(load.split_key)));
    }
    if (prng_chance(&load.prng, 1, 600)) { restart(gateway, 0); }
    struct fleet_node *node = &fleet->nodes[gateway];
    if (prng_chance(&load.prng, 1, node->side == 0 ? 1000 : 100)) { node->side = !node->side; }
    gateway = restorer;
}

// Returns false when the run has failed, and another has to resume.
static bool run_restore(uint32_t id) {
    const struct slice keys[] = {HIGH, LOW, MIDDLE};
    gateway = 1 + (uint32_t)prng_below(&load.prng, NODES);
    if (try_raise(id) != STATUS_OK) { return false; }
    for (size_t i = 0; i < 3 && fence.decision == COMMAND_FENCE_UNDECIDED; i++) {
        if (put(fence.restore, keys[i], RESTORED + id).status != STATUS_OK) { return false; }
    }
    return run_job(FENCE_LIFT, fence.restore, COMMAND_FENCE_FINISH) == STATUS_OK;
}

static void check_history(void) {
    assert_int_equal(fence.gap_count, RESTORES);
    for (uint32_t i = 0; i < RESTORES; i++) {
        assert_in_range(read_at(fence.gaps[i].after).value, 1, RESTORED + i);
        assert_int_equal(read_at(fence.gaps[i].before).value, RESTORED + i + 1);
    }
    for (uint32_t i = 0; i < load.commit_count; i++) {
        assert_in_range(read_at(load.commits[i]).value, 1, RESTORED - 1);
    }
    assert_int_equal(put(CLIENT, SLICE_EMPTY, 1).status, STATUS_OK);
}

TEST_WITH(test_restores_are_atomic_under_faults, NULL, NULL) {
    uint32_t resumes = 0;
    uint32_t commits = 0;
    splits.count = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        (void)setup(state);
        memset(&load, 0, sizeof(load));
        load.writer.status = STATUS_CANCELLED;
        prng_init(&load.prng, seed);
        start_watcher((struct hlc_ts){1});
        background = run_clients_and_faults;
        for (uint32_t id = 1, runs = 0; id <= RESTORES; runs++) {
            assert_in_range(runs, 0, RUNS_MAX);
            const bool finished = run_restore(id);
            id += finished;
            resumes += !finished;
            for (uint64_t steps = prng_below(&load.prng, 60); steps > 0; steps--) {
                background();
                fleet_run(fleet, FLEET_STEP_MS);
            }
        }
        background = NULL;
        for (uint32_t node = 1; node <= NODES; node++) {
            fleet->nodes[node].side = 0;
        }
        fleet_run(fleet, SETTLE_MS);
        check_checkpoints();
        check_history();
        commits += load.commit_count;
        (void)teardown(state);
    }
    print_message("%u resumes, %u splits, %u commits\n", resumes, splits.count, commits);
    assert_true(resumes > 0 && splits.count > 0 && commits > 0);
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
