// SPDX-License-Identifier: Apache-2.0
// replica_state_test.c - what was known by a state goes with it: its closed timestamp by no means
// speaks for the state that comes after it; and what a state that is under way will need stays.

#include "dataplane/base/mark.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_room.h"
#include "tests/unit/dataplane/replica/replica_world.h"

// cmocka wants these before it.
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

enum { LETTERS_KEPT_MAX = 64 };

// What the third node was sent of one snapshot.
static struct world_letter kept[LETTERS_KEPT_MAX];
static uint32_t kept_count;

static void start_all(struct world *world) {
    for (uint32_t i = 1; i <= world->node_count; i++) {
        world_start(world, i, i == 1);
    }
    world_run(world, 500);
    assert_int_equal(world_leader(world), 1);
}

// Node 3 gets a snapshot, and `more` entries after it.
static void take_snapshot_in(struct world *world, uint32_t more) {
    world->cut[2] = true;
    world_puts(world, 60);
    world_run(world, 300);
    world->cut[2] = false;
    assert_true(world_run_until(world, 3000, world_is_equal));
    assert_int_equal(world_node(world, 3)->ingests_ended, 1);
    world_puts(world, more);
    assert_true(world_run_until(world, 3000, world_is_equal));
}

// Goal: what a removed replica had closed is not closed for its successor. The crash brings back
// the whole state of the one that was removed, with the base of the snapshot it once took in,
// beside a log that is empty and has heard of a term.
// Regression: a wiped state kept its closed timestamp, and served an empty shard.
static void test_state_of_a_removed_replica_closes_nothing_for_its_successor(void **state) {
    (void)state;
    mark_reset_all();
    struct world *world = world_create(4, 3, 31);
    start_all(world);
    take_snapshot_in(world, 10);
    struct world_node *fourth = world_node(world, 4);
    fourth->state = world_node(world, 3)->state;
    assert_true(fourth->state.base_size > 0);
    fourth->log.now.bounds =
        (struct log_bounds){.hard_state = {.term = 3, .incarnation = 9}, .removed_incarnation = 5};
    assert_int_equal(replica_table_open_as(fourth->table, &world->descriptor, 9, false), STATUS_OK);
    assert_int_equal(mark_count("replica.open.leftovers"), 1);
    assert_int_equal(fourth->state.applied, 0);
    const struct replica_frontiers f = world_frontiers(world, 4);
    assert_int_equal(f.health, RAFT_WHOLE);
    assert_int_equal(f.applied, 0);
    assert_int_equal(f.closed.v, 0);
    assert_int_equal(f.ceiling.v, 0);
    struct replica_read any = {.read_index = false};
    assert_int_equal(replica_read_closed(world_replica(world, 4), &any), STATUS_UNAVAILABLE);
    struct replica_read token = {.at_least = {1}};
    assert_int_equal(replica_read_closed(world_replica(world, 4), &token), STATUS_UNAVAILABLE);
    world_destroy(world);
}

// Goal: nor does a state that was lost close anything while none has taken its place.
static void test_state_that_was_lost_closes_nothing(void **state) {
    (void)state;
    struct world *world = world_create(3, 3, 32);
    start_all(world);
    take_snapshot_in(world, 60);
    world_run(world, 500);
    struct world_node *third = world_node(world, 3);
    const uint64_t trim = world_frontiers(world, 3).trim;
    assert_true(trim > 70);
    world->cut[2] = true;
    world_crash(world, 3, true);
    third->state.applied = trim - 1;  // as an older copy of the store has it, with the same base
    third->flushed = third->state;
    world_start(world, 3, false);
    const struct replica_frontiers f = world_frontiers(world, 3);
    assert_int_equal(f.health, RAFT_HOLLOW);
    assert_int_equal(f.closed.v, 0);
    world->cut[2] = false;
    assert_true(world_run_until(world, 5000, world_is_equal));
    world_destroy(world);
}

static bool keep_snapshot(struct world *world, const struct world_letter *letter) {
    (void)world;
    if (letter->type == PEER_SNAPSHOT && letter->to.v == 3 && kept_count < LETTERS_KEPT_MAX) {
        kept[kept_count] = *letter;
        (void)bytes_ref(letter->body);
        kept_count++;
    }
    return true;
}

static bool lose_snapshots(struct world *world, const struct world_letter *letter) {
    (void)world;
    return letter->type != PEER_SNAPSHOT;
}

static bool third_is_hollow(struct world *world) {
    return world_frontiers(world, 3).health == RAFT_HOLLOW;
}

static void spoil_third(struct world *world) {
    world->diverged = true;
    world_node(world, 3)->state.values[5] ^= 1;
    world_puts(world, 1);
}

