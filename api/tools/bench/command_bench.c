// SPDX-License-Identifier: Apache-2.0
// Prepares the keyspace, loads the keys that reads will ask for, runs the loop, reports.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/bulk/bulk.h"
#include "api/toolkit/formats/journal.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/home.h"
#include "api/toolkit/session/session.h"
#include "api/tools/bench/bench.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <string.h>

enum { BENCH_LOAD_OUTSTANDING = 512, BENCH_RETRY_MS = 30000, BENCH_SHARDS = 8 };

static const char *const op_names[BENCH_OP_COUNT] = {"put", "get", "mixed"};

static enum bench_op op_of(const struct cli *cli) {
    const char *name = args_text(&cli->args, "op");
    for (int i = 0; i < BENCH_OP_COUNT; i++) {
        if (strcmp(name, op_names[i]) == 0) { return (enum bench_op)i; }
    }
    ASSERT(false);
    return BENCH_PUT;
}

// --- The keyspace

static enum status create_keyspace(struct session *session, const char *name, struct err *err) {
    Lightcone__V1__KeyspaceCreateRequest request = LIGHTCONE__V1__KEYSPACE_CREATE_REQUEST__INIT;
    request.name = (char *)name;
    request.shard_count = BENCH_SHARDS;
    const enum status st = CALL_STATUS(session, KeyspaceCreate, &request, err);
    // Two benches that start together: the second finds it.
    return st == STATUS_ALREADY_EXISTS ? STATUS_OK : st;
}

static enum cli_exit find_keyspace(struct cli *cli, struct session *session) {
    const char *name = args_text(&cli->args, "keyspace");
    struct err err = {0};
    enum status st = home_resolve(session, name, &err);
    if (st == STATUS_NOT_FOUND) {
        err = (struct err){0};
        st = create_keyspace(session, name, &err);
        if (st == STATUS_OK) {
            cli_note(cli, "created keyspace %s with %d shards", name, BENCH_SHARDS);
            st = lc_keyspace(session->client, name, &session->keyspace, &err);
        }
    }
    return st == STATUS_OK ? CLI_OK : cli_fail_err(cli, &err, "lightcone keyspace list");
}

static enum cli_exit load(struct cli *cli, const struct bench *bench) {
    struct pipeline_options options = {.outstanding_max = BENCH_LOAD_OUTSTANDING,
                                       .retry_ms = BENCH_RETRY_MS};
    const struct session session = {.client = bench->options.client,
                                    .keyspace = bench->options.keyspace};
    struct pipeline *pipeline = NULL;
    const enum cli_exit exit = bulk_open(cli, &session, options, &pipeline);
    if (exit != CLI_OK) { return exit; }
    struct progress progress;
    struct prng prng;
    bool ok = true;
    progress_init(&progress, cli, "keys loaded");
    prng_init(&prng, 2);
    for (uint64_t i = 0; i < bench->options.keys && ok; i++) {
        uint8_t key[BENCH_KEY_SIZE];
        bench_key(i, key);
        ok = pipeline_put(pipeline, &(struct pipeline_row){.key = slice_make(key, sizeof(key)),
                                                           .value = bench_value(bench, &prng)});
        progress_show(&progress, i, (uint32_t)(i * 1000 / bench->options.keys));
    }
    progress_end(&progress);
    return bulk_close(cli, pipeline, &(struct pipeline_stats){0});
}

// --- Reports

static const double percentiles[] = {50, 90, 99, 99.9};
static const char *const percentile_columns[] = {"P50:ns", "P90:ns", "P99:ns", "P99.9:ns"};
static const char *const percentile_names[] = {"p50_ns", "p90_ns", "p99_ns", "p999_ns"};
enum { PERCENTILE_COUNT = sizeof(percentiles) / sizeof(percentiles[0]) };

static double rate(const struct bench_result *result, uint64_t operations) {
    return (double)operations / ((double)result->elapsed_ns / 1e9);
}

// Adds the member `name` to the object. The table omits an operation that did not run.
static void describe(struct columns *table, json_t *object, const char *name,
                     const struct bench_result *result, const struct histogram *histogram) {
    struct columns *out =
        histogram->count > 0 ? columns_row(table) : COLUMNS_MEMBERS_OF(json_object());
    columns_text(out, "OP", NULL, name);
    columns_number(out, "COUNT:count", "operations", histogram->count);
    columns_number(out, "PER SECOND:count", NULL, (uint64_t)rate(result, histogram->count));
    cli_json_u64(out->json, "mean_ns", histogram_mean(histogram));
    for (size_t i = 0; i < PERCENTILE_COUNT; i++) {
        columns_number(out, percentile_columns[i], percentile_names[i],
                       histogram_percentile(histogram, percentiles[i]));
    }
    columns_number(out, "MAX:ns", "max_ns", histogram->ns_max);
    cli_json_set(object, name, out == table ? json_incref(out->json) : out->json);
}

