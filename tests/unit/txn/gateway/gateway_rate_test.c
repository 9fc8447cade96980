// SPDX-License-Identifier: Apache-2.0
// Rate limits: what calls cost, how they wait, and which of them may be refused.
#include "txn/gateway/gateway_rate.h"

#include "dataplane/base/mem.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/gateway/gateway_world.h"

#include <string.h>

#define MS UINT64_C(1000000)

enum {
    RATE = 100,
    TIMEOUT_MS = 8000,
    WAITERS_MAX = GATEWAY_RATE_QUEUE_SIZE / GATEWAY_RATE_WAITER_SIZE_MIN,
    REQUESTS_MAX = WAITERS_MAX + 8,
    CLIENTS_MAX = 8,
};

enum verdict { WAITS, ADMITTED, REFUSED };

struct request {
    struct gateway_toll toll;
    enum verdict verdict;
    uint32_t retry_after_ms;
    char text[GATEWAY_TEXT_SIZE];
};

struct fixture {
    struct world *world;
    uint32_t request_count;
    uint32_t client_count;
    struct request requests[REQUESTS_MAX];
    struct client clients[CLIENTS_MAX];
};

static void limit(struct fixture *f, uint64_t ops, uint64_t bandwidth) {
    const struct shard_options options = {.max_ops = ops, .max_bandwidth = bandwidth};
    gateway_rate_set(f->world->gateway, 1, "one", &options);
    gateway_rate_set(f->world->gateway, 2, "two", &options);
    gateway_rate_sweep(f->world->gateway);
    world_advance(f->world, 0);
}

static int set_up(void **state) {
    struct fixture *f = mem_alloc(sizeof(*f));
    f->world = world_create(8, 8);
    limit(f, RATE, 0);
    *state = f;
    return 0;
}

static int tear_down(void **state) {
    struct fixture *f = *state;
    for (uint32_t i = 0; i < f->request_count; i++) {
        if (f->requests[i].verdict == WAITS) { gateway_rate_withdraw(&f->requests[i].toll); }
    }
    gateway_destroy(f->world->gateway);
    f->world->gateway = NULL;
    while (f->world->call_count > 0) {
        router_cancel((struct router *)(void *)f->world, f->world->calls[0]);
    }
    for (uint32_t i = 0; i < f->client_count; i++) {
        assert_int_equal(f->clients[i].ended, 1);
        client_deinit(&f->clients[i]);
    }
    world_destroy(f->world);
    mem_free(f);
    return 0;
}

TEST_FIXTURE(set_up, tear_down);

static void on_decided(void *ctx, const struct router_result *refusal) {
    struct request *request = ctx;
    assert_int_equal(request->verdict, WAITS);
    request->verdict = refusal != NULL ? REFUSED : ADMITTED;
    if (refusal == NULL) { return; }
    assert_true(gateway_rate_is_refusal(refusal));
    request->retry_after_ms = refusal->retry_after_ms;
    memcpy(request->text, refusal->detail.data, refusal->detail.size);
}

// The toll's deadline is relative.
static struct request *enter(struct fixture *f, struct gateway_toll toll) {
    assert_true(f->request_count < REQUESTS_MAX);
    struct request *request = &f->requests[f->request_count++];
    toll.keyspace += toll.keyspace == 0;
    toll.deadline_ns =
        f->world->now_ns + (toll.deadline_ns != 0 ? toll.deadline_ns : TIMEOUT_MS * MS);
    toll.decided = on_decided;
    toll.ctx = request;
    request->toll = toll;
    gateway_rate_enter(f->world->gateway, &request->toll);
    return request;
}

static struct request *spend(struct fixture *f, uint32_t ops) {
    return enter(f, (struct gateway_toll){.cost.ops = ops});
}

static void on_done(struct router_call *call, const struct router_result *result) {
    struct client *client = (struct client *)call;
    client->ended++;
    client->result = *result;
}

// Starts a commit, or a read without one.
static struct client *start(struct fixture *f, const struct command_commit *commit) {
    assert_true(f->client_count < CLIENTS_MAX);
    struct client *client = &f->clients[f->client_count++];
    const struct slice key = KEY("a");
    client_init(client);
    struct codec_writer w = codec_rewrite(&client->payload);
    if (commit != NULL) {
        command_commit_encode(&w, commit);
    } else {
        command_read_encode(&w, &(struct command_read){{COMMAND_STRONG}, 1, &key});
    }
    client->call = (struct router_call){
        commit != NULL ? COMMAND_COMMIT : COMMAND_READ, key, .payload = buf_slice(&client->payload),
        .deadline_ns = f->world->now_ns + TIMEOUT_MS * MS, .done = on_done};
    if (!gateway_rate_takes(f->world->gateway, &client->call, GATEWAY_RATE_NEW)) {
        gateway_start(f->world->gateway, &client->call);
    }
    return client;
}

