// SPDX-License-Identifier: Apache-2.0
// The swarms that run as tests. The last line of output is "N passed, N failed".
//
//   seeds_test regressions FILE   the runs that once failed, each twice
//   seeds_test fixed A..B ...     seeds of both plans, a tenth of them twice; sharded
//   seeds_test fresh A..B         the same, but LIGHTCONE_SEEDS overrides the range
//   seeds_test pairs A..B         the same, and then further seeds until every pair has met
#include "dataplane/base/assert.h"
#include "tests/sim/runner.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void run(enum sim_plan_id id, uint64_t seed, bool twice, struct sim_totals *totals) {
    struct sim_plan plan;
    struct sim_run_report report;
    sim_plan_draw(&plan, id, seed, SIM_FAULTS_ALL);
    sim_runner_run(&(struct sim_runner){.twice = twice}, &plan, &report);
    sim_totals_add(totals, &report);
    if (report.passed) { return; }
    sim_plan_print(&plan);
    (void)printf("FAILED: %s\nseed=%" PRIu64
                 "\nreplay: bazel run //tests/sim:sim -- --plan %s --seed %" PRIu64 " --trace\n",
                 report.result.failure, seed, sim_plan_name(id), seed);
}

// Bazel's protocol for sharded tests.
static bool is_in_shard(uint64_t item) {
    const char *count = getenv("TEST_TOTAL_SHARDS");
    const char *index = getenv("TEST_SHARD_INDEX");
    if (count == NULL || index == NULL) { return true; }
    return item % strtoull(count, NULL, 10) == strtoull(index, NULL, 10);
}

// A swarm that never gets to something proves nothing about it.
static void require(bool reached, const char *what, struct sim_totals *totals) {
    if (reached) { return; }
    (void)printf("FAILED: no run reached %s\n", what);
    totals->failed++;
}

// A line has a plan, a seed and a comment, or begins with '#'.
static void run_regressions(const char *path, struct sim_totals *totals) {
    FILE *file = fopen(path, "r");
    if (file == NULL) { FATAL("cannot read %s", path); }
    char line[512];
    while (fgets(line, sizeof(line), file) != NULL) {
        if (line[0] == '#') { continue; }
        char *rest = NULL;
        char *end = NULL;
        enum sim_plan_id id;
        if (!sim_plan_find(strtok_r(line, " ", &rest), &id)) { FATAL("unknown plan %s", line); }
        const uint64_t seed = strtoull(rest, &end, 10);
        if (end == rest) { FATAL("no seed after plan %s", line); }
        run(id, seed, true, totals);
    }
    (void)fclose(file);
    const char *missed = sim_splits_path_missed(totals->split_paths);
    require(missed == NULL, missed, totals);
}

static void require_events(struct sim_totals *totals) {
    require(totals->clock_steps > 0, "node.clock.stepped", totals);
    require(totals->recoveries > 0, "a recovery", totals);
    require(totals->collected > 0, "a compaction that drops something", totals);
    require(totals->revoked > 0, "a grant that is removed", totals);
    require(totals->expired > 0, "a key that has expired", totals);
    require(totals->fenced > 0, "a commit of a lock's former owner", totals);
    require(totals->jobs > 0, "a job of a worker", totals);
    require(totals->stalls > 0, "a stalled store", totals);
}

static void run_current(const char *seeds, bool until_all_pairs, struct sim_totals *totals) {
    struct sim_range range;
    if (!sim_range_parse(seeds, &range)) { FATAL("seeds must be A..B, not \"%s\"", seeds); }
    uint64_t seed = range.first;
    do {
        // One in ten, but not always the one that has all features.
        const bool twice = seed % 10 == seed / 10 % 10;
        if (is_in_shard(seed)) { run(sim_plan_of_seed(seed), seed, twice, totals); }
    } while (seed++ < range.last);
    // Any change to the product changes what the runs get to, so no short range always has all
    // pairs.
    while (until_all_pairs && totals->failed == 0 && totals->passed < SIM_PAIRS_RUNS_MIN &&
           sim_coverage_missing(&totals->coverage) > 0) {
        run(sim_plan_of_seed(seed), seed, false, totals);
        seed++;
    }
}

int main(int argc, char **argv) {
    const char *mode = argc >= 3 ? argv[1] : "";
    const char *wanted = getenv("LIGHTCONE_SEEDS");
    struct sim_totals totals = {0};
    if (strcmp(mode, "regressions") == 0) {
        run_regressions(argv[2], &totals);
    } else if (strcmp(mode, "fixed") == 0) {
        for (int i = 2; i < argc; i++) {
            run_current(argv[i], false, &totals);
        }
    } else if (strcmp(mode, "fresh") == 0) {
        run_current(wanted != NULL ? wanted : argv[2], false, &totals);
    } else if (strcmp(mode, "pairs") == 0) {
        run_current(argv[2], true, &totals);
        require_events(&totals);
    } else {
        (void)fprintf(stderr, "usage: seeds_test regressions FILE, or fixed|fresh|pairs A..B\n");
        return 2;
    }
    if (strcmp(mode, "regressions") != 0) {
        sim_totals_check_pairs(&totals, totals.passed >= SIM_PAIRS_RUNS_MIN);
    }
    sim_totals_print(&totals, 0);
    (void)printf("%.1f CPU seconds\n", sim_cpu_seconds());
    (void)printf("%" PRIu64 " passed, %" PRIu64 " failed\n", totals.passed, totals.failed);
    return totals.failed == 0 ? 0 : 1;
}
