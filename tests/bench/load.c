// SPDX-License-Identifier: Apache-2.0
// Arguments, phases, figures. Phases: preload (optional), warm-up (not counted), measurement,
// drain.
#include "tests/bench/load.h"

#include "dataplane/base/mem.h"
#include "tests/bench/program.h"
#include "tests/bench/random.h"

#include <getopt.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { LOAD_VALUE_POOL = 1 << 20 };

// --- Operations ---

static enum load_kind load_choose(struct load *load) {
    const char *operation = load->config.operation;
    if (strcmp(operation, "put") == 0) { return LOAD_PUT; }
    if (strcmp(operation, "get") == 0) { return LOAD_GET; }
    if (strcmp(operation, "emit") == 0) { return LOAD_EMIT; }
    if (strcmp(operation, "put2") == 0) { return LOAD_PUT2; }
    if (strcmp(operation, "pair") == 0) { return LOAD_PAIR; }
    if (strcmp(operation, "put10") == 0) { return LOAD_PUT10; }
    if (strcmp(operation, "get10") == 0) { return LOAD_GET10; }
    return prng_chance(&load->prng, load->config.read_percent, 100) ? LOAD_GET : LOAD_PUT;
}

static void load_set_key(struct load_operation *out, uint32_t position, uint32_t key) {
    (void)snprintf(out->text[position], sizeof(out->text[position]), "key-%012" PRIu32, key);
    out->keys[position] = slice_make(out->text[position], LOAD_KEY_SIZE);
}

static bool load_next_preload(struct load *load, struct load_operation *out) {
    if (load->preload_next >= load->config.key_count) { return false; }
    out->kind = LOAD_PUT;
    out->key_count = 1;
    load_set_key(out, 0, load->preload_next++);
    return true;
}

// Two keys, as far apart as can be: of two shards, where there are any.
static void load_next_pair(struct load *load, struct load_operation *out) {
    const uint32_t half = load->config.key_count / 2;
    const uint32_t first = (uint32_t)prng_below(&load->prng, half);
    out->key_count = 2;
    load_set_key(out, 0, first);
    load_set_key(out, 1, first + half);
}

static void load_next_scattered(struct load *load, struct load_operation *out) {
    uint32_t keys[LOAD_OPS_MAX];
    random_distinct(&load->prng, load->config.key_count, out->key_count, keys);
    for (uint32_t i = 0; i < out->key_count; i++) {
        load_set_key(out, i, keys[i]);
    }
}

static uint32_t load_first_key(struct load *load, uint32_t last) {
    const char *pattern = load->config.pattern;
    if (strcmp(pattern, "ascending") == 0) { return load->ascending_next++; }
    if (strcmp(pattern, "hot") == 0 && prng_chance(&load->prng, 9, 10)) { return last / 2; }
    return (uint32_t)prng_below(&load->prng, (uint64_t)last + 1);
}

// Keys of one operation are distinct. Unless scattered, they are adjacent: mostly of one shard.
bool load_next(struct load *load, struct load_operation *out) {
    const uint64_t offset =
        load->config.random_values ? prng_below(&load->prng, LOAD_VALUE_POOL) : 0;
    out->value = slice_make(load->value + offset, load->config.value_size);
    if (atomic_load(&load->preloading)) { return load_next_preload(load, out); }
    if (atomic_load(&load->stopping)) { return false; }
    out->kind = load_choose(load);
    const bool is_pair = out->kind == LOAD_PUT2 || out->kind == LOAD_PAIR;
    if (is_pair && !load->config.scattered) {
        load_next_pair(load, out);
        return true;
    }
    out->key_count = out->kind == LOAD_PUT10 || out->kind == LOAD_GET10 ? LOAD_OPS_MAX
                     : is_pair                                          ? 2
                                                                        : 1;
    if (load->config.scattered) {
        load_next_scattered(load, out);
        return true;
    }
    uint32_t last = load->config.key_count - out->key_count;
    uint32_t first = load_first_key(load, last);
    for (uint32_t i = 0; i < out->key_count; i++) {
        load_set_key(out, i, first + i);
    }
    return true;
}

