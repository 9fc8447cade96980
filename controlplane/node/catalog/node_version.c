// SPDX-License-Identifier: Apache-2.0
// node_version.c - the cluster's version: what this node goes by, and how it is raised.
//
// The version is in the catalogue, and a program that does not speak it cannot read what it brings.
// So no such program may be left when the command is proposed, and none may come back:
//
//   ask      every node that counts which versions its program speaks
//   prepare  each one writes down, durably, that programs have to speak the new version to open its
//            directory, and cuts off nodes that do not
//   raise    the command names these nodes; with another one in the catalogue it is refused
//
// A node left out because it is gone for good is cut off by the second step before the third. Each
// step may be repeated, by any node; what was prepared stays so and harms nothing. Nobody uses what
// the version brings before the catalogue says so.
//
// A node goes by the version of the catalogue from when that is durable here: after a restart its
// copy of the catalogue may be old or empty.
//
// Below CLUSTER_VERSION_MIN, every node runs these steps by itself until one of them succeeds.

#include "controlplane/node/catalog/node_version.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <string.h>

#define ASK_INTERVAL_NS UINT64_C(50000000)
#define ASK_NS          UINT64_C(2000000000)
#define PREPARE_NS      UINT64_C(10000000000)
#define RAISE_NS        UINT64_C(10000000000)
#define RETRY_NS        UINT64_C(200000000)
#define OVERDUE_NS      UINT64_C(500000000)

// The node's own attempts to raise the cluster to CLUSTER_VERSION_MIN.
struct node_migration {
    struct node_upgrade_call call;
    uint64_t due_ns;      // of the next attempt
    uint64_t overdue_ns;  // from then on, a node that has not answered counts as missing
    uint32_t missing_count;
    struct node_id missing[CATALOG_RAISE_NODES_MAX];
};

struct node_version {
    struct node_version_config config;
    struct router *router;
    uint32_t cluster_version;  // of the catalogue, as far as it is known here and durable
    struct node_versions versions_kept;
    struct node_versions versions_wanted;
    struct node_upgrade_call *upgrade;  // under way here, or NULL
    struct router_call upgrade_call;
    struct buf upgrade_payload;
    struct node_migration migration;
};

static void on_time(void *ctx);

static uint32_t larger(uint32_t a, uint32_t b) {
    return a > b ? a : b;
}

struct node_version *node_version_create(const struct node_version_config *config) {
    struct node_version *self = mem_alloc(sizeof(*self));
    self->config = *config;
    self->versions_kept = (struct node_versions){
        .needed = larger(config->needed_version, config->cluster_version),
        .known = config->cluster_version,
    };
    self->versions_wanted = self->versions_kept;
    self->cluster_version = self->versions_kept.known;
    buf_init(&self->upgrade_payload, 1 << 12);
    node_task_bind(config->task, on_time, self);
    return self;
}

void node_version_set_router(struct node_version *self, struct router *router) {
    self->router = router;
}

void node_version_learn(struct node_version *self) {
    const uint32_t version = catalog_cluster_version(self->config.catalog);
    if (version <= self->versions_wanted.known) { return; }
    self->versions_wanted.known = version;
    self->versions_wanted.needed = larger(self->versions_wanted.needed, version);
}

bool node_version_wanted(const struct node_version *self, struct node_versions *out) {
    *out = self->versions_wanted;
    return out->needed != self->versions_kept.needed || out->known != self->versions_kept.known;
}

void node_version_kept(struct node_version *self, struct node_versions kept) {
    ASSERT(kept.needed >= self->versions_kept.needed && kept.known >= self->versions_kept.known);
    ASSERT(kept.needed >= kept.known);
    self->versions_kept = kept;
    // What the catalog asked for may have been skipped under the old version.
    if (kept.known > self->cluster_version) { node_catalog_mark_dirty(self->config.group); }
    self->cluster_version = kept.known;
}

const uint32_t *node_version_in_use(const struct node_version *self) {
    return &self->cluster_version;
}

bool node_version_is_migrating(const struct node_version *self) {
    return self->cluster_version < CLUSTER_VERSION_MIN;
}

// --- Asking and answering

// Message: u8 is_reply, u32 version. Asked: what the node is to prepare for, 0 = nothing. Answered:
// what it speaks, and u32 what it has prepared for.
static void send_version(struct node_version *self, struct node_id to, bool reply,
                         uint32_t version) {
    struct codec_writer w = codec_rewrite(self->config.scratch);
    codec_put_u8(&w, reply);
    codec_put_u32(&w, version);
    if (reply) { codec_put_u32(&w, self->versions_kept.needed); }
    ASSERT(w.status == STATUS_OK);
    env_send(self->config.env, to, PEER_VERSION, buf_slice(self->config.scratch));
}

