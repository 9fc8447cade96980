// SPDX-License-Identifier: Apache-2.0
// node_register.c - a node tells the catalogue who it is and where it listens, and keeps trying
// until it stands there.

#include "controlplane/node/catalog/node_register.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <string.h>

enum { REGISTER_RETRY_NS = 200000000 };
#define REGISTER_DEADLINE_NS UINT64_C(3000000000)

struct node_register {
    struct node_register_config config;
    struct router_call register_call;
    struct buf register_payload;
    bool registering;
    bool registered;
};

static void register_done(struct router_call *call, const struct router_result *result) {
    struct node_register *self =
        (struct node_register *)(void *)((char *)call -
                                         offsetof(struct node_register, register_call));
    (void)
        // the catalogue itself tells whether it worked; a refusal is repeated, so that an operator
        // can mend the cause
        result;
    self->registering = false;
    node_task_schedule(self->config.task, env_now(self->config.env) + REGISTER_RETRY_NS);
}

static void on_time(void *ctx) {
    struct node_register *self = ctx;
    const uint64_t now_ns = env_now(self->config.env);
    if (self->registered || self->registering) { return; }
    struct catalog_register_node command = {.node = *self->config.self};
    // A node that has no copy of the catalog yet must not erase the host that it joined with.
    if (!env_has_version(self->config.env, CLUSTER_VERSION_HOST_DOMAINS)) {
        command.node.host[0] = '\0';
    }
    command.node.state = CATALOG_NODE_LIVE;
    struct codec_writer w = codec_rewrite(&self->register_payload);
    catalog_register_node_encode(&w, &command);
    ASSERT(w.status == STATUS_OK);
    self->register_call = (struct router_call){
        .kind = COMMAND_CATALOG,
        .payload = buf_slice(&self->register_payload),
        .deadline_ns = now_ns + REGISTER_DEADLINE_NS,
        .done = register_done,
    };
    self->registering = true;
    router_start(self->config.router, &self->register_call);
}

// Whatever the configuration says of a node may have changed since it registered.
static bool is_described_by(const struct catalog_node *self, const struct catalog_node *there) {
    return there->incarnation == self->incarnation &&
           strcmp(there->peer_address, self->peer_address) == 0 &&
           strcmp(there->rpc_address, self->rpc_address) == 0 &&
           strcmp(there->region, self->region) == 0 && strcmp(there->zone, self->zone) == 0 &&
           there->latitude_microdegrees == self->latitude_microdegrees &&
           there->longitude_microdegrees == self->longitude_microdegrees;
}

void node_register_check(struct node_register *self) {
    const struct catalog_node *wanted = self->config.self;
    const struct catalog_node *me = catalog_node(self->config.catalog, wanted->id);
    self->registered =
        me != NULL && is_described_by(wanted, me) && catalog_node_same_services(me, wanted) &&
        (catalog_cluster_version(self->config.catalog) < CLUSTER_VERSION_HOST_DOMAINS ||
         strcmp(me->host, wanted->host) == 0) &&
        !catalog_node_takes_name(me, wanted->certificate);
    if (!self->registered && !self->registering) { node_task_resume(self->config.task); }
}

bool node_register_is_done(const struct node_register *self) {
    return self->registered;
}

struct node_register *node_register_create(const struct node_register_config *config) {
    struct node_register *self = mem_alloc(sizeof(*self));
    self->config = *config;
    buf_init(&self->register_payload, 1 << 16);
    node_task_bind(config->task, on_time, self);
    return self;
}

void node_register_destroy(struct node_register *self) {
    buf_deinit(&self->register_payload);
    mem_free(self);
}
