// SPDX-License-Identifier: Apache-2.0
// homes_fixture.h - a fleet with an active-active keyspace, for homes_test.c.
// Invariants: home n is in region n, and has two shards. Keys are counters, so a write that is lost
//             or applied twice shows in a sum.
// Ownership:  create() creates the fleet, and destroy() destroys it.
// Thread:     one.
// See:        tests/sim/README.md "Fleets"
#pragma once

#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_settings.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/obs/log.h"
#include "tests/sim/fleet.h"
#include "txn/command/command_merge.h"
#include "txn/crdt/crdt.h"
#include "txn/homes/homes_internal.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

enum { A, B, C, KEY_SIZE = 7, SETTLE_MS = 2000, EXPIRE_MS = 12000, PATIENCE_MS = 60000 };

static const struct homes_limits tiny = {.page_keys = 1, .join_keys = 8, .window = 1};
static struct fleet *fleet;
static struct shard_homes homes;
static bool cut[SHARD_HOMES_MAX][SHARD_HOMES_MAX];  // by source and target
static uint32_t pages_to_drop;
static uint32_t late_node;  // for the next fleet

// --- The cluster ---

static bool drops(enum peer_message_type type, struct slice body) {
    struct homes_message message;
    if (type != PEER_HOMES) { return false; }
    assert_int_equal(homes_message_decode(body, &message), STATUS_OK);
    if (message.kind == HOMES_PAGE && message.page.row_count > 0 && pages_to_drop > 0) {
        pages_to_drop--;
        return true;
    }
    return cut[shard_home_number(message.source)][shard_home_number(message.target)];
}

static void create_as(struct catalog_create_keyspace command, uint32_t count, uint32_t region_size,
                      struct homes_limits limits) {
    (void)snprintf(command.homes, sizeof(command.homes), "%.*s", (int)count * 3 - 1,
                   "r0,r1,r2,r3,r4");
    memset(cut, 0, sizeof(cut));
    fleet = fleet_create(1);
    fleet->region_size = region_size;
    fleet->home_limits = limits;
    fleet->drops = drops;
    fleet->late_node = late_node;
    late_node = 0;
    for (uint32_t i = 0; i < count * region_size; i++) {
        assert_int_not_equal(fleet_join(fleet, 1), 0);
    }
    fleet_run(fleet, SETTLE_MS);
    struct codec_writer w = fleet_writer(fleet);
    catalog_create_keyspace_encode(&w, &command);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, 2 * SETTLE_MS);
    homes = catalog_homes_named(fleet_catalog(fleet, 1), SLICE_LITERAL("carts"));
    assert_int_equal(homes.count, count);
}

static void create(uint32_t count, uint32_t region_size, struct homes_limits limits) {
    const struct slice split = SLICE_LITERAL("b");
    create_as((struct catalog_create_keyspace){"carts", .shard_count = 2, .split_count = 1,
                                               .splits = &split},
              count, region_size, limits);
}

static int destroy(void **state) {
    (void)state;
    fleet_destroy(fleet);
    return 0;
}

static void set_retention(uint64_t ms) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_alter_keyspace_encode(&w, &(struct catalog_alter_keyspace){homes.keyspaces[A],
                                                                       CATALOG_ALTER_RETENTION,
                                                                       .retention_ms = ms});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

static void set_homes(struct catalog_set_homes command) {
    command.keyspace = homes.keyspaces[B];
    command.version = catalog_siblings_version(fleet_catalog(fleet, 1), command.keyspace);
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_homes_encode(&w, &command);
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}
#define SET_HOMES(...) set_homes((struct catalog_set_homes){.regions = __VA_ARGS__})

static void remove_first_home(void) {
    SET_HOMES("r1,r2");
}

static const struct catalog_keyspace *record_of(uint32_t home) {
    return catalog_keyspace_by_id(fleet_catalog(fleet, 1), homes.keyspaces[A] + home);
}

static uint32_t node_of(uint32_t home) {
    return 2 + home * fleet->region_size;
}

static void restart(uint32_t home) {
    fleet_stop(fleet, node_of(home));
    fleet_start(fleet, node_of(home));
    fleet_run(fleet, 2 * SETTLE_MS);
}

static struct homes_stats stats_of(uint32_t home) {
    return homes_stats(node_core_homes(fleet->nodes[node_of(home)].core));
}

static bool is_catching_up(uint32_t home) {
    struct homes_status status;
    assert_true(homes_status(node_core_homes(fleet->nodes[node_of(home)].core),
                             homes.keyspaces[home], &status));
    return status.catching_up;
}

// --- Data ---

// Even keys are in the first shard, and odd keys in the second.
static struct slice key_of(uint32_t home, uint32_t number, uint8_t out[KEY_SIZE]) {
    const uint8_t name[] = {(uint8_t)('a' + number % 2), (uint8_t)(number >> 8), (uint8_t)number};
    shard_keyspace_prefix(homes.keyspaces[home], out);
    memcpy(out + SHARD_KEYSPACE_PREFIX_SIZE, name, sizeof(name));
    return slice_make(out, KEY_SIZE);
}

// A commit that changes `count` keys alike.
struct change {
    struct router_call call;  // first
    uint32_t home;
    uint32_t first;
    uint32_t count;
    int64_t amount;  // 0 deletes
    bool is_stock;
    bool is_register;  // stores the amount, a single digit
    bool reads;        // it has a condition on key 0 that always holds
    bool is_running;
    enum status status;
    uint64_t elsewhere;
    struct buf payload;
};

