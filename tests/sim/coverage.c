// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/coverage.h"

#include "dataplane/base/assert.h"

static const char *const feature_names[] = {
    "txns",       "interactive", "ids",     "counts", "merges",       "effects", "traces",
    "deliveries", "watches",     "splits",  "driver", "gc",           "grants",  "expiry",
    "workers",    "buffer",      "upgrade", "queue",  "shard_merges", "homes"};
_Static_assert(sizeof(feature_names) / sizeof(feature_names[0]) == SIM_FEATURE_COUNT, "names");

static const char *const fault_names[] = {"clock_large", "clock_boot",  "broken_node",
                                          "disaster",    "debt",        "storm",
                                          "distance",    "narrow_link", "region_cut"};
_Static_assert(sizeof(fault_names) / sizeof(fault_names[0]) ==
                   SIM_COVERED_FAULT_COUNT - SIM_FAULT_COUNT,
               "names");

static const char *const milestone_names[] = {
    "store_rebuild",   "size_split", "auto_merge", "partial_read", "read_replica",
    "read_age",        "restore",    "swap",       "swap_undone",  "backup_log",
    "scheduled_flush", "dead_span",  "strict",     "backfill",     "load_move"};
_Static_assert(sizeof(milestone_names) / sizeof(milestone_names[0]) == SIM_MILESTONE_COUNT,
               "names");

static const char *row_name(uint32_t row) {
    if (row < SIM_FEATURE_COUNT) { return feature_names[row]; }
    const uint32_t fault = row - SIM_FEATURE_COUNT;
    return fault < SIM_FAULT_COUNT ? sim_fault_name((enum sim_fault)fault)
                                   : fault_names[fault - SIM_FAULT_COUNT];
}

// A pair of features appears once, at or below the diagonal.
static uint32_t column_count(uint32_t row) {
    return row < SIM_FEATURE_COUNT ? row + 1 : SIM_FEATURE_COUNT;
}

void sim_coverage_add(struct sim_coverage *self, const struct sim_observed *seen) {
    ASSERT(seen->first_version <= CLUSTER_VERSION_MAX);
    ASSERT(seen->last_version <= CLUSTER_VERSION_MAX);
    self->versions[seen->first_version][seen->last_version]++;
    for (uint32_t i = 0; i < SIM_MILESTONE_COUNT; i++) {
        self->milestones[i] += seen->milestones[i];
    }
    for (uint32_t row = 0; row < SIM_COVERAGE_ROWS; row++) {
        const bool happened =
            row < SIM_FEATURE_COUNT ? seen->features[row] : seen->faults[row - SIM_FEATURE_COUNT];
        for (uint32_t column = 0; happened && column < column_count(row); column++) {
            self->pairs[row][column] += seen->features[column];
        }
    }
}

uint32_t sim_coverage_missing(const struct sim_coverage *self) {
    uint32_t missing = 0;
    for (uint32_t i = 0; i < SIM_MILESTONE_COUNT; i++) {
        missing += self->milestones[i] == 0;
    }
    for (uint32_t row = 0; row < SIM_COVERAGE_ROWS; row++) {
        for (uint32_t column = 0; column < column_count(row); column++) {
            missing += self->pairs[row][column] == 0;
        }
    }
    return missing;
}

static void print_versions(const struct sim_coverage *self, FILE *out) {
    for (uint32_t first = CLUSTER_VERSION_MIN; first <= CLUSTER_VERSION_MAX; first++) {
        for (uint32_t last = first; last <= CLUSTER_VERSION_MAX; last++) {
            if (self->versions[first][last] == 0) { continue; }
            (void)fprintf(out, "cluster version %u", first);
            if (last != first) { (void)fprintf(out, " upgraded to %u", last); }
            (void)fprintf(out, ": %u runs\n", self->versions[first][last]);
        }
    }
}

void sim_coverage_print(const struct sim_coverage *self, FILE *out) {
    uint32_t rarest_row = 0;
    uint32_t rarest_column = 0;
    print_versions(self, out);
    for (uint32_t i = 0; i < SIM_MILESTONE_COUNT; i++) {
        (void)fprintf(out, "%s: %u runs\n", milestone_names[i], self->milestones[i]);
    }
    (void)fprintf(out, "%-12s", "runs with");
    for (uint32_t column = 0; column < SIM_FEATURE_COUNT; column++) {
        (void)fprintf(out, " %7.7s", feature_names[column]);
    }
    for (uint32_t row = 0; row < SIM_COVERAGE_ROWS; row++) {
        (void)fprintf(out, "\n%-12s", row_name(row));
        for (uint32_t column = 0; column < column_count(row); column++) {
            (void)fprintf(out, " %7u", self->pairs[row][column]);
            if (self->pairs[row][column] < self->pairs[rarest_row][rarest_column]) {
                rarest_row = row;
                rarest_column = column;
            }
        }
    }
    (void)fprintf(out, "\nrarest pair: %s and %s, in %u runs\n", feature_names[rarest_column],
                  row_name(rarest_row), self->pairs[rarest_row][rarest_column]);
}
