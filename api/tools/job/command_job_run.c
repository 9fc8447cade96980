// SPDX-License-Identifier: Apache-2.0
// A runner starts a job only if a list that it has read under the job's lock still wants that. So
// `job delete`, which pauses the job and takes the lock, cannot be overtaken.
#include "api/toolkit/base/interrupt.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/retry.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/follow/follower.h"
#include "api/tools/job/job.h"
#include "api/tools/send/feed/feed.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <stdlib.h>
#include <string.h>

#define MS_NS UINT64_C(1000000)
// A free job waits one step for each job that this runner has, so a less busy one gets it first.
enum { STEP_MS = 500, STEPS_MAX = 8, IDLE_MS = 2000, TICK_MS = 20 };

struct slot {
    struct slot *next;
    struct job_worker worker;
    struct retry retry;
    struct arena arena;  // holds the worker's job
    pthread_t thread;
    bool is_running;
    uint64_t free_ns;   // since when the job has had no runner; 0 = it has one
    uint64_t retry_ns;  // when this runner may try it again
};

struct runner {
    struct cli *cli;
    const char *region;                          // empty = unknown
    const Lightcone__V1__JobListResponse *list;  // the last one, in the arena
    struct slot *slots;
    uint32_t held_count;
};

static void fail(struct slot *slot, const char *name, struct err err) {
    err_wrap(&err, "job %s", name);
    retry_fail(&slot->retry, &err);
    slot->retry_ns = progress_now_ns() + retry_delay_ms(&slot->retry) * MS_NS;
}

static void start(struct runner *self, struct slot *slot, const Lightcone__V1__Job *job) {
    struct job_worker *worker = &slot->worker;
    const struct arena own = arena_steal();
    worker->job = call_unpack(&lightcone__v1__job__descriptor, call_pack(&job->base));
    slot->arena = arena_steal();
    arena_adopt(own);
    worker->stopping = false;
    worker->restarts = false;
    worker->is_evicted = false;
    worker->done = false;
    if (slot->retry.failures == 0) { cli_warn(self->cli, "job %s: starting", job->name); }
    if (worker->job == NULL || pthread_create(&slot->thread, NULL, job_worker_run, worker) != 0) {
        FATAL("cannot start a thread");
    }
    slot->is_running = true;
}

static void reap(struct runner *self, struct slot *slot) {
    struct job_worker *worker = &slot->worker;
    (void)pthread_join(slot->thread, NULL);
    if (worker->advanced) { retry_succeed(&slot->retry); }
    if (worker->err.status != STATUS_OK) {
        fail(slot, worker->job->name, worker->err);
    } else {
        cli_warn(self->cli, "job %s: stopped", worker->job->name);
    }
    arena_adopt(slot->arena);
    slot->is_running = false;
    self->held_count -= worker->claim.lock == NULL;
}

static bool is_held(const struct slot *slot) {
    return slot->is_running || slot->worker.claim.lock != NULL;
}

static bool may_run(const struct runner *self, const Lightcone__V1__Job *job) {
    return job != NULL && !job->paused && !job->lacks_keyspace &&
           proto_job_may_run_in(job, self->region);
}

// Nodes of release 0.5 do not report the keyspace's ID.
static bool has_changed(const Lightcone__V1__Job *job, const Lightcone__V1__Job *started) {
    return !slice_equal(call_pack(&job->spec->base), call_pack(&started->spec->base)) ||
           (job->keyspace_id != 0 && job->keyspace_id != started->keyspace_id);
}

