// SPDX-License-Identifier: Apache-2.0
// The maximum read age and partial reads, on node cores with partitions and wrong clocks.
#include "controlplane/catalog/catalog_orders.h"
#include "dataplane/base/prng.h"
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"
#include "tests/sim/fleet.h"
#include "txn/gateway/gateway_partial.h"

#include <stdint.h>
#include <string.h>

#define MS  UINT64_C(1000000)
#define ANY ((struct command_snapshot){.consistency = COMMAND_ANY})
enum { SHARDS = 4, AGE_MS = 2000, RETENTION_MS = 10000 };

static struct fleet *fleet;
static struct slice keys[SHARDS];  // one per shard

struct request {
    struct router_call call;  // first
    struct buf payload;
    bool runs;
    struct router_result result;
    bool names_the_age;
    uint32_t present;  // rows
    uint64_t value;    // of all of them
};
static struct request reader, writer;

static void on_done(struct router_call *call, const struct router_result *result) {
    struct request *self = (struct request *)call;
    struct codec_reader r;
    self->runs = false;
    self->result = *result;
    self->names_the_age = slice_equal(result->detail, SLICE_LITERAL(PARTICIPANT_TOO_STALE_TEXT));
    self->present = 0;
    codec_reader_init(&r, result->payload);
    while (self == &reader && call->kind == COMMAND_READ && result->status == STATUS_OK &&
           codec_remaining(&r) > 0) {
        struct command_row row;
        const bool missing = result->gaps.size > 0 && codec_get_u8(&r) != 0;
        assert_int_equal(command_read_row_decode(&r, &row), STATUS_OK);
        if (missing) { continue; }
        assert_true(row.found);
        if (self->present++ == 0) { self->value = codec_load_u64(row.value.data); }
        assert_int_equal(codec_load_u64(row.value.data), self->value);
    }
}

static void submit(struct request *self, uint32_t node, uint32_t count, uint32_t partial_ms) {
    self->call = (struct router_call){self == &reader ? COMMAND_READ : COMMAND_COMMIT,
                                      keys[0],
                                      keys[count - 1],
                                      buf_slice(&self->payload),
                                      .deadline_ns = fleet->now_ns + 1000 * MS,
                                      .done = on_done,
                                      .partial_ms = partial_ms};
    self->runs = true;
    gateway_start(node_core_gateway(fleet->nodes[node].core), &self->call);
    fleet->nodes[node].touched = true;
}

static enum status await(const struct request *self) {
    while (self->runs) {
        fleet_run(fleet, FLEET_STEP_MS);
    }
    return self->result.status;
}

// Gives all keys the next value, in one transaction.
static void start_write(uint32_t node) {
    uint8_t value[8];
    struct command_mutation puts[SHARDS];
    struct command_commit commit = {.mutation_count = SHARDS, .mutations = puts};
    codec_store_u64(value, ++writer.value);
    codec_store_u64(commit.txn.v, ++fleet->txn_count);
    for (uint32_t i = 0; i < SHARDS; i++) {
        puts[i] = (struct command_mutation){COMMAND_PUT, keys[i], .value = slice_make(value, 8)};
    }
    struct codec_writer w = codec_rewrite(&writer.payload);
    command_commit_encode(&w, &commit);
    submit(&writer, node, SHARDS, 0);
}

static enum status read_keys(uint32_t node, uint32_t count, struct command_snapshot snapshot,
                             uint32_t partial_ms) {
    struct codec_writer w = codec_rewrite(&reader.payload);
    command_read_encode(&w, &(struct command_read){snapshot, count, keys});
    submit(&reader, node, count, partial_ms);
    return await(&reader);
}

static void set_age(uint64_t ms) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_alter_keyspace_encode(
        &w,
        &(struct catalog_alter_keyspace){1, CATALOG_POLICY_READ_AGE, .policy.max_read_age_ms = ms});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, 3000);
}

