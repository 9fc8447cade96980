// SPDX-License-Identifier: Apache-2.0
// The pool with its loop: every job comes back once, ranks do not wait for one another, the bound,
// the end.
#include "dataplane/loop/pool.h"

#include "tests/lib/test.h"

#include <pthread.h>
#include <signal.h>
#include <sys/resource.h>
#include <unistd.h>

enum { JOBS = 200, ROUNDS = 20 };

struct counted {
    struct job job;  // first
    uint32_t rounds;
    uint32_t ran;
    uint32_t done;
    int nice;  // of its thread
    pthread_t thread;
};

static struct loop *loop;
static struct pool *pool;
static uint32_t awaited;    // the loop stops when that many jobs have had their rounds
static atomic_bool frozen;  // a thread of the pool is
static bool frozen_at_stop;

static void run_counted(struct job *job) {
    struct counted *self = (struct counted *)(void *)job;
    self->ran++;
    self->nice = getpriority(PRIO_PROCESS, 0);
    self->thread = pthread_self();
}

static void run_until_abandoned(struct job *job) {
    run_counted(job);
    while (!job_is_abandoned(job)) {
        (void)usleep(100);
    }
}

static void done(struct job *job) {
    struct counted *self = (struct counted *)(void *)job;
    self->done++;
    if (job_is_abandoned(job)) { return; }
    assert_true(loop_is_here(loop));
    assert_int_equal(self->ran, self->done);
    if (self->done < self->rounds) {
        assert_int_equal(jobs_submit(pool_jobs(pool), job), STATUS_OK);
    } else if (--awaited == 0) {
        loop_stop(loop);
    }
}

static void on_stop(void *ctx) {
    (void)ctx;
    frozen_at_stop = atomic_exchange(&frozen, false);
    pool_stop(pool);
}

static void open_pool(uint32_t threads, uint32_t waiting_max) {
    struct err err = {0};
    const struct loop_config config = {"jobs", 4, {.on_stop = on_stop}};
    assert_int_equal(loop_create(&config, &loop, &err), STATUS_OK);
    const struct pool_config sizes = {
        loop, {threads, threads, threads, threads}, .waiting_max = waiting_max};
    assert_int_equal(pool_create(&sizes, &pool, &err), STATUS_OK);
}

static enum status submit(struct counted *self, enum job_rank rank, void (*run)(struct job *)) {
    self->job.run = run;
    self->job.done = done;
    self->job.rank = rank;
    return jobs_submit(pool_jobs(pool), &self->job);
}

TEST(test_each_job_comes_back_once) {
    static struct counted jobs[JOBS];
    open_pool(3, JOBS);
    awaited = JOBS;
    for (uint32_t i = 0; i < JOBS; i++) {
        jobs[i].rounds = ROUNDS;
        assert_int_equal(submit(&jobs[i], i % 2 ? JOB_LONG : JOB_CHUNK, run_counted), STATUS_OK);
    }
    loop_run(loop);
    assert_int_equal(pool_stats(pool, JOB_LONG).jobs, JOBS / 2 * ROUNDS);
    pool_destroy(pool);
    loop_destroy(loop);
    const int own = getpriority(PRIO_PROCESS, 0);
    for (uint32_t i = 0; i < JOBS; i++) {
        assert_int_equal(jobs[i].done, ROUNDS);
        assert_true(jobs[i].nice == 19 || jobs[i].nice == own + (i % 2 ? 10 : 5));
    }
}

TEST(test_cached_job_passes_disk_reads_at_the_priority_of_the_loop) {
    static struct counted endless;
    static struct counted cached;
    open_pool(1, 1);
    awaited = 1;
    assert_int_equal(submit(&endless, JOB_SHORT, run_until_abandoned), STATUS_OK);
    while (pool_stats(pool, JOB_SHORT).jobs == 0) {
        (void)usleep(100);
    }
    assert_int_equal(submit(&cached, JOB_CACHED, run_counted), STATUS_OK);
    loop_run(loop);
    assert_true(cached.done == 1 && endless.done == 0);
    assert_int_equal(cached.nice, getpriority(PRIO_PROCESS, 0));
    pool_destroy(pool);
    loop_destroy(loop);
}

TEST(test_short_job_passes_long_ones_and_the_end_brings_those_back) {
    static struct counted endless;
    static struct counted waiting;
    static struct counted refused;
    static struct counted quick;
    open_pool(1, 1);
    awaited = 1;
    assert_int_equal(submit(&endless, JOB_LONG, run_until_abandoned), STATUS_OK);
    while (pool_stats(pool, JOB_LONG).jobs == 0) {
        (void)usleep(100);
    }
    assert_int_equal(submit(&waiting, JOB_LONG, run_counted), STATUS_OK);
    assert_int_equal(submit(&refused, JOB_LONG, run_counted), STATUS_OVERLOADED);
    assert_int_equal(submit(&quick, JOB_SHORT, run_counted), STATUS_OK);
    loop_run(loop);
    assert_true(quick.done == 1 && endless.done == 0);
    assert_int_equal(pool_stats(pool, JOB_LONG).refused, 1);
    job_abandon(&waiting.job);
    pool_destroy(pool);
    loop_destroy(loop);
    assert_true(endless.done == 1 && waiting.done == 1 && waiting.ran == 0 && refused.done == 0);
}

static void freeze(int number) {
    (void)number;
    atomic_store(&frozen, true);
    for (int ms = 0; ms < 20000 && atomic_load(&frozen); ms++) {
        (void)usleep(1000);
    }
    atomic_store(&frozen, false);
}

static void freeze_and_go_on(struct job *job) {
    struct counted *self = (struct counted *)(void *)job;
    (void)usleep(100000);  // until its thread waits for work
    assert_int_equal(pthread_kill(self->thread, SIGUSR1), 0);
    while (!atomic_load(&frozen)) {
        (void)usleep(100);
    }
    job->done = done;
    done(job);
}

// Goal: an idle thread that gets no processor, as one of low priority on a busy machine, holds up
// neither the loop nor a job. A signal's handler stands for that.
// Regression: submitting a job blocked the loop on an idle low-priority thread.
TEST(test_jobs_pass_an_idle_thread_that_does_not_run) {
    static struct counted counted = {
        .job = {.run = run_counted, .done = freeze_and_go_on, .rank = JOB_LONG}, .rounds = ROUNDS};
    assert_int_equal(sigaction(SIGUSR1, &(struct sigaction){.sa_handler = freeze}, NULL), 0);
    open_pool(2, 1);
    awaited = 1;
    assert_int_equal(jobs_submit(pool_jobs(pool), &counted.job), STATUS_OK);
    loop_run(loop);
    assert_true(frozen_at_stop);
    assert_int_equal(counted.done, ROUNDS);
    pool_destroy(pool);
    loop_destroy(loop);
}
