// SPDX-License-Identifier: Apache-2.0
// Fair sharing: which commits wait, how windows adapt, and that every waiter starts or ends.
#include "txn/gateway/gateway_share.h"

#include "dataplane/base/mem.h"
#include "tests/unit/txn/gateway/gateway_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define MS        UINT64_C(1000000)
#define OTHER_KEY SLICE_LITERAL("\0\0\0\2k")

enum { WINDOW = 2, CLIENTS_MAX = 64, LARGE_SIZE = 100000, TIMEOUT_MS = 8000 };

struct fixture {
    struct world *world;
    uint64_t round_trip_ns;
    uint32_t count;
    struct client clients[CLIENTS_MAX];
    uint8_t value[LARGE_SIZE];
};

struct put {
    struct slice key;  // empty = "a"
    size_t size;
    uint64_t timeout_ms;  // 0 = TIMEOUT_MS
    bool has_condition;
    bool has_read;
    bool holds_claims;
    uint32_t restore;
};

static uint64_t round_trip_ns(void *ctx, struct node_id node) {
    (void)node;
    return ((const struct fixture *)ctx)->round_trip_ns;
}

// Another keyspace has just been active.
static int set_up(void **state) {
    struct fixture *f = mem_alloc(sizeof(*f));
    const struct gateway_share_config config = {(uint64_t)WINDOW * GATEWAY_SHARE_COST_MIN,
                                                round_trip_ns, f};
    f->world = world_create_queued(8, 8, 8);
    gateway_share_configure(f->world->gateway, &config);
    gateway_share_note(f->world->gateway, 2);
    *state = f;
    return 0;
}

// Stops in the order of a node: the gateway, then the router.
static void stop(struct fixture *f) {
    gateway_destroy(f->world->gateway);
    f->world->gateway = NULL;
    while (f->world->call_count > 0) {
        router_cancel((struct router *)(void *)f->world, f->world->calls[0]);
    }
}

static int tear_down(void **state) {
    struct fixture *f = *state;
    stop(f);
    for (uint32_t i = 0; i < f->count; i++) {
        assert_int_equal(f->clients[i].ended, 1);
        client_deinit(&f->clients[i]);
    }
    world_destroy(f->world);
    mem_free(f);
    return 0;
}

static void on_done(struct router_call *call, const struct router_result *result) {
    struct client *client = (struct client *)call;
    client->ended++;
    client->result = *result;
}

static struct client *put(struct fixture *f, struct put how) {
    assert_true(f->count < CLIENTS_MAX);
    struct client *client = &f->clients[f->count++];
    const struct slice key = how.key.size > 0 ? how.key : KEY("a");
    const struct command_commit commit = {
        .txn = {{(uint8_t)f->count}},
        .snapshot = {how.has_read},
        .read_count = how.has_read,
        .reads = &(struct command_span){.start = key},
        .condition_count = how.has_condition,
        .conditions = &(struct command_condition){.kind = COMMAND_EXISTS, .key = key},
        .mutation_count = 1,
        .mutations = &(struct command_mutation){.kind = COMMAND_PUT,
                                                .key = key,
                                                .value = slice_make(f->value, how.size)},
        .restore = {how.restore}};
    client_init(client);
    struct codec_writer w = codec_rewrite(&client->payload);
    command_commit_encode(&w, &commit);
    client->call = (struct router_call){
        .kind = COMMAND_COMMIT,
        .key = key,
        .payload = buf_slice(&client->payload),
        .deadline_ns = f->world->now_ns + (how.timeout_ms > 0 ? how.timeout_ms : TIMEOUT_MS) * MS,
        .holds_claims = how.holds_claims,
        .done = on_done};
    gateway_share_start(f->world->gateway, &client->call);
    return client;
}

static void flood(struct fixture *f, uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        put(f, (struct put){0});
    }
}

static bool is_running(const struct fixture *f, const struct client *client) {
    for (uint32_t i = 0; i < f->world->call_count; i++) {
        if (f->world->calls[i] == &client->call) { return true; }
    }
    return false;
}

// Commits all that run after `ms`, and returns how many run then.
static uint32_t serve(struct fixture *f, uint64_t ms) {
    world_advance(f->world, ms);
    for (uint32_t left = f->world->call_count; left > 0; left--) {
        world_end(f->world, f->world->calls[0],
                  &(struct router_result){.certificate.method = COMMAND_METHOD_LOG});
    }
    world_advance(f->world, 0);
    return f->world->call_count;
}

