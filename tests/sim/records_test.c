// SPDX-License-Identifier: Apache-2.0
// The rules of docs/internals/protocols/strict-keyspaces.md on simulated nodes.
#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/catalog/catalog_slot.h"
#include "controlplane/node/shards/node_stamps.h"
#include "dataplane/base/prng.h"
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"

#include <stddef.h>
#include <stdlib.h>

#define KEY(text) SLICE_LITERAL("\x13\0\0\1" text)
#define LOW       KEY("a")
#define HIGH      KEY("\xf0")  // in the last shard
enum { KEYSPACE = 0x13000001, SECOND = 1000, NODES = 3, LOW_NODE = 4, HIGH_NODE = 5 };
enum { KEYS = 4, ROUNDS = 30, BURST = 16, TRIES_MAX = 20, SEEDS = 4 };

struct call {
    struct router_call router;  // first
    struct command_mutation writes[2];
    uint32_t count;
    struct buf payload;
    bool active;
    enum status status;
    struct hlc_ts timestamp;
};

static struct fleet *fleet;

static struct node_core *core(uint32_t node) {
    fleet->nodes[node].touched = true;
    return fleet->nodes[node].core;
}

static struct hlc_ts from_now(uint64_t ms) {
    return hlc_from_wall(fleet_true_time_us(fleet) + ms * 1000);
}

static const struct shard_descriptor *shard_of(struct slice key) {
    return shard_map_find(catalog_shard_map(fleet_catalog(fleet, 1)), key);
}

static void create(uint32_t shards, uint8_t replicas) {
    fleet = fleet_create(NODES);
    struct codec_writer w = fleet_writer(fleet);
    catalog_create_keyspace_encode(&w, &(struct catalog_create_keyspace){.name = "records",
                                                                         .shard_count = shards,
                                                                         .replicas = replicas,
                                                                         .mode = SHARD_RECORD_TAG});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, SECOND);
    assert_non_null(shard_of(LOW));
}

static int destroy(void **state) {
    (void)state;
    if (fleet != NULL) { fleet_destroy(fleet); }
    fleet = NULL;
    return 0;
}

TEST_FIXTURE(NULL, destroy);

// --- Calls

static void on_answer(struct router_call *router, const struct router_result *result) {
    struct call *self = (struct call *)router;
    self->active = false;
    self->status = result->status;
    self->timestamp = result->certificate.timestamp;
}

static void encode(struct call *self) {
    struct command_commit commit = {.mutation_count = self->count, .mutations = self->writes};
    codec_store_u64(commit.txn.v, ++fleet->txn_count);
    buf_init(&self->payload, SHARD_COMMIT_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&self->payload);
    command_commit_encode(&w, &commit);
}

static struct router_call *prepare(struct call *self) {
    self->active = true;
    self->router = (struct router_call){COMMAND_COMMIT,
                                        self->writes[0].key,
                                        self->writes[self->count - 1].key,
                                        buf_slice(&self->payload),
                                        .deadline_ns = fleet->now_ns + UINT64_C(3000000000),
                                        .done = on_answer};
    return &self->router;
}

static enum status await(const struct call *self) {
    while (self->active) {
        fleet_run(fleet, FLEET_STEP_MS);
    }
    return self->status;
}

// Resends the commit until it succeeds.
static void finish(struct call *self, uint32_t node) {
    for (uint32_t tries = 0; await(self) != STATUS_OK; tries++) {
        assert_true(tries < TRIES_MAX);
        fleet_run(fleet, 100 * tries);
        gateway_start(node_core_gateway(core(node)), prepare(self));
    }
    buf_deinit(&self->payload);
}

static struct call put_of(struct slice key) {
    struct call call = {.writes = {{COMMAND_PUT, .key = key}}, .count = 1};
    encode(&call);
    return call;
}

static struct hlc_ts put(uint32_t node, struct slice key) {
    struct call call = put_of(key);
    gateway_start(node_core_gateway(core(node)), prepare(&call));
    finish(&call, node);
    return call.timestamp;
}

static struct command_row read_at(uint32_t node, struct slice key, struct hlc_ts at) {
    struct codec_writer w = fleet_writer(fleet);
    command_read_encode(&w, &(struct command_read){{COMMAND_AT, .at = at}, 1, &key});
    assert_int_equal(fleet_call(fleet, node, COMMAND_READ, key), STATUS_OK);
    struct codec_reader r;
    struct command_row row = {0};
    codec_reader_init(&r, buf_slice(&fleet->answer));
    assert_int_equal(command_read_row_decode(&r, &row), STATUS_OK);
    return row;
}

// --- Concurrent writers

static uint32_t index_of(struct slice key) {
    return key.data[SHARD_KEYSPACE_PREFIX_SIZE] / (256U / KEYS);
}

