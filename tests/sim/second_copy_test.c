// SPDX-License-Identifier: Apache-2.0
// Shards split and merge under writes, while three nodes crash and lose the messages of single
// shards. Then one node fails permanently, and the other two must serve every committed write.
//
// `second_copy_test SEED` runs one seed, and logs what the nodes do.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_settings.h"
#include "controlplane/node/node_core.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/prng.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_members.h"
#include "dataplane/replica/replica_range.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/fleet.h"

#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define MS UINT64_C(1000000)
enum { NODES = 3, SECOND = 1000, SEEDS = 30, WRITES_MAX = 128, KEY_SIZE = 7, BUCKETS = 4 };

// A transaction that puts two keys of its own.
struct write {
    struct router_call call;  // first
    uint8_t keys[2][KEY_SIZE];
    struct buf payload;
    bool committed;
};

// What a node does not receive. Bit n stands for the shard with id n, modulo 64.
struct losses {
    uint64_t raft;
    uint64_t snapshots;
};

static struct fleet *fleet;
static struct env network;
static uint64_t first_seed = 1;
static uint64_t last_seed = SEEDS;
static struct run {
    uint64_t seed;
    struct prng prng;
    struct losses losses[NODES + 1];
    struct write writes[WRITES_MAX];
    uint32_t write_count;
    struct node_split_call split;
    uint8_t split_key[KEY_SIZE];
    struct router_call merge;
    struct buf merge_payload;
    bool splitting;
    bool merging;
} run;

static uint32_t below(uint32_t bound) {
    return (uint32_t)prng_below(&run.prng, bound);
}

static uint32_t any_node(void) {
    return 1 + below(NODES);
}

// Node 1 has fewer faults, so it tends to lead, and to get ahead of both others.
static uint32_t weak_node(void) {
    return below(8) == 0 ? 1 : 2 + below(NODES - 1);
}

static struct node_core *wake(uint32_t node) {
    fleet->nodes[node].touched = true;
    return fleet->nodes[node].core;
}

// --- Faults ---

static void send_or_lose(void *ctx, struct node_id peer, enum peer_message_type type,
                         struct slice body) {
    struct codec_reader r;
    codec_reader_init(&r, body);
    uint64_t lost = type == PEER_RAFT ? run.losses[peer.v].raft : 0;
    if (type == PEER_SNAPSHOT) {
        (void)codec_get_u8(&r);  // version
        (void)codec_get_u8(&r);  // kind
        lost = run.losses[peer.v].snapshots;
    }
    if ((lost >> codec_get_varint(&r) % 64 & 1) == 0) { network.send(ctx, peer, type, body); }
}

static void configure(struct node_core_config *config) {
    config->trim_lag_max = run.seed % 4 == 0 ? 30 : 1;
    config->snapshot_chunk_size = 512;
    config->snapshot_bytes_per_s = run.seed % 3 == 0 ? 0 : 20000;
    config->digest_interval_ns = 2000 * MS;
}

// Keeps a random prefix of the unflushed batches.
static void crash(uint32_t node) {
    struct engine *disk = fleet->nodes[node].data_engine;
    if (below(2) == 0) {
        sim_engine_make_durable(
            disk, prng_between(&run.prng, sim_engine_durable(disk), sim_engine_sequence(disk)));
    }
    if (first_seed == last_seed) { print_error("node %u restarts\n", node); }
    fleet_stop(fleet, node);
    fleet->nodes[node].holds_sync = false;
    fleet_start(fleet, node);
}

static void heal(uint32_t node) {
    struct fleet_node *at = &fleet->nodes[node];
    run.losses[node] = (struct losses){0};
    at->side = at->deaf_to = at->delay_ms = 0;
    at->flushes = true;
    at->holds_sync = false;
}