static struct client *put(struct fixture *f) {
    const struct command_mutation mutation = {COMMAND_PUT, .key = KEY("a")};
    return start(f, &(struct command_commit){{{1}}, .mutation_count = 1, .mutations = &mutation});
}

TEST(test_rate_admits_in_order_as_debt_is_repaid) {
    struct fixture *f = *state;
    world_advance(f->world, 10000);
    assert_int_equal(spend(f, RATE + 50)->verdict, ADMITTED);
    const struct request *first = spend(f, 20);
    world_advance(f->world, 490);
    assert_int_equal(first->verdict, WAITS);
    f->world->now_ns += 20 * MS;  // the timer has yet to fire
    const struct request *second = spend(f, 1);
    world_advance(f->world, 0);
    assert_int_equal(first->verdict, ADMITTED);
    assert_int_equal(second->verdict, WAITS);
    world_advance(f->world, 200);
    assert_int_equal(second->verdict, ADMITTED);
}

TEST(test_rate_refuses_in_time_and_bounds_debt) {
    struct fixture *f = *state;
    spend(f, 1000 * RATE);
    const struct request *patient = spend(f, 1);
    const struct request *hasty = enter(f, (struct gateway_toll){.deadline_ns = 1800 * MS});
    world_advance(f->world, 900);
    assert_int_equal(patient->verdict, WAITS);
    assert_int_equal(hasty->retry_after_ms, 1800);
    world_advance(f->world, 100);
    assert_non_null(strstr(patient->text, "100 operations per second"));
    assert_int_equal(patient->retry_after_ms, 1000);
    world_advance(f->world, 59010);
    assert_int_equal(spend(f, 1)->verdict, ADMITTED);
}

TEST(test_rate_shares_a_bounded_queue) {
    struct fixture *f = *state;
    spend(f, 10 * RATE);
    for (uint32_t i = 0; i < WAITERS_MAX; i++) {
        assert_int_equal(spend(f, 1)->verdict, WAITS);
    }
    assert_int_equal(spend(f, 1)->verdict, REFUSED);
    assert_int_equal(enter(f, (struct gateway_toll){2, .cost.ops = RATE})->verdict, ADMITTED);
    assert_int_equal(enter(f, (struct gateway_toll){2, .cost.ops = 1})->verdict, WAITS);
}

TEST(test_rate_charges_results_and_deposits) {
    static const uint8_t rows[15000];
    struct fixture *f = *state;
    limit(f, RATE, 10000);
    world_end(f->world, &start(f, NULL)->call,
              &(struct router_result){.payload = {rows, sizeof(rows)}});
    struct client *first = start(f, NULL);
    start(f, NULL);
    const struct request *hasty = enter(f, (struct gateway_toll){.deadline_ns = 1});
    assert_non_null(strstr(hasty->text, "--max-bandwidth"));
    world_advance(f->world, 550);
    assert_int_equal(f->world->started, 2);
    world_silence(f->world, &first->call, STATUS_UNAVAILABLE);  // returns its deposit
    world_advance(f->world, 0);
    assert_int_equal(f->world->started, 3);
}

TEST(test_rate_change_releases_waiters_and_debt) {
    struct fixture *f = *state;
    spend(f, 50 * RATE);
    const struct request *first = spend(f, 50 * RATE);
    const struct request *second = spend(f, 1);
    limit(f, RATE, 0);
    assert_int_equal(first->verdict, WAITS);
    limit(f, RATE + 1, 0);
    assert_int_equal(first->verdict, ADMITTED);
    assert_int_equal(second->verdict, WAITS);
    start(f, NULL);  // outlives the bucket
    gateway_rate_sweep(f->world->gateway);
    world_advance(f->world, 0);
    assert_int_equal(second->verdict, ADMITTED);
    assert_false(gateway_rate_is_limited(f->world->gateway, 1));
}

