// SPDX-License-Identifier: Apache-2.0
// runner.h - what a job's command reports to its runner. Without one, the reports do nothing.
// Thread:     any.
// See:        api/tools/job/README.md; tests/cluster/jobs/job_runners_test.py
#pragma once

#include <stdbool.h>
#include <stdint.h>

// The runner passes a pipe for the reports, and a timer that fires when its lock is lost.
#define RUNNER_PIPE_VARIABLE "LIGHTCONE_JOB_FD"
#define RUNNER_LOCK_VARIABLE "LIGHTCONE_JOB_LOCK_FD"
// It also passes the ID of the job's keyspace, because the name may pass to another at any time.
#define RUNNER_KEYSPACE_VARIABLE "LIGHTCONE_JOB_KEYSPACE"
// With the job's ID and the runner's region, a backup checks that it may read a new keyspace.
#define RUNNER_JOB_VARIABLE    "LIGHTCONE_JOB_ID"
#define RUNNER_REGION_VARIABLE "LIGHTCONE_JOB_REGION"

// Monitors the calling thread, and ends the process once the lock is lost or the runner is dead.
void runner_attach(void);
bool runner_is_present(void);
// Returns the only keyspace that the command may read; 0 = any.
uint32_t runner_keyspace(void);
bool runner_allows_keyspace(uint32_t id);
// Without a runner, these return 0 and an empty text.
uint64_t runner_job(void);
const char *runner_region(void);

// All work up to this timestamp is durable at the destination.
void runner_report_position(uint64_t timestamp);
// The command holds this pin, which `job delete` must release.
void runner_report_pin(uint32_t keyspace, uint64_t pin);
// An empty problem means that there is none.
void runner_report_problem(const char *problem);

// Turns monitoring of the calling thread on or off. It must be off when the thread ends. The runner
// restarts a command if a monitored thread stays blocked in a single I/O call without ever waking.
void runner_monitor_thread(bool is_on);
