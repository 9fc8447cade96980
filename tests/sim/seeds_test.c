// SPDX-License-Identifier: Apache-2.0
// The swarm of continuous integration: the seeds of LIGHTCONE_SEEDS (A..B), or 1..300, each run
// twice, and the seeds that failed once (regressions.txt). Its last line is "N passed, N failed".
#include "tests/sim/runner.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const struct sim_runner runner = {.twice = true};

static void run(enum sim_plan_id id, uint64_t seed, struct sim_totals *totals) {
    struct sim_plan plan;
    struct sim_run_report report;
    sim_plan_draw(&plan, id, seed, SIM_FAULTS_ALL);
    sim_runner_run(&runner, &plan, &report);
    sim_totals_add(totals, &report);
    if (report.passed) { return; }
    sim_plan_print(&plan);
    (void)printf("FAILED: %s\nseed=%" PRIu64
                 "\nreplay: bazel run //tests/sim:sim -- --plan %s --seed %" PRIu64 " --trace\n",
                 report.result.failure, seed, sim_plan_name(id), seed);
}

// A line begins with a plan and a seed; the rest is a comment, and so is a line that begins with '#'.
static bool run_regressions(const char *path, struct sim_totals *totals) {
    FILE *file = fopen(path, "r");
    if (file == NULL) {
        (void)printf("FAILED: cannot read %s\n", path);
        return false;
    }
    char line[512];
    while (fgets(line, sizeof(line), file) != NULL) {
        if (line[0] == '#') { continue; }
        char *rest = NULL;
        enum sim_plan_id id;
        if (!sim_plan_find(strtok_r(line, " ", &rest), &id)) {
            totals->failed++;
            continue;
        }
        run(id, strtoull(rest, NULL, 10), totals);
    }
    (void)fclose(file);
    return true;
}

// What a swarm of some size must have come to, lest it proves nothing about it.
static bool reached_all(const struct sim_range *range, const struct sim_totals *totals) {
    enum { SWARM_MIN = 100 };
    if (range->last - range->first + 1 < SWARM_MIN) { return true; }
    // The seeds of regressions.txt reach the rarest.
    const char *missed = totals->clock_steps == 0 ? "node.clock.stepped"
                                                  : sim_splits_path_missed(totals->split_paths);
    if (totals->recoveries == 0) { missed = "a recovery"; }
    if (totals->collected == 0) { missed = "a compaction that drops something"; }
    if (totals->revoked == 0) { missed = "a grant that is removed"; }
    if (totals->expired == 0) { missed = "a key that has expired"; }
    if (totals->fenced == 0) { missed = "a commit of a lock's former owner"; }
    if (totals->jobs == 0) { missed = "a job of a worker"; }
    if (totals->stalls == 0) { missed = "a stalled store"; }
    if (missed != NULL) { (void)printf("FAILED: no world reached %s\n", missed); }
    return missed == NULL;
}

int main(int argc, char **argv) {
    const char *wanted = getenv("LIGHTCONE_SEEDS");
    struct sim_range range;
    if (!sim_range_parse(wanted != NULL ? wanted : "1..300", &range)) {
        (void)printf("LIGHTCONE_SEEDS wants A..B, not \"%s\"\n0 passed, 1 failed\n", wanted);
        return 1;
    }
    struct sim_totals totals = {0};
    if (argc > 1 && !run_regressions(argv[1], &totals)) { totals.failed++; }
    for (uint64_t seed = range.first; seed <= range.last; seed++) {
        run(SIM_PLAN_V5, seed, &totals);
    }
    // A sixth as many worlds in which shards split, as many with the driver, with losses, and with
    // retention; half of that with grants, and as many with expiry.
    for (uint64_t i = 0; i <= (range.last - range.first) / 6; i++) {
        const uint64_t offset = range.first + i;
        run(SIM_PLAN_V6_SPLITS, 40000000 + offset, &totals);
        run(SIM_PLAN_V6, 50000000 + offset, &totals);
        run(SIM_PLAN_V7, 60000000 + offset, &totals);
        run(SIM_PLAN_V8, 70000000 + offset, &totals);
        run(i % 4 < 2 ? SIM_PLAN_V9 : SIM_PLAN_V10, (i % 4 < 2 ? 80000000 : 90000000) + offset,
            &totals);
    }
    if (!reached_all(&range, &totals)) { totals.failed++; }
    sim_totals_print(&totals, sim_cpu_seconds() / 2);
    (void)printf("%" PRIu64 " passed, %" PRIu64 " failed\n", totals.passed, totals.failed);
    return totals.failed == 0 ? 0 : 1;
}