static void start_random(struct call *call, struct prng *prng) {
    const struct slice keys[KEYS] = {KEY("\x10"), KEY("\x50"), KEY("\x90"), KEY("\xd0")};
    *call = (struct call){.count = prng_below(prng, 4) == 0 ? 2 : 1};
    const uint64_t first = prng_below(prng, KEYS + 1 - call->count);
    for (uint32_t i = 0; i < call->count; i++) {
        struct command_mutation *write = &call->writes[i];
        *write = (struct command_mutation){COMMAND_PUT, keys[first + i],
                                           .meta.lease = (int64_t)prng_below(prng, 3) - 1};
        const uint64_t kind = prng_below(prng, 10);
        if (kind == 0) { write->meta = (struct command_meta){7, 70, .lease = 700}; }
        if (kind == 1) { write->kind = COMMAND_DELETE; }
        if (kind == 2 && first + i == KEYS - 1) {
            *write = (struct command_mutation){COMMAND_DELETE_RANGE, write->key, .value = HIGH};
        }
    }
    encode(call);
    gateway_start(node_core_gateway(core(1 + (uint32_t)prng_below(prng, NODES))), prepare(call));
}

static int by_timestamp(const void *left, const void *right) {
    const struct call *a = left;
    const struct call *b = right;
    return hlc_before(b->timestamp, a->timestamp) - hlc_before(a->timestamp, b->timestamp);
}

static void check_write(const struct command_mutation *write, struct hlc_ts at,
                        struct command_meta *expected) {
    if (write->kind != COMMAND_PUT) {
        *expected = (struct command_meta){0};
    } else if (write->meta.version != 0) {
        *expected = write->meta;
    } else {
        if (expected->version++ == 0) { expected->create_revision = command_revision_of(at); }
        expected->lease = write->meta.lease;
    }
    const struct command_meta stored = command_meta_of(read_at(1, write->key, at).meta);
    assert_int_equal(stored.create_revision, expected->create_revision);
    assert_int_equal(stored.version, expected->version);
    assert_int_equal(stored.lease, expected->lease);
}

static void check_history(struct call *calls, uint32_t count) {
    struct command_meta expected[KEYS] = {0};
    qsort(calls, count, sizeof(*calls), by_timestamp);
    for (uint32_t i = 0; i < count; i++) {
        const struct hlc_ts at = calls[i].timestamp;
        assert_int_equal(command_revision_ts(command_revision_of(at)).v, at.v);
        assert_true(i == 0 || hlc_before(calls[i - 1].timestamp, at));
        for (uint32_t k = 0; k < calls[i].count; k++) {
            check_write(&calls[i].writes[k], at, &expected[index_of(calls[i].writes[k].key)]);
        }
    }
}

TEST(test_records_follow_unique_revisions) {
    static struct call calls[ROUNDS * BURST];
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct prng prng;
        prng_init(&prng, seed);
        create(KEYS, NODES);
        for (size_t round = 0; round < ROUNDS; round++) {
            for (size_t i = 0; i < BURST; i++) {
                start_random(&calls[round * BURST + i], &prng);
            }
            if (round % 5 == 4) {
                const uint32_t node = 1 + (uint32_t)prng_below(&prng, NODES);
                fleet_run(fleet, (uint32_t)prng_below(&prng, 40));
                fleet_stop(fleet, node);
                fleet->nodes[node].mark = HLC_ZERO;
                fleet->nodes[node].wall_offset_us = (int64_t)prng_below(&prng, 150000);
                fleet_start(fleet, node);
            }
            for (size_t i = 0; i < BURST; i++) {
                finish(&calls[round * BURST + i], 1);
            }
        }
        fleet_run(fleet, 3 * SECOND);
        check_history(calls, ROUNDS * BURST);
        (void)destroy(state);
    }
}

// --- Restarts