static void create(uint32_t nodes, uint64_t age_ms) {
    static const char *const names[SHARDS] = {"\0\0\0\1\x10", "\0\0\0\1\x50", "\0\0\0\1\x90",
                                              "\0\0\0\1\xd0"};
    for (uint32_t i = 0; i < SHARDS; i++) {
        keys[i] = slice_make(names[i], 5);
    }
    buf_init(&reader.payload, 4096);
    buf_init(&writer.payload, 4096);
    fleet = fleet_create(nodes);
    assert_int_equal(fleet_keyspace(fleet, "t", SHARDS), STATUS_OK);
    fleet_run(fleet, 2000);
    start_write(1);
    assert_int_equal(await(&writer), STATUS_OK);
    set_age(age_ms);
}

static int teardown(void **state) {
    (void)state;
    fleet_destroy(fleet);
    buf_deinit(&reader.payload);
    buf_deinit(&writer.payload);
    return 0;
}

TEST_FIXTURE(NULL, teardown);

// Returns a node that leads, or follows, the first shard.
static uint32_t find_node(bool leads) {
    uint32_t node = 3;
    while (replica_is_leader(fleet_replica(fleet, node, CATALOG_FIRST_DATA_SHARD)) != leads) {
        node--;
    }
    return node;
}

static uint64_t applied(void) {
    struct replica_frontiers frontiers;
    replica_frontiers(fleet_replica(fleet, 1, CATALOG_FIRST_DATA_SHARD), &frontiers);
    return frontiers.applied;
}

static void expect_snapshot_after(uint64_t wall_us) {
    assert_in_range(hlc_wall_us(reader.result.certificate.timestamp), wall_us, UINT64_MAX);
}

TEST(test_followers_of_idle_shards_serve_fresh_reads) {
    create(3, AGE_MS);
    uint64_t before = applied();
    for (uint32_t i = 0; i < 200; i++) {
        fleet_run(fleet, 100);
        assert_int_equal(read_keys(find_node(false), 1, ANY, 0), STATUS_OK);
        assert_int_equal(reader.result.certificate.method, COMMAND_METHOD_APPLIED);
        expect_snapshot_after(fleet_true_time_us(fleet) - AGE_MS * INT64_C(1000));
    }
    assert_in_range(applied() - before, 17, 21);  // two entries per maximum age
    set_age(0);
    before = applied();
    fleet_run(fleet, 10000);
    assert_int_equal(applied(), before);
}

TEST(test_a_partitioned_replica_refuses_once_it_is_too_old) {
    create(3, AGE_MS);
    const struct command_snapshot past = {COMMAND_AT, .at = writer.result.certificate.timestamp};
    const struct command_snapshot lax = {COMMAND_BOUNDED, .staleness_us = 3600000000};
    for (uint32_t leads = 0; leads < 2; leads++) {
        const uint32_t node = find_node(leads != 0);
        fleet->nodes[node].side = 1;
        fleet_run(fleet, AGE_MS);
        assert_int_equal(read_keys(node, 1, ANY, 0), STATUS_DEADLINE_EXCEEDED);
        assert_int_equal(read_keys(node, 1, lax, 0), STATUS_DEADLINE_EXCEEDED);
        assert_true(reader.names_the_age);
        assert_int_equal(read_keys(node, 1, past, 0), STATUS_OK);
        fleet->nodes[node].side = 0;
        fleet_run(fleet, 5000);
        assert_int_equal(read_keys(node, 1, ANY, 0), STATUS_OK);
    }
}

TEST(test_a_wall_clock_that_stops_does_not_hide_a_partition) {
    create(3, AGE_MS);
    const uint32_t node = find_node(false);
    fleet->nodes[node].side = 1;
    for (uint32_t ms = 0; ms < AGE_MS; ms += FLEET_STEP_MS) {
        fleet->nodes[node].wall_offset_us -= FLEET_STEP_MS * INT64_C(1000);
        fleet_run(fleet, FLEET_STEP_MS);
    }
    assert_int_equal(read_keys(node, 1, ANY, 0), STATUS_DEADLINE_EXCEEDED);
}