static void print(struct cli *cli, const struct bench *bench) {
    const struct bench_result *result = &bench->result;
    uint64_t operations = result->put.count + result->get.count;
    json_t *object = json_object();
    cli_json_string(object, "op", op_names[bench->options.op]);
    cli_json_string(object, "mode", args_text(&cli->args, "mode"));
    cli_json_string(object, "keyspace", args_text(&cli->args, "keyspace"));
    cli_json_u64(object, "outstanding", bench->options.outstanding);
    cli_json_u64(object, "keys", bench->options.keys);
    cli_json_u64(object, "value_size", bench->options.value_size);
    (void)json_object_set_new(object, "seconds", json_real((double)result->elapsed_ns / 1e9));
    cli_json_u64(object, "operations", operations);
    (void)json_object_set_new(object, "operations_per_second", json_real(rate(result, operations)));
    cli_json_u64(object, "aborted", result->aborted);
    cli_json_u64(object, "unknown", result->unknown);
    cli_json_u64(object, "longest_pause_ns", result->longest_pause_ns);
    struct columns *table = columns_create(cli);
    describe(table, object, "put", result, &result->put);
    describe(table, object, "get", result, &result->get);
    columns_end(cli, object);
    if (cli->format == CLI_JSON) { return; }
    char size[TEXT_SIZE];
    char text[TEXT_SIZE];
    columns_print(table, "OP, >COUNT, >PER SECOND, >P50, >P90, >P99, >P99.9, >MAX");
    (void)fprintf(cli->out,
                  "\n%" PRIu32 " in flight, values of %s, %s mode; longest pause "
                  "%s\n",
                  bench->options.outstanding, units_format_size(bench->options.value_size, size),
                  args_text(&cli->args, "mode"),
                  units_format_duration(result->longest_pause_ns, text));
    if (result->aborted + result->unknown > 0) {
        (void)fprintf(cli->out,
                      "%" PRIu64 " aborted, %" PRIu64 " with unknown outcome; first: %s\n",
                      result->aborted, result->unknown, result->first_error.message);
    }
}

static enum cli_exit report(struct cli *cli, const struct bench *bench) {
    const struct bench_result *result = &bench->result;
    if (result->put.count + result->get.count == 0) {
        struct err err = result->first_error;
        if (err.status == STATUS_OK) {
            (void)err_set(&err, STATUS_DEADLINE_EXCEEDED, "no request completed in time");
        }
        return cli_fail_err(cli, &err, "lightcone cluster status");
    }
    print(cli, bench);
    return CLI_OK;
}

// --- Running

static void show(void *ctx, uint64_t operations, uint32_t permille) {
    progress_show(ctx, operations, permille);
}

static enum cli_exit measure(struct cli *cli, const struct session *session,
                             struct journal *journal) {
    struct progress progress;
    struct bench *bench = mem_alloc(sizeof(*bench));
    progress_init(&progress, cli, "operations");
    bench_init(bench, &(struct bench_options){
                          .client = session->client,
                          .keyspace = session->keyspace,
                          .op = op_of(cli),
                          .outstanding = (uint32_t)args_number(&cli->args, "outstanding"),
                          .keys = args_number(&cli->args, "keys"),
                          .unique = args_flag(&cli->args, "unique"),
                          .journal = journal,
                          .value_size = (uint32_t)args_number(&cli->args, "value-size"),
                          .timeout_ms = cli->timeout_ms,
                          .warmup_ms = args_number(&cli->args, "warmup"),
                          .measured_ms = args_number(&cli->args, "seconds"),
                          .progress = show,
                          .ctx = &progress,
                      });
    enum cli_exit exit = bench->options.op == BENCH_PUT ? CLI_OK : load(cli, bench);
    if (exit == CLI_OK) {
        bench_run(bench);
        progress_end(&progress);
        exit = report(cli, bench);
    }
    bench_deinit(bench);
    mem_free(bench);
    return exit;
}

static enum cli_exit run_bench(struct cli *cli, const struct session *session) {
    const char *path = args_text(&cli->args, "journal");
    if (path == NULL) { return measure(cli, session, NULL); }
    struct journal journal;
    struct err err = {0};
    if (journal_create(&journal, path, &err) != STATUS_OK) { return cli_fail_err(cli, &err, NULL); }
    enum cli_exit exit = measure(cli, session, &journal);
    if (journal_close(&journal, &err) != STATUS_OK) { return cli_fail_err(cli, &err, NULL); }
    return exit;
}

