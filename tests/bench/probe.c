// SPDX-License-Identifier: Apache-2.0
// Sends puts and gets at random intervals, whether or not earlier ones have ended. It prints
// "ready", and runs until standard input ends. Then it prints each request's operation and its
// latency in milliseconds, counted from when it was due. A failure has an infinite latency.
//
//   probe URL REQUESTS_PER_SECOND KEY_FILE
//
// The file has one UUID per line. Each must be a key whose value begins with the key.
#include "api/client/lightcone_url.h"
#include "dataplane/base/assert.h"
#include "tests/bench/program.h"
#include "tests/bench/random.h"

#include <math.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

enum { KEY_SIZE = 36, VALUE_SIZE = 1000, TIMEOUT_MS = 60000 };
enum { KEYS_MAX = 1 << 21, REQUESTS_MAX = 1 << 21, NS_PER_S = 1000000000 };

struct request {
    bool is_put;
    struct slice key;
    uint64_t due_ns;
    double latency_ms;
};

static uint8_t keys[KEYS_MAX][KEY_SIZE + 1];
static struct request requests[REQUESTS_MAX];
static atomic_size_t ended;  // publishes the latencies

static void on_done(void *ctx, const struct lc_result *result) {
    struct request *self = ctx;
    self->latency_ms = (double)(program_now_ns() - self->due_ns) / 1e6;
    if (result->status != STATUS_OK) {
        (void)fprintf(stderr, "probe: a request has failed: %s\n", status_name(result->status));
        self->latency_ms = INFINITY;
    } else if (!self->is_put) {
        ASSERT(result->rows[0].value.size >= KEY_SIZE);
        ASSERT(memcmp(result->rows[0].value.data, self->key.data, KEY_SIZE) == 0);
    }
    atomic_fetch_add(&ended, 1);
}

static enum status start(struct request *self, struct lc_client *client, uint32_t keyspace,
                         struct prng *prng) {
    const struct lc_call call = {TIMEOUT_MS, on_done, self};
    if (!self->is_put) {
        return lc_read(client, &(struct lc_read){keyspace, &self->key, .key_count = 1}, &call);
    }
    uint8_t value[VALUE_SIZE];
    random_fill(prng, value, sizeof(value));
    memcpy(value, self->key.data, KEY_SIZE);
    const struct lc_mutation put = {
        .kind = LC_PUT, .key = self->key, .value = slice_make(value, sizeof(value))};
    const struct lc_commit commit = {.keyspace = keyspace, .mutations = &put, .mutation_count = 1};
    return lc_commit(client, &commit, &call);
}

// Returns false if standard input ends first.
static bool sleep_until(uint64_t due_ns) {
    const uint64_t now_ns = program_now_ns();
    const uint64_t ns = due_ns > now_ns ? due_ns - now_ns : 0;
    const struct timespec pause = {(time_t)(ns / NS_PER_S), (long)(ns % NS_PER_S)};
    return ppoll(&(struct pollfd){.events = POLLIN}, 1, &pause, NULL) == 0;
}

// Returns the number of requests, once all have ended.
static size_t run(struct lc_client *client, uint32_t keyspace, uint32_t rate, size_t key_count) {
    struct prng prng;
    prng_init(&prng, random_seed());
    size_t count = 0;
    for (uint64_t due_ns = program_now_ns(); sleep_until(due_ns); count++) {
        ASSERT(count < REQUESTS_MAX);
        const struct slice key = slice_make(keys[prng_below(&prng, key_count)], KEY_SIZE);
        requests[count] = (struct request){prng_chance(&prng, 1, 2), key, .due_ns = due_ns};
        const enum status st = start(&requests[count], client, keyspace, &prng);
        ASSERT(st == STATUS_OK);
        const double uniform = (double)prng_between(&prng, 1, NS_PER_S) / NS_PER_S;
        due_ns += (uint64_t)(-log(uniform) * NS_PER_S / rate);
    }
    while (atomic_load(&ended) < count) {
        program_sleep_ms(1);
    }
    return count;
}

int main(int argc, char **argv) {
    uint32_t rate = 0;
    FILE *file = argc == 4 && program_number(argv[2], 1, 1000, &rate) ? fopen(argv[3], "r") : NULL;
    const size_t key_count = file != NULL ? fread(keys, sizeof(keys[0]), KEYS_MAX, file) : 0;
    if (file != NULL) { (void)fclose(file); }
    if (key_count == 0) {
        (void)fputs("usage: probe URL REQUESTS_PER_SECOND KEY_FILE\n", stderr);
        return 2;
    }
    const struct lc_url_options url = {argv[1], .config.via_gateway = true};
    struct lc_client *client = NULL;
    uint32_t keyspace = 0;
    struct err err;
    if (lc_connect_url(&url, &client, &keyspace, &err) != STATUS_OK) {
        (void)fprintf(stderr, "probe: %s\n", err.message);
        return 1;
    }
    (void)puts("ready");
    (void)fflush(stdout);
    const size_t count = run(client, keyspace, rate, key_count);
    for (size_t i = 0; i < count; i++) {
        (void)printf("%s %f\n", requests[i].is_put ? "put" : "get", requests[i].latency_ms);
    }
    lc_close(client);
    return 0;
}