// Waits until the next operation is due. Returns when its time begins to count: one that is late
// has been held up by the one before.
static uint64_t load_pace(struct load *load) {
    const uint64_t now_ns = program_now_ns();
    if (load->config.rate == 0 || atomic_load(&load->preloading)) { return now_ns; }
    const uint64_t due_ns = load->due_ns != 0 ? load->due_ns : now_ns;
    load->due_ns = due_ns + 1000000000 / load->config.rate;
    if (due_ns <= now_ns) { return due_ns; }
    const uint64_t wait_ns = due_ns - now_ns;
    (void)nanosleep(
        &(struct timespec){(time_t)(wait_ns / 1000000000), (long)(wait_ns % 1000000000)}, NULL);
    return program_now_ns();
}

static void load_start(struct load *load, uint32_t slot) {
    load->started_ns[slot] = load_pace(load);
    load->driver->start(load, slot);
}

// The first response after an interval ends it, so a stall makes the interval longer.
static void load_record_interval(struct load *load, uint32_t slot, bool ok) {
    struct histogram *histogram = &load->interval.histogram;
    const uint64_t now_ns = program_now_ns();
    if (load->interval.began_ns == 0) { load->interval.began_ns = now_ns; }
    if (ok) { histogram_record(histogram, now_ns - load->started_ns[slot]); }
    const double seconds = (double)(now_ns - load->interval.began_ns) / 1e9;
    if (seconds * 1000 < load->config.interval_ms) { return; }
    printf("{\"interval_seconds\": %.3f, \"ops_s\": %.1f, \"p99_us\": %.1f, \"errors\": %" PRIu64
           "}\n",
           seconds, (double)histogram->count / seconds,
           (double)histogram_percentile(histogram, 99) / 1e3,
           load->errors - load->interval.errors_before);
    (void)fflush(stdout);
    histogram_init(histogram);
    load->interval.began_ns = now_ns;
    load->interval.errors_before = load->errors;
}

void load_done(struct load *load, uint32_t slot, bool ok, bool found) {
    bool phase_over = atomic_load(&load->preloading) ? load->preload_next >= load->config.key_count
                                                     : atomic_load(&load->stopping);
    atomic_fetch_add_explicit(&load->total, 1, memory_order_relaxed);
    if (!ok) { load->errors++; }
    if (ok && !found) { load->missing++; }
    if (atomic_load_explicit(&load->measuring, memory_order_relaxed) && ok) {
        load->operations++;
        histogram_record(&load->histogram, program_now_ns() - load->started_ns[slot]);
    }
    if (load->config.interval_ms != 0 && atomic_load(&load->measuring)) {
        load_record_interval(load, slot, ok);
    }
    if (phase_over) {
        atomic_fetch_sub(&load->running, 1);
    } else {
        load_start(load, slot);
    }
}

// --- Phases ---

static void load_start_slots(struct load *load, uint32_t count) {
    atomic_store(&load->running, count);
    for (uint32_t i = 0; i < count; i++) {
        load_start(load, i);
    }
}

static void load_drain(const struct load *load) {
    while (atomic_load(&load->running) > 0) {
        program_sleep_ms(2);
    }
}

static void load_preload(struct load *load) {
    if (!load->config.preload) { return; }
    uint32_t slots = load->config.outstanding < 256 ? 256 : load->config.outstanding;
    if (slots > load->config.key_count) { slots = load->config.key_count; }
    if (slots > load->config.outstanding) { slots = load->config.outstanding; }
    atomic_store(&load->preloading, true);
    load_start_slots(load, slots);
    load_drain(load);
    atomic_store(&load->preloading, false);
}

static void load_print(const struct load *load, double seconds, double cpu_us) {
    const struct histogram *h = &load->histogram;
    double ops = (double)load->operations;
    printf("{\"target\": \"%s\", \"mode\": \"%s\", \"op\": \"%s\", \"outstanding\": %" PRIu32
           ", \"keys\": %" PRIu32 ", \"value_size\": %" PRIu32
           ", \"seconds\": %.2f, \"ops\": %" PRIu64 ", \"ops_s\": %.0f, \"errors\": %" PRIu64
           ", \"missing\": %" PRIu64 ", ",
           load->config.target, load->config.mode, load->config.operation, load->config.outstanding,
           load->config.key_count, load->config.value_size, seconds, load->operations,
           seconds > 0 ? ops / seconds : 0.0, load->errors, load->missing);
    printf("\"mean_us\": %.1f, \"p50_us\": %.1f, \"p90_us\": %.1f, \"p99_us\": %.1f, "
           "\"p999_us\": %.1f, \"max_us\": %.1f, \"client_cpu_us_per_op\": %.2f}\n",
           (double)histogram_mean(h) / 1e3, (double)histogram_percentile(h, 50) / 1e3,
           (double)histogram_percentile(h, 90) / 1e3, (double)histogram_percentile(h, 99) / 1e3,
           (double)histogram_percentile(h, 99.9) / 1e3, (double)h->ns_max / 1e3,
           ops > 0 ? cpu_us / ops : 0.0);
    (void)fflush(stdout);
}

