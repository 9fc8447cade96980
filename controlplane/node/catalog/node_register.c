// SPDX-License-Identifier: Apache-2.0
// node_register.c - a node tells the catalogue who it is and where it listens, and keeps trying
// until it stands there.

#include "controlplane/node/node_core_internal.h"
#include "dataplane/base/assert.h"

enum { REGISTER_RETRY_NS = 200000000 };
#define REGISTER_DEADLINE_NS UINT64_C(3000000000)

static void register_done(struct router_call *call, const struct router_result *result) {
    struct node_core *self =
        (struct node_core *)(void *)((char *)call - offsetof(struct node_core, register_call));
    (void)
        // the catalogue itself tells whether it worked; a refusal is repeated, so that an operator
        // can mend the cause
        result;
    self->registering = false;
    node_core__schedule(self, NODE_TASK_REGISTER, env_now(self->config.env) + REGISTER_RETRY_NS);
}

void node_core__register_on_time(void *ctx) {
    struct node_core *self = ctx;
    const uint64_t now_ns = env_now(self->config.env);
    if (self->registered || self->registering || node_core_is_migrating(self)) { return; }
    struct catalog_register_node command = {.node = self->config.self};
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
    router_start(self->router, &self->register_call);
}