static struct client *put_checked(struct fixture *f, struct router_result status) {
    struct client *client = put(f);
    world_advance(f->world, 1000);
    struct router_call *check = world_find(f->world, COMMAND_TXN_STATUS, WORLD_A);
    assert_non_null(check);
    world_end(f->world, check, &status);
    assert_int_equal(client->call.kind, COMMAND_COMMIT);
    return client;
}

TEST(test_rate_refuses_only_new_commits) {
    struct fixture *f = *state;
    struct router_result status = {.status = STATUS_UNAVAILABLE};
    spend(f, 50 * RATE);
    assert_int_equal(put_checked(f, status)->result.status, STATUS_UNKNOWN_OUTCOME);
    status = (struct router_result){STATUS_NOT_FOUND, .certificate.method = COMMAND_METHOD_LOG};
    assert_int_equal(put_checked(f, status)->result.status, STATUS_OVERLOADED);
    assert_int_equal(f->world->call_count, 0);
    status.payload = SLICE_LITERAL("\1");  // prepared
    put_checked(f, status);
    status.status = STATUS_OK;
    put_checked(f, status);
    assert_int_equal(f->world->call_count, 2);
}

TEST(test_rate_lets_ongoing_work_finish) {
    struct fixture *f = *state;
    struct gateway_toll toll = {.mode = GATEWAY_RATE_ONGOING, .cost.ops = 1000};
    spend(f, RATE + 1);
    assert_int_equal(enter(f, toll)->verdict, ADMITTED);
    const struct request *slowed = enter(f, toll);
    assert_int_equal(slowed->verdict, WAITS);
    assert_int_equal(enter(f, (struct gateway_toll){.mode = GATEWAY_RATE_URGENT})->verdict,
                     ADMITTED);
    toll.deadline_ns = 2000 * MS;
    assert_int_equal(enter(f, toll)->verdict, ADMITTED);
    world_advance(f->world, 1000);
    assert_int_equal(slowed->verdict, ADMITTED);
}

TEST(test_rate_exempts_renewals_and_restores) {
    struct fixture *f = *state;
    const struct command_condition held = {COMMAND_VALUE_EQUALS, KEY("a"), .value = KEY("me")};
    struct command_mutation renewal = {COMMAND_PUT, held.key, held.value,
                                       .expiry = {COMMAND_EXPIRES_AFTER, .ttl_ms = 1000}};
    struct command_commit commit = {{{1}},
                                    .condition_count = 1,
                                    .conditions = &held,
                                    .mutation_count = 1,
                                    .mutations = &renewal};
    spend(f, 50 * RATE);
    start(f, &commit);
    assert_int_equal(f->world->started, 1);
    renewal.value = KEY("you");
    start(f, &commit);
    assert_int_equal(f->world->started, 1);
    commit.restore = (struct command_restore){.id = 3, .run = 1};
    start(f, &commit);
    assert_int_equal(f->world->started, 2);
}

TEST(test_rate_exempts_a_release_but_no_acquisition) {
    struct fixture *f = *state;
    struct command_condition test = {COMMAND_ABSENT, .key = KEY("a")};
    struct command_mutation write = {COMMAND_PUT, test.key, KEY("me"),
                                     .expiry = {COMMAND_EXPIRES_AFTER, .ttl_ms = 1000}};
    const struct command_commit commit = {
        {{1}}, .condition_count = 1, .conditions = &test, .mutation_count = 1, .mutations = &write};
    spend(f, 50 * RATE);
    start(f, &commit);
    test = (struct command_condition){COMMAND_VALUE_EQUALS, KEY("a"), .value = KEY("me")};
    write = (struct command_mutation){COMMAND_DELETE, .key = KEY("b")};
    start(f, &commit);
    assert_int_equal(f->world->started, 0);
    write.key = test.key;
    start(f, &commit);
    assert_int_equal(f->world->started, 1);
}

TEST(test_rate_calls_can_be_canceled) {
    struct fixture *f = *state;
    start(f, NULL);
    spend(f, 50 * RATE);
    put(f);
    world_advance(f->world, 1000);
    put(f);
    for (uint32_t i = 0; i < f->client_count; i++) {
        assert_int_equal(f->clients[i].ended, 0);
        gateway_cancel(f->world->gateway, &f->clients[i].call);
        assert_int_equal(f->clients[i].ended, 1);
    }
    world_advance(f->world, 60000);
    assert_int_equal(f->world->call_count, 0);
}