static void load_run(struct load *load) {
    load_preload(load);
    load_start_slots(load, load->config.outstanding);
    program_sleep_ms(load->config.warmup_ms);
    const struct program_window window = program_measure(&load->measuring, load->config.window_ms);
    atomic_store(&load->stopping, true);
    load_drain(load);
    load_print(load, window.seconds, window.cpu_us);
}

// --- Arguments ---

static const char load_usage[] =
    "usage: load --address HOST:PORT[,HOST:PORT...] [options]\n"
    "  --target lightcone|echo|etcd     what listens there (lightcone)\n"
    "  --op put|get|mixed|put2|pair|put10|get10|emit   (put)\n"
    "  --mode batch|unary               how liblightcone sends (batch)\n"
    "  --outstanding N                  operations in flight (64)\n"
    "  --keys N  --value-size N         (100000, 128)\n"
    "  --seconds N  --warmup-ms N       (5, 500)\n"
    "  --interval N                     also report every N seconds\n"
    "  --pattern uniform|hot|ascending  of keys; hot gives one key 90% (uniform)\n"
    "  --rate N                         operations a second (no bound)\n"
    "  --seed N                         of the choice of keys (1)\n"
    "  --read-percent N                 of mixed (90)\n"
    "  --keyspace NAME                  of lightcone (bench)\n"
    "  --preload                        put every key first\n"
    "  --scattered                      the keys of one operation are random\n"
    "  --random-ids                     transaction ids do not begin with the time\n"
    "  --random-values                  values are incompressible\n"
    "  --via-gateway                    do not route to leaders\n"
    "  --region NAME                    where the client is: what has several leaders goes there\n";

enum load_option {
    OPTION_ADDRESS = 1,
    OPTION_TARGET,
    OPTION_OP,
    OPTION_MODE,
    OPTION_OUTSTANDING,
    OPTION_KEYS,
    OPTION_VALUE_SIZE,
    OPTION_SECONDS,
    OPTION_WARMUP,
    OPTION_INTERVAL,
    OPTION_PATTERN,
    OPTION_RATE,
    OPTION_SEED,
    OPTION_READ_PERCENT,
    OPTION_KEYSPACE,
    OPTION_PRELOAD,
    OPTION_SCATTERED,
    OPTION_RANDOM_IDS,
    OPTION_RANDOM_VALUES,
    OPTION_VIA_GATEWAY,
    OPTION_REGION
};

static bool load_option(struct load_config *config, int option, char *value) {
    switch (option) {
    case OPTION_ADDRESS:
        return program_addresses(value, LOAD_ADDRESSES_MAX, config->addresses,
                                 &config->address_count);
    case OPTION_TARGET:
        config->target = value;
        return true;
    case OPTION_OP:
        config->operation = value;
        return true;
    case OPTION_MODE:
        config->mode = value;
        return true;
    case OPTION_OUTSTANDING:
        return program_number(value, 1, 65536, &config->outstanding);
    case OPTION_KEYS:
        return program_number(value, LOAD_OPS_MAX, 100000000, &config->key_count);
    case OPTION_VALUE_SIZE:
        return program_number(value, 0, 1 << 20, &config->value_size);
    case OPTION_SECONDS:
        return program_seconds(value, &config->window_ms);
    case OPTION_WARMUP:
        return program_number(value, 0, 60000, &config->warmup_ms);
    case OPTION_INTERVAL:
        return program_seconds(value, &config->interval_ms);
    case OPTION_PATTERN:
        config->pattern = value;
        return true;
    case OPTION_RATE:
        return program_number(value, 0, 1000000, &config->rate);
    case OPTION_SEED:
        return program_number(value, 0, UINT32_MAX, &config->seed);
    case OPTION_READ_PERCENT:
        return program_number(value, 0, 100, &config->read_percent);
    case OPTION_KEYSPACE:
        config->keyspace = value;
        return true;
    case OPTION_REGION:
        config->region = value;
        return true;
    case OPTION_PRELOAD:
        config->preload = true;
        return true;
    case OPTION_SCATTERED:
        config->scattered = true;
        return true;
    case OPTION_RANDOM_IDS:
        config->random_ids = true;
        return true;
    case OPTION_RANDOM_VALUES:
        config->random_values = true;
        return true;
    case OPTION_VIA_GATEWAY:
        config->via_gateway = true;
        return true;
    default:
        return false;
    }
}