// Each shard keeps a quorum, so that the voters fall behind in different shards.
static void spread_losses(void) {
    const bool snapshots_too = below(2) == 0;
    memset(run.losses, 0, sizeof(run.losses));
    const bool catalog_too = run.seed % 5 == 0;
    for (uint32_t shard = catalog_too ? 0 : CATALOG_FIRST_DATA_SHARD; shard < 64; shard++) {
        const uint32_t node = weak_node();
        run.losses[node].raft |= UINT64_C(1) << shard;
        run.losses[snapshots_too ? weak_node() : node].snapshots |= UINT64_C(1) << shard;
    }
}

static void inject_fault(void) {
    const uint32_t node = weak_node();
    switch (below(13)) {
    case 0:
    case 1:
        crash(any_node());
        break;
    case 2:
    case 3:
        for (uint32_t id = 1; id <= NODES; id++) {
            fleet->nodes[id].side = id == node;
        }
        break;
    case 4:
        fleet->nodes[node].flushes = false;
        break;
    case 5:
        fleet->nodes[node].delay_ms = below(60);
        break;
    case 6:
        heal(node);
        break;
    case 7:
        run.losses[node].snapshots = UINT64_MAX;
        break;
    case 8:
        fleet->nodes[node].holds_sync = true;
        break;
    default:
        for (uint32_t id = 1; id <= NODES; id++) {
            heal(id);
        }
        spread_losses();
    }
}

// --- Workload ---

static struct slice make_key(uint32_t bucket, uint32_t number, uint8_t out[KEY_SIZE]) {
    const uint8_t key[KEY_SIZE] = {
        0, 0, 0, 1, (uint8_t)(bucket * 256 / BUCKETS), 0, (uint8_t)number};
    memcpy(out, key, KEY_SIZE);
    return slice_make(out, KEY_SIZE);
}

static void on_written(struct router_call *call, const struct router_result *result) {
    ((struct write *)call)->committed = result->status == STATUS_OK;
}

static void start_write(void) {
    if (run.write_count == WRITES_MAX) { return; }
    const uint32_t number = run.write_count++;
    const uint64_t value = number + 1;
    struct write *write = &run.writes[number];
    uint32_t bucket = below(BUCKETS);
    struct command_mutation puts[2];
    for (uint32_t i = 0; i < 2; i++) {
        puts[i] = (struct command_mutation){.kind = COMMAND_PUT,
                                            .key = make_key(bucket, 2 * number + i, write->keys[i]),
                                            .value = slice_make(&value, sizeof(value))};
        if (below(4) == 0) { bucket = below(BUCKETS); }
    }
    struct command_commit commit = {.mutation_count = 2, .mutations = puts};
    codec_store_u64(commit.txn.v, ++fleet->txn_count);
    buf_init(&write->payload, 1024);
    struct codec_writer w = codec_rewrite(&write->payload);
    command_commit_encode(&w, &commit);
    write->call =
        (struct router_call){COMMAND_COMMIT, puts[0].key, .payload = buf_slice(&write->payload),
                             .deadline_ns = fleet->now_ns + 1000 * MS, .done = on_written};
    gateway_start(node_core_gateway(wake(any_node())), &write->call);
}

static void on_split(struct node_split_call *call, enum status status,
                     const struct command_split *answer, struct slice text) {
    (void)call, (void)status, (void)answer, (void)text;
    run.splitting = false;
}

static void start_split(void) {
    if (run.splitting) { return; }
    run.splitting = true;
    (void)make_key(1 + below(BUCKETS - 1), 0, run.split_key);
    run.split = (struct node_split_call){slice_make(run.split_key, KEY_SIZE - 1),
                                         .deadline_ns = fleet->now_ns + 500 * MS, .done = on_split};
    node_core_split(wake(any_node()), &run.split);
}

static void on_planned(struct router_call *call, const struct router_result *result) {
    (void)call, (void)result;
    run.merging = false;
}

