// SPDX-License-Identifier: Apache-2.0
// The goal is the snapshot of a strong read of the whole source. A node of the source takes it,
// because reads between regions fail if their clocks differ too much, whereas replication works.
//
//   PEER_HOME_STATUS  u8 KIND | u32 source | u64 round | u64 position
#include "controlplane/node/homes/node_homes_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/tables.h"

enum { KIND = 2, PAYLOAD_SIZE_MAX = 256 };
#define CALL_NS UINT64_C(10000000000)

struct node_home_goal_call {
    struct router_call call;  // first
    struct node_home_goal_call *next;
    struct node_home_goal_call **list;
    struct node_core *core;
    struct node_id from;
    struct node_home_goal goal;
    struct buf payload;
};

static void send_goal(struct node_core *core, struct node_id to, struct node_home_goal goal) {
    const struct node_host *host = node_host(core);
    struct codec_writer w = codec_rewrite(host->scratch);
    codec_put_u8(&w, KIND);
    codec_put_u32(&w, goal.source);
    codec_put_u64(&w, goal.round);
    codec_put_u64(&w, goal.position.v);
    ASSERT(w.status == STATUS_OK);
    if (!node_id_equal(to, host->id)) {
        env_send(host->env, to, PEER_HOME_STATUS, buf_slice(host->scratch));
        return;
    }
    // A node whose region has changed can hold both homes.
    const enum status st = node_core__on_home_status(core, to, buf_slice(host->scratch));
    ASSERT(st == STATUS_OK);
}

bool node_home_goal_decode(struct slice body, struct node_home_goal *out) {
    struct codec_reader r;
    codec_reader_init(&r, body);
    if (codec_get_u8(&r) != KIND) { return false; }
    out->source = codec_get_u32(&r);
    out->round = codec_get_u64(&r);
    out->position.v = codec_get_u64(&r);
    return codec_finish(&r) == STATUS_OK && shard_is_home(out->source);
}

void node_home_goal_request(struct node_core *core, uint32_t source, uint64_t round) {
    ASSERT(catalog_cluster_version(node_host(core)->catalog) >= CLUSTER_VERSION_HOME_STATES);
    const struct shard_descriptor *shard = node_home_first_shard(core, source);
    for (uint32_t i = 0; shard != NULL && i < shard->replica_count; i++) {
        send_goal(core, shard->replicas[i].node, (struct node_home_goal){source, round, HLC_ZERO});
    }
}

static void on_snapshot(struct router_call *call, const struct router_result *result) {
    struct node_home_goal_call *self = (struct node_home_goal_call *)call;
    if (result->status == STATUS_OK) {
        self->goal.position = result->certificate.timestamp;
        ASSERT(self->goal.position.v != 0);
        send_goal(self->core, self->from, self->goal);
    }
    LL_DELETE(*self->list, self);
    buf_deinit(&self->payload);
    mem_free(self);
}

void node_home_goal_serve(struct node_home_goal_call **list, struct node_core *core,
                          struct node_id from, struct node_home_goal request) {
    struct node_home_goal_call *self;
    LL_SEARCH_SCALAR(*list, self, goal.round, request.round);
    if (self != NULL) { return; }
    self = mem_alloc(sizeof(*self));
    *self = (struct node_home_goal_call){.list = list, .core = core, .from = from, .goal = request};
    LL_PREPEND(*list, self);
    uint8_t start[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(request.source, start);
    buf_init(&self->payload, PAYLOAD_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&self->payload);
    // The source may be sealed for its removal.
    command_scan_encode(&w, &(struct command_scan){
                                .snapshot = {.consistency = COMMAND_STRONG, .ignores_fence = true},
                                .start = slice_make(start, sizeof(start)),
                                .row_limit = 1});
    ASSERT(w.status == STATUS_OK);
    self->call = (struct router_call){COMMAND_PIN, .payload = buf_slice(&self->payload),
                                      .deadline_ns = env_now(node_host(core)->env) + CALL_NS,
                                      .done = on_snapshot};
    gateway_start(node_host(core)->gateway, &self->call);
}

void node_home_goal_cancel_all(struct node_home_goal_call **list) {
    while (*list != NULL) {
        gateway_cancel(node_host((*list)->core)->gateway, &(*list)->call);
    }
}
