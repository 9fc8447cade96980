// SPDX-License-Identifier: Apache-2.0
// The core workloads of YCSB, and plain scans. A record is one value, which an update replaces.
#include "dataplane/base/assert.h"
#include "tests/bench/app_load.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { SCAN_ROWS = 100 };

static struct kv_key key_of(const struct app_client *client, uint32_t record) {
    struct kv_key key = {0};
    (void)snprintf(key.text, sizeof(key.text), "key-%012" PRIu32, client->data->first_key + record);
    return key;
}

static uint32_t popular_record(struct app_client *client) {
    return zipf_key(&client->data->zipf, &client->prng);
}

static struct slice new_value(struct app_client *client, uint8_t out[APP_VALUE_MAX]) {
    random_fill(&client->prng, out, client->data->value_size);
    return slice_make(out, client->data->value_size);
}

static void put(struct app_client *client, struct kv_key key) {
    uint8_t value[APP_VALUE_MAX];
    kv_put(&client->kv, key, new_value(client, value));
}

static void preload(struct app_client *client, uint32_t row) {
    if (row < client->data->key_count) { put(client, key_of(client, row)); }
}

static void read_popular(struct app_client *client) {
    if (client->step == 0) { kv_get(&client->kv, key_of(client, popular_record(client))); }
}

static void update(struct app_client *client) {
    if (client->step == 0) { put(client, key_of(client, popular_record(client))); }
}

static void read_modify_write(struct app_client *client) {
    uint8_t value[APP_VALUE_MAX];
    read_popular(client);
    if (client->step == 1) { kv_update(&client->kv, 0, new_value(client, value)); }
}

// New keys fall between the initial ones, as with YCSB's hashed insert order.
static void insert(struct app_client *client) {
    struct kv_key key =
        key_of(client, (uint32_t)prng_below(&client->prng, client->data->key_count));
    const size_t size = strlen(key.text);
    (void)snprintf(key.text + size, sizeof(key.text) - size, "-%016" PRIx64,
                   prng_next(&client->prng));
    if (client->step == 0) {
        put(client, key);
    } else {
        const enum status st = buf_append(&client->data->inserted, slice_make(&key, sizeof(key)));
        ASSERT(st == STATUS_OK);
    }
}

static void read_latest(struct app_client *client) {
    if (client->step > 0) { return; }
    const struct app_data *data = client->data;
    const struct kv_key *inserted = (const struct kv_key *)data->inserted.data;
    const uint32_t count = (uint32_t)(data->inserted.size / sizeof(*inserted));
    const uint32_t age = zipf_rank(&data->zipf, &client->prng);
    kv_get(&client->kv, age < count ? inserted[count - 1 - age]
                                    : key_of(client, data->key_count - 1 - (age - count)));
}

// The range has a tight end, because etcd visits all of its keys whatever the limit.
static void scan(struct app_client *client, uint32_t first, uint32_t count) {
    if (client->step > 0) { return; }
    if (first + count > client->data->key_count) { first = client->data->key_count - count; }
    kv_scan(&client->kv, key_of(client, first), key_of(client, first + count), count);
}

static void scan_popular(struct app_client *client) {
    const uint32_t count = (uint32_t)prng_between(&client->prng, 1, SCAN_ROWS);
    scan(client, popular_record(client), count);
}

static void scan_uniform(struct app_client *client) {
    scan(client, (uint32_t)prng_below(&client->prng, client->data->key_count), SCAN_ROWS);
}

const struct app_workload *app_ycsb_find(const char *name) {
    static const struct app_workload workloads[] = {
        {"scan", preload, {{"scan", 100, scan_uniform}}},
        {"ycsb-a", preload, {{"read", 50, read_popular}, {"update", 50, update}}},
        {"ycsb-b", preload, {{"read", 95, read_popular}, {"update", 5, update}}},
        {"ycsb-c", preload, {{"read", 100, read_popular}}},
        {"ycsb-d", preload, {{"read", 95, read_latest}, {"insert", 5, insert}}},
        {"ycsb-e", preload, {{"scan", 95, scan_popular}, {"insert", 5, insert}}},
        {"ycsb-f",
         preload,
         {{"read", 50, read_popular}, {"read_modify_write", 50, read_modify_write}}},
    };
    for (size_t i = 0; i < sizeof(workloads) / sizeof(workloads[0]); i++) {
        if (strcmp(workloads[i].name, name) == 0) { return &workloads[i]; }
    }
    return NULL;
}
