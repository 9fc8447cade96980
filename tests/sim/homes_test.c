// SPDX-License-Identifier: Apache-2.0
// Directed cases for docs/internals/protocols/home-replication.md. Home n is in region n, and has
// two shards. Keys are counters, so a write that is lost or applied twice shows in a sum.
#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_settings.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"
#include "dataplane/obs/log.h"
#include "tests/sim/fleet.h"
#include "txn/command/command_merge.h"
#include "txn/crdt/crdt.h"
#include "txn/homes/homes_wire.h"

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

static void create(uint32_t count, uint32_t region_size, struct homes_limits limits) {
    const struct slice split = SLICE_LITERAL("b");
    struct catalog_create_keyspace command = {"carts", .shard_count = 2, .split_count = 1,
                                              .splits = &split};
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

// --- Streaming ---

static void test_homes_meet_through_a_third(void **state) {
    (void)state;
    create(3, 1, tiny);
    cut[A][C] = cut[C][A] = true;
    add(A, 0, 2, 1);
    add(C, 0, 2, 10);
    await_sum(A, 22);
    await_sum(C, 22);
}

static void set_register(uint32_t home, int64_t digit) {
    struct change change = {.home = home, .count = 1, .amount = digit, .is_register = true};
    start(&change, node_of(home));
    assert_int_equal(finish(&change), STATUS_OK);
}

// Regression: the register was sent without its type, so its home took the echo for a removal.
static void test_a_write_survives_before_the_upgrade_is_stored(void **state) {
    (void)state;
    late_node = 2;  // of A
    create(2, 1, (struct homes_limits){0});
    set_register(B, 3);
    fleet_run(fleet, SETTLE_MS);
    set_register(A, 7);
    await_sum(B, 7);
    fleet->late_node = 0;
    restart(A);
    add(B, 1, 1, 10);
    await_sum(A, 17);
}

static void test_each_home_joins_a_change_once(void **state) {
    (void)state;
    create(3, 1, tiny);
    add(A, 0, 2, 1);
    await_sum(C, 2);
    assert_int_equal(stats_of(A).keys, 0);
    assert_int_equal(stats_of(B).keys, 2);
    assert_int_equal(stats_of(C).keys, 2);
}

// C's increment is no news to A. B's page must include it all the same, since its vector does.
static void test_a_page_has_the_state_at_its_end(void **state) {
    (void)state;
    create(3, 1, (struct homes_limits){0});
    cut[B][A] = cut[B][C] = true;
    fleet_run(fleet, EXPIRE_MS);
    add(B, 0, 1, 1);
    add(C, 0, 1, 10);
    await_sum(A, 10);
    cut[B][A] = false;
    await_sum(A, 11);
}

static void test_a_large_transaction_arrives_whole(void **state) {
    (void)state;
    enum { KEYS = COMMAND_OPS_MAX - 2 };
    create(2, 3, (struct homes_limits){0});
    struct change too_large = {.home = A, .count = KEYS + 1, .amount = 1};
    start(&too_large, node_of(A));
    assert_int_equal(finish(&too_large), STATUS_INVALID_ARGUMENT);
    add(A, 0, KEYS, 1);
    int64_t first = 0;
    for (uint32_t i = 0; i < 1000 && first == 0; i++) {
        first = sum_of_shard(B, 0);
        fleet_run(fleet, FLEET_STEP_MS);
    }
    assert_int_equal(first + sum_of_shard(B, 1), KEYS);
}

static void test_a_lost_page_is_resent(void **state) {
    (void)state;
    create(2, 1, tiny);
    const uint64_t resends = mark_count("homes.resend");
    pages_to_drop = 1;
    add(A, 0, 2, 1);
    await_sum(B, 2);
    assert_int_equal(mark_count("homes.resend"), resends + 1);
}

// Only B writes, so A's history moves on without news for B.
static void test_an_idle_home_restarts_without_a_scan(void **state) {
    (void)state;
    create(2, 1, tiny);
    set_retention(EXPIRE_MS);
    for (uint32_t i = 0; i < 4; i++) {
        add(B, 0, 2, 1);
        fleet_run(fleet, EXPIRE_MS);
    }
    restart(B);
    add(A, 0, 1, 1);
    await_sum(B, 9);
    assert_int_equal(stats_of(B).scans, 0);
}

// The test stores the progress again, as a former leader's receiver might.
static void test_a_receiver_notices_a_rival(void **state) {
    (void)state;
    create(2, 1, tiny);
    add(A, 0, 1, 1);
    await_sum(B, 1);
    uint8_t space[KEY_SIZE];
    const struct slice key = slice_make(key_of(B, 0, space).data, SHARD_KEYSPACE_PREFIX_SIZE);
    assert_int_equal(fleet_get(fleet, node_of(B), key), 0);
    struct codec_reader r;
    struct command_row row;
    codec_reader_init(&r, buf_slice(&fleet->answer));
    assert_int_equal(command_read_row_decode(&r, &row), STATUS_OK);
    const struct command_mutation put = {COMMAND_PUT, key, .value = row.meta};
    struct codec_writer w = fleet_writer(fleet);
    command_commit_encode(
        &w, &(struct command_commit){{"rival"}, .mutation_count = 1, .mutations = &put});
    assert_int_equal(fleet_call(fleet, node_of(B), COMMAND_COMMIT, key), STATUS_OK);
    const uint64_t restarts = mark_count("homes.start_over");
    add(A, 0, 1, 1);
    await_sum(B, 2);
    assert_int_equal(mark_count("homes.start_over"), restarts + 1);
}

// Regression: overlapping transactions with shared locks never left a key free for the join.
static void join_under_load(uint32_t joined_keys, struct change load) {
    enum { WRITERS = 12, REMOTE = 1000000, STEPS = 600 };
    static struct change writers[WRITERS];
    create(2, 3, tiny);
    struct change remote = {.home = A, .count = joined_keys, .amount = REMOTE};
    int64_t sum = (int64_t)joined_keys * REMOTE;
    for (uint32_t step = 0; step < STEPS; step++) {
        struct change *writer = &writers[step % WRITERS];
        if (!writer->is_running) {
            assert_int_equal(writer->status, STATUS_OK);
            *writer = load;
            start(writer, node_of(B) + step % 3);
            sum += load.count;
        }
        if (step == 4 * WRITERS) { start(&remote, node_of(A)); }
        fleet_run(fleet, FLEET_STEP_MS);
    }
    uint64_t joined = 0;
    for (uint32_t node = node_of(B); node < node_of(C); node++) {
        joined += homes_stats(node_core_homes(fleet->nodes[node].core)).keys;
    }
    assert_int_equal(joined, joined_keys);
    await_sum(A, sum);
    await_sum(B, sum);
}

static void test_hot_counters_do_not_starve_a_join(void **state) {
    (void)state;
    join_under_load(2, (struct change){.home = B, .count = 2, .amount = 1});
}

static void test_hot_reads_do_not_starve_a_single_shard_join(void **state) {
    (void)state;
    join_under_load(1,
                    (struct change){.home = B, .first = 2, .count = 2, .amount = 1, .reads = true});
}

// --- Scans ---

static void test_a_transaction_too_large_for_a_join_is_scanned(void **state) {
    (void)state;
    enum { KEYS = 2000 };
    create(2, 1, (struct homes_limits){.join_keys = KEYS - 1});
    const uint64_t refusals = mark_count("homes.timestamp_too_large");
    add(A, 0, KEYS, 1);
    await_sum(B, KEYS);
    assert_int_equal(mark_count("homes.timestamp_too_large"), refusals + 1);
    add(A, 0, 1, 1);
    await_sum(B, KEYS + 1);
    assert_int_equal(stats_of(B).scans, 1);
    assert_false(is_catching_up(B));
}

static void test_a_scan_removes_what_the_source_has_deleted(void **state) {
    (void)state;
    create(2, 1, tiny);
    add(A, 0, 40, 1);
    await_sum(B, 40);
    const uint64_t partial_pages = mark_count("homes.partial_page");
    cut[A][B] = cut[B][A] = true;
    erase(A, 0, 38);
    add(B, 7, 1, 100);
    cut[A][B] = false;
    await_sum(B, 102);
    assert_true(mark_count("homes.partial_page") > partial_pages);
}

// Regression: the streams between B and C lost their history while they waited for the scans of A.
static void test_a_scan_outlasts_the_retention(void **state) {
    (void)state;
    enum { KEYS = 3000, WRITES = 60 };
    create(3, 1, tiny);
    set_retention(1000);
    const uint64_t pins = mark_count("homes.pin");
    add(A, 0, KEYS, 1);
    for (uint32_t i = 0; i < WRITES; i++) {
        fleet_run(fleet, 100);
        add(A, KEYS - 2, 2, 1);
    }
    assert_true(is_catching_up(B));
    await_sum(B, KEYS + 2 * WRITES);
    await_sum(C, KEYS + 2 * WRITES);
    add(B, 0, 1, 1);
    await_sum(C, KEYS + 2 * WRITES + 1);
    assert_int_equal(stats_of(B).scans, 1);
    assert_int_equal(stats_of(C).scans, 1);
    assert_true(mark_count("homes.pin") > pins);
}

static uint32_t count_pins(uint32_t home) {
    struct node_core *core = fleet->nodes[node_of(home)].core;
    const struct shard_map *map = catalog_shard_map(node_core_catalog(core));
    uint32_t count = 0;
    for (const struct shard_descriptor *shard = NULL;
         (shard = shard_map_next_of(map, homes.keyspaces[home], shard)) != NULL;) {
        struct command_space space;
        apply_space(node_core_apply(core), shard->id, &space);
        count += space.held.pin_count;
    }
    return count;
}

// Regression: the pin was renewed for twice the scan's duration, and then left to expire.
static void test_a_finished_scan_does_not_block_merges(void **state) {
    (void)state;
    enum { KEYS = 1500 };
    create(2, 1, tiny);
    set_retention(4000);
    add(A, 0, KEYS, 1);
    fleet_run(fleet, SETTLE_MS);
    assert_int_equal(count_pins(A), 2);
    await_sum(B, KEYS);
    fleet_run(fleet, SETTLE_MS);
    assert_int_equal(count_pins(A), 0);
}

static void set_deaf_to_shard(uint32_t home, uint64_t shard) {
    for (uint32_t node = node_of(home); node < node_of(home + 1); node++) {
        fleet->nodes[node].deaf_to_shard = shard;
        fleet_stop(fleet, node);
        fleet_start(fleet, node);
    }
}

// Regression: a home that had lost a shard pinned the history of all others until its recovery.
static void test_a_stalled_scan_loses_its_pins(void **state) {
    (void)state;
    enum { KEYS = 100 };
    create(3, 3, tiny);
    set_retention(1000);
    const struct shard_map *map = catalog_shard_map(fleet_catalog(fleet, 1));
    const struct shard_descriptor *first = shard_map_next_of(map, homes.keyspaces[B], NULL);
    set_deaf_to_shard(B, shard_map_next_of(map, homes.keyspaces[B], first)->id.v);
    add(A, 0, KEYS, 1);
    fleet_run(fleet, EXPIRE_MS);
    assert_int_not_equal(count_pins(A), 0);
    fleet_run(fleet, 5 * PATIENCE_MS);
    assert_int_equal(count_pins(A) + count_pins(C), 0);
    set_deaf_to_shard(B, 0);
    fleet_run(fleet, EXPIRE_MS);
    await_sum(B, KEYS);
}

// Both homes delete keys on both sides of the point that the scan has reached.
static void test_an_interrupted_scan_starts_again(void **state) {
    (void)state;
    create(2, 1, tiny);
    interrupt_scan();
    restart(B);
    assert_true(is_catching_up(B));
    erase(B, 0, 2);  // B has not seen key 1, so that stays
    erase(A, 2, 2);
    cut[A][B] = false;
    await_sum(B, 97);
    await_sum(A, 97);
    assert_false(is_catching_up(B));
}

static void test_a_scan_finishes_despite_repeated_interruptions(void **state) {
    (void)state;
    create(2, 1, tiny);
    interrupt_scan();
    for (uint32_t round = 0; round < 10 && sum_of(B) < 100; round++) {
        restart(B);
        cut[A][B] = false;
        for (uint32_t ms = 0; ms < SETTLE_MS && stats_of(B).joins < 6; ms += FLEET_STEP_MS) {
            fleet_run(fleet, FLEET_STEP_MS);
        }
        cut[A][B] = true;
    }
    assert_int_equal(sum_of(B), 100);
}

// The other transaction is undecided, and then aborts, because key 1 is a stock.
static void test_a_limit_waits_for_undecided_merges(void **state) {
    (void)state;
    create(2, 3, tiny);
    struct change stock = {.home = A, .first = 1, .count = 1, .amount = 1, .is_stock = true};
    start(&stock, node_of(A));
    assert_int_equal(finish(&stock), STATUS_OK);
    static struct change doomed = {.home = A, .count = 2, .amount = CRDT_AMOUNT_MAX};
    start(&doomed, node_of(A));
    add(A, 0, 1, 1);
    assert_int_equal(finish(&doomed), STATUS_FAILED_PRECONDITION);
}

static void test_homes_agree_if_a_source_is_removed_during_a_scan(void **state) {
    (void)state;
    create(3, 1, tiny);
    cut[A][C] = true;
    interrupt_scan();
    const int64_t rescued = sum_of(B);
    remove_first_home();
    add(C, 0, 2, 1);
    await_sum(C, rescued + 2);
    await_sum(B, rescued + 2);
    assert_false(is_catching_up(B));
    assert_false(is_catching_up(C));
}

// B never has key 0, so its history cannot tell C of the removal.
static void test_a_removal_passes_a_scan(void **state) {
    (void)state;
    create(3, 1, tiny);
    set_retention(2000);
    cut[A][B] = cut[C][B] = true;
    add(A, 0, 2, 1);
    await_sum(C, 2);
    cut[A][C] = true;
    erase(A, 0, 1);
    fleet_run(fleet, 2 * EXPIRE_MS);
    const uint64_t waits = mark_count("homes.below_floor");
    const uint64_t scans = mark_count("homes.scan");
    cut[A][B] = false;
    await_sum(C, 1);
    assert_true(mark_count("homes.below_floor") > waits);
    assert_int_equal(mark_count("homes.scan"), scans + 2);
}

// Each scan raises a floor, which must not make the other homes scan again.
static void test_five_homes_scan_each_other_at_most_once(void **state) {
    (void)state;
    enum { HOMES = 5, KEYS = 40 };
    create(HOMES, 1, tiny);
    set_retention(4000);
    memset(cut, true, sizeof(cut));
    for (uint32_t home = 0; home < HOMES; home++) {
        add(home, home * KEYS / 2, KEYS, 1);
    }
    fleet_run(fleet, 2 * EXPIRE_MS);
    memset(cut, false, sizeof(cut));
    fleet_run(fleet, 2 * EXPIRE_MS);
    for (uint32_t home = 0; home < HOMES; home++) {
        assert_int_equal(sum_of(home), HOMES * KEYS);
        assert_in_range(stats_of(home).scans, 1, HOMES - 1);
        assert_false(is_catching_up(home));
    }
}

// --- Stocks ---

static void test_a_home_sells_its_part_alone_and_borrows_the_rest(void **state) {
    (void)state;
    create(3, 1, tiny);
    assert_int_equal(change_stock(A, 30).status, STATUS_OK);
    await_sum(B, 30);
    fleet->nodes[node_of(B)].side = 1;
    assert_int_equal(change_stock(B, -10).status, STATUS_OK);
    const struct change refused = change_stock(B, -1);
    assert_int_equal(refused.status, STATUS_CONDITION_FAILED);
    assert_int_equal(refused.elsewhere, 20);
    fleet->nodes[node_of(B)].side = 0;
    await_sum(A, 20);
    const uint64_t shortages = mark_count("gateway.lacks_rights");
    assert_int_equal(change_stock(B, -20).status, STATUS_OK);
    assert_true(mark_count("gateway.lacks_rights") > shortages);
    assert_int_equal(change_stock(C, -1).status, STATUS_CONDITION_FAILED);
    await_sum(A, 0);
}

static void test_a_sale_borrows_for_many_stocks_at_once(void **state) {
    (void)state;
    enum { STOCKS = 600 };
    create(2, 1, (struct homes_limits){0});
    struct change change = {.home = A, .count = STOCKS, .amount = 2, .is_stock = true};
    start(&change, node_of(A));
    assert_int_equal(finish(&change), STATUS_OK);
    await_sum(B, INT64_C(2) * STOCKS);
    change.amount = -2;
    start(&change, node_of(A));
    assert_int_equal(finish(&change), STATUS_OK);
    await_sum(B, 0);
}

static void test_a_frozen_share_does_not_count_as_elsewhere(void **state) {
    (void)state;
    create(3, 1, tiny);
    assert_int_equal(change_stock(B, 30).status, STATUS_OK);
    remove_first_home();
    await_sum(C, 30);
    const struct change refused = change_stock(B, -31);
    assert_int_equal(refused.status, STATUS_CONDITION_FAILED);
    assert_int_equal(refused.elsewhere, 10);
}

// --- The life cycle ---

// Regression: a new home answered clients while it was empty, and counted as serving after a page.
static void test_a_new_home_opens_when_it_is_complete(void **state) {
    (void)state;
    create(2, 1, tiny);
    assert_int_not_equal(fleet_join(fleet, 1), 0);
    cut[B][A] = cut[B][C] = true;
    add(A, 0, 100, 1);
    add(B, 0, 1, 1000);
    SET_HOMES("r0,r1,r2");
    homes.keyspaces[C] = record_of(C)->id;
    fleet_run(fleet, SETTLE_MS);
    await_sum(C, 100);
    assert_true(catalog_home_is_initializing(record_of(C)));
    cut[B][C] = false;
    for (uint32_t ms = 0; ms < PATIENCE_MS && catalog_home_is_initializing(record_of(C)); ms += 5) {
        fleet_run(fleet, 5);
    }
    assert_int_equal(record_of(C)->home_state, CATALOG_HOME_OPEN);
    assert_int_equal(sum_of(C), 1100);
}

// A sells 4 of its 10 during a partition, and is removed.
static void lose_a_sale(void) {
    create(3, 1, tiny);
    assert_int_equal(change_stock(B, 30).status, STATUS_OK);
    await_sum(A, 30);
    fleet->nodes[node_of(A)].side = 1;
    assert_int_equal(change_stock(A, -4).status, STATUS_OK);
    remove_first_home();
    fleet_run(fleet, SETTLE_MS);
}

// Regression: a frozen share could never be sold, and kept its key from being deleted.
static void test_a_delete_ignores_frozen_shares(void **state) {
    (void)state;
    lose_a_sale();
    struct change early = {.home = B, .count = 1};
    start(&early, node_of(B));
    assert_int_equal(finish(&early), STATUS_FAILED_PRECONDITION);
    assert_int_equal(change_stock(B, -20).status, STATUS_OK);
    erase(B, 0, 2);
    await_sum(C, 0);
    const uint64_t id = fleet->txn_count;
    SET_HOMES("r1,r2", .frozen_heir = homes.keyspaces[B]);
    fleet_run(fleet, SETTLE_MS);
    assert_int_equal(change_stock(B, 6).status, STATUS_OK);
    fleet->txn_count = id - 1;
    erase(B, 0, 2);  // a retry, although nothing is frozen any more
    assert_int_equal(sum_of(B), 6);
}

// Regression: a home that was removed by force was erased, with the commits that only it had.
static void test_a_restored_home_brings_its_commits(void **state) {
    (void)state;
    lose_a_sale();
    add(B, 1, 1, 100);
    fleet->nodes[node_of(A)].side = 0;
    fleet_run(fleet, EXPIRE_MS);
    assert_int_equal(sum_of(B), 130);
    SET_HOMES("r1,r2", .restored = homes.keyspaces[A]);
    await_sum(C, 126);
    await_sum(A, 126);
    assert_int_equal(record_of(A)->home_state, CATALOG_HOME_OPEN);
    assert_int_equal(change_stock(A, -26).status, STATUS_OK);
}

static void test_a_restored_home_cannot_sell_what_its_heir_has(void **state) {
    (void)state;
    lose_a_sale();
    SET_HOMES("r1,r2", .frozen_heir = homes.keyspaces[B]);
    fleet->nodes[node_of(A)].side = 0;
    SET_HOMES("r1,r2", .restored = homes.keyspaces[A]);
    await_sum(B, 26);
    assert_int_equal(change_stock(A, -1).status, STATUS_CONDITION_FAILED);
    assert_int_equal(change_stock(C, -26).status, STATUS_OK);
}

static void test_a_removed_home_expires_only_while_it_can_be_restored(void **state) {
    (void)state;
    create(3, 1, tiny);
    SET_HOMES("r0,r1", .removes_only_copy = true);
    fleet->nodes[node_of(A)].side = 1;
    SET_HOMES("r1");
    fleet_run(fleet, EXPIRE_MS);
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(&w, &(struct catalog_set){1, {{CATALOG_KEY_KEYSPACES_KEEP_MS, EXPIRE_MS}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, 2 * EXPIRE_MS);
    fleet->nodes[node_of(A)].side = 0;
    fleet_run(fleet, EXPIRE_MS / 2);
    assert_non_null(record_of(A));
    fleet_stop(fleet, node_of(B));
    fleet_run(fleet, 2 * EXPIRE_MS);
    assert_non_null(record_of(A));
    fleet_start(fleet, node_of(B));
    fleet_run(fleet, 2 * EXPIRE_MS);
    assert_null(record_of(A));
    assert_non_null(record_of(C));
}

// Regression: the first of three lost nodes could not be decommissioned before the others.
static void test_a_removed_home_does_not_block_a_decommission(void **state) {
    (void)state;
    create(2, 3, tiny);
    for (uint32_t node = node_of(A); node < node_of(B); node++) {
        fleet_stop(fleet, node);
    }
    SET_HOMES("r1");
    struct codec_writer w = fleet_writer(fleet);
    const struct catalog_state_item item = {
        {node_of(A)}, CATALOG_NODE_LIVE, .to = CATALOG_NODE_LEAVING};
    catalog_set_state_encode(&w, &(struct catalog_set_state){.count = 1, .items = {item}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, PATIENCE_MS);
    assert_null(record_of(A));
}

int main(void) {
    log_set_level(LOG_LEVEL_ERROR);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_homes_meet_through_a_third, destroy),
        cmocka_unit_test_teardown(test_a_write_survives_before_the_upgrade_is_stored, destroy),
        cmocka_unit_test_teardown(test_each_home_joins_a_change_once, destroy),
        cmocka_unit_test_teardown(test_a_page_has_the_state_at_its_end, destroy),
        cmocka_unit_test_teardown(test_a_large_transaction_arrives_whole, destroy),
        cmocka_unit_test_teardown(test_a_lost_page_is_resent, destroy),
        cmocka_unit_test_teardown(test_an_idle_home_restarts_without_a_scan, destroy),
        cmocka_unit_test_teardown(test_a_receiver_notices_a_rival, destroy),
        cmocka_unit_test_teardown(test_hot_counters_do_not_starve_a_join, destroy),
        cmocka_unit_test_teardown(test_hot_reads_do_not_starve_a_single_shard_join, destroy),
        cmocka_unit_test_teardown(test_a_transaction_too_large_for_a_join_is_scanned, destroy),
        cmocka_unit_test_teardown(test_a_scan_removes_what_the_source_has_deleted, destroy),
        cmocka_unit_test_teardown(test_a_scan_outlasts_the_retention, destroy),
        cmocka_unit_test_teardown(test_a_finished_scan_does_not_block_merges, destroy),
        cmocka_unit_test_teardown(test_a_stalled_scan_loses_its_pins, destroy),
        cmocka_unit_test_teardown(test_an_interrupted_scan_starts_again, destroy),
        cmocka_unit_test_teardown(test_a_scan_finishes_despite_repeated_interruptions, destroy),
        cmocka_unit_test_teardown(test_a_limit_waits_for_undecided_merges, destroy),
        cmocka_unit_test_teardown(test_homes_agree_if_a_source_is_removed_during_a_scan, destroy),
        cmocka_unit_test_teardown(test_a_removal_passes_a_scan, destroy),
        cmocka_unit_test_teardown(test_five_homes_scan_each_other_at_most_once, destroy),
        cmocka_unit_test_teardown(test_a_home_sells_its_part_alone_and_borrows_the_rest, destroy),
        cmocka_unit_test_teardown(test_a_sale_borrows_for_many_stocks_at_once, destroy),
        cmocka_unit_test_teardown(test_a_frozen_share_does_not_count_as_elsewhere, destroy),
        cmocka_unit_test_teardown(test_a_new_home_opens_when_it_is_complete, destroy),
        cmocka_unit_test_teardown(test_a_delete_ignores_frozen_shares, destroy),
        cmocka_unit_test_teardown(test_a_restored_home_brings_its_commits, destroy),
        cmocka_unit_test_teardown(test_a_restored_home_cannot_sell_what_its_heir_has, destroy),
        cmocka_unit_test_teardown(test_a_removed_home_expires_only_while_it_can_be_restored,
                                  destroy),
        cmocka_unit_test_teardown(test_a_removed_home_does_not_block_a_decommission, destroy),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
