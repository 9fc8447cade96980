// SPDX-License-Identifier: Apache-2.0
// Connects home replication to the catalog and to this node's leaderships. A cluster without homes
// runs no timer for it.
#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/node/node_core_internal.h"
#include "controlplane/node/node_home_opening.h"
#include "controlplane/node/node_home_status.h"
#include "dataplane/base/mem.h"

enum { CHECK_NS = 100000000 };

struct node_homes {
    struct homes *homes;
    struct node_home_opening *openings;
    struct node_home_goal_call *goal_calls;
    struct timer timer;
    uint64_t catalog_version;
};

struct shard_homes node_core__homes_of(void *ctx, uint32_t keyspace) {
    const struct node_core *self = ctx;
    return catalog_homes(self->catalog, keyspace);
}

uint64_t node_core__borrow(void *ctx, const struct gateway_loan *loan) {
    return homes_borrow(node_core_homes(ctx), loan);
}

static bool leads(void *ctx, uint32_t keyspace) {
    const struct node_core *self = ctx;
    const struct shard_descriptor *first = node_home_first_shard(self, keyspace);
    const struct replica *replica =
        first != NULL ? replica_table_find(self->table, first->id) : NULL;
    return replica != NULL && replica_is_leader(replica);
}

static void check(void *ctx) {
    struct node_core *self = ctx;
    node_home_opening_prune(&self->homes->openings, self);
    for (uint32_t i = 0; i < catalog_keyspace_count(self->catalog); i++) {
        const struct catalog_keyspace *home = catalog_keyspace_at(self->catalog, i);
        if (!shard_is_home(home->id)) { continue; }
        homes_tend(self->homes->homes, home->id);
        if (catalog_home_is_initializing(home) && leads(self, home->id)) {
            node_home_opening_tend(&self->homes->openings, self, home);
        }
        timer_by(&self->timers, &self->homes->timer, env_now(self->config.env) + CHECK_NS);
    }
}

enum status node_core__on_home_status(struct node_core *self, struct node_id from,
                                      struct slice body) {
    struct node_home_goal goal;
    if (!node_home_goal_decode(body, &goal)) { return node_home_status_receive(self, from, body); }
    if (goal.position.v != 0) {
        node_home_opening_on_goal(self->homes->openings, goal);
    } else if (leads(self, goal.source)) {
        node_home_goal_serve(&self->homes->goal_calls, self, from, goal);
    }
    return STATUS_OK;
}

uint32_t node_home_silent_source(const struct node_core *core, uint32_t keyspace) {
    return node_home_opening_silent_source(core->homes->openings, core, keyspace);
}

void node_core__homes_turn(struct node_core *self) {
    if (self->homes->catalog_version == catalog_version(self->catalog)) { return; }
    self->homes->catalog_version = catalog_version(self->catalog);
    check(self);
}

void node_core__homes_init(struct node_core *self) {
    self->homes = mem_alloc(sizeof(*self->homes));
    self->homes->timer = (struct timer){.fire = check, .ctx = self};
    self->homes->homes = homes_create(&(struct homes_config){
        .watches = &self->range_watches,
        .gateway = self->gateway,
        .support = &self->support,
        .limits = self->config.homes,
        .homes_of = node_core__homes_of,
        .retention_us = node_core__retention_us,
        .leads = leads,
        .ctx = self,
    });
}

void node_core__homes_deinit(struct node_core *self) {
    if (self->homes == NULL) { return; }
    node_home_opening_clear(&self->homes->openings, self);
    node_home_goal_cancel_all(&self->homes->goal_calls);
    homes_destroy(self->homes->homes);
    timer_stop(&self->timers, &self->homes->timer);
    mem_free(self->homes);
    self->homes = NULL;
}

struct homes *node_core_homes(struct node_core *self) {
    return self->homes->homes;
}
