// SPDX-License-Identifier: Apache-2.0
// job.h - runs the jobs of the catalog.
// See:        api/tools/job/README.md; docs/how-to/jobs.md; tests/cluster/jobs
#pragma once

#include "api/client/lightcone_lock.h"
#include "api/proto/job.h"
#include "api/toolkit/session/call.h"

#include <pthread.h>

#define JOB_NEEDS_ROLE   "running jobs requires the runner role, and changing them the admin role"
#define JOB_ACTION(name) LIGHTCONE__V1__JOB_ACTION__JOB_ACTION_##name
#define JOB_KIND(name)   LIGHTCONE__V1__JOB_KIND__JOB_KIND_##name

// --- A job's lock, and the rows that it guards.
// Invariants: a row is written only while the lock is held.
// Ownership:  borrows the client. The caller releases a claim, even if taking it has failed.
// Thread:     one at a time.

enum { JOB_PINS_MAX = 2048 };  // twice the keyspaces of a cluster

struct job_pin {
    uint32_t keyspace;
    uint64_t id;
};

struct job_claim {
    struct session session;  // in SHARD_JOBS_KEYSPACE
    uint64_t id;
    struct lc_lock *lock;
    // The rows, as loaded. The holder changes them, and saves them.
    uint64_t position;
    uint64_t failing_since;
    char problem[ERR_MESSAGE_SIZE];
    bool pins_changed;
    uint32_t pin_count;
    struct job_pin pins[JOB_PINS_MAX];  // the last to be reported comes last
};

// Creates the keyspace if necessary, takes the lock and loads the rows. The caller has set the
// session and the id. CONDITION_FAILED: the lock was held throughout `wait_ms`.
NODISCARD enum status job_claim_take(struct job_claim *self, uint64_t wait_ms, struct err *err);
void job_claim_add_pin(struct job_claim *self, struct job_pin pin);
// Removes the pins that another job also holds, in memory.
NODISCARD enum status job_claim_forget_shared_pins(struct job_claim *self, struct err *err);
NODISCARD enum status job_claim_save(struct job_claim *self, struct err *err);
NODISCARD enum status job_claim_erase(struct job_claim *self, struct err *err);
void job_claim_release(struct job_claim *self);

// --- What the commands share.
// Ownership:  results belong to the arena.

enum { JOB_STOP_MS = 30000 };  // a dead runner's lock expires sooner

// Returns the job of that name, or NULL and cli->failure. If it `is_optional` and does not exist,
// that is CLI_OK.
const Lightcone__V1__Job *job_find(struct cli *cli, const char *name, bool is_optional);
// `id` is 0 for a new job. Returns NULL after a failure.
const Lightcone__V1__JobChangeResponse *job_change(struct cli *cli, Lightcone__V1__JobAction action,
                                                   const char *name, uint64_t id,
                                                   Lightcone__V1__JobSpec *spec);
// Returns a claim that is not taken yet. The arena releases it.
struct job_claim *job_claim_of(struct cli *cli, const Lightcone__V1__Job *job);
enum cli_exit job_report(struct cli *cli, const char *name, const char *outcome);

// --- The position of a feed or ledger in the session's keyspace, and the changes after it.

struct job_position {
    uint64_t at;        // 0 = no shard has the pin
    bool is_scanning;   // a feed has yet to deliver all rows of its --scan
    bool is_restoring;  // in place
};
NODISCARD enum status job_position_find(const struct session *session, uint64_t pin,
                                        struct job_position *out, struct err *err);
NODISCARD enum status job_find_present(const struct session *session, uint64_t *out,
                                       struct err *err);

struct job_backlog {
    uint64_t pin;
    struct slice start;
    struct slice end;
    uint64_t after;  // is known to be delivered, even if the pin is older
    uint64_t until;  // 0 = now
};
// FAILED_PRECONDITION if releasing the pin would abandon changes that can still be delivered.
NODISCARD enum status job_backlog_check(const struct session *session,
                                        const struct job_backlog *backlog, struct err *err);

// --- The command line of a job.
// Ownership:  results belong to the arena.

// Returns the words, terminated by NULL. `secrets` is a directory. Once the job has a position,
// its command must fail rather than start over.
const char **job_command(const Lightcone__V1__Job *job, const char *secrets, uint64_t position);
// Returns the NAME of `feed send`: the job's own, or else this prefix and the job's id.
#define JOB_FEED_PREFIX "job-"
const char *job_feed_name(const Lightcone__V1__Job *job);
// The keys that a feed follows. Those of a collection belong to the arena.
struct job_range {
    struct slice start;
    struct slice end;
};
struct job_range job_range_of(const Lightcone__V1__JobSpec *spec);

// --- Runs a job's command once, as a child process, and saves what it reports.
// Invariants: the child ends when the lock is lost or the runner dies, even if that is frozen.
// Ownership:  the runner owns the struct, and joins the thread once `done` is set.
// Thread:     its own. Others may use the atomic fields.

struct job_worker {
    struct cli *cli;
    struct job_claim claim;  // taken; the worker releases it, and takes it again if it `restarts`
    const Lightcone__V1__Job *job;
    atomic_bool stopping;
    atomic_bool restarts;    // it is stopping only because the job has changed
    atomic_bool is_evicted;  // its data may no longer be here, so it must not finish its work
    atomic_bool done;
    uint32_t hang_count;  // private: since a day passed without one
    uint64_t hang_ns;     // private: the time of the last
    // Results.
    bool advanced;   // the job's position
    struct err err;  // why the command has ended, unless it was stopped
};
void *job_worker_run(void *worker);
// Returns the region that the options of `job run` give; empty = unknown.
const char *job_runner_region(const struct args *args);
