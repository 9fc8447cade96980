// SPDX-License-Identifier: Apache-2.0
// The costs differ from the product's estimates on purpose. A tenth of each request's cost falls on
// a gateway, which is any node, and a copy takes a tenth of the loop at both ends.
#include "tests/sim/traffic.h"

#include "controlplane/catalog/catalog_merge.h"
#include "txn/heat/heat.h"

#include <string.h>

#define KEY_COUNT 4294967296.0
enum { KEY_SIZE = SHARD_KEYSPACE_PREFIX_SIZE + 4, PROBES = 1 << 13, ASCENT = 1 << 16 };

// In seconds of loop time.
static const double GATEWAY = 0.0001;
static const double READ = 0.0009;
static const double LEAD = 0.00044;
static const double FOLLOW = 0.00023;
static const double COPY = 0.1;

void traffic_init(struct traffic *self, struct fleet *fleet, enum traffic_keys keys) {
    *self = (struct traffic){.fleet = fleet, .keys = keys, .percent = 100};
    prng_init(&self->prng, 1);
}

double traffic_ideal_rate(const struct traffic *self, uint32_t nodes) {
    return nodes / (GATEWAY + (self->reads ? READ : LEAD + 2 * FOLLOW));
}

// `place` is from 0 to 1.
static struct slice key_at(const struct traffic *self, double place, uint8_t out[KEY_SIZE]) {
    uint32_t number = (uint32_t)(place * KEY_COUNT);
    if (self->keys == TRAFFIC_HOT_KEY && place > 0.05 && place < 0.95) { number = UINT32_MAX / 2; }
    if (self->keys == TRAFFIC_ASCENDING) { number = (uint32_t)((self->seconds + place) * ASCENT); }
    const uint8_t key[KEY_SIZE] = {[3] = 1,
                                   (uint8_t)(number >> 24),
                                   (uint8_t)(number >> 16),
                                   (uint8_t)(number >> 8),
                                   (uint8_t)number};
    memcpy(out, key, KEY_SIZE);
    return slice_make(out, KEY_SIZE);
}

static struct slice random_key(struct traffic *self, uint8_t out[KEY_SIZE]) {
    return key_at(self, (double)(prng_next(&self->prng) >> 32) / KEY_COUNT, out);
}

static const struct shard_descriptor *shard_of(const struct traffic *self, struct slice key) {
    uint32_t node = 1;
    while (self->fleet->nodes[node].core == NULL) {
        node++;
    }
    return catalog_shard_holding(fleet_catalog(self->fleet, node), key);
}

// Returns 0 if there is none.
static uint32_t leader_of(const struct traffic *self, const struct shard_descriptor *shard) {
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const uint32_t node = shard->replicas[i].node.v;
        const struct replica *replica = fleet_replica(self->fleet, node, shard->id.v);
        if (replica != NULL && replica_is_leader(replica)) { return node; }
    }
    return 0;
}

// By node id.
struct loops {
    double request[FLEET_IDS_MAX + 1];  // the mean cost of one of the cluster's requests
    double copies[FLEET_IDS_MAX + 1];
};

static void add_shard(const struct traffic *self, const struct shard_descriptor *shard,
                      double share, struct loops *loops) {
    const uint32_t leader = leader_of(self, shard);
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const uint32_t node = shard->replicas[i].node.v;
        const double led = self->reads ? READ : LEAD;
        loops->request[node] += share * (node == leader ? led : self->reads ? 0 : FOLLOW);
        if (shard->replicas[i].role == SHARD_LEARNER && shard->target_count > 0) {
            loops->copies[node] += COPY;
            loops->copies[leader] += COPY;
        }
    }
}

static void measure(const struct traffic *self, struct loops *loops) {
    const struct shard_descriptor *shard = NULL;
    uint32_t begin = 0;
    for (uint32_t i = 0; i <= PROBES; i++) {
        const struct shard_descriptor *next =
            i < PROBES ? shard_of(self, key_at(self, (i + 0.5) / PROBES, (uint8_t[KEY_SIZE]){0}))
                       : NULL;
        if (next == shard) { continue; }
        if (shard != NULL) { add_shard(self, shard, (double)(i - begin) / PROBES, loops); }
        shard = next;
        begin = i;
    }
    for (uint32_t node = 1; node <= self->fleet->count; node++) {
        loops->request[node] += GATEWAY / self->fleet->count;
        if (node == self->slow_node) { loops->request[node] *= TRAFFIC_SLOWNESS; }
    }
}

// A pair of keys on two shards counts at the first, so a test must check that there is only one.
static void request(struct traffic *self) {
    uint8_t bytes[2][KEY_SIZE];
    const struct slice key = random_key(self, bytes[0]);
    const struct command_mutation puts[] = {
        {.kind = COMMAND_PUT, .key = key},
        {.kind = COMMAND_PUT, .key = random_key(self, bytes[1])}};
    const struct shard_descriptor *shard = shard_of(self, key);
    const uint32_t leader = leader_of(self, shard);
    if (leader == 0) { return; }
    struct codec_writer w = fleet_writer(self->fleet);
    if (self->reads) {
        command_read_encode(&w, &(struct command_read){.snapshot.consistency = COMMAND_STRONG,
                                                       .key_count = 1,
                                                       .keys = &key});
    } else {
        command_commit_encode(
            &w, &(struct command_commit){.txn = {{1}},
                                         .mutation_count = self->keys == TRAFFIC_PAIRS ? 2 : 1,
                                         .mutations = puts});
    }
    heat_note(node_core_heat(self->fleet->nodes[leader].core), self->fleet->now_ns, shard->id,
              self->reads ? COMMAND_READ : COMMAND_COMMIT, buf_slice(&self->fleet->payload));
}

void traffic_run(struct traffic *self) {
    struct fleet *fleet = self->fleet;
    struct loops loops = {{0}, {0}};
    measure(self, &loops);
    self->rate = KEY_COUNT;
    for (uint32_t node = 1; node <= fleet->count; node++) {
        const double most = (1 - loops.copies[node]) / loops.request[node];
        if (fleet->nodes[node].core != NULL && most < self->rate) { self->rate = most; }
    }
    self->rate *= self->percent / 100.0;
    for (uint32_t i = 0; i < self->rate; i++) {
        request(self);
    }
    for (uint32_t node = 1; node <= fleet->count; node++) {
        if (fleet->nodes[node].core == NULL) { continue; }
        const double busy = loops.copies[node] + self->rate * loops.request[node];
        heat_note_busy(node_core_heat(fleet->nodes[node].core), fleet->now_ns,
                       (uint64_t)(busy * 1e9));
    }
    self->seconds++;
    fleet_run(fleet, 1000);
}