static void on_changed(struct router_call *call, const struct router_result *result) {
    struct change *self = (struct change *)call;
    self->is_running = false;
    self->status = result->status;
    self->elsewhere = result->stock_elsewhere;
    buf_deinit(&self->payload);
}

static void start(struct change *self, uint32_t node) {
    uint8_t(*keys)[KEY_SIZE] = mem_alloc_array(self->count, KEY_SIZE);
    struct command_mutation *writes = mem_alloc_array(self->count, sizeof(*writes));
    struct codec_writer w = fleet_writer(fleet);
    const char digit = (char)('0' + self->amount);
    const struct command_merge value = {COMMAND_MERGE_REGISTER, .element = slice_make(&digit, 1)};
    const struct command_merge sum = {COMMAND_MERGE_COUNTER, .has_min = self->is_stock,
                                      .amount = self->amount};
    command_merge_encode(&w, self->is_register ? &value : &sum);
    for (uint32_t i = 0; i < self->count; i++) {
        writes[i].kind = self->amount != 0 ? COMMAND_MERGE : COMMAND_DELETE;
        writes[i].key = key_of(self->home, self->first + i, keys[i]);
        writes[i].value = self->amount != 0 ? buf_slice(&fleet->payload) : SLICE_EMPTY;
    }
    uint8_t read[KEY_SIZE];
    const struct command_condition always = {COMMAND_TIMESTAMP_AT_MOST, key_of(self->home, 0, read),
                                             .ts = HLC_MAX};
    struct command_commit commit = {.condition_count = self->reads,
                                    .conditions = &always,
                                    .mutation_count = self->count,
                                    .mutations = writes};
    codec_store_u64(commit.txn.v, ++fleet->txn_count);
    buf_init(&self->payload, COMMAND_PAYLOAD_SIZE_MAX);
    w = codec_rewrite(&self->payload);
    command_commit_encode(&w, &commit);
    mem_free(keys);
    mem_free(writes);
    self->call = (struct router_call){COMMAND_COMMIT, .payload = buf_slice(&self->payload),
                                      .deadline_ns = fleet->now_ns + UINT64_C(5000000000),
                                      .done = on_changed};
    assert_int_equal(command_commit_span(self->call.payload, &self->call.key, &self->call.key_high),
                     STATUS_OK);
    self->is_running = fleet->nodes[node].touched = true;
    gateway_start(node_core_gateway(fleet->nodes[node].core), &self->call);
}

static enum status finish(const struct change *self) {
    while (self->is_running) {
        fleet_run(fleet, FLEET_STEP_MS);
    }
    return self->status;
}

static void add(uint32_t home, uint32_t first, uint32_t count, int64_t amount) {
    struct change change = {.home = home, .first = first, .count = count, .amount = amount};
    start(&change, node_of(home));
    assert_int_equal(finish(&change), STATUS_OK);
}

static void erase(uint32_t home, uint32_t first, uint32_t count) {
    add(home, first, count, 0);
}

static struct change change_stock(uint32_t home, int64_t amount) {
    struct change change = {.home = home, .count = 1, .amount = amount, .is_stock = true};
    start(&change, node_of(home));
    (void)finish(&change);
    return change;
}

static int64_t sum_of_shard(uint32_t home, uint32_t shard) {
    uint8_t space[KEY_SIZE];
    const struct slice from = key_of(home, shard, space);
    struct codec_writer w = fleet_writer(fleet);
    command_scan_encode(&w,
                        &(struct command_scan){.start = from, .row_limit = COMMAND_SCAN_ROWS_MAX});
    assert_int_equal(fleet_call(fleet, node_of(home), COMMAND_SCAN, from), STATUS_OK);
    struct codec_reader r;
    struct command_row row;
    struct slice resume;
    bool more = false;
    int64_t sum = 0;
    codec_reader_init(&r, buf_slice(&fleet->answer));
    while (command_scan_row_decode(&r, &row, &more, &resume) == STATUS_OK && row.found) {
        int64_t number = 0;
        assert_int_equal(command_merge_number(row.value, true, &number), STATUS_OK);
        if (row.key.data[SHARD_KEYSPACE_PREFIX_SIZE] == 'a' + shard) { sum += number; }
    }
    return sum;
}

static int64_t sum_of(uint32_t home) {
    const int64_t first = sum_of_shard(home, 0);
    return first + sum_of_shard(home, 1);
}

static void await_sum(uint32_t home, int64_t sum) {
    for (uint32_t ms = 0; ms < PATIENCE_MS && sum_of(home) != sum; ms += SETTLE_MS) {
        fleet_run(fleet, SETTLE_MS);
    }
    fleet_run(fleet, SETTLE_MS);
    assert_int_equal(sum_of(home), sum);
}

// Stops B's scan of A after the first of 100 keys.
static void interrupt_scan(void) {
    add(A, 0, 100, 1);
    for (uint32_t ms = 0; ms < PATIENCE_MS && stats_of(B).keys == 0; ms += FLEET_STEP_MS) {
        fleet_run(fleet, FLEET_STEP_MS);
    }
    cut[A][B] = true;
    fleet_run(fleet, SETTLE_MS);
    assert_in_range(sum_of(B), 1, 49);
    assert_true(is_catching_up(B));
}
