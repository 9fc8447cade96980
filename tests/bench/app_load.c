// SPDX-License-Identifier: Apache-2.0
// Runs a workload in a closed loop, and prints one line of JSON.
#include "tests/bench/app_load.h"

#include "dataplane/base/mem.h"
#include "dataplane/obs/histogram.h"
#include "tests/bench/calls.h"
#include "tests/bench/program.h"

#include <getopt.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { PRELOAD_ROWS = 100, CODE_ABORTED = 10, INSERTED_MAX = 1 << 30 };

struct slot {
    struct app_client client;
    uint32_t operation;  // index into the mix, or the first row to preload
    uint64_t seed;
    uint64_t started_ns;
};

struct app {
    const struct app_workload *workload;
    const char *addresses[CALLS_CHANNELS_MAX];
    uint32_t address_count;
    const char *keyspace;
    uint32_t outstanding;
    uint32_t warmup_ms;
    uint32_t window_ms;
    bool is_etcd;
    bool preload;

    struct calls *calls;
    atomic_bool measuring;
    atomic_bool stopping;
    atomic_uint running;

    pthread_mutex_t lock;  // guards the rest
    struct app_data data;
    struct prng prng;
    struct slot *slots;
    uint32_t next_row;
    struct histogram latency;
    uint64_t aborts;
    uint64_t totals[APP_MIX_MAX];  // also counts operations outside the window
};

// --- Operations ---

// Returns false if the operation is complete.
static bool send_step(struct app *app, struct slot *slot) {
    struct app_client *client = &slot->client;
    prng_init(&client->prng, slot->seed);
    if (!app->preload) {
        app->workload->mix[slot->operation].step(client);
    } else if (client->step == 0) {
        for (uint32_t i = 0; i < PRELOAD_ROWS; i++) {
            app->workload->preload(client, slot->operation + i);
        }
    }
    enum kv_method method;
    struct slice request;
    if (!kv_request(&client->kv, &method, &request)) { return false; }
    const uint32_t number = (uint32_t)(slot - app->slots);
    calls_start(app->calls, number, number, method, request);
    return true;
}

static uint32_t choose_operation(struct app *app) {
    if (app->preload) {
        app->next_row += PRELOAD_ROWS;
        return app->next_row - PRELOAD_ROWS;
    }
    uint64_t draw = prng_below(&app->prng, 100);
    uint32_t index = 0;
    while (draw >= app->workload->mix[index].percent) {
        draw -= app->workload->mix[index++].percent;
    }
    return index;
}

static void start(struct app *app, struct slot *slot) {
    slot->operation = choose_operation(app);
    slot->seed = prng_next(&app->prng);
    slot->started_ns = program_now_ns();
    slot->client.step = 0;
    kv_begin(&slot->client.kv);
    if (atomic_load(&app->stopping) || !send_step(app, slot)) {
        atomic_fetch_sub(&app->running, 1);
    }
}

static void on_response(void *ctx, uint32_t number, int code, struct slice response,
                        struct slice message) {
    struct app *app = ctx;
    struct slot *slot = &app->slots[number];
    if (code != 0 && code != CODE_ABORTED) {
        (void)fprintf(stderr, "app_load: code %d: %.*s\n", code, (int)message.size,
                      (const char *)message.data);
        _Exit(1);
    }
    (void)pthread_mutex_lock(&app->lock);
    const bool measuring = atomic_load(&app->measuring);
    switch (code == 0 ? kv_response(&slot->client.kv, response) : KV_CONFLICT) {
    case KV_OK:
        slot->client.step++;
        break;
    case KV_CONFLICT:
        if (measuring) { app->aborts++; }
        slot->client.step = 0;
        kv_retry(&slot->client.kv);
        break;
    case KV_MISSING:
        (void)fprintf(stderr, "app_load: %s: keys are missing\n",
                      app->workload->mix[slot->operation].name);
        _Exit(1);
    }
    if (!send_step(app, slot)) {
        if (measuring) { histogram_record(&app->latency, program_now_ns() - slot->started_ns); }
        if (!app->preload) { app->totals[slot->operation]++; }
        start(app, slot);
    }
    (void)pthread_mutex_unlock(&app->lock);
}

// --- The run ---

static void print(const struct app *app, struct program_window window) {
    const struct histogram *h = &app->latency;
    printf("{\"op\": \"%s\", \"outstanding\": %" PRIu32 ", \"keys\": %" PRIu32 ", ",
           app->workload->name, app->outstanding, app->data.key_count);
    printf("\"seconds\": %.2f, \"ops\": %" PRIu64 ", \"ops_s\": %.1f, \"aborts\": %" PRIu64 ", ",
           window.seconds, h->count, (double)h->count / window.seconds, app->aborts);
    printf("\"p50_us\": %.1f, \"p99_us\": %.1f, \"client_cpu_us_per_op\": %.2f, \"totals\": {",
           (double)histogram_percentile(h, 50) / 1e3, (double)histogram_percentile(h, 99) / 1e3,
           h->count > 0 ? window.cpu_us / (double)h->count : 0);
    for (uint32_t i = 0; i < APP_MIX_MAX && app->workload->mix[i].name != NULL; i++) {
        printf("%s\"%s\": %" PRIu64, i > 0 ? ", " : "", app->workload->mix[i].name, app->totals[i]);
    }
    printf("}}\n");
}

