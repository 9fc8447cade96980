// SPDX-License-Identifier: Apache-2.0
// How a count divides one large shard, over a router that counts the test's keys.
#include "dataplane/base/checksum.h"
#include "dataplane/base/minmax.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/gateway/gateway_world.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { KEY_SIZE = 32, PAGE_ROWS = 100, PAGES = 200, KEY_COUNT = PAGES * PAGE_ROWS };

static uint8_t keys[KEY_COUNT][KEY_SIZE];
static uint64_t counted;

static int compare_keys(const void *a, const void *b) {
    return memcmp(a, b, KEY_SIZE);
}

// All keys are in the last shard.
static void make_keys(void (*make)(uint32_t number, char *out, size_t size)) {
    const struct slice prefix = KEY("q");
    memset(keys, 0, sizeof(keys));
    for (uint32_t i = 0; i < KEY_COUNT; i++) {
        memcpy(keys[i], prefix.data, prefix.size);
        make(i, (char *)keys[i] + prefix.size, KEY_SIZE - prefix.size);
    }
    qsort(keys, KEY_COUNT, KEY_SIZE, compare_keys);
}

static uint32_t rank_of(struct slice key) {
    uint32_t rank = 0;
    while (rank < KEY_COUNT && slice_compare(slice_make(keys[rank], KEY_SIZE), key) < 0) {
        rank++;
    }
    return rank;
}

static void answer(struct world *world, struct router_call *call) {
    struct command_scan scan;
    assert_int_equal(call->kind, COMMAND_COUNT_ROWS);
    assert_int_equal(command_scan_decode(call->payload, &scan), STATUS_OK);
    assert_int_equal(scan.snapshot.at.v, 50);
    const uint32_t first = rank_of(scan.start);
    const uint32_t left = rank_of(scan.end) - first;
    struct buf page;
    buf_init(&page, 1024);
    struct codec_writer w = codec_rewrite(&page);
    codec_put_varint(&w, min_u64(left, PAGE_ROWS));
    command_scan_end_encode(&w, left > PAGE_ROWS,
                            left > PAGE_ROWS ? slice_make(keys[first + PAGE_ROWS], KEY_SIZE)
                                             : SLICE_EMPTY);
    world_end(world, call, &(struct router_result){.payload = buf_slice(&page)});
    buf_deinit(&page);
}

static void on_done(struct router_call *call, const struct router_result *result) {
    (void)call;
    struct codec_reader r;
    assert_int_equal(result->status, STATUS_OK);
    codec_reader_init(&r, result->payload);
    counted = codec_get_varint(&r);
}

// Checks the count, and returns how many rounds of requests it took.
static uint32_t count_rounds(void) {
    const struct command_scan scan = {
        {.consistency = COMMAND_AT, .at = {50}}, KEY("p"), .row_limit = 1};
    struct world *world = world_create(2, 2);
    struct buf payload;
    buf_init(&payload, 1024);
    struct codec_writer w = codec_rewrite(&payload);
    command_scan_encode(&w, &scan);
    struct router_call call = {.kind = COMMAND_COUNT_ROWS,
                               .payload = buf_slice(&payload),
                               .deadline_ns = UINT64_MAX - 1,
                               .done = on_done};
    uint32_t rounds = 0;
    counted = 0;
    gateway_start(world->gateway, &call);
    for (; world->call_count > 0; rounds++) {
        assert_in_range(world->call_count, 1, 4);
        for (uint32_t left = world->call_count; left > 0; left--) {
            answer(world, world->calls[0]);
        }
        world_advance(world, 0);
    }
    assert_int_equal(counted, KEY_COUNT);
    world_destroy(world);
    buf_deinit(&payload);
    return rounds;
}

static void make_decimal(uint32_t number, char *out, size_t size) {
    (void)snprintf(out, size, "/user/%012u", number);
}

static void make_hex(uint32_t number, char *out, size_t size) {
    (void)snprintf(out, size, "%016llx", (unsigned long long)hash64_u64(number + 1));
}

static void make_binary(uint32_t number, char *out, size_t size) {
    const uint64_t hash = hash64_u64(number + 1);
    memcpy(out, &hash, min_u64(size, sizeof(hash)));
}

static void make_tenants(uint32_t number, char *out, size_t size) {
    (void)snprintf(out, size, "%c/orders/%u", 'a' + (int)(hash64_u64(number) % 5), number);
}

static void make_highest(uint32_t number, char *out, size_t size) {
    memset(out, UINT8_MAX, size);
    out[size - 2] = (char)(number >> 8);
    out[size - 1] = (char)number;
}

TEST(test_a_large_shard_is_counted_in_parallel_whatever_its_keys) {
    void (*const makers[])(uint32_t, char *, size_t) = {make_decimal, make_hex, make_binary,
                                                        make_tenants, make_highest};
    for (size_t i = 0; i < sizeof(makers) / sizeof(makers[0]); i++) {
        make_keys(makers[i]);
        const uint32_t rounds = count_rounds();
        assert_in_range(rounds, PAGES / 4, PAGES / 2);
    }
}