static enum cli_exit run(struct cli *cli) {
    bool puts_only = strcmp(args_text(&cli->args, "op"), "put") == 0;
    if (!puts_only && (args_flag(&cli->args, "unique") || args_has(&cli->args, "journal"))) {
        return cli_usage(cli, "--unique and --journal require --op put");
    }
    if (args_has(&cli->args, "journal") && !args_flag(&cli->args, "unique")) {
        return cli_usage(
            cli, "--journal requires --unique, because later puts would overwrite earlier ones");
    }
    bool unary = strcmp(args_text(&cli->args, "mode"), "unary") == 0;
    struct session_options options = {
        .mode = unary ? LC_UNARY : LC_BATCH,
        .route = args_flag(&cli->args, "gateway") ? SESSION_GATEWAY : SESSION_LEADERS,
        .outstanding_max = BENCH_OUTSTANDING_MAX + BENCH_LOAD_OUTSTANDING,
    };
    enum cli_exit exit = session_connect(cli, &options);
    if (exit != CLI_OK) { return exit; }
    exit = find_keyspace(cli, cli->session);
    if (exit == CLI_OK) { exit = run_bench(cli, cli->session); }
    return exit;
}

static const struct args_option options_all[] = {
    {.name = "op",
     .kind = ARGS_CHOICE,
     .placeholder = "put|get|mixed",
     .help = "operation to measure; mixed is 50% puts and 50% gets",
     .fallback = "put",
     .choices = "put|get|mixed"},
    {.name = "outstanding",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "number of concurrent requests",
     .fallback = "64",
     .number_min = 1,
     .number_max = BENCH_OUTSTANDING_MAX},
    {.name = "seconds",
     .kind = ARGS_NUMBER,
     .placeholder = "DURATION",
     .unit = UNITS_MS,
     .bare_unit = UNITS_SECONDS,
     .number_min = 1,
     .number_max = 86400000,
     .help = "how long to measure; a bare number means seconds",
     .fallback = "10s"},
    {.name = "warmup",
     .kind = ARGS_NUMBER,
     .placeholder = "DURATION",
     .unit = UNITS_MS,
     .bare_unit = UNITS_SECONDS,
     .number_max = 3600000,
     .help = "how long to run before measuring; a bare number means seconds",
     .fallback = "1s"},
    {.name = "keys",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "number of distinct keys; get and mixed load them first",
     .fallback = "10k",
     .number_min = 1,
     .number_max = 1000000000},
    {.name = "value-size",
     .kind = ARGS_NUMBER,
     .placeholder = "SIZE",
     .unit = UNITS_BYTES,
     .bare_unit = UNITS_BYTES,
     .help = "size of each randomly generated value",
     .fallback = "100B",
     .number_max = BENCH_VALUE_SIZE_MAX},
    {.name = "mode",
     .kind = ARGS_CHOICE,
     .placeholder = "batch|unary",
     .help = "batch requests on streams, or make one gRPC call per request",
     .fallback = "batch",
     .choices = "batch|unary"},
    {.name = "gateway",
     .kind = ARGS_FLAG,
     .help = "send all requests through the first node instead of directly to the leaders"},
    {.name = "unique",
     .kind = ARGS_FLAG,
     .help = "write each value to a new key, unique across runs; requires --op put"},
    {.name = "journal",
     .kind = ARGS_TEXT,
     .placeholder = "FILE",
     .help = "record each acknowledged put in this file for `kv verify`; requires --unique"},
    {.name = "keyspace",
     .kind = ARGS_TEXT,
     .placeholder = "NAME",
     .help = "keyspace to use; created with 8 shards if it does not exist",
     .fallback = "bench"},
};

const struct cli_command commands_bench = {
    .noun = "bench",
    .operands = "",
    .summary = "measure latency and throughput",
    .details = "Runs a closed-loop workload: each response triggers the next request. Closed-loop "
               "percentiles hide stalls, so the longest pause is reported as well.",
    .examples = "  lightcone bench --op put --outstanding 64\n"
                "  lightcone bench --op get --outstanding 512 --seconds 30s --format json\n"
                "  lightcone bench --op mixed --mode unary --value-size 1KiB --keys 100k\n",
    .options = {options_all, sizeof(options_all) / sizeof(options_all[0])},
    .uses_data = true,
    .run = run,
};
