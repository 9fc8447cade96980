// SPDX-License-Identifier: Apache-2.0
// Elections between voters that are far apart. The leader's node dies, and the others have to agree
// on a successor in about two round trips after its support has lapsed, wherever they are.
#include "dataplane/base/mark.h"
#include "tests/unit/dataplane/raft/raft_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { MS = 1000000, SUPPORT_MS = 1000, SEEDS = 12 };

static struct world *make_world(uint32_t voters, uint64_t seed) {
    struct world_options options = {.voters = voters, .seed = seed};
    return world_create(&options);
}

static void set_way(struct world *w, uint32_t a, uint32_t b, uint32_t ms) {
    w->way_ns[a][b] = UINT64_C(1) * MS * ms;
    w->way_ns[b][a] = UINT64_C(1) * MS * ms;
}

static void set_ways(struct world *w, uint32_t ms) {
    for (uint32_t a = 1; a <= w->count; a++) {
        for (uint32_t b = a + 1; b <= w->count; b++) {
            set_way(w, a, b, ms);
        }
    }
}

static struct world_node *await_leader(struct world *w, uint32_t ms_max, uint32_t *out_ms) {
    for (*out_ms = 0; *out_ms <= ms_max; (*out_ms)++) {
        if (world_leader(w) != NULL) { return world_leader(w); }
        world_live(w, 1);
    }
    fail_msg("seed %u: no leader within %u ms", (unsigned)w->options.seed, ms_max);
    return NULL;
}

// The shard has had a leader for long, and every distance is measured.
static struct world_node *settled_leader(struct world *w) {
    uint32_t ms = 0;
    (void)await_leader(w, 20000, &ms);
    world_live(w, 3000);
    return await_leader(w, 20000, &ms);
}

// Milliseconds until the shard has another leader.
static uint32_t lose_leader(struct world *w) {
    uint32_t ms = 0;
    world_crash(settled_leader(w));
    (void)await_leader(w, 20000, &ms);
    return ms;
}

// Support lapses a way after its time, the start is spread, and then a pre-vote and a vote take two
// round trips.
static uint32_t expected_ms(uint32_t way_ms) {
    return SUPPORT_MS + way_ms + 75 + 4 * way_ms + 25;
}

static const uint32_t WAYS[] = {1, 35, 100, 150, 250};
enum { WAY_COUNT = sizeof(WAYS) / sizeof(WAYS[0]) };

// Regression: election timeouts were shorter than two round trips between regions.
static void test_raft_far_voters_elect_within_two_round_trips(void **state) {
    (void)state;
    for (size_t i = 0; i < WAY_COUNT; i++) {
        for (uint64_t seed = 1; seed <= SEEDS; seed++) {
            struct world *w = make_world(3, seed);
            set_ways(w, WAYS[i]);
            assert_in_range(lose_leader(w), 0, expected_ms(WAYS[i]));
            world_destroy(w);
        }
    }
    assert_true(mark_count("raft.duel.stands") > 0);
    assert_true(mark_count("raft.duel.gives_way") > 0);
}

// All come back at about the same time, and bring no leader.
static void test_raft_far_voters_elect_soon_after_the_quiet_time(void **state) {
    (void)state;
    for (size_t i = 0; i < WAY_COUNT; i++) {
        for (uint64_t seed = 1; seed <= SEEDS; seed++) {
            struct world *w = make_world(3, seed);
            set_ways(w, WAYS[i]);
            (void)settled_leader(w);
            for (uint32_t k = 1; k <= 3; k++) {
                world_crash(world_at(w, k));
            }
            for (uint32_t k = 1; k <= 3; k++) {
                world_live(w, 20);
                assert_int_equal(world_restart(world_at(w, k), 0), STATUS_OK);
            }
            uint32_t ms = 0;
            (void)await_leader(w, 20000, &ms);
            assert_in_range(ms, 0, expected_ms(WAYS[i]));
            world_destroy(w);
        }
    }
}