static void claim(struct runner *self, struct slot *slot, const Lightcone__V1__Job *job) {
    const uint64_t now_ns = progress_now_ns();
    const uint64_t delay_ns = min_u64(self->held_count, STEPS_MAX) * STEP_MS * MS_NS;
    const bool is_free = may_run(self, job) && job->runner[0] == '\0';
    struct err err;
    if (!is_free || slot->free_ns == 0) { slot->free_ns = is_free ? now_ns : 0; }
    if (!is_free || now_ns < max_u64(slot->free_ns + delay_ns, slot->retry_ns)) { return; }
    const enum status st = job_claim_take(&slot->worker.claim, 0, &err);
    slot->free_ns = 0;
    if (st == STATUS_OK) {
        self->held_count++;
        return;
    }
    job_claim_release(&slot->worker.claim);
    if (st != STATUS_CONDITION_FAILED) { fail(slot, job->name, err); }
}

// `job` is NULL if it is not listed, and `is_known` false if there is no list.
static void tend(struct runner *self, struct slot *slot, const Lightcone__V1__Job *job,
                 bool is_known) {
    struct job_worker *worker = &slot->worker;
    const bool is_wanted = may_run(self, job);
    if (slot->is_running && worker->done) {
        reap(self, slot);
    } else if (slot->is_running && is_known) {
        if (job != NULL && !proto_job_may_run_in(job, self->region)) { worker->is_evicted = true; }
        worker->restarts = is_wanted && has_changed(job, worker->job);
        if (!is_wanted || worker->restarts) { worker->stopping = true; }
    } else if (!slot->is_running && worker->claim.lock != NULL) {
        if (is_wanted) {
            start(self, slot, job);
        } else {
            job_claim_release(&worker->claim);
            self->held_count--;
        }
    }
}

static struct slot *slot_of(struct runner *self, uint64_t id) {
    struct slot **link = &self->slots;
    while (*link != NULL && (*link)->worker.claim.id != id) {
        link = &(*link)->next;
    }
    if (*link == NULL) {
        *link = mem_alloc(sizeof(**link));
        (*link)->retry.cli = (*link)->worker.cli = self->cli;
        (*link)->worker.claim.session = *self->cli->session;
        (*link)->worker.claim.id = id;
    }
    return *link;
}

// Starts and stops workers to match the list, which may be NULL.
static void match(struct runner *self, const Lightcone__V1__JobListResponse *list) {
    for (struct slot **link = &self->slots; *link != NULL;) {
        struct slot *slot = *link;
        const Lightcone__V1__Job *job = NULL;
        for (size_t i = 0; list != NULL && i < list->n_jobs; i++) {
            if (list->jobs[i]->id == slot->worker.claim.id) { job = list->jobs[i]; }
        }
        tend(self, slot, job, list != NULL);
        if (list == NULL || job != NULL || is_held(slot)) {
            link = &slot->next;
            continue;
        }
        *link = slot->next;
        retry_deinit(&slot->retry);
        mem_free(slot);
    }
}

// Returns how long to pause. A round ends early enough to start the jobs that it has claimed.
static uint32_t claim_free_jobs(struct runner *self, const Lightcone__V1__JobListResponse *list) {
    const uint32_t held_before = self->held_count;
    const struct wait round = wait_start(IDLE_MS, 0);
    for (size_t i = 0; i < list->n_jobs && !interrupt_came() && !wait_is_over(&round); i++) {
        struct slot *slot = slot_of(self, list->jobs[i]->id);
        if (!is_held(slot)) { claim(self, slot, list->jobs[i]); }
    }
    if (self->held_count > held_before) { return 0; }
    return list->n_jobs > 0 ? STEP_MS : IDLE_MS;
}

// Running jobs do not depend on the list, so they continue while it is unavailable.
static enum status serve(struct runner *self, struct err *err) {
    const struct session *session = self->cli->session;
    struct retry retry = {.cli = self->cli};
    char reason[REASON_SIZE] = "";
    enum status st = STATUS_OK;
    for (const size_t mark = arena_mark(); !interrupt_came() && st == STATUS_OK;
         arena_release(mark, self->list)) {
        const Lightcone__V1__JobListResponse *list =
            CALL(session, JobList, NULL, err, .reason = reason);
        match(self, list);
        if (list != NULL) {
            self->list = list;
            retry_succeed(&retry);
            struct wait pause = wait_start(claim_free_jobs(self, list), TICK_MS);
            while (!interrupt_came() && wait_again(&pause)) {}
        } else if (!follower_note_cut_off(reason, err) && retry_is_transient(err->status)) {
            retry_pause(&retry, err);
        } else {
            st = err->status;
        }
    }
    retry_deinit(&retry);
    return st;
}