TEST(test_a_follower_with_a_wrong_clock_asks_the_leader) {
    create(3, AGE_MS);
    const uint32_t node = find_node(false);
    fleet->nodes[node].wall_offset_us = -3600000000;
    fleet_run(fleet, 10000);
    assert_int_equal(read_keys(node, 1, ANY, 0), STATUS_OK);
    assert_int_equal(reader.result.certificate.method, COMMAND_METHOD_LEASE);
}

// As when all machines were suspended, which stops their monotonic clocks.
TEST(test_the_age_also_counts_by_the_wall_clock) {
    create(3, 60000);
    for (uint32_t node = 1; node <= 3; node++) {
        fleet->nodes[node].wall_offset_us = 100000000;
    }
    fleet_run(fleet, 10000);
    assert_int_equal(read_keys(find_node(false), 1, ANY, 0), STATUS_OK);
    expect_snapshot_after(fleet_true_time_us(fleet) + 40000000);
}

TEST(test_an_old_session_token_reads_recent_data) {
    create(3, AGE_MS);
    const struct command_snapshot session = {COMMAND_SESSION,
                                             .at_least = writer.result.certificate.timestamp};
    start_write(1);
    assert_int_equal(await(&writer), STATUS_OK);
    fleet_run(fleet, AGE_MS);
    assert_int_equal(read_keys(2, SHARDS, session, 0), STATUS_OK);
    assert_int_equal(reader.value, writer.value);
}

static void add_read_replica(void) {
    fleet->far_from = 4;
    assert_int_equal(fleet_join(fleet, 1), 4);
    struct codec_writer w = fleet_writer(fleet);
    catalog_alter_keyspace_encode(
        &w, &(struct catalog_alter_keyspace){1, CATALOG_POLICY_READERS, .policy.readers = "far"});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    fleet_run(fleet, 10000);
}

TEST(test_a_gateway_uses_the_read_replica_of_its_region) {
    create(3, 0);
    add_read_replica();
    assert_int_equal(fleet_join(fleet, 1), 5);
    fleet_run(fleet, 2000);
    assert_null(fleet_replica(fleet, 5, CATALOG_FIRST_DATA_SHARD));
    fleet->nodes[4].side = fleet->nodes[5].side = 1;
    for (uint32_t i = 0; i < 8; i++) {
        assert_int_equal(read_keys(5, SHARDS, ANY, 0), STATUS_OK);
        assert_int_equal(reader.value, writer.value);
    }
}

static void set_retention(void) {
    struct codec_writer w = fleet_writer(fleet);
    catalog_alter_keyspace_encode(
        &w,
        &(struct catalog_alter_keyspace){1, CATALOG_ALTER_RETENTION, .retention_ms = RETENTION_MS});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
}

// Rewrites the first key with its value, until its shard has dropped the others' last write.
static void keep_one_shard_busy(void) {
    for (uint32_t ms = 0; ms < 3 * RETENTION_MS; ms += 500) {
        assert_int_equal(fleet_put(fleet, 1, keys[0], writer.value), STATUS_OK);
        fleet_run(fleet, 500);
    }
    const struct hlc_ts gc = apply_gc(node_core_apply(fleet->nodes[1].core),
                                      (struct shard_id){CATALOG_FIRST_DATA_SHARD});
    assert_true(hlc_before(writer.result.certificate.timestamp, gc));
}

