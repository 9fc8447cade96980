// SPDX-License-Identifier: Apache-2.0
// Prints what 64 nodes with 10 000 shards cost: deltas, memory, a start, the catalogue's leader,
// and ten minutes without the catalogue's majority. Time is virtual; processor time is this
// machine's.
#include "controlplane/catalog/catalog_settings.h"
#include "dataplane/base/assert.h"
#include "dataplane/obs/log.h"
#include "tests/sim/fleet.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>

enum { NODES = 64, FOUNDERS = 5, KEYSPACES = 4, KEYSPACE_SHARDS = 2500, SECOND = 1000 };
enum { SHARDS = KEYSPACES * KEYSPACE_SHARDS, IDLE_S = 10, CHANGES = 100, OUTAGE_S = 600 };

static uint64_t real_ns(void) {
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static double resident_kb(void) {
    struct rusage usage;
    (void)getrusage(RUSAGE_SELF, &usage);
    return (double)usage.ru_maxrss;
}

static void begin_measuring(struct fleet *fleet) {
    memset(fleet->sent, 0, sizeof(fleet->sent));
    for (uint32_t id = 1; id <= NODES; id++) {
        fleet->nodes[id].cpu_ns = 0;
    }
    fleet->cpu_ns = real_ns;
}

static uint32_t catalog_leader(struct fleet *fleet) {
    uint64_t term = 0;
    return replica_leader(fleet_replica(fleet, 1, SHARD_CATALOG.v), &term).v;
}

static double cpu_ms(const struct fleet *fleet, uint32_t node) {
    return (double)fleet->nodes[node].cpu_ns / 1e6;
}

static void fill(struct fleet *fleet) {
    const double before_kb = resident_kb();
    for (uint32_t i = 0; i < KEYSPACES; i++) {
        const enum status st =
            fleet_keyspace(fleet, (const char[]){(char)('a' + i), 0}, KEYSPACE_SHARDS);
        ASSERT(st == STATUS_OK);
        fleet_run(fleet, 3 * SECOND);
    }
    (void)printf(
        "memory: %.2f KB a shard on each node, with its share of replicas and their disks\n",
        (resident_kb() - before_kb) / SHARDS / NODES);
    struct buf delta;
    struct codec_writer w;
    buf_init(&delta, 32 << 20);
    codec_writer_init(&w, &delta);
    catalog_encode_delta(fleet_catalog(fleet, 1), 0, &w);
    (void)printf("the whole catalogue: %zu KB\n", delta.size >> 10);
    buf_deinit(&delta);
}

static void idle(struct fleet *fleet) {
    begin_measuring(fleet);
    fleet_run(fleet, IDLE_S * SECOND);
    (void)printf("idle: the catalogue's leader %.2f %% of a core, another node %.2f %%\n",
                 cpu_ms(fleet, catalog_leader(fleet)) / IDLE_S / 10,
                 cpu_ms(fleet, NODES) / IDLE_S / 10);
    (void)printf(
        "idle: a node sends %" PRIu64 " bytes of gossip and %" PRIu64 " of beats a second\n",
        fleet->sent[PEER_CATALOG] / IDLE_S / NODES, fleet->sent[PEER_BEAT] / IDLE_S / NODES);
}

static bool all_hold(struct fleet *fleet, uint64_t version) {
    for (uint32_t id = 1; id <= NODES; id++) {
        if (catalog_version(fleet_catalog(fleet, id)) < version) { return false; }
    }
    return true;
}

static void change(struct fleet *fleet) {
    const uint64_t begun_ns = fleet->now_ns;
    const uint32_t leader = catalog_leader(fleet);
    begin_measuring(fleet);
    for (uint64_t i = 0; i < CHANGES; i++) {
        struct codec_writer w = fleet_writer(fleet);
        catalog_set_encode(&w, &(struct catalog_set){1, {{CATALOG_KEY_KEYSPACES_KEEP_MS, i}}});
        const enum status st = fleet_order(fleet, leader);
        ASSERT(st == STATUS_OK);
        while (!all_hold(fleet, catalog_version(fleet_catalog(fleet, leader)))) {
            fleet_run(fleet, FLEET_STEP_MS);
        }
    }
    (void)printf("a change: on all nodes after %" PRIu64 " ms; %" PRIu64
                 " bytes of gossip and deltas a node;"
                 " %.1f ms of the leader's processor, %.1f ms of another node's\n",
                 (fleet->now_ns - begun_ns) / 1000000 / CHANGES,
                 fleet->sent[PEER_CATALOG] / CHANGES / NODES, cpu_ms(fleet, leader) / CHANGES,
                 cpu_ms(fleet, NODES) / CHANGES);
}

static void restart(struct fleet *fleet) {
    const uint32_t replicas = replica_table_count(node_core_table(fleet->nodes[NODES].core));
    fleet_stop(fleet, NODES);
    fleet_run(fleet, 3 * SECOND);
    begin_measuring(fleet);
    const uint64_t begun_ns = fleet->now_ns;
    fleet_start(fleet, NODES);
    while (replica_table_count(node_core_table(fleet->nodes[NODES].core)) < replicas) {
        fleet_run(fleet, FLEET_STEP_MS);
    }
    (void)printf("a start: %" PRIu32 " replicas open after %" PRIu64
                 " ms and %.0f ms of processor\n",
                 replicas, (fleet->now_ns - begun_ns) / 1000000, cpu_ms(fleet, NODES));
    fleet_run(fleet, SECOND);
    (void)printf("a start: the others send %" PRIu64
                 " KB of gossip and deltas in the second after\n",
                 fleet->sent[PEER_CATALOG] >> 10);
}

static bool needs_stopped(const struct shard_descriptor *shard) {
    uint32_t stopped = 0;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        stopped += shard->replicas[i].node.v <= FOUNDERS / 2 + 1;
    }
    return stopped > shard->replica_count / 2;
}