static void prepare(struct node_version *self, uint32_t version) {
    if (version > self->config.spoken_version) { return; }
    self->versions_wanted.needed = larger(self->versions_wanted.needed, version);
}

static void take_answer(struct node_version *self, struct node_id from, uint32_t spoken,
                        uint32_t prepared) {
    struct node_upgrade_call *call = self->upgrade;
    for (uint32_t i = 0; call != NULL && i < call->node_count; i++) {
        struct node_upgrade_node *node = &call->nodes[i];
        if (!node_id_equal(node->id, from)) { continue; }
        node->spoken = spoken;
        node->prepared = prepared;
        node_task_schedule(self->config.task, TIMER_AT_ONCE);
    }
}

enum status node_version_on_message(struct node_version *self, struct node_id from,
                                    struct slice body) {
    struct codec_reader r;
    codec_reader_init(&r, body);
    const bool reply = codec_get_u8(&r) != 0;
    const uint32_t version = codec_get_u32(&r);
    const uint32_t prepared = reply ? codec_get_u32(&r) : 0;
    enum status st = codec_finish(&r);
    if (st != STATUS_OK) { return st; }
    if (reply) {
        take_answer(self, from, version, prepared);
    } else {
        prepare(self, version);
        send_version(self, from, true, self->config.spoken_version);
    }
    return STATUS_OK;
}

// --- Raising

static void finish(struct node_version *self, enum status status, struct slice text) {
    struct node_upgrade_call *call = self->upgrade;
    self->upgrade = NULL;
    if (node_version_is_migrating(self)) {
        self->migration.due_ns = env_now(self->config.env) + RETRY_NS;
        node_task_schedule(self->config.task, self->migration.due_ns);
    }
    if (call != &self->migration.call) { call->done(call, status, text); }
}

static void stop_own_attempt(struct node_version *self) {
    if (self->upgrade != &self->migration.call) { return; }
    if (self->upgrade->step == NODE_UPGRADE_RAISE) {
        router_cancel(self->router, &self->upgrade_call);
    }
    self->upgrade = NULL;
}

static void add_node(struct node_upgrade_call *call, struct node_id id) {
    bool left_out = false;
    for (uint32_t i = 0; i < call->node_count; i++) {
        if (node_id_equal(call->nodes[i].id, id)) { return; }
    }
    for (uint32_t i = 0; i < call->without_count; i++) {
        left_out = left_out || call->without[i] == id.v;
    }
    ASSERT(call->node_count < CATALOG_RAISE_NODES_MAX);
    call->nodes[call->node_count++] = (struct node_upgrade_node){.id = id, .left_out = left_out};
}

// All that stand in the catalogue, and founding members that do not yet.
static void add_nodes(const struct node_version *self, struct node_upgrade_call *call) {
    for (uint32_t i = 0; i < catalog_node_count(self->config.catalog); i++) {
        const struct catalog_node *node = catalog_node_at(self->config.catalog, i);
        if (node->state != CATALOG_NODE_DECOMMISSIONED) { add_node(call, node->id); }
    }
    struct node_id voters[SHARD_REPLICAS_MAX];
    const uint32_t count = node_catalog_voters(self->config.group, voters);
    for (uint32_t i = 0; i < count; i++) {
        add_node(call, voters[i]);
    }
}

enum status node_version_upgrade(struct node_version *self, struct node_upgrade_call *call) {
    stop_own_attempt(self);
    if (self->upgrade != NULL) { return STATUS_FAILED_PRECONDITION; }
    call->version =
        node_version_is_migrating(self) ? CLUSTER_VERSION_MIN : self->config.spoken_version;
    self->migration.overdue_ns = env_now(self->config.env) + OVERDUE_NS;
    call->step = NODE_UPGRADE_ASK;
    call->node_count = 0;
    call->deadline_ns = env_now(self->config.env) + ASK_NS;
    add_nodes(self, call);
    self->upgrade = call;
    node_task_schedule(self->config.task, TIMER_AT_ONCE);
    return STATUS_OK;
}

static void raised(struct router_call *router, const struct router_result *result) {
    struct node_version *self =
        (struct node_version *)(void *)((char *)router -
                                        offsetof(struct node_version, upgrade_call));
    struct catalog_result decoded = {0};
    const bool told =
        result->payload.size > 0 && catalog_result_decode(result->payload, &decoded) == STATUS_OK;
    finish(self, result->status, told && decoded.detail.size > 0 ? decoded.detail : result->detail);
}