static bool load_is_one_of(const char *value, const char *const *words) {
    for (; *words != NULL; words++) {
        if (strcmp(value, *words) == 0) { return true; }
    }
    return false;
}

static bool load_arguments(int argc, char **argv, struct load_config *config) {
    static const struct option options[] = {
        {"address", required_argument, NULL, OPTION_ADDRESS},
        {"target", required_argument, NULL, OPTION_TARGET},
        {"op", required_argument, NULL, OPTION_OP},
        {"mode", required_argument, NULL, OPTION_MODE},
        {"outstanding", required_argument, NULL, OPTION_OUTSTANDING},
        {"keys", required_argument, NULL, OPTION_KEYS},
        {"value-size", required_argument, NULL, OPTION_VALUE_SIZE},
        {"seconds", required_argument, NULL, OPTION_SECONDS},
        {"warmup-ms", required_argument, NULL, OPTION_WARMUP},
        {"interval", required_argument, NULL, OPTION_INTERVAL},
        {"pattern", required_argument, NULL, OPTION_PATTERN},
        {"rate", required_argument, NULL, OPTION_RATE},
        {"seed", required_argument, NULL, OPTION_SEED},
        {"read-percent", required_argument, NULL, OPTION_READ_PERCENT},
        {"keyspace", required_argument, NULL, OPTION_KEYSPACE},
        {"preload", no_argument, NULL, OPTION_PRELOAD},
        {"scattered", no_argument, NULL, OPTION_SCATTERED},
        {"random-ids", no_argument, NULL, OPTION_RANDOM_IDS},
        {"random-values", no_argument, NULL, OPTION_RANDOM_VALUES},
        {"via-gateway", no_argument, NULL, OPTION_VIA_GATEWAY},
        {"region", required_argument, NULL, OPTION_REGION},
        {NULL, 0, NULL, 0}};
    static const char *const targets[] = {"lightcone", "echo", "etcd", NULL};
    static const char *const operations[] = {"put",   "get",   "mixed", "put2", "pair",
                                             "put10", "get10", "emit",  NULL};
    static const char *const modes[] = {"batch", "unary", NULL};
    static const char *const patterns[] = {"uniform", "hot", "ascending", NULL};
    int option = 0;
    while ((option = getopt_long(argc, argv, "", options, NULL)) != -1) {
        if (!load_option(config, option, optarg)) { return false; }
    }
    if (strcmp(config->operation, "emit") == 0 && strcmp(config->target, "lightcone") != 0) {
        return false;
    }
    return optind == argc && config->address_count > 0 && load_is_one_of(config->target, targets) &&
           load_is_one_of(config->operation, operations) && load_is_one_of(config->mode, modes) &&
           load_is_one_of(config->pattern, patterns);
}

int main(int argc, char **argv) {
    struct load *load = mem_alloc(sizeof(*load));
    load->config = (struct load_config){.target = "lightcone",
                                        .operation = "put",
                                        .mode = "batch",
                                        .pattern = "uniform",
                                        .keyspace = "bench",
                                        .outstanding = 64,
                                        .key_count = 100000,
                                        .value_size = 128,
                                        .window_ms = 5000,
                                        .warmup_ms = 500,
                                        .seed = 1,
                                        .read_percent = 90};
    if (!load_arguments(argc, argv, &load->config)) {
        (void)fputs(load_usage, stderr);
        return 2;
    }
    prng_init(&load->prng, load->config.seed);
    histogram_init(&load->histogram);
    histogram_init(&load->interval.histogram);
    load->value = mem_alloc(load->config.value_size + LOAD_VALUE_POOL);
    memset(load->value, 'v', load->config.value_size);
    if (load->config.random_values) {
        random_fill(&load->prng, load->value, load->config.value_size + LOAD_VALUE_POOL);
    }
    load->started_ns = mem_alloc_array(load->config.outstanding, sizeof(uint64_t));
    bool is_lightcone = strcmp(load->config.target, "lightcone") == 0;
    load->driver = is_lightcone ? &load_lightcone : &load_grpc;
    if (!load->driver->open(load, &load->config)) { return 1; }
    load_run(load);
    load->driver->close(load);
    bool failed = load->operations == 0;
    mem_free(load->started_ns);
    mem_free(load->value);
    mem_free(load);
    return failed ? 1 : 0;
}
