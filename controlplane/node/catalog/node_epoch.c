// SPDX-License-Identifier: Apache-2.0
#include "controlplane/node/catalog/node_epoch.h"

#include "controlplane/catalog/catalog_epochs.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#define DEADLINE_NS UINT64_C(3000000000)
enum { PAYLOAD_SIZE_MAX = 64 };

struct node_epoch {
    const struct env *env;
    const struct node_catalog *group;
    struct router *router;
    struct router_call call;  // in flight while its `done` is set
    struct buf payload;
};

struct node_epoch *node_epoch_create(const struct env *env, const struct node_catalog *group,
                                     struct router *router) {
    struct node_epoch *self = mem_alloc(sizeof(*self));
    *self = (struct node_epoch){.env = env, .group = group, .router = router};
    buf_init(&self->payload, PAYLOAD_SIZE_MAX);
    return self;
}

void node_epoch_destroy(struct node_epoch *self) {
    buf_deinit(&self->payload);
    mem_free(self);
}

bool node_epoch_is_due(const struct node_epoch *self) {
    return node_catalog_term_without_epoch(self->group) != 0 && self->call.done == NULL &&
           replica_is_leader(node_catalog_replica(self->group));
}

static void on_added(struct router_call *call, const struct router_result *result) {
    (void)result;
    call->done = NULL;
}

void node_epoch_propose(struct node_epoch *self, uint64_t wall_us) {
    ASSERT(node_epoch_is_due(self));
    const struct catalog_add_epoch command = {node_catalog_term_without_epoch(self->group),
                                              wall_us / 1000, (uint32_t)env_random(self->env)};
    struct codec_writer w = codec_rewrite(&self->payload);
    catalog_add_epoch_encode(&w, &command);
    ASSERT(w.status == STATUS_OK);
    self->call = (struct router_call){
        .kind = COMMAND_CATALOG,
        .payload = buf_slice(&self->payload),
        .deadline_ns = env_now(self->env) + DEADLINE_NS,
        .done = on_added,
    };
    router_start(self->router, &self->call);
}