// Five places on five continents; one of those left hears only some of the others.
static void test_raft_five_regions_elect_though_links_work_one_way(void **state) {
    (void)state;
    static const uint32_t FAR[4][5] = {
        {0, 30, 40, 100, 60}, {0, 0, 70, 90, 90}, {0, 0, 0, 110, 100}, {0, 0, 0, 0, 160}};
    for (uint64_t seed = 1; seed <= 8 * SEEDS; seed++) {
        struct world *w = make_world(5, seed);
        for (uint32_t a = 0; a < 4; a++) {
            for (uint32_t b = a + 1; b < 5; b++) {
                set_way(w, a + 1, b + 1, FAR[a][b]);
            }
        }
        uint32_t gone = settled_leader(w)->number;
        world_crash(world_at(w, gone));
        uint32_t deaf = gone % 5 + 1;
        uint32_t mutes = (uint32_t)seed % 4;  // 3 = it hears nobody
        for (uint32_t k = 1; k <= mutes; k++) {
            w->cut[(deaf + k - 1) % 5 + 1][deaf] = true;
        }
        uint32_t ms = 0;
        (void)await_leader(w, 20000, &ms);
        // Where the first candidate is not heard the next one has its turn, a window later.
        assert_in_range(ms, 0, expected_ms(110) + 2 * (150 + 2 * 160));
        world_destroy(w);
    }
}

// The former leader has the longest log, is heard, and hears nobody. After its restart it knows no
// distances, so it asks for pre-votes several times within each round trip of the others.
// Regression: a replica with the longest log that could only send disrupted all elections.
static void test_raft_far_voters_elect_despite_a_deaf_rival(void **state) {
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct world *w = make_world(3, seed);
        set_ways(w, 250);
        struct world_node *deaf = settled_leader(w);
        for (uint32_t k = 1; k <= 3; k++) {
            w->cut[k][deaf->number] = w->cut[deaf->number][k] = true;
        }
        assert_int_equal(world_propose(deaf, 1, 16), STATUS_OK);
        world_live(w, 300);
        for (uint32_t k = 1; k <= 3; k++) {
            world_crash(world_at(w, k));
            assert_int_equal(world_restart(world_at(w, k), 0), STATUS_OK);
            w->cut[deaf->number][k] = false;
        }
        uint32_t ms = 0;
        assert_ptr_not_equal(await_leader(w, 20000, &ms), deaf);
        world_destroy(w);
    }
}

// Regression: repeated transfers to a voter that could only send blocked writes for 10 s.
static void test_raft_voter_that_cannot_receive_is_not_ready_to_lead(void **state) {
    (void)state;
    for (size_t i = 0; i < WAY_COUNT; i++) {
        struct world *w = make_world(3, 5);
        set_ways(w, WAYS[i]);
        struct world_node *leader = settled_leader(w);
        const struct node_id deaf = {leader->number % 3 + 1};
        const struct node_id other = {deaf.v % 3 + 1};
        w->cut[leader->number][deaf.v] = w->cut[other.v][deaf.v] = true;
        world_live(w, 5000);
        struct raft_event event = {.type = RAFT_EVENT_TRANSFER, .u.target = deaf};
        assert_int_equal(world_step(leader, &event), STATUS_FAILED_PRECONDITION);
        event.u.target = other;
        assert_int_equal(world_step(leader, &event), STATUS_OK);
        world_destroy(w);
    }
}

// Entries under way are no lost entries: each crosses each link once, though answers take longer
// than the leader's patience in one rack.
// Regression: slow replies were treated as lost, so entries were sent many times.
static void test_raft_far_followers_get_each_entry_once(void **state) {
    (void)state;
    for (size_t i = 0; i < WAY_COUNT; i++) {
        struct world *w = make_world(3, 5);
        set_ways(w, WAYS[i]);
        struct world_node *leader = settled_leader(w);
        uint64_t before = w->entries_sent;
        for (uint32_t burst = 0; burst < 30; burst++) {
            assert_int_equal(world_propose(leader, 4, 16), STATUS_OK);
            world_live(w, 40 + 10 * burst);
        }
        world_live(w, 2000);
        assert_int_equal(w->entries_sent - before, 2 * 30 * 4);
        assert_int_equal(raft_commit_index(leader->core), raft_last_index(leader->core));
        world_destroy(w);
    }
}

// What is lost on the way is noticed and sent again, and only that.
static void test_raft_far_followers_get_what_was_lost_again(void **state) {
    (void)state;
    struct world *w = make_world(3, 5);
    set_ways(w, 150);
    struct world_node *leader = settled_leader(w);
    uint32_t other = leader->number % 3 + 1;
    uint64_t before = w->entries_sent;
    assert_int_equal(world_propose(leader, 4, 16), STATUS_OK);
    world_live(w, 10);
    assert_int_equal(world_propose(leader, 4, 16), STATUS_OK);
    world_drop(w, world_find(w, leader->number, other, RAFT_APPEND_REQUEST));
    world_live(w, 2000);
    assert_in_range(w->entries_sent - before, 2 * 8 + 4, 2 * 8 + 8);
    assert_int_equal(raft_match_index(leader->core, (struct node_id){other}),
                     raft_last_index(leader->core));
    world_destroy(w);
}

