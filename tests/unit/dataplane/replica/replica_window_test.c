// SPDX-License-Identifier: Apache-2.0
// Snapshots to a node that has less memory than the sender.
// Regression: the receiver dropped most of each window, and the sender resent all of it.
#include "dataplane/base/mark.h"
#include "dataplane/replica/replica_snapshot_internal.h"
#include "tests/lib/test.h"
#include "tests/unit/dataplane/replica/replica_world.h"

#include <string.h>

enum {
    CHUNK_SIZE = 4096,
    FILLER_COUNT = 500,  // chunks before those with records
    CHUNK_COUNT = FILLER_COUNT + WORLD_KEYS / WORLD_RECORDS_PER_CHUNK,
    SMALL_BUDGET = 2 * CHUNK_SIZE,
    RECEIVER = 3,
};

static struct world *world;
static struct state_machine machine;  // as the world made it
static uint32_t version;
static uint32_t filler_count;
static uint32_t sent_count;
static uint32_t held_back;  // number of a chunk that is lost every time
static uint64_t held_size_max;
static bool compared;

static enum status export_next(void *ctx, struct state_export *state, uint32_t size_max,
                               struct buf *out, bool *out_last) {
    if (filler_count == FILLER_COUNT) {
        return machine.export_next(ctx, state, size_max, out, out_last);
    }
    filler_count++;
    uint8_t filler[CHUNK_SIZE];
    memset(filler, 0xff, sizeof(filler));
    return buf_append(out, slice_make(filler, sizeof(filler)));
}

// Like a store that compares each chunk in a job, so that later chunks have to wait.
static enum status ingest(void *ctx, struct shard_id shard, struct slice chunk) {
    const uint64_t held_size = replica_table_usage(((struct world_node *)ctx)->table).snapshot_size;
    if (held_size > held_size_max) { held_size_max = held_size; }
    compared = !compared;
    return compared ? STATUS_NOT_CACHED : machine.ingest(ctx, shard, chunk);
}

static bool inspect(struct world *self, const struct world_letter *letter) {
    (void)self;
    struct replica_snapshot_message message;
    struct replica_snapshot_reply reply;
    if (letter->type == PEER_SNAPSHOT_REPLY && version == CLUSTER_VERSION_13) {
        assert_int_equal(replica__snapshot_reply_decode(bytes_slice(letter->body), &reply),
                         STATUS_OK);
        assert_int_equal(reply.window, 0);
    }
    if (letter->type != PEER_SNAPSHOT) { return true; }
    assert_int_equal(replica__snapshot_decode(bytes_slice(letter->body), &message), STATUS_OK);
    if (message.kind != REPLICA_SNAPSHOT_CHUNK) { return true; }
    sent_count++;
    return message.number != held_back;
}

static bool has_ingested(struct world *self) {
    return world_node(self, RECEIVER)->ingests_ended > 0;
}

static bool has_begun(struct world *self) {
    (void)self;
    return sent_count > 0;
}

static void start(uint32_t cluster_version, uint64_t receiver_budget) {
    version = cluster_version;
    filler_count = sent_count = held_back = 0;
    held_size_max = 0;
    compared = false;
    mark_reset_all();
    world = world_create(3, 3, 42);
    world->chunk_pad = CHUNK_SIZE - 16 * WORLD_RECORDS_PER_CHUNK;
    world->filter = inspect;
    machine = world_node(world, 1)->machine;
    for (uint32_t i = 1; i <= 3; i++) {
        struct world_node *node = world_node(world, i);
        node->env.cluster_version = &version;
        node->machine.export_next = export_next;
        node->machine.ingest = ingest;
        node->machine.export_brief = NULL;
        node->machine.ingest_brief = NULL;
        world_start(world, i, i == 1);
    }
    world_node(world, RECEIVER)->table->config.budgets.snapshot_size = receiver_budget;
    world_run(world, 500);
    world->cut[RECEIVER - 1] = true;
    world_puts(world, 60);
    world_run(world, 300);
    world->cut[RECEIVER - 1] = false;
    assert_true(world_run_until(world, 3000, has_begun));
}

static void finish(uint64_t receiver_budget) {
    assert_true(world_run_until(world, 3000, world_is_equal));
    assert_int_equal(world_node(world, RECEIVER)->ingests_begun, 1);
    assert_in_range(held_size_max, CHUNK_SIZE, receiver_budget + CHUNK_SIZE);
    world_destroy(world);
}

TEST(test_a_sender_keeps_to_the_window_of_the_receiver) {
    const uint64_t budgets[] = {1, SMALL_BUDGET, SMALL_BUDGET + 1, UINT64_C(20) * SMALL_BUDGET};
    for (size_t i = 0; i < sizeof(budgets) / sizeof(budgets[0]); i++) {
        start(CLUSTER_VERSION_14, budgets[i]);
        assert_true(world_run_until(world, 5000, has_ingested));
        assert_int_equal(sent_count, CHUNK_COUNT);
        assert_int_equal(mark_count("replica.snapshot.chunk_dropped"), 0);
        finish(budgets[i]);
    }
}

TEST(test_reordered_chunks_fit_the_window) {
    start(CLUSTER_VERSION_14, UINT64_C(4) * SMALL_BUDGET);
    world->delay_ns_max = 10000000;
    assert_true(world_run_until(world, 10000, has_ingested));
    assert_int_equal(mark_count("replica.snapshot.chunk_dropped"), 0);
    finish(UINT64_C(4) * SMALL_BUDGET);
}

TEST(test_a_sender_infers_a_window_that_it_is_not_told) {
    start(CLUSTER_VERSION_13, SMALL_BUDGET);
    assert_true(world_run_until(world, 5000, has_ingested));
    assert_in_range(sent_count, CHUNK_COUNT, CHUNK_COUNT + 3 * REPLICA_CHUNKS_MAX);
    finish(SMALL_BUDGET);
}

TEST(test_an_upgrade_during_a_transfer_ends_the_resending) {
    start(CLUSTER_VERSION_13, SMALL_BUDGET);
    world_run(world, 50);
    assert_true(mark_count("replica.snapshot.chunk_dropped") > 0);
    version = CLUSTER_VERSION_14;
    const uint32_t before = sent_count;
    assert_true(world_run_until(world, 5000, has_ingested));
    assert_in_range(sent_count - before, 1, CHUNK_COUNT);
    finish(SMALL_BUDGET);
}

TEST(test_an_inferred_window_recovers_from_losses) {
    start(CLUSTER_VERSION_13, REPLICA_WINDOW_SIZE);
    const struct replica_outgoing *out = &world_node(world, 1)->table->outgoing[0];
    held_back = REPLICA_CHUNKS_MAX + 1;
    world_run(world, 8000);
    const uint64_t shrunk = out->window;
    assert_in_range(shrunk, 1, 4 * CHUNK_SIZE);
    held_back = 0;
    world->delay_ns = 100000000;
    world_run(world, 9000);
    assert_false(has_ingested(world));
    assert_true(out->window >= 4 * shrunk);
    assert_true(world_run_until(world, 20000, has_ingested));
    finish(REPLICA_WINDOW_SIZE);
}
