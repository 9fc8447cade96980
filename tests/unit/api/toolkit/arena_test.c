// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/arena.h"

#include "api/toolkit/base/parallel.h"
#include "api/toolkit/base/wait.h"
#include "tests/lib/test.h"

#include <pthread.h>
#include <stddef.h>

enum { WORKER_COUNT = 8 };

static void count_destruction(void *counter) {
    ++*(int *)counter;
}

TEST(test_arena_release_spares_older_and_kept_objects) {
    int destroyed[3] = {0};
    (void)arena_own(&destroyed[0], count_destruction);
    const size_t mark = arena_mark();
    (void)arena_own(&destroyed[1], count_destruction);
    (void)arena_own(&destroyed[2], count_destruction);
    arena_release(mark, &destroyed[1]);
    assert_memory_equal(destroyed, ((int[]){0, 0, 1}), sizeof(destroyed));
    arena_release(0, NULL);
    assert_memory_equal(destroyed, ((int[]){1, 1, 1}), sizeof(destroyed));
}

TEST(test_wait_holds_one_round_at_a_time) {
    int before = 0;
    int destroyed = 0;
    int rounds = 0;
    (void)arena_own(&before, count_destruction);
    struct wait wait = wait_start(WAIT_FOREVER, 0);
    do {
        assert_int_equal(destroyed, rounds);
        (void)arena_own(&destroyed, count_destruction);
    } while (++rounds < 5 && wait_again(&wait));
    assert_int_equal(rounds, 5);
    assert_int_equal(before, 0);
    arena_release(0, NULL);
}

TEST(test_wait_that_times_out_keeps_its_last_round) {
    int destroyed = 0;
    struct wait wait = wait_start(0, 0);
    (void)arena_own(&destroyed, count_destruction);
    assert_false(wait_again(&wait));
    assert_int_equal(destroyed, 0);
    arena_release(0, NULL);
}

struct meeting {
    pthread_barrier_t barrier;  // gives each index a thread of its own
    int destroyed[WORKER_COUNT];
};

static void meet(void *meeting, size_t index) {
    struct meeting *self = meeting;
    (void)arena_own(&self->destroyed[index], count_destruction);
    (void)pthread_barrier_wait(&self->barrier);
}

TEST(test_parallel_for_moves_objects_to_the_caller) {
    struct meeting meeting = {.destroyed = {0}};
    assert_int_equal(pthread_barrier_init(&meeting.barrier, NULL, WORKER_COUNT), 0);
    parallel_for(WORKER_COUNT, meet, &meeting);
    assert_int_equal(arena_mark(), WORKER_COUNT);
    arena_release(0, NULL);
    for (size_t i = 0; i < WORKER_COUNT; i++) {
        assert_int_equal(meeting.destroyed[i], 1);
    }
    (void)pthread_barrier_destroy(&meeting.barrier);
}