// Chooses the snapshot of a scan of all keys.
static enum status pin(uint32_t node) {
    struct codec_writer w = codec_rewrite(&reader.payload);
    command_scan_encode(
        &w, &(struct command_scan){
                .snapshot = ANY, .start = keys[0], .end = keys[SHARDS - 1], .row_limit = 1});
    reader.call = (struct router_call){COMMAND_PIN,
                                       keys[0],
                                       keys[SHARDS - 1],
                                       buf_slice(&reader.payload),
                                       .deadline_ns = fleet->now_ns + 1000 * MS,
                                       .done = on_done};
    reader.runs = true;
    gateway_start(node_core_gateway(fleet->nodes[node].core), &reader.call);
    fleet->nodes[node].touched = true;
    return await(&reader);
}

// Regression: cross-shard reads demanded a snapshot within half the retention period.
TEST(test_a_read_replica_serves_throughout_a_long_partition) {
    create(3, 0);
    add_read_replica();
    set_retention();
    keep_one_shard_busy();
    const struct command_snapshot session = {COMMAND_SESSION,
                                             .at_least = writer.result.certificate.timestamp};
    fleet->nodes[4].side = 1;
    for (uint32_t restarts = 0; restarts <= 1; restarts++) {
        fleet_run(fleet, 7 * RETENTION_MS);
        if (restarts) {
            fleet_stop(fleet, 4);
            fleet_start(fleet, 4);
            fleet_run(fleet, 4000);
        }
        assert_int_equal(read_keys(4, SHARDS, ANY, 0), STATUS_OK);
        assert_int_equal(reader.value, writer.value);
        assert_int_equal(pin(4), STATUS_OK);
        if (!restarts) { assert_int_equal(read_keys(4, SHARDS, session, 0), STATUS_OK); }
    }
}

TEST(test_no_scan_begins_at_a_snapshot_that_a_shard_has_dropped) {
    create(3, 0);
    set_retention();
    keep_one_shard_busy();
    const uint32_t node = find_node(false);
    fleet->nodes[node].side = 1;
    fleet_run(fleet, 3000);
    assert_int_equal(pin(node), STATUS_DEADLINE_EXCEEDED);
    fleet->nodes[node].side = 0;
    fleet_run(fleet, 5000);
    assert_int_equal(pin(node), STATUS_OK);
    expect_snapshot_after(fleet_true_time_us(fleet) - RETENTION_MS * INT64_C(1000));
}

// on_done checks that all rows are from the same transaction.
TEST(test_partial_reads_are_consistent_under_random_partitions) {
    static const enum command_consistency levels[] = {COMMAND_STRONG, COMMAND_STRICT, COMMAND_ANY};
    create(5, AGE_MS);
    struct prng prng;
    uint64_t acknowledged = writer.value;
    uint32_t by_rows[SHARDS + 1] = {0};
    prng_init(&prng, 1);
    for (uint32_t i = 0; i < 1000; i++) {
        start_write((uint32_t)prng_between(&prng, 1, 5));
        fleet_run(fleet, (uint32_t)prng_below(&prng, 30));
        for (uint32_t node = 1; node <= 5 && i % 10 == 0; node++) {
            fleet->nodes[node].side = i % 20 == 0 && prng_chance(&prng, 1, 3);
        }
        if (!writer.runs && writer.result.status == STATUS_OK) { acknowledged = writer.value; }
        const struct command_snapshot snapshot = {.consistency = levels[i % 3]};
        const uint64_t began_us = fleet_true_time_us(fleet);
        assert_int_equal(read_keys((uint32_t)prng_between(&prng, 1, 5), SHARDS, snapshot, 300),
                         STATUS_OK);
        by_rows[reader.present]++;
        if (reader.present > 0) { expect_snapshot_after(began_us - AGE_MS * INT64_C(1000)); }
        if (reader.present > 0 && snapshot.consistency != COMMAND_ANY) {
            assert_in_range(reader.value, acknowledged, writer.value);
        }
        if (await(&writer) == STATUS_OK) { acknowledged = writer.value; }
    }
    for (uint32_t count = 0; count <= SHARDS; count++) {
        assert_true(by_rows[count] > 0);
    }
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}