static bool run(struct app *app) {
    app->calls = calls_open(&(struct calls_config){
        .addresses = app->addresses,
        .address_count = app->address_count,
        .methods = app->is_etcd ? kv_etcd_methods : kv_lightcone_methods,
        .method_count = KV_METHOD_COUNT,
        .streams = app->is_etcd ? 0 : 1 << KV_SCAN,
        .slots = app->outstanding,
        .done = on_response,
        .ctx = app,
    });
    if (app->calls == NULL) { return false; }
    atomic_store(&app->running, app->outstanding);
    (void)pthread_mutex_lock(&app->lock);
    for (uint32_t i = 0; i < app->outstanding; i++) {
        start(app, &app->slots[i]);
    }
    (void)pthread_mutex_unlock(&app->lock);
    struct program_window window = {0};
    if (!app->preload) {
        program_sleep_ms(app->warmup_ms);
        window = program_measure(&app->measuring, app->window_ms);
        atomic_store(&app->stopping, true);
    }
    while (atomic_load(&app->running) > 0) {
        program_sleep_ms(2);
    }
    calls_close(app->calls);
    if (!app->preload) { print(app, window); }
    return app->preload || app->latency.count > 0;
}

// --- Arguments ---

static const char usage[] =
    "usage: app_load --address HOST:PORT[,HOST:PORT...] --op WORKLOAD [options]\n"
    "  --op scan|ycsb-a|...|ycsb-f|tpcc\n"
    "  --target lightcone|etcd     the kind of server (lightcone)\n"
    "  --keyspace NAME             for Lightcone (bench)\n"
    "  --outstanding N             operations in flight (64)\n"
    "  --keys N                    records; for tpcc, items and customers per warehouse (10000)\n"
    "  --first-key N               number of the first record (0)\n"
    "  --value-size N              bytes per record (1000)\n"
    "  --seconds N  --warmup-ms N  (5, 500)\n"
    "  --preload-only              write the initial rows and exit\n";

static bool parse_option(struct app *app, int option, char *value) {
    switch (option) {
    case 'a':
        return program_addresses(value, CALLS_CHANNELS_MAX, app->addresses, &app->address_count);
    case 'o':
        app->workload = strcmp(value, app_tpcc.name) == 0 ? &app_tpcc : app_ycsb_find(value);
        return app->workload != NULL;
    case 't':
        app->is_etcd = strcmp(value, "etcd") == 0;
        return app->is_etcd || strcmp(value, "lightcone") == 0;
    case 'y':
        app->keyspace = value;
        return true;
    case 'n':
        return program_number(value, 1, 65536, &app->outstanding);
    case 'k':
        return program_number(value, 100, 100000000, &app->data.key_count);
    case 'f':
        return program_number(value, 0, 4000000000, &app->data.first_key);
    case 'v':
        return program_number(value, 1, APP_VALUE_MAX, &app->data.value_size);
    case 's':
        return program_seconds(value, &app->window_ms);
    case 'w':
        return program_number(value, 0, 60000, &app->warmup_ms);
    case 'p':
        app->preload = true;
        return true;
    default:
        return false;
    }
}

static bool parse_arguments(struct app *app, int argc, char **argv) {
    static const struct option options[] = {
        {"address", required_argument, NULL, 'a'},     {"op", required_argument, NULL, 'o'},
        {"target", required_argument, NULL, 't'},      {"keyspace", required_argument, NULL, 'y'},
        {"outstanding", required_argument, NULL, 'n'}, {"keys", required_argument, NULL, 'k'},
        {"first-key", required_argument, NULL, 'f'},   {"value-size", required_argument, NULL, 'v'},
        {"seconds", required_argument, NULL, 's'},     {"warmup-ms", required_argument, NULL, 'w'},
        {"preload-only", no_argument, NULL, 'p'},      {NULL, 0, NULL, 0}};
    int option = 0;
    while ((option = getopt_long(argc, argv, "", options, NULL)) != -1) {
        if (!parse_option(app, option, optarg)) { return false; }
    }
    return optind == argc && app->address_count > 0 && app->workload != NULL;
}

int main(int argc, char **argv) {
    struct app app = {.keyspace = "bench",
                      .outstanding = 64,
                      .warmup_ms = 500,
                      .window_ms = 5000,
                      .lock = PTHREAD_MUTEX_INITIALIZER,
                      .data = {.key_count = 10000, .value_size = 1000}};
    if (!parse_arguments(&app, argc, argv)) {
        (void)fputs(usage, stderr);
        return 2;
    }
    prng_init(&app.prng, random_seed());
    histogram_init(&app.latency);
    zipf_init(&app.data.zipf, app.data.key_count);
    buf_init(&app.data.inserted, INSERTED_MAX);
    app.slots = mem_alloc_array(app.outstanding, sizeof(*app.slots));
    for (uint32_t i = 0; i < app.outstanding; i++) {
        app.slots[i].client.data = &app.data;
        kv_init(&app.slots[i].client.kv, app.is_etcd ? NULL : app.keyspace);
    }
    const bool ok = run(&app);
    for (uint32_t i = 0; i < app.outstanding; i++) {
        kv_deinit(&app.slots[i].client.kv);
    }
    mem_free(app.slots);
    buf_deinit(&app.data.inserted);
    zipf_deinit(&app.data.zipf);
    return ok ? 0 : 1;
}
