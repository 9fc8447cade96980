// SPDX-License-Identifier: Apache-2.0
// Directed cases for docs/internals/protocols/active-active.md.
#include "controlplane/node/homes/node_homes.h"
#include "tests/lib/test.h"
#include "tests/sim/homes_fixture.h"

// --- Streaming ---

TEST_FIXTURE(NULL, destroy);

TEST(test_homes_meet_through_a_third) {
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

// If the register were sent without its type, its home would take the echo for a removal.
TEST(test_a_write_survives_before_the_upgrade_is_stored) {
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

static void start_before_the_upgrade(struct node_core_config *config) {
    config->founded_version = config->cluster_version = CLUSTER_VERSION_MIN;
}

// Regression: the outcome's hash covered the list of homes, so a retry looked like another commit.
TEST(test_a_sale_is_retried_before_the_upgrade_is_stored) {
    create(3, 1, (struct homes_limits){0});
    fleet->configure = start_before_the_upgrade;
    restart(B);
    const uint64_t txn_count = fleet->txn_count;
    for (uint32_t attempt = 0; attempt < 2; attempt++) {
        if (attempt > 0) { remove_first_home(); }
        fleet_run(fleet, SETTLE_MS);
        fleet->txn_count = txn_count;  // repeats the IDs
        for (uint32_t shards = 1; shards <= 2; shards++) {
            struct change change = {.home = B, .count = shards, .amount = 6, .is_stock = true};
            start(&change, node_of(B));
            assert_int_equal(finish(&change), STATUS_OK);
        }
        assert_int_equal(sum_of(B), 18);
    }
}

static uint32_t pages_from[SHARD_HOMES_MAX];

static bool count_pages(enum peer_message_type type, struct slice body) {
    struct homes_message message;
    if (type == PEER_HOMES && homes_message_decode(body, &message) == STATUS_OK) {
        pages_from[shard_home_number(message.source)] += message.kind == HOMES_PAGE;
    }
    return false;
}

// Regression: each page of a scan became an empty page in every stream from the scanning home. On
// slow links, those streams lost their history, which caused more scans.
TEST(test_a_stream_skips_baselines_that_its_receiver_has_reached) {
    enum { KEYS = 600 };
    create(2, 1, tiny);
    fleet_run(fleet, 2 * EXPIRE_MS);
    fleet->drops = count_pages;
    add(A, 0, KEYS, 1);
    await_sum(B, KEYS);
    assert_int_equal(stats_of(B).scans, 1);
    assert_in_range(pages_from[B], 1, pages_from[A] / 2);
}

TEST(test_each_home_joins_a_change_once) {
    create(3, 1, tiny);
    add(A, 0, 2, 1);
    await_sum(C, 2);
    assert_int_equal(stats_of(A).keys, 0);
    assert_int_equal(stats_of(B).keys, 2);
    assert_int_equal(stats_of(C).keys, 2);
}

// C's increment is no news to A. B's page must include it all the same, since its vector does.
TEST(test_a_page_has_the_state_at_its_end) {
    create(3, 1, (struct homes_limits){0});
    cut[B][A] = cut[B][C] = true;
    fleet_run(fleet, EXPIRE_MS);
    add(B, 0, 1, 1);
    add(C, 0, 1, 10);
    await_sum(A, 10);
    cut[B][A] = false;
    await_sum(A, 11);
}

TEST(test_a_large_transaction_arrives_whole) {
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

TEST(test_a_lost_page_is_resent) {
    create(2, 1, tiny);
    const uint64_t resends = mark_count("homes.resend");
    pages_to_drop = 1;
    add(A, 0, 2, 1);
    await_sum(B, 2);
    assert_int_equal(mark_count("homes.resend"), resends + 1);
}

// Only B writes, so A's history moves on without news for B.
TEST(test_an_idle_home_restarts_without_a_scan) {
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
TEST(test_a_receiver_notices_a_rival) {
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

TEST(test_hot_counters_do_not_starve_a_join) {
    join_under_load(2, (struct change){.home = B, .count = 2, .amount = 1});
}

TEST(test_hot_reads_do_not_starve_a_single_shard_join) {
    join_under_load(1,
                    (struct change){.home = B, .first = 2, .count = 2, .amount = 1, .reads = true});
}

// Regression: the sender rested whenever its watch paused, and so fell behind by seconds.
TEST(test_a_stream_keeps_up_with_writes_to_many_shards) {
    enum { SHARDS = 100, LAG_MS_MAX = 500 };
    create_as((struct catalog_create_keyspace){"carts", .shard_count = SHARDS}, 2, 1,
              (struct homes_limits){0});
    uint8_t space[SHARD_KEY_SIZE_MAX];
    for (uint32_t i = 0; i < SHARDS; i++) {
        const uint8_t name[] = {(uint8_t)(i * 256 / SHARDS), UINT8_MAX};
        const struct slice key =
            shard_full_key(homes.keyspaces[A], slice_make(name, sizeof(name)), space);
        assert_int_equal(fleet_put(fleet, node_of(A), key, 1), STATUS_OK);
    }
    fleet_run(fleet, LAG_MS_MAX);
    assert_int_equal(stats_of(B).keys, SHARDS);
}

// --- Scans ---

TEST(test_a_transaction_too_large_for_a_join_is_scanned) {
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

// Regression: each prepare lists a key of every shard, so together they exceeded the gateway's
// limit. The receiver retried the same join, and then started over.
TEST(test_a_join_whose_prepares_are_too_large_shrinks) {
    enum { SHARDS = 250 };
    create_as((struct catalog_create_keyspace){"carts", .shard_count = SHARDS}, 2, 1,
              (struct homes_limits){0});
    const uint64_t restarts = mark_count("homes.start_over");
    uint8_t name[SHARD_USER_KEY_SIZE_MAX] = {[1] = UINT8_MAX};
    uint8_t space[SHARD_KEY_SIZE_MAX];
    cut[A][B] = true;
    for (uint32_t i = 0; i < SHARDS; i++) {
        name[0] = (uint8_t)(i * 256 / SHARDS);
        const struct slice key =
            shard_full_key(homes.keyspaces[A], slice_make(name, sizeof(name)), space);
        assert_int_equal(fleet_put(fleet, node_of(A), key, 1), STATUS_OK);
    }
    cut[A][B] = false;
    for (uint32_t ms = 0; ms < PATIENCE_MS && stats_of(B).keys < SHARDS; ms += SETTLE_MS) {
        fleet_run(fleet, SETTLE_MS);
    }
    assert_int_equal(stats_of(B).keys, SHARDS);
    assert_int_equal(stats_of(B).scans, 1);
    assert_int_equal(mark_count("homes.start_over"), restarts);
}

TEST(test_a_scan_removes_what_the_source_has_deleted) {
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
TEST(test_a_scan_outlasts_the_retention) {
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
TEST(test_a_finished_scan_does_not_block_merges) {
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
TEST(test_a_stalled_scan_loses_its_pins) {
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
TEST(test_an_interrupted_scan_starts_again) {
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

TEST(test_a_scan_finishes_despite_repeated_interruptions) {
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
TEST(test_a_limit_waits_for_undecided_merges) {
    create(2, 3, tiny);
    struct change stock = {.home = A, .first = 1, .count = 1, .amount = 1, .is_stock = true};
    start(&stock, node_of(A));
    assert_int_equal(finish(&stock), STATUS_OK);
    static struct change doomed = {.home = A, .count = 2, .amount = CRDT_AMOUNT_MAX};
    start(&doomed, node_of(A));
    add(A, 0, 1, 1);
    assert_int_equal(finish(&doomed), STATUS_FAILED_PRECONDITION);
}

TEST(test_homes_agree_if_a_source_is_removed_during_a_scan) {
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
TEST(test_a_removal_passes_a_scan) {
    create(3, 1, tiny);
    set_retention(2000);
    cut[A][B] = cut[C][B] = true;
    add(A, 0, 2, 1);
    await_sum(C, 2);
    cut[A][C] = true;
    erase(A, 0, 1);
    fleet_run(fleet, 2 * EXPIRE_MS);
    const uint64_t waits = mark_count("homes.below_baseline");
    const uint64_t scans = mark_count("homes.scan");
    cut[A][B] = false;
    await_sum(C, 1);
    assert_true(mark_count("homes.below_baseline") > waits);
    assert_int_equal(mark_count("homes.scan"), scans + 2);
}

// Each scan raises a baseline, which must not make the other homes scan again.
TEST(test_five_homes_scan_each_other_at_most_once) {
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

TEST(test_a_home_sells_its_part_alone_and_borrows_the_rest) {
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

TEST(test_a_sale_borrows_for_many_stocks_at_once) {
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

TEST(test_a_frozen_share_does_not_count_as_elsewhere) {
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
TEST(test_a_new_home_opens_when_it_is_complete) {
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
TEST(test_a_delete_ignores_frozen_shares) {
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
TEST(test_a_restored_home_brings_its_commits) {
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

TEST(test_a_restored_home_cannot_sell_what_its_heir_has) {
    lose_a_sale();
    SET_HOMES("r1,r2", .frozen_heir = homes.keyspaces[B]);
    fleet->nodes[node_of(A)].side = 0;
    SET_HOMES("r1,r2", .restored = homes.keyspaces[A]);
    await_sum(B, 26);
    assert_int_equal(change_stock(A, -1).status, STATUS_CONDITION_FAILED);
    assert_int_equal(change_stock(C, -26).status, STATUS_OK);
}

TEST(test_a_removed_home_expires_only_while_it_can_be_restored) {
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

static void decommission(uint32_t node) {
    struct codec_writer w = fleet_writer(fleet);
    const struct catalog_state_item item = {{node}, CATALOG_NODE_LIVE, .to = CATALOG_NODE_LEAVING};
    catalog_set_state_encode(&w, &(struct catalog_set_state){.count = 1, .items = {item}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, PATIENCE_MS);
}

// Regression: the first of three lost nodes could not be decommissioned before the others.
TEST(test_a_removed_home_does_not_block_a_decommission) {
    create(2, 3, tiny);
    for (uint32_t node = node_of(A); node < node_of(B); node++) {
        fleet_stop(fleet, node);
    }
    SET_HOMES("r1");
    decommission(node_of(A));
    assert_null(record_of(A));
}

// Regression: it was erased at once, because its region had no other node to move to.
TEST(test_a_decommission_keeps_a_removed_home_that_has_a_quorum) {
    create(2, 3, tiny);
    SET_HOMES("r1");
    decommission(node_of(A));
    assert_non_null(record_of(A));
}

struct removal {
    struct router_call call;  // first
    struct node_home_change change;
    bool is_calling;
};

static void on_removal_result(struct router_call *call, const struct router_result *result) {
    struct removal *self = (struct removal *)call;
    self->is_calling = false;
    node_home_change_on_result(&self->change, result);
}

// Removes A through node 1. During that phase, A delays each message by `delay_ms`.
static struct err remove_slow_home(enum node_home_phase phase, uint32_t delay_ms,
                                   uint64_t timeout_ms) {
    struct fleet_node *node = &fleet->nodes[1];
    const struct node_home_order order = {.command = {homes.keyspaces[B], .regions = "r1"},
                                          .deadline_ns = fleet->now_ns + timeout_ms * 1000000};
    struct removal self = {.is_calling = false};
    node_home_change_init(&self.change, node->core, &order);
    while (self.change.phase != NODE_HOME_DONE) {
        if (!self.is_calling && node_home_change_poll(&self.change) &&
            self.change.phase != NODE_HOME_DONE) {
            struct codec_writer w = fleet_writer(fleet);
            self.call = node_home_change_request(&self.change, &w);
            self.call.payload = buf_slice(&fleet->payload);
            self.call.done = on_removal_result;
            self.is_calling = true;
            gateway_start(node_core_gateway(node->core), &self.call);
        }
        fleet->nodes[node_of(A)].delay_ms = self.change.phase == phase ? delay_ms : 0;
        node->touched = true;
        fleet_run(fleet, FLEET_STEP_MS);
    }
    fleet_run(fleet, EXPIRE_MS);
    return self.change.err;
}

// Regression: a healthy but distant home was called unreachable, with the advice to use --force.
TEST(test_a_slow_removal_asks_for_more_time) {
    create(2, 1, tiny);
    assert_string_equal(remove_slow_home(NODE_HOME_RECOUNT, 10000, 8000).message,
                        "cannot remove the home in r0 without losing data: it is unreachable; "
                        "retry once it is back, or accept the loss with --force");
    assert_string_equal(remove_slow_home(NODE_HOME_RECOUNT, 1500, 2500).message,
                        "removing the home in r0 needs more time: retry with a longer --timeout, "
                        "or through a node in that region");
    // Regression: a wait for the heir that the deadline had cut short was blamed on lag alone.
    assert_non_null(
        strstr(remove_slow_home(NODE_HOME_DRAIN, 1500, 2000).message, "--timeout once"));
    assert_int_equal(remove_slow_home(NODE_HOME_RECOUNT, 1500, 20000).status, STATUS_OK);
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