// Goal: closed goes back with the state. A replica loses its state and gets a snapshot that is
// older than it: entries that it had closed before come once more, and what they wrote is not
// there yet.
static void test_state_older_than_the_lost_one_takes_closed_back(void **state) {
    (void)state;
    struct world *world = world_create(3, 3, 33);
    world->digest_interval_ns = 400000000;
    world->trim_lag_max = 100000;
    world->no_briefs = true;  // the kept messages shall make the state by themselves
    start_all(world);
    world_puts(world, 10);
    world->filter = keep_snapshot;
    kept_count = 0;
    spoil_third(world);
    assert_true(world_run_until(world, 10000, third_is_hollow));
    assert_true(world_run_until(world, 10000, world_is_equal));
    assert_true(kept_count > 0);
    world_crash(world, 3, true);  // it knows that snapshot by its name no more
    world_start(world, 3, false);
    world->filter = lose_snapshots;
    world_node(world, 3)->flush_due_ns = UINT64_MAX;
    world_puts(world, 20);
    world_run(world, 1000);
    const struct hlc_ts closed = world_frontiers(world, 3).closed;
    spoil_third(world);
    assert_true(world_run_until(world, 10000, third_is_hollow));
    world->cut[2] = true;
    struct world_node *third = world_node(world, 3);
    for (uint32_t i = 0; i < kept_count; i++) {
        const struct world_letter *letter = &kept[i];
        assert_int_equal(replica_table_on_message(third->table, letter->from, letter->type,
                                                  letter->body, bytes_slice(letter->body)),
                         STATUS_OK);
        world_run(world, 1);  // a turn takes in one chunk
        bytes_unref(letter->body);
    }
    world_run(world, 10);
    assert_int_equal(third->ingests_ended, 2);
    world_flush_begin(third);
    world_flush_end(third, true);
    const struct replica_frontiers f = world_frontiers(world, 3);
    assert_int_equal(f.health, RAFT_WHOLE);
    assert_true(hlc_before(f.closed, closed));
    world->cut[2] = false;
    world->filter = NULL;
    third->flush_due_ns = 0;
    assert_true(world_run_until(world, 5000, world_is_equal));
    world_destroy(world);
}

// Goal: the log from a snapshot on waits for who is being sent it, however long that takes and
// however much is written meanwhile. Else its end finds a gap, and the next one begins.
static void test_state_under_way_keeps_the_log_behind_it(void **state) {
    (void)state;
    struct world *world = world_create(3, 3, 34);
    world->chunk_pad = 100 << 10;
    world->bytes_per_s = 500000;
    start_all(world);
    world->cut[2] = true;
    world_puts(world, 60);
    world_run(world, 300);
    world->cut[2] = false;
    struct world_node *third = world_node(world, 3);
    for (uint32_t i = 0; i < 2000 && third->ingests_ended == 0; i++) {
        world_puts(world, 1);
    }
    world_puts(world, 200);
    assert_int_equal(third->ingests_ended, 1);
    assert_true(world_run_until(world, 500, world_is_equal));
    assert_int_equal(third->ingests_begun, 1);
    world_destroy(world);
}

static void test_state_comes_by_snapshot_after_logs_shrink(void **state) {
    (void)state;
    struct world *world = world_create(3, 3, 33);
    start_all(world);
    world_puts(world, 10);
    world->cut[2] = true;
    world_puts(world, 15);   // within the permitted lag of 20
    world_run(world, 2000);  // until its liveness lease has expired
    for (uint32_t i = 1; i <= 2; i++) {
        replica_table_shrink_logs(world_node(world, i)->table, 5);
        assert_int_equal(world_frontiers(world, i).trim, world_frontiers(world, i).last - 5);
    }
    world->cut[2] = false;
    assert_true(world_run_until(world, 3000, world_is_equal));
    assert_int_equal(world_node(world, 3)->ingests_ended, 1);
    world_destroy(world);
}

static void count_warnings(void *ctx, enum log_level level, const char *line, size_t size) {
    (void)level, (void)size;
    *(uint32_t *)ctx += strstr(line, "event=replica.open.not_whole") != NULL;
}

static void test_state_is_reported_missing_only_by_a_replica_that_had_entries(void **state) {
    (void)state;
    static uint32_t warnings;
    log_set_sink(count_warnings, &warnings);
    struct world *world = world_create(3, 3, 33);
    struct world_node *third = world_node(world, 3);
    third->state.hollow = third->flushed.hollow = true;
    start_all(world);
    world_puts(world, 10);
    assert_true(world_run_until(world, 3000, world_is_equal));
    assert_int_equal(third->ingests_ended, 1);
    assert_int_equal(warnings, 0);
    third->flushed.hollow = true;
    world_crash(world, 3, true);
    world_start(world, 3, false);
    assert_int_equal(warnings, 1);
    world_destroy(world);
    log_set_sink(NULL, NULL);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_state_of_a_removed_replica_closes_nothing_for_its_successor),
        cmocka_unit_test(test_state_that_was_lost_closes_nothing),
        cmocka_unit_test(test_state_is_reported_missing_only_by_a_replica_that_had_entries),
        cmocka_unit_test(test_state_older_than_the_lost_one_takes_closed_back),
        cmocka_unit_test(test_state_under_way_keeps_the_log_behind_it),
        cmocka_unit_test(test_state_comes_by_snapshot_after_logs_shrink),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
