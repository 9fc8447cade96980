// SPDX-License-Identifier: Apache-2.0
// Prints a node's load history as JSON, or as a table with one character per time step.
#include "api/cli/shard_history.h"

#include "api/cli/base/text.h"
#include "api/cli/session/call.h"
#include "api/cli/session/json_fields.h"
#include "dataplane/base/minmax.h"

enum { STEPS_MAX = 45, LEVELS = 9 };

static json_t *history_json(const Lightcone__V1__HeatHistory *history) {
    return json_of(history,
                   "interval_ms intervals ranges{keyspace start rates shards splits merges}");
}

static uint64_t peak_of(const Lightcone__V1__HeatRange *range) {
    uint64_t peak = 0;
    for (size_t i = 0; i < range->n_rates; i++) {
        peak = max_u64(peak, range->rates[i]);
    }
    return peak;
}

static bool has_event(const uint32_t *intervals, size_t count, size_t from, size_t to) {
    for (size_t i = 0; i < count; i++) {
        if (intervals[i] >= from && intervals[i] < to) { return true; }
    }
    return false;
}

static char symbol_of(const Lightcone__V1__HeatRange *range, size_t from, size_t to,
                      uint64_t peak) {
    if (has_event(range->merges, range->n_merges, from, to)) { return 'M'; }
    if (has_event(range->splits, range->n_splits, from, to)) { return 'S'; }
    uint64_t rate = 0;
    bool exists = false;
    for (size_t i = from; i < to && i < range->n_rates && i < range->n_shards; i++) {
        rate = max_u64(rate, range->rates[i]);
        exists |= range->shards[i] > 0;
    }
    if (!exists) { return ' '; }
    return ".123456789"[(rate * LEVELS + peak - 1) / peak];
}

static void print_history(struct cli *cli, const Lightcone__V1__HeatHistory *history) {
    static const struct table_column columns[] = {{.title = "KEYSPACE", .elastic = true},
                                                  {.title = "START", .elastic = true},
                                                  {.title = "PEAK/S", .right = true},
                                                  {.title = "HISTORY"}};
    const size_t step = ((size_t)history->intervals + STEPS_MAX - 1) / STEPS_MAX;
    uint64_t peak = 1;
    for (size_t i = 0; i < history->n_ranges; i++) {
        peak = max_u64(peak, peak_of(history->ranges[i]));
    }
    struct table table;
    table_init(&table, columns, sizeof(columns) / sizeof(columns[0]));
    for (size_t i = 0; i < history->n_ranges; i++) {
        const Lightcone__V1__HeatRange *range = history->ranges[i];
        char line[STEPS_MAX + 1] = {0};
        char count[TEXT_SIZE];
        for (size_t k = 0; k * step < history->intervals; k++) {
            line[k] = symbol_of(range, k * step, (k + 1) * step, peak);
        }
        table_cell(&table, "%s", range->keyspace);
        table_cell_bytes(&table, range->start.len > 0
                                     ? slice_make(range->start.data, range->start.len)
                                     : SLICE_LITERAL("-"));
        table_cell(&table, "%s", text_format_count(peak_of(range), count));
        table_cell(&table, "%s", line);
    }
    cli_print_table(cli, &table);
    if (history->n_ranges == 0) {
        cli_note(cli, "no recent requests, splits or merges");
    } else {
        cli_note(cli, "%zu s per character, oldest first; 1 to 9: load; S: split off; M: merged",
                 step * history->interval_ms / 1000);
    }
}

enum cli_exit shard_history_run(struct cli *cli, const Lightcone__V1__ShardHeatRequest *request) {
    const enum cli_exit exit = session_connect(cli, NULL);
    if (exit != CLI_OK) { return exit; }
    struct err err;
    const Lightcone__V1__ShardHeatResponse *response = CALL(cli->session, ShardHeat, request, &err);
    if (response == NULL) {
        return cli_fail_err(cli, &err,
                            err.status == STATUS_NOT_FOUND ? "lightcone keyspace list" : NULL);
    }
    if (response->history == NULL) {
        return cli_fail_text(cli, STATUS_FAILED_PRECONDITION,
                             "this node's release keeps no load history: upgrade the cluster",
                             NULL);
    }
    return SHOW(cli, response->history, print_history, history_json);
}
