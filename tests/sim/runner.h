// SPDX-License-Identifier: Apache-2.0
// runner.h - runs worlds in processes of their own, so that an assertion in one ends only that one.
// Invariants: a world run twice must have one hash; a child that dies is a failure.
// Ownership:  values.
// Thread:     one; forks.
// See:        tests/sim/README.md
#pragma once

#include "tests/sim/world.h"

#include <sys/types.h>

struct sim_runner {
    bool twice;                       // and compare the hashes
    bool silent;                      // children print nothing (mutants are meant to fail)
    bool echo;                        // children print every event
    struct sim_recording *recording;  // of the first run, or NULL
};

struct sim_run_report {
    bool passed;
    bool died;  // by an assertion or a fatal stop
    struct sim_result result;
};

void sim_runner_run(const struct sim_runner *self, const struct sim_plan *plan,
                    struct sim_run_report *out);

// The two halves of sim_runner_run, for several runs at once.
struct sim_child {
    pid_t pid;
    int fd;  // readable when the run has ended
};
struct sim_child sim_runner_start(const struct sim_runner *self, const struct sim_plan *plan);
void sim_runner_finish(struct sim_child child, struct sim_run_report *out);

struct sim_range {
    uint64_t first;
    uint64_t last;
};
// "A..B" or "A".
bool sim_range_parse(const char *text, struct sim_range *out);

struct sim_totals {
    uint64_t passed;
    uint64_t failed;
    uint64_t ops;
    uint64_t committed_ok;
    uint64_t unknown;
    uint64_t refused;
    uint64_t leader_changes;
    uint64_t restarts;
    uint64_t upgrades;
    uint64_t splits;
    uint64_t shard_merges;
    uint64_t recoveries;
    uint64_t collected;
    uint64_t revoked;
    uint64_t expired;
    uint64_t fenced;
    uint64_t jobs;
    uint64_t stalls;
    uint64_t events;
    uint64_t faults;
    uint64_t virtual_ns;
    uint64_t undecided;
    uint64_t clock_steps;
    uint32_t split_paths;
    struct sim_txn_stats txns;
    struct sim_coverage coverage;  // of the runs that passed
};
void sim_totals_add(struct sim_totals *self, const struct sim_run_report *report);
// cpu_seconds: of processor time, for one run of each world.
void sim_totals_print(const struct sim_totals *self, double cpu_seconds);
// From this many runs of both plans on, no pair is missing by chance (README.md, "Coverage").
enum { SIM_PAIRS_RUNS_MIN = 1000 };
// Prints the coverage. If all pairs are required and one never met, counts a failure.
void sim_totals_check_pairs(struct sim_totals *self, bool required);
// Real seconds since some moment.
double sim_real_seconds(void);
// Seconds of processor time that the worlds run so far have used.
double sim_cpu_seconds(void);