static void start_merge(void) {
    const uint32_t node = any_node();
    uint8_t key[KEY_SIZE];
    const struct shard_descriptor *right =
        catalog_shard_holding(fleet_catalog(fleet, node), make_key(1 + below(BUCKETS - 1), 0, key));
    if (run.merging || right == NULL) { return; }
    run.merging = true;
    struct codec_writer w = codec_rewrite(&run.merge_payload);
    catalog_plan_merge_encode(&w, right->id, right->epoch);
    run.merge = (struct router_call){COMMAND_CATALOG, .payload = buf_slice(&run.merge_payload),
                                     .deadline_ns = fleet->now_ns + 500 * MS, .done = on_planned};
    gateway_start(node_core_gateway(wake(node)), &run.merge);
}

// --- Runs ---

// Changes when a split, a merge or a snapshot advances anywhere.
static uint64_t fingerprint(void) {
    uint64_t sum = 0;
    for (uint32_t id = 1; id <= NODES; id++) {
        struct replica_table *table = node_core_table(fleet->nodes[id].core);
        for (uint32_t i = 0; i < replica_table_count(table); i++) {
            const struct replica *replica = replica_table_at(table, i);
            struct replica_frontiers f;
            replica_frontiers(replica, &f);
            sum += hash64_u64(replica_descriptor(replica)->epoch * 16 + (uint64_t)f.health * 4 +
                              (uint64_t)f.snapshot_in * 2 + replica_is_ceded(replica));
        }
    }
    return sum;
}

static void log_replicas(void) {
    for (uint32_t id = 1; id <= NODES && first_seed == last_seed; id++) {
        if (fleet->nodes[id].core == NULL) { continue; }
        struct replica_table *table = node_core_table(fleet->nodes[id].core);
        for (uint32_t i = 0; i < replica_table_count(table); i++) {
            const struct replica *replica = replica_table_at(table, i);
            const struct shard_descriptor *shard = replica_descriptor(replica);
            struct replica_frontiers f;
            replica_frontiers(replica, &f);
            print_error("%" PRIu64 " ms: node %u shard %" PRIu64 " epoch %" PRIu64
                        " health %d ceded %d term %" PRIu64 " leader %u trim %" PRIu64
                        " applied %" PRIu64 " commit %" PRIu64 " last %" PRIu64 "\n",
                        fleet->now_ns / MS, id, shard->id.v, shard->epoch, (int)f.health,
                        replica_is_ceded(replica), f.term, f.leader.v, f.trim, f.applied, f.commit,
                        f.last);
        }
    }
}

static bool has_copy(uint32_t node, const struct shard_descriptor *shard) {
    const struct replica *replica = fleet_replica(fleet, node, shard->id.v);
    return replica != NULL && replica_health(replica) == RAFT_WHOLE &&
           replica_descriptor(replica)->epoch >= shard->epoch;
}

// Returns a node that alone has a shard in its current epoch, or 0.
static uint32_t sole_holder(void) {
    for (uint32_t id = 1; id <= NODES; id++) {
        const struct catalog *catalog = fleet_catalog(fleet, id);
        for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
            const struct shard_descriptor *shard = catalog_shard_at(catalog, i);
            if (has_copy(id, shard) && !has_copy(1 + id % NODES, shard) &&
                !has_copy(1 + (id + 1) % NODES, shard)) {
                return id;
            }
        }
    }
    return 0;
}

// Faults tend to follow a change. Returns the node whose loss is the most dangerous at the end.
static uint32_t run_with_faults(void) {
    uint32_t risks_left = 1 + below(16);
    const uint32_t calm = 3 + below(12);
    uint64_t seen = fingerprint();
    spread_losses();
    for (uint32_t ms = 0; ms < 25 * SECOND; ms += FLEET_STEP_MS) {
        if (below(60) == 0) { start_write(); }
        if (below(60) == 0) { start_split(); }
        if (below(100) == 0) { start_merge(); }
        fleet_run(fleet, FLEET_STEP_MS);
        const uint64_t before = seen;
        seen = fingerprint();
        if (seen != before) { log_replicas(); }
        const uint32_t holder = seen != before ? sole_holder() : 0;
        if (holder != 0 && --risks_left == 0) { return holder; }
        if (below(seen != before ? calm : 400) == 0) { inject_fault(); }
    }
    return any_node();
}