// A process that stood still seems to be a second away. If it falls silent then, it is asked as
// often as one that was near: the driver sleeps until the instant that it was told, though the peer
// may be back long before.
// Regression: the interval between probes of an unresponsive follower grew to 32 s.
static void test_raft_silent_follower_is_asked_as_often_wherever_it_is(void **state) {
    (void)state;
    struct world *w = make_world(3, 5);
    struct world_node *leader = settled_leader(w);
    uint32_t other = leader->number % 3 + 1;
    world_crash(world_at(w, other));
    assert_int_equal(world_propose(leader, 1, 16), STATUS_OK);
    for (uint32_t ms = 0; ms < 20000; ms += 10) {
        world_measure(leader, other, 1000);
        world_live(w, 10);
        uint64_t asks_ns = raft_deadline_ns(leader->core);
        assert_in_range(asks_ns, 0, world_node_now(leader) + UINT64_C(3200) * MS);
    }
    world_destroy(w);
}

// Under load, a distant follower always has a round trip's worth of entries to acknowledge.
// Regression: entries in flight counted as lag, which blocked splits, transfers and moves.
static void test_raft_entries_in_flight_to_a_far_follower_are_not_lag(void **state) {
    (void)state;
    for (uint32_t way_ms = 0; way_ms <= 100; way_ms += 100) {
        struct world *w = make_world(3, 5);
        set_ways(w, way_ms);
        struct world_node *leader = settled_leader(w);
        const struct node_id other = {leader->number % 3 + 1};
        assert_int_equal(world_propose(leader, 60, 16), STATUS_OK);
        assert_true(raft_is_ready(leader->core, other, RAFT_NEED_PACE));
        assert_false(raft_is_ready(leader->core, other, RAFT_NEED_EVERY_ENTRY));
        world_destroy(w);
    }
}

static bool keeps_up(struct world_node *leader, uint32_t peer) {
    return raft_keeps_up(leader->core, (struct node_id){peer}, world_node_now(leader));
}

// Regression: lag was counted in entries, so a replica could lack any number of bytes.
static void test_raft_a_peer_is_behind_once_it_lacks_an_old_entry(void **state) {
    (void)state;
    struct world *w = make_world(3, 5);
    struct world_node *leader = settled_leader(w);
    const uint32_t other = leader->number % 3 + 1;
    world_crash(world_at(w, other));
    world_live(w, 5000);
    assert_true(keeps_up(leader, other));
    assert_int_equal(world_propose(leader, 1, 16), STATUS_OK);
    world_live(w, 500);
    assert_true(keeps_up(leader, other));
    world_live(w, 1000);
    assert_false(keeps_up(leader, other));
    assert_true(keeps_up(leader, other % 3 + 1));
    assert_true(keeps_up(leader, leader->number));
    world_destroy(w);
}

static void test_raft_far_followers_keep_up_under_steady_load(void **state) {
    (void)state;
    struct world *w = make_world(3, 5);
    set_ways(w, 200);
    struct world_node *leader = settled_leader(w);
    for (uint32_t ms = 0; ms < 5000; ms += 10) {
        assert_int_equal(world_propose(leader, 1, 16), STATUS_OK);
        world_live(w, 10);
        for (uint32_t node = 1; node <= 3; node++) {
            assert_true(keeps_up(leader, node));
        }
    }
    world_destroy(w);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_raft_a_peer_is_behind_once_it_lacks_an_old_entry),
        cmocka_unit_test(test_raft_far_followers_keep_up_under_steady_load),
        cmocka_unit_test(test_raft_far_voters_elect_within_two_round_trips),
        cmocka_unit_test(test_raft_far_voters_elect_soon_after_the_quiet_time),
        cmocka_unit_test(test_raft_five_regions_elect_though_links_work_one_way),
        cmocka_unit_test(test_raft_far_voters_elect_despite_a_deaf_rival),
        cmocka_unit_test(test_raft_voter_that_cannot_receive_is_not_ready_to_lead),
        cmocka_unit_test(test_raft_far_followers_get_each_entry_once),
        cmocka_unit_test(test_raft_far_followers_get_what_was_lost_again),
        cmocka_unit_test(test_raft_silent_follower_is_asked_as_often_wherever_it_is),
        cmocka_unit_test(test_raft_entries_in_flight_to_a_far_follower_are_not_lag),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
