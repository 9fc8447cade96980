// SPDX-License-Identifier: Apache-2.0
// Grants that follow the distance of a peer, and the record that makes them safe.
#include "dataplane/support/support.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define MS UINT64_C(1000000)

static const struct node_id GRANTER = {1};
static const struct node_id HOLDER = {2};

struct pair {
    struct support granter;
    struct support holder;
    uint64_t now_ns;
};

static void boot(struct support *self, struct node_id node, uint32_t number, uint64_t now_ns) {
    const struct support_config config = {node, number, 700 * MS, 100 * MS, now_ns};
    support_init(self, &config);
    assert_true(support_add_peer(self, node.v == GRANTER.v ? HOLDER : GRANTER));
}

static void pair_init(struct pair *self) {
    self->now_ns = 10000 * MS;
    boot(&self->granter, GRANTER, 1, 0);
    boot(&self->holder, HOLDER, 1, 0);
}

static void measure(struct support *self, uint64_t now_ns, uint64_t round_trip_ms) {
    const struct support_reply reply = {.boot = self->config.boot,
                                        .sent_ns = now_ns - round_trip_ms * MS};
    support_on_reply(self, self->peers[0].node, &reply, now_ns, 0);
}

// Lets both nodes measure that round trip for ten seconds.
static void settle(struct pair *self, uint64_t round_trip_ms) {
    for (int i = 0; i < 100; i++) {
        self->now_ns += 100 * MS;
        measure(&self->granter, self->now_ns, round_trip_ms);
        measure(&self->holder, self->now_ns, round_trip_ms);
    }
}

static uint64_t answer(struct pair *self, const struct support_request *request) {
    struct support_reply reply;
    bool new_boot = false;
    support_on_request(&self->granter, HOLDER, request, self->now_ns, 0, &reply, &new_boot);
    return reply.duration_ns / MS;
}

// Returns the milliseconds that a request is granted now.
static uint64_t grant(struct pair *self) {
    struct support_request request;
    support_make_request(&self->holder, self->now_ns, 0, &request);
    return answer(self, &request);
}

// Returns the same once the record is durable.
static uint64_t recorded_grant(struct pair *self) {
    (void)grant(self);
    const uint64_t record_ns = support_record_wanted(&self->granter, self->now_ns);
    if (record_ns != 0) { support_record_kept(&self->granter, record_ns); }
    return grant(self);
}

static void test_duration_follows_the_distance(void **state) {
    (void)state;
    static const uint64_t CASES[][2] = {{1, 700}, {300, 700}, {500, 900}, {5000, 1500}, {2, 700}};
    struct pair pair;
    pair_init(&pair);
    for (size_t i = 0; i < sizeof(CASES) / sizeof(CASES[0]); i++) {
        settle(&pair, CASES[i][0]);
        assert_int_equal(recorded_grant(&pair), CASES[i][1]);
    }
}

// A rack keeps its times for failover and restart after a node has stood still.
static void test_duration_ignores_a_pause(void **state) {
    (void)state;
    struct pair pair;
    pair_init(&pair);
    settle(&pair, 1);
    pair.now_ns += 5000 * MS;
    for (uint64_t late_ms = 5000; late_ms > 0; late_ms -= 100) {
        measure(&pair.granter, pair.now_ns, late_ms);
        assert_int_equal(recorded_grant(&pair), 700);
    }
}

static void test_duration_grows_only_behind_its_record(void **state) {
    (void)state;
    struct pair pair;
    pair_init(&pair);
    settle(&pair, 500);
    assert_int_equal(grant(&pair), 700);
    assert_int_equal(support_record_wanted(&pair.granter, pair.now_ns), 900 * MS);
    assert_int_equal(grant(&pair), 700);
    support_record_kept(&pair.granter, 900 * MS);
    assert_int_equal(grant(&pair), 900);
    assert_int_equal(support_record_wanted(&pair.granter, pair.now_ns), 0);
}

static void test_duration_is_the_granters_choice(void **state) {
    (void)state;
    struct pair pair;
    pair_init(&pair);
    settle(&pair, 500);
    const struct support_reply reply = {
        .boot = 1, .sent_ns = pair.now_ns, .epoch = 7, .duration_ns = 700 * MS};
    support_on_reply(&pair.holder, GRANTER, &reply, pair.now_ns + 500 * MS, 0);
    assert_int_equal(support_held_until(&pair.holder, GRANTER, 7), pair.now_ns + 560 * MS);
}

// The reply that names the shorter one may be lost.
static void test_duration_that_falls_cuts_no_grant(void **state) {
    (void)state;
    struct pair pair;
    pair_init(&pair);
    settle(&pair, 1000);
    assert_int_equal(recorded_grant(&pair), 1500);
    measure(&pair.granter, pair.now_ns, 1);
    assert_int_equal(grant(&pair), 700);
    assert_true(support_granted(&pair.granter, HOLDER, pair.now_ns + 1499 * MS) != 0);
}

static void test_duration_of_an_overtaken_request_is_none(void **state) {
    (void)state;
    struct pair pair;
    struct support_request early;
    pair_init(&pair);
    support_make_request(&pair.holder, pair.now_ns, 0, &early);
    assert_int_equal(grant(&pair), 700);
    assert_int_equal(answer(&pair, &early), 0);
}

static void test_record_keeps_a_boot_quiet_and_falls_afterwards(void **state) {
    (void)state;
    struct pair pair;
    pair_init(&pair);
    boot(&pair.granter, GRANTER, 2, 0);
    support_record_found(&pair.granter, 1500 * MS);
    assert_true(support_boot_quiet(&pair.granter, 1499 * MS));
    assert_int_equal(support_record_wanted(&pair.granter, 1499 * MS), 0);
    assert_false(support_boot_quiet(&pair.granter, 1500 * MS));
    assert_int_equal(support_record_wanted(&pair.granter, 1500 * MS), 700 * MS);
    // That write may be on the disk already.
    settle(&pair, 500);
    assert_int_equal(grant(&pair), 700);
}

static void test_record_keeps_a_machine_quiet_that_slept(void **state) {
    (void)state;
    struct pair pair;
    pair_init(&pair);
    settle(&pair, 500);
    assert_int_equal(recorded_grant(&pair), 900);
    support_woke(&pair.granter, pair.now_ns);
    assert_int_equal(support_quiet_until_ns(&pair.granter), pair.now_ns + 900 * MS);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_duration_follows_the_distance),
        cmocka_unit_test(test_duration_ignores_a_pause),
        cmocka_unit_test(test_duration_grows_only_behind_its_record),
        cmocka_unit_test(test_duration_is_the_granters_choice),
        cmocka_unit_test(test_duration_that_falls_cuts_no_grant),
        cmocka_unit_test(test_duration_of_an_overtaken_request_is_none),
        cmocka_unit_test(test_record_keeps_a_boot_quiet_and_falls_afterwards),
        cmocka_unit_test(test_record_keeps_a_machine_quiet_that_slept),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