static void test_share_ends_when_a_keyspace_is_alone(void **state) {
    struct fixture *f = *state;
    world_advance(f->world, 9990);
    flood(f, 10);
    assert_int_equal(f->world->call_count, WINDOW);
    assert_int_equal(serve(f, 30), 10 - WINDOW);
    assert_true(is_running(f, put(f, (struct put){0})));
    put(f, (struct put){.key = OTHER_KEY});
    assert_false(is_running(f, put(f, (struct put){0})));
}

static void test_share_counts_homes_as_one_keyspace(void **state) {
    struct fixture *f = *state;
    world_advance(f->world, 10000);
    gateway_share_note(f->world->gateway, shard_home_keyspace(1, 0));
    gateway_share_note(f->world->gateway, shard_home_keyspace(1, 1));
    flood(f, 10);
    assert_int_equal(f->world->call_count, 10);
}

static void test_share_lets_others_pass_a_full_window(void **state) {
    struct fixture *f = *state;
    shard_map_note_leader(f->world->map, WORLD_B, (struct node_id){1}, WORLD_TERM);
    flood(f, 10);
    assert_true(is_running(f, put(f, (struct put){.key = OTHER_KEY})));
    assert_true(is_running(f, put(f, (struct put){.key = KEY("h")})));
    assert_true(is_running(f, put(f, (struct put){.holds_claims = true})));
    assert_true(is_running(f, put(f, (struct put){.restore = 3})));
    put(f, (struct put){.size = LARGE_SIZE});
    assert_false(is_running(f, put(f, (struct put){.has_condition = true, .size = LARGE_SIZE})));
    assert_true(is_running(f, put(f, (struct put){.has_condition = true})));
}

static void test_share_runs_a_large_commit_alone_and_in_order(void **state) {
    struct fixture *f = *state;
    const struct put barely_large = {.size = GATEWAY_SHARE_COST_MIN};
    f->round_trip_ns = 10 * MS;  // so that two of those fit
    put(f, barely_large);
    const struct client *large = put(f, (struct put){.size = LARGE_SIZE});
    const struct client *next = put(f, barely_large);
    assert_int_equal(f->world->call_count, 1);
    serve(f, 30);
    assert_true(is_running(f, large));
    world_advance(f->world, 170);
    assert_false(is_running(f, next));
    world_advance(f->world, 1);
    assert_true(is_running(f, next));
}

static void test_share_moves_on_from_blocked_commits(void **state) {
    struct fixture *f = *state;
    flood(f, 10);
    world_advance(f->world, 50);
    assert_int_equal(f->world->call_count, WINDOW);
    world_advance(f->world, 1);
    assert_int_equal(f->world->call_count, 2 * WINDOW);
    assert_int_equal(serve(f, 30), WINDOW);
}

static void test_share_small_commits_pass_blocked_large_ones(void **state) {
    struct fixture *f = *state;
    put(f, (struct put){.size = LARGE_SIZE});
    assert_false(is_running(f, put(f, (struct put){.size = LARGE_SIZE})));
    assert_true(is_running(f, put(f, (struct put){0})));
}

static void test_share_starts_all_waiters_once_none_is_served(void **state) {
    struct fixture *f = *state;
    const struct client *last = NULL;
    for (int i = 0; i < 20; i++) {
        last = put(f, (struct put){.size = LARGE_SIZE});
    }
    for (int i = 0; i < 10; i++) {
        assert_int_equal(serve(f, 100), 1);
    }
    world_advance(f->world, 500);
    assert_false(is_running(f, last));
    world_advance(f->world, 30);
    assert_true(is_running(f, last));
}

// Regression: each healthy commit hid the blocked ones, which drained at 1 MB/s.
static void test_share_starts_all_waiters_if_only_some_are_served(void **state) {
    struct fixture *f = *state;
    for (int i = 0; i < 40; i++) {
        put(f, (struct put){.size = LARGE_SIZE});
    }
    for (int ms = 0; ms < 1100; ms++) {
        world_advance(f->world, 1);
        for (uint32_t i = 1; i < f->count; i += 2) {
            if (!is_running(f, &f->clients[i])) { continue; }
            world_end(f->world, &f->clients[i].call,
                      &(struct router_result){.certificate.method = COMMAND_METHOD_LOG});
        }
    }
    assert_int_equal(f->world->started, f->count);
}