static void move_to_new_node(struct slice key, uint32_t node) {
    assert_int_equal(fleet_join(fleet, 1), node);
    fleet_run(fleet, 2 * SECOND);
    struct codec_writer w = fleet_writer(fleet);
    catalog_place_shard_encode(
        &w, &(struct catalog_place_shard){shard_of(key)->id, shard_of(key)->config_epoch,
                                          .target_count = 1, .targets = {{.node = {node}}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, 3 * SECOND);
}

// Each of two shards is alone on its node, so no log carries a timestamp from one to the other.
static void create_apart(void) {
    create(2, 1);
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(&w, &(struct catalog_set){1, {{CATALOG_KEY_CATALOG_VOTERS_MAX, NODES}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    move_to_new_node(LOW, LOW_NODE);
    move_to_new_node(HIGH, HIGH_NODE);
    (void)put(LOW_NODE, LOW);
    (void)put(HIGH_NODE, HIGH);
}

static struct hlc_ts planted;

static void on_planted(struct replica_proposal *proposal,
                       const struct replica_proposal_result *result) {
    (void)proposal;
    assert_int_equal(result->status, STATUS_OK);
    planted = result->timestamp;
}

// Restarts LOW_NODE, and gives the last shard an unpublished commit in that node's slot, as if it
// had inherited the entry. The node's clock ends up just below it.
static void restart_below_old_commit(void) {
    fleet_stop(fleet, LOW_NODE);
    fleet_start(fleet, LOW_NODE);
    fleet_run(fleet, 3 * SECOND);
    struct replica_slot slot = {.limit = HLC_MAX};
    assert_true(
        catalog_node_slot(fleet_catalog(fleet, 1), (struct node_id){LOW_NODE}, &slot.number));
    struct call call = put_of(HIGH);
    struct replica_proposal proposal = {.payload = buf_slice(&call.payload),
                                        .slot = &slot,
                                        .shard_epoch = shard_of(HIGH)->epoch,
                                        .done = on_planted};
    hlc_adopt(node_core_hlc(core(HIGH_NODE)), from_now(2500));
    planted = HLC_ZERO;
    assert_int_equal(
        replica_propose(fleet_replica(fleet, HIGH_NODE, shard_of(HIGH)->id.v), &proposal),
        STATUS_OK);
    while (planted.v == 0) {
        fleet_run(fleet, FLEET_STEP_MS);
    }
    buf_deinit(&call.payload);
    hlc_adopt(node_core_hlc(core(LOW_NODE)), hlc_from_wall(hlc_wall_us(planted) - 4));
}

TEST(test_a_restart_repeats_no_timestamp) {
    create_apart();
    restart_below_old_commit();
    const struct hlc_ts next = put(LOW_NODE, LOW);
    assert_true(hlc_before(planted, next));
    // The round has spared it the wait for the window.
    assert_true(hlc_before(next, hlc_add_us(planted, NODE_STAMPS_WINDOW_US / 2)));
}

TEST(test_a_leaderless_shard_only_delays_others) {
    create_apart();
    restart_below_old_commit();
    fleet_stop(fleet, HIGH_NODE);
    assert_true(hlc_before(planted, put(LOW_NODE, LOW)));
}

// The router stands for a gateway that took its floor long ago.
TEST(test_timestamps_stay_near_the_mark) {
    create_apart();
    fleet_stop(fleet, LOW_NODE);
    fleet_run(fleet, NODE_STAMPS_WINDOW_US / 1000 + SECOND);
    struct call call = put_of(HIGH);
    router_start(node_core_router(core(HIGH_NODE)), prepare(&call));
    assert_int_not_equal(await(&call), STATUS_OK);
    fleet_start(fleet, LOW_NODE);
    finish(&call, HIGH_NODE);
}

// --- The clock

// Each node in turn takes 200,000 timestamps a second if it may, and the next adopts them.
TEST(test_the_clock_does_not_run_away) {
    create(1, NODES);
    struct hlc_ts last = HLC_ZERO;
    uint32_t admitted = 0;
    for (uint32_t turn = 0; turn < 400 * NODES; turn++) {
        struct node_core *node = core(1 + turn % NODES);
        struct hlc_clock *hlc = node_core_hlc(node);
        struct replica_slot slot;
        hlc_adopt(hlc, last);
        for (admitted = 0;
             admitted < 1000 && node_stamps_admit(node_core_stamps(node), KEYSPACE, &slot) == NULL;
             admitted++) {
            last = hlc_now_in_slot(hlc, node_core_wall_us(node), slot.number);
        }
        assert_true(hlc_before(last, from_now(hlc->lead_us_max / 1000)));
        if (turn % NODES == NODES - 1) { fleet_run(fleet, FLEET_STEP_MS); }
    }
    assert_true(admitted > 0);
}

// While all clocks are far ahead, a client may come from a node that has assigned a few more.
TEST(test_a_client_may_lead_by_recent_commits) {
    create(1, NODES);
    struct hlc_clock *hlc = node_core_hlc(core(1));
    hlc_adopt(hlc, from_now(60000));
    const uint64_t wall_us = node_core_wall_us(core(1));
    assert_int_equal(hlc_observe(hlc, from_now(60010), wall_us), STATUS_OK);
    assert_int_equal(hlc_observe(hlc, from_now(61000), wall_us), STATUS_CLOCK_AHEAD);
}

// A gateway would refuse these first.
TEST(test_a_replica_takes_only_records) {
    create(1, NODES);
    const struct command_mutation others[] = {
        {COMMAND_PUT, LOW, .expiry = {COMMAND_EXPIRES_AFTER, .ttl_ms = SECOND}},
        {COMMAND_PUT, LOW, .meta.version = 1},
        {COMMAND_MERGE, LOW, .value = SLICE_LITERAL("\1\0\0\0\0\0\0\0\0\0\0")}};
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        struct call call = {.writes = {others[i]}, .count = 1};
        encode(&call);
        router_start(node_core_router(core(1)), prepare(&call));
        assert_int_equal(await(&call), STATUS_INVALID_ARGUMENT);
        buf_deinit(&call.payload);
    }
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