// Leaves out the shards that lose their own majority with these nodes.
static bool outage(struct fleet *fleet) {
    fleet->cpu_ns = NULL;
    for (uint32_t id = 1; id <= FOUNDERS / 2 + 1; id++) {
        fleet_stop(fleet, id);
    }
    fleet_run(fleet, 3 * SECOND);
    const uint64_t end_ns = fleet->now_ns + UINT64_C(1000000000) * OUTAGE_S;
    uint64_t slowest_ns = 0;
    uint32_t calls = 0;
    uint32_t failed = 0;
    for (uint32_t i = 0; fleet->now_ns < end_ns; i++) {
        const uint32_t through = FOUNDERS + i % (NODES - FOUNDERS);
        const struct shard_descriptor *shard =
            catalog_shard_at(fleet_catalog(fleet, through), 1 + i * 37 % SHARDS);
        if (needs_stopped(shard)) { continue; }
        const uint64_t begun_ns = fleet->now_ns;
        uint8_t key[SHARD_KEYSPACE_PREFIX_SIZE + 3] = {0};
        memcpy(key, shard->start->data, shard->start->size);
        failed += fleet_put(fleet, through, slice_make(key, sizeof(key)), i) != STATUS_OK;
        calls++;
        if (fleet->now_ns - begun_ns > slowest_ns) { slowest_ns = fleet->now_ns - begun_ns; }
        fleet_run(fleet, SECOND / 10);
    }
    (void)printf("ten minutes without the catalogue: %" PRIu32 " of %" PRIu32
                 " writes failed, the slowest took %" PRIu64 " ms\n",
                 failed, calls, slowest_ns / 1000000);
    return failed == 0;
}

int main(void) {
    log_set_level(LOG_LEVEL_ERROR);
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    struct fleet *fleet = fleet_create(FOUNDERS);
    while (fleet_join(fleet, 1) != 0) {
        fleet_run(fleet, SECOND / 10);
    }
    ASSERT(fleet->count == NODES);
    fleet_run(fleet, 3 * SECOND);
    fill(fleet);
    idle(fleet);
    change(fleet);
    restart(fleet);
    const bool unnoticed = outage(fleet);
    fleet_destroy(fleet);
    return unnoticed ? 0 : 1;
}