static void test_share_window_follows_latency(void **state) {
    struct fixture *f = *state;
    flood(f, 40);
    assert_int_equal(serve(f, 20), 3);
    assert_int_equal(serve(f, 20), 4);
    assert_int_equal(serve(f, 20), 6);
    assert_int_equal(serve(f, 21), 3);
    assert_int_equal(serve(f, 21), WINDOW);
    assert_int_equal(serve(f, 21), WINDOW);
}

// Neither a trickle nor quick refusals show that a leader can take more.
static void test_share_window_grows_only_when_full_and_served(void **state) {
    struct fixture *f = *state;
    flood(f, WINDOW);
    serve(f, 1);
    flood(f, 10);
    assert_int_equal(f->world->call_count, WINDOW);
    f->world->refuse = STATUS_OVERLOADED;
    assert_int_equal(serve(f, 30), 0);
    f->world->refuse = STATUS_OK;
    flood(f, 10);
    assert_int_equal(f->world->call_count, WINDOW);
}

static void test_share_allows_for_distance(void **state) {
    struct fixture *f = *state;
    f->round_trip_ns = 40 * MS;
    flood(f, 40);
    assert_int_equal(f->world->call_count, 10);
    assert_int_equal(serve(f, 100), 15);
}

static void test_share_target_only_falls_while_commits_wait(void **state) {
    struct fixture *f = *state;
    f->round_trip_ns = 10 * MS;
    flood(f, 20);
    f->round_trip_ns = 40 * MS;
    flood(f, 1);
    assert_int_equal(serve(f, 45), 2 * WINDOW);
    f->round_trip_ns = 0;
    flood(f, 1);
    assert_int_equal(serve(f, 45), WINDOW);
}

static void test_share_starts_a_waiter_at_half_its_timeout(void **state) {
    struct fixture *f = *state;
    flood(f, WINDOW);
    const struct client *waiter = put(f, (struct put){.timeout_ms = 40});
    world_advance(f->world, 19);
    assert_false(is_running(f, waiter));
    world_advance(f->world, 1);
    assert_true(is_running(f, waiter));
}

static void test_share_cancellation_makes_room(void **state) {
    struct fixture *f = *state;
    flood(f, WINDOW + 2);
    gateway_cancel(f->world->gateway, &f->clients[WINDOW].call);
    assert_int_equal(f->clients[WINDOW].result.status, STATUS_CANCELLED);
    gateway_cancel(f->world->gateway, &f->clients[0].call);
    world_advance(f->world, 0);
    assert_true(is_running(f, &f->clients[WINDOW + 1]));
    assert_int_equal(f->world->started, WINDOW + 1);
}

// One commit is at the router, one in the commit queue, and one in front of the window.
static void test_share_shutdown_ends_every_call(void **state) {
    struct fixture *f = *state;
    for (uint32_t i = 0; i < 3; i++) {
        put(f, (struct put){.has_read = true});
    }
    assert_int_equal(gateway_stats(f->world->gateway).queued, 1);
    stop(f);
    assert_int_equal(f->world->started, 1);
    assert_int_equal(f->clients[2].result.status, STATUS_CANCELLED);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void) {
    const struct CMUnitTest tests[] = {
        CASE(test_share_ends_when_a_keyspace_is_alone),
        CASE(test_share_counts_homes_as_one_keyspace),
        CASE(test_share_lets_others_pass_a_full_window),
        CASE(test_share_runs_a_large_commit_alone_and_in_order),
        CASE(test_share_moves_on_from_blocked_commits),
        CASE(test_share_small_commits_pass_blocked_large_ones),
        CASE(test_share_starts_all_waiters_once_none_is_served),
        CASE(test_share_starts_all_waiters_if_only_some_are_served),
        CASE(test_share_window_follows_latency),
        CASE(test_share_window_grows_only_when_full_and_served),
        CASE(test_share_allows_for_distance),
        CASE(test_share_target_only_falls_while_commits_wait),
        CASE(test_share_starts_a_waiter_at_half_its_timeout),
        CASE(test_share_cancellation_makes_room),
        CASE(test_share_shutdown_ends_every_call),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
