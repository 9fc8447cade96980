// SPDX-License-Identifier: Apache-2.0
// Runs each operation on simulated nodes between two calls of checkpoint, at which callgrind writes
// its counts. Prints each operation's name and how often it ran.
//
// usage: workload [ROWS_PER_SCAN]
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/obs/log.h"
#include "tests/sim/fleet.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TIMEOUT_NS UINT64_C(3000000000)
enum {
    NODES = 3,
    SHARDS = 2,
    REQUESTS = 384,
    CONCURRENCY = 64,
    KEY_SIZE = SHARD_KEYSPACE_PREFIX_SIZE + 16,
    VALUE_SIZE = 100,
    PAYLOAD_SIZE_MAX = 1024,
    IDLE_MS = 3000,
    DRAIN_MS = 300,  // for followers to apply, and for transactions to clean up
};

struct request {
    struct router_call call;  // first
    struct buf payload;
    uint8_t keys[SHARDS][KEY_SIZE];
};

typedef void (*encode_fn)(struct request *request, uint32_t index, struct codec_writer *w);

static struct fleet *fleet;
static uint32_t pending;
static uint32_t scan_rows = 100;
static const uint8_t value[VALUE_SIZE];

__attribute__((noinline)) static void checkpoint(void) {
    (void)fflush(stdout);
}

// Even indexes are scattered over the first shard, and odd ones over the second.
static struct slice make_key(struct request *request, uint32_t index) {
    uint8_t *key = request->keys[index % SHARDS];
    memset(key + SHARD_KEYSPACE_PREFIX_SIZE, 'k', KEY_SIZE - SHARD_KEYSPACE_PREFIX_SIZE);
    key[SHARD_KEYSPACE_PREFIX_SIZE - 1] = 1;
    key[SHARD_KEYSPACE_PREFIX_SIZE] = index % SHARDS == 0 ? 0x10 : 0xf0;
    codec_store_u64(key + KEY_SIZE - sizeof(uint64_t), hash64_u64(index));
    return slice_make(key, KEY_SIZE);
}

static struct txn_id make_id(void) {
    const uint64_t bits = hash64_u64(++fleet->txn_count);
    return txn_id_make(fleet_true_time_us(fleet) / 1000,
                       (const uint64_t[]){bits, hash64_u64(bits)});
}

static void encode_commit(struct request *request, uint32_t first, uint32_t count,
                          struct codec_writer *w) {
    struct command_mutation puts[SHARDS];
    for (uint32_t i = 0; i < count; i++) {
        puts[i] = (struct command_mutation){COMMAND_PUT, make_key(request, first + i),
                                            .value = slice_make(value, sizeof(value))};
    }
    command_commit_encode(
        w, &(struct command_commit){make_id(), .mutation_count = count, .mutations = puts});
    request->call =
        (struct router_call){COMMAND_COMMIT, puts[0].key, .key_high = puts[count - 1].key};
}

static void encode_put(struct request *request, uint32_t index, struct codec_writer *w) {
    encode_commit(request, index, 1, w);
}

static void encode_two_shards(struct request *request, uint32_t index, struct codec_writer *w) {
    encode_commit(request, SHARDS * index, SHARDS, w);
}

static void encode_get(struct request *request, uint32_t index, struct codec_writer *w) {
    request->call = (struct router_call){COMMAND_READ, .key = make_key(request, index)};
    command_read_encode(w, &(struct command_read){.key_count = 1, .keys = &request->call.key});
}

static void encode_scan(struct request *request, uint32_t index, struct codec_writer *w) {
    const struct slice start =
        slice_make(make_key(request, index).data, SHARD_KEYSPACE_PREFIX_SIZE + 1);
    request->call = (struct router_call){COMMAND_SCAN, .key = start};
    command_scan_encode(w, &(struct command_scan){.start = start, .row_limit = scan_rows});
}

// A request that fails or finds nothing would look cheap.
static void on_done(struct router_call *call, const struct router_result *result) {
    ASSERT(result->status == STATUS_OK);
    ASSERT_IF(call->kind == COMMAND_READ, result->payload.size > sizeof(value));
    ASSERT_IF(call->kind == COMMAND_SCAN,
              result->payload.size > scan_rows * (KEY_SIZE + sizeof(value)));
    buf_deinit(&((struct request *)call)->payload);
    pending--;
}

// All nodes are gateways in turn, so it hardly matters which of them lead.
static void start(struct request *request, uint32_t index, encode_fn encode) {
    struct fleet_node *node = &fleet->nodes[1 + index % NODES];
    buf_init(&request->payload, PAYLOAD_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&request->payload);
    encode(request, index, &w);
    ASSERT(w.status == STATUS_OK);
    request->call.payload = buf_slice(&request->payload);
    request->call.deadline_ns = fleet->now_ns + TIMEOUT_NS;
    request->call.done = on_done;
    pending++;
    node->touched = true;
    gateway_start(node_core_gateway(node->core), &request->call);
}

static void measure(const char *name, encode_fn encode, uint32_t count) {
    static struct request requests[CONCURRENCY];
    fleet_run(fleet, IDLE_MS);
    checkpoint();
    for (uint32_t first = 0; first < count; first += CONCURRENCY) {
        for (uint32_t i = 0; i < CONCURRENCY; i++) {
            start(&requests[i], first + i, encode);
        }
        while (pending > 0) {
            fleet_run(fleet, FLEET_STEP_MS);
        }
    }
    fleet_run(fleet, DRAIN_MS);
    checkpoint();
    (void)printf("%s %u\n", name, count);
}

int main(int argc, char **argv) {
    if (argc > 1) { scan_rows = (uint32_t)strtoul(argv[1], NULL, 10); }
    log_set_level(LOG_LEVEL_ERROR);
    fleet = fleet_create(NODES);
    fleet->table_size = 4 << 20;
    fleet->digests_off = true;  // their timer would charge them to an arbitrary operation
    for (uint32_t id = 1; id <= NODES; id++) {
        fleet_stop(fleet, id);
        fleet_start(fleet, id);
    }
    fleet_run(fleet, 2 * IDLE_MS);
    const enum status st = fleet_keyspace(fleet, "bench", SHARDS);
    ASSERT(st == STATUS_OK);
    measure("put", encode_put, REQUESTS);
    measure("get", encode_get, REQUESTS);
    measure("scan", encode_scan, REQUESTS / 2);
    measure("two_shard_commit", encode_two_shards, REQUESTS);
    uint64_t two_phase = 0;
    for (uint32_t id = 1; id <= NODES; id++) {
        two_phase += gateway_stats(node_core_gateway(fleet->nodes[id].core)).two_phase;
    }
    ASSERT(two_phase == REQUESTS);
    fleet_destroy(fleet);
    return 0;
}
