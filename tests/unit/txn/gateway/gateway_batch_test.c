// SPDX-License-Identifier: Apache-2.0
// The gateway resends the resolutions that a leader leaves out of its answer to a batch.
#include "dataplane/base/mem.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/gateway/gateway_world.h"

struct fixture {
    struct world *world;
    struct client client;
};

static int setup(void **state) {
    struct fixture *f = mem_alloc(sizeof(*f));
    f->world = world_create(4, 4);
    client_init(&f->client);
    *state = f;
    return 0;
}

static int teardown(void **state) {
    struct fixture *f = *state;
    world_destroy(f->world);
    client_deinit(&f->client);
    mem_free(f);
    return 0;
}

TEST_FIXTURE(setup, teardown);

enum { BATCHED = 4, ALL_IDS = (1 << BATCHED) - 1 };

// Ends every backoff in the same turn, so that the retries share a batch.
static void skip_backoffs(struct world *world) {
    world->now_ns += UINT64_C(1000000000);
    world_advance(world, 1);
}

// Sets of transaction ids, in which bit 0 is id 1.
struct batch {
    uint32_t probes;
    uint32_t commits;
};

// Expects exactly that batch, and answers only its first resolution, whose bit it returns.
static uint32_t answer_prefix(struct world *world, struct shard_id shard, struct batch expected) {
    struct router_call *call = world_find(world, COMMAND_RESOLVE, shard);
    assert_non_null(call);
    struct command_resolve_reader reader;
    assert_int_equal(command_resolve_open(&reader, call->payload), STATUS_OK);
    struct batch sent = {0};
    uint32_t answered = 0;
    for (uint32_t i = 0; i < reader.count; i++) {
        struct command_resolution item;
        assert_int_equal(command_resolve_next(&reader, &item), STATUS_OK);
        const uint32_t bit = 1u << (item.txn.v[0] - 1);
        if (item.decision == COMMAND_DECIDE_PROBE) {
            sent.probes += bit;
        } else {
            assert_int_equal(item.decision, COMMAND_DECIDE_COMMIT);
            assert_int_equal(item.commit.v, 30);
            sent.commits += bit;
        }
        if (i == 0) { answered = bit; }
    }
    assert_memory_equal(&sent, &expected, sizeof(sent));
    const struct command_txn_answer committed = {.state = COMMAND_TXN_COMMITTED, .timestamp = {30}};
    world_answer_first(world, call, &committed, 1);
    return answered;
}

// A leader answers only the resolutions that fit one entry.
TEST(test_gateway_resends_unanswered_commits) {
    struct fixture *f = *state;
    for (uint64_t id = 1; id <= BATCHED; id++) {
        client_put_two(f->world, &f->client, id, 1000);
        world_prepared(f->world, WORLD_A, 20);
        world_prepared(f->world, WORLD_B, 30);
        assert_int_equal(f->client.ended, 1);
        world_resolved(f->world, WORLD_A, COMMAND_DECIDE_COMMIT, COMMAND_TXN_COMMITTED, 30);
        world_silence(f->world, world_find(f->world, COMMAND_RESOLVE, WORLD_B),
                      STATUS_UNKNOWN_OUTCOME);
    }
    skip_backoffs(f->world);
    uint32_t done = 0;
    for (uint32_t rest = ALL_IDS; rest != 0; rest &= ~done) {
        done = answer_prefix(f->world, WORLD_B, (struct batch){.commits = rest});
        skip_backoffs(f->world);
    }
    assert_int_equal(gateway_stats(f->world->gateway).in_flight, 0);
    assert_int_equal(f->world->call_count, 0);
}

// An unanswered probe decides nothing, however often it is left out.
TEST(test_gateway_resends_unanswered_probes) {
    struct fixture *f = *state;
    struct buf prepare;
    buf_init(&prepare, 1 << 16);
    for (uint64_t id = 1; id <= BATCHED; id++) {
        struct lock_holder holder;
        world_holder(&prepare, id, 30, &holder);
        gateway_recover(f->world->gateway, WORLD_B, &holder);
    }
    buf_deinit(&prepare);
    world_advance(f->world, 0);
    uint32_t done = 0;
    for (uint32_t rest = ALL_IDS; rest != 0; rest &= ~done) {
        done = answer_prefix(f->world, WORLD_A, (struct batch){.probes = rest});
        answer_prefix(f->world, WORLD_B, (struct batch){.commits = done});
        skip_backoffs(f->world);
    }
    assert_int_equal(gateway_stats(f->world->gateway).recovered, BATCHED);
    assert_int_equal(f->world->call_count, 0);
}