static void raise_version(struct node_version *self, uint64_t now_ns) {
    struct node_upgrade_call *call = self->upgrade;
    struct catalog_raise_version command = {.cluster_version = call->version};
    for (uint32_t i = 0; i < call->node_count; i++) {
        command.nodes[command.node_count++] = call->nodes[i].id;
    }
    struct codec_writer w = codec_rewrite(&self->upgrade_payload);
    catalog_raise_version_encode(&w, &command);
    ASSERT(w.status == STATUS_OK);
    call->step = NODE_UPGRADE_RAISE;
    self->upgrade_call = (struct router_call){
        .kind = COMMAND_CATALOG,
        .payload = buf_slice(&self->upgrade_payload),
        .deadline_ns = now_ns + RAISE_NS,
        .done = raised,
    };
    router_start(self->router, &self->upgrade_call);
}

// Asks again who is not there yet; true when all are.
static bool ask_nodes(struct node_version *self, struct node_upgrade_call *call) {
    const bool preparing = call->step == NODE_UPGRADE_PREPARE;
    uint32_t missing = 0;
    for (uint32_t i = 0; i < call->node_count; i++) {
        struct node_upgrade_node *node = &call->nodes[i];
        if (node->left_out) { continue; }
        if (node_id_equal(node->id, self->config.self)) {
            if (preparing) { prepare(self, call->version); }
            node->spoken = self->config.spoken_version;
            node->prepared = self->versions_kept.needed;
        }
        node->lacks = (preparing ? node->prepared : node->spoken) < call->version;
        missing += node->lacks;
        if (node->lacks && !node_id_equal(node->id, self->config.self)) {
            send_version(self, node->id, false, preparing ? call->version : 0);
        }
    }
    return missing == 0;
}

// Each attempt asks all nodes again, so the list changes only once they have had time to answer.
static void note_missing(struct node_version *self, const struct node_upgrade_call *call) {
    struct node_migration *migration = &self->migration;
    migration->missing_count = 0;
    for (uint32_t i = 0; i < call->node_count; i++) {
        if (call->nodes[i].lacks) {
            migration->missing[migration->missing_count++] = call->nodes[i].id;
        }
    }
}

uint32_t node_version_waits_for(const struct node_version *self,
                                struct node_id out[CATALOG_RAISE_NODES_MAX]) {
    const uint32_t count =
        self->versions_wanted.known < CLUSTER_VERSION_MIN ? self->migration.missing_count : 0;
    memcpy(out, self->migration.missing, count * sizeof(*out));
    return count;
}

static void migrate(struct node_version *self, uint64_t now_ns) {
    if (self->versions_wanted.known >= CLUSTER_VERSION_MIN) {
        stop_own_attempt(self);
        return;
    }
    if (self->upgrade != NULL) { return; }
    if (self->config.is_rebuilding(self->config.ctx)) {
        self->migration.due_ns = now_ns + RETRY_NS;
    }
    if (now_ns < self->migration.due_ns) {
        node_task_schedule(self->config.task, self->migration.due_ns);
        return;
    }
    const enum status st = node_version_upgrade(self, &self->migration.call);
    ASSERT(st == STATUS_OK);
}

static void on_time(void *ctx) {
    struct node_version *self = ctx;
    const uint64_t now_ns = env_now(self->config.env);
    migrate(self, now_ns);
    struct node_upgrade_call *call = self->upgrade;
    if (call == NULL || call->step == NODE_UPGRADE_RAISE) { return; }
    node_task_schedule(self->config.task, now_ns + ASK_INTERVAL_NS);
    const bool are_ready = ask_nodes(self, call);
    if (are_ready || now_ns >= self->migration.overdue_ns) { note_missing(self, call); }
    if (are_ready) {
        if (call->step == NODE_UPGRADE_PREPARE) {
            raise_version(self, now_ns);
            return;
        }
        call->step = NODE_UPGRADE_PREPARE;
        call->deadline_ns = now_ns + PREPARE_NS;
        node_task_schedule(self->config.task, now_ns);
    } else if (now_ns >= call->deadline_ns) {
        finish(self, STATUS_FAILED_PRECONDITION, SLICE_EMPTY);
    }
}

void node_version_stop(struct node_version *self) {
    if (self->upgrade == NULL) { return; }
    ASSERT(self->upgrade->step != NODE_UPGRADE_RAISE);  // the router's end has ended it
    finish(self, STATUS_CANCELLED, SLICE_EMPTY);
}

void node_version_destroy(struct node_version *self) {
    buf_deinit(&self->upgrade_payload);
    mem_free(self);
}