static uint64_t read_key(uint32_t node, const uint8_t key[KEY_SIZE]) {
    const uint64_t deadline_ns = fleet->now_ns + 60000 * MS;
    while (fleet->now_ns < deadline_ns) {
        const uint64_t value = fleet_get(fleet, node, slice_make(key, KEY_SIZE));
        if (value != UINT64_MAX) { return value; }
        fleet_run(fleet, 100);
    }
    log_replicas();
    fail_msg("seed %llu: node %u cannot read the keys at %#x", (unsigned long long)run.seed, node,
             key[4]);
    return 0;
}

static void expect_all_writes(uint32_t lost) {
    for (uint32_t i = 0; i < run.write_count; i++) {
        const struct write *write = &run.writes[i];
        const uint64_t first = read_key(1 + lost % NODES, write->keys[0]);
        const uint64_t second = read_key(1 + (lost + 1) % NODES, write->keys[1]);
        if (first != second || (first != i + 1 && (write->committed || first != 0))) {
            fail_msg("seed %llu: write %u is lost or torn", (unsigned long long)run.seed, i);
        }
    }
    assert_int_equal(mark_count("replica.digest.differs") + mark_count("replica.digest.split"), 0);
}

static void create_fleet(void) {
    fleet = fleet_create(NODES);
    fleet->configure = configure;
    network = fleet->nodes[1].env;
    struct codec_writer w = fleet_writer(fleet);
    catalog_set_encode(
        &w, &(struct catalog_set){2, {{CATALOG_KEY_LEADERS, 0}, {CATALOG_KEY_BALANCE, 0}}});
    assert_int_equal(fleet_order(fleet, 1), STATUS_OK);
    assert_int_equal(fleet_keyspace(fleet, "some", 2), STATUS_OK);
    fleet_run(fleet, SECOND);
    for (uint32_t id = 1; id <= NODES; id++) {
        fleet->nodes[id].env.send = send_or_lose;
        crash(id);
    }
    fleet_run(fleet, 2 * SECOND);
}

static void run_seed(uint64_t seed) {
    run = (struct run){.seed = seed};
    prng_init(&run.prng, seed);
    buf_init(&run.merge_payload, 1024);
    create_fleet();
    const uint32_t lost = run_with_faults();
    if (first_seed == last_seed) { print_error("node %u is lost\n", lost); }
    fleet_stop(fleet, lost);
    for (uint32_t id = 1; id <= NODES; id++) {
        heal(id);
        if (id != lost && below(4) == 0) { crash(id); }
    }
    fleet->nodes[lost].side = 1;
    fleet_run(fleet, 3 * SECOND);
    expect_all_writes(lost);
    fleet_destroy(fleet);
    fleet = NULL;
    buf_deinit(&run.merge_payload);
    for (uint32_t i = 0; i < run.write_count; i++) {
        buf_deinit(&run.writes[i].payload);
    }
}

static void test_two_nodes_serve_every_committed_write(void **state) {
    (void)state;
    for (uint64_t seed = first_seed; seed <= last_seed; seed++) {
        run_seed(seed);
    }
    if (first_seed == last_seed) { return; }
    assert_true(mark_count("replica.absorb.stuck") > 0);
    assert_true(mark_count("replica.snapshot.evicts") > 0);
}

static uint64_t log_time_us(void *ctx) {
    (void)ctx;
    return fleet != NULL ? fleet->now_ns / 1000 : 0;
}

int main(int argc, char **argv) {
    if (argc > 1) { first_seed = last_seed = strtoull(argv[1], NULL, 10); }
    log_set_level(argc > 1 ? LOG_LEVEL_INFO : LOG_LEVEL_ERROR);
    log_set_clock(log_time_us, NULL);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_two_nodes_serve_every_committed_write),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