// Backups and ledgers have the epoch at their destination. A feed has only its pin, and its command
// does not outlive the outage of a reset.
static void mark_feeds(const struct runner *self, const struct err *cause) {
    for (size_t i = 0; self->list != NULL && i < self->list->n_jobs; i++) {
        const Lightcone__V1__Job *job = self->list->jobs[i];
        if (job->spec->kind != JOB_KIND(FEED)) { continue; }
        (void)feed_mark_reset(self->cli, cause, job->spec->keyspace, job_feed_name(job));
    }
}

static enum cli_exit run(struct cli *cli) {
    struct runner self = {.cli = cli, .region = job_runner_region(&cli->args)};
    struct err err = {0};
    if (strpbrk(self.region, ", ") != NULL || strcmp(self.region, PROTO_JOB_NO_REGION) == 0) {
        return cli_usage(cli, "--region: expected the name of one region, not \"%.80s\"",
                         self.region);
    }
    enum cli_exit exit = session_locate(cli);
    if (exit == CLI_OK) { exit = session_connect(cli, &(struct session_options){.patient = true}); }
    if (exit != CLI_OK) { return exit; }
    cli_raise_file_limit();
    interrupt_catch();
    cli_warn(cli, "running jobs; press Ctrl-C to stop");
    const enum status st = serve(&self, &err);
    for (; self.slots != NULL; wait_pause(TICK_MS)) {
        ARENA_SCOPE;
        match(&self, &(Lightcone__V1__JobListResponse){0});
    }
    if (st == STATUS_WRONG_CLUSTER) { mark_feeds(&self, &err); }
    interrupt_release();
    if (st == STATUS_PERMISSION_DENIED) { (void)err_set(&err, st, JOB_NEEDS_ROLE); }
    return st == STATUS_OK ? CLI_OK : cli_fail_err(cli, &err, NULL);
}

static const struct args_option options[] = {
    {.name = "secrets",
     .kind = ARGS_TEXT,
     .placeholder = "DIR",
     .help = "directory of the key and settings files that jobs name",
     .fallback = "/etc/lightcone/jobs"},
    {.name = "region",
     .kind = ARGS_TEXT,
     .placeholder = "REGION",
     .help = "the region of this runner, or any to take all jobs (default: $LIGHTCONE_REGION)"},
    {.name = "write-dir",
     .kind = ARGS_TEXT,
     .placeholder = "DIR",
     .help = "refuse local destinations outside this absolute path"},
    {.name = "hang-timeout",
     .kind = ARGS_NUMBER,
     .placeholder = "DURATION",
     .unit = UNITS_US,
     .number_min = 2 * ARGS_SECOND_US,
     .number_max = ARGS_DAY_US,
     .help = "restart a command that is unresponsive for this long; each restart doubles it for "
             "that job, until a day passes without one",
     .fallback = "2m"},
};

const struct cli_command commands_job_run = {
    .noun = "job",
    .verb = "run",
    .operands = "",
    .summary = "run the cluster's jobs",
    .details =
        "Runs until interrupted, and restarts a job after any failure. Runners share the "
        "jobs, and take over those of a dead or frozen runner within 30 seconds. Give all "
        "of them the same secrets. A runner takes only jobs whose data may be in its region; "
        "without --region, only those whose data may be in every region that has nodes. "
        "Requires the runner role, which permits only what the jobs need.",
    .examples = "  lightcone job run --region eu-west --secrets /etc/lightcone/jobs\n",
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
    .runs_until_stopped = true,
};
