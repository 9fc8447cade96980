// SPDX-License-Identifier: Apache-2.0
// Connects home replication to the catalog and to this node's leaderships. A cluster without homes
// runs no timer for it.
#include "controlplane/node/homes/node_homes.h"

#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/node/homes/node_homes_internal.h"
#include "dataplane/base/mem.h"

enum { CHECK_NS = 100000000 };

struct shard_homes node_core__homes_of(void *ctx, uint32_t keyspace) {
    const struct node_core *self = ctx;
    return catalog_homes(node_host(self)->catalog, keyspace);
}

uint64_t node_core__borrow(void *ctx, const struct gateway_loan *loan) {
    return homes_borrow(node_homes_replication(ctx), loan);
}

static bool leads(void *ctx, uint32_t keyspace) {
    const struct node_core *self = ctx;
    const struct shard_descriptor *first = node_home_first_shard(self, keyspace);
    const struct replica *replica =
        first != NULL ? replica_table_find(node_host(self)->table, first->id) : NULL;
    return replica != NULL && replica_is_leader(replica);
}

static void check(void *ctx) {
    struct node_core *self = ctx;
    const struct node_host *host = node_host(self);
    node_home_opening_prune(&host->homes->openings, self);
    for (uint32_t i = 0; i < catalog_keyspace_count(host->catalog); i++) {
        const struct catalog_keyspace *home = catalog_keyspace_at(host->catalog, i);
        if (!shard_is_home(home->id)) { continue; }
        homes_tend(host->homes->replication, home->id);
        if (catalog_home_is_initializing(home) && leads(self, home->id)) {
            node_home_opening_advance(&host->homes->openings, self, home);
        }
        timer_by(host->timers, &host->homes->timer, env_now(host->env) + CHECK_NS);
    }
}

enum status node_core__on_home_status(struct node_core *self, struct node_id from,
                                      struct slice body) {
    struct node_home_goal goal;
    if (!node_home_goal_decode(body, &goal)) { return node_home_status_receive(self, from, body); }
    if (goal.position.v != 0) {
        node_home_opening_on_goal(node_host(self)->homes->openings, goal);
    } else if (leads(self, goal.source)) {
        node_home_goal_serve(&node_host(self)->homes->goal_calls, self, from, goal);
    }
    return STATUS_OK;
}

uint32_t node_home_silent_source(const struct node_core *core, uint32_t keyspace) {
    return node_home_opening_silent_source(node_host(core)->homes->openings, core, keyspace);
}

void node_core__homes_turn(struct node_core *self) {
    const struct node_host *host = node_host(self);
    if (host->homes->catalog_version == catalog_version(host->catalog)) { return; }
    host->homes->catalog_version = catalog_version(host->catalog);
    check(self);
}

void node_core__homes_init(struct node_core *self, struct watches *watches,
                           struct homes_limits limits) {
    const struct node_host *host = node_host(self);
    host->homes->timer = (struct timer){.fire = check, .ctx = self};
    host->homes->replication = homes_create(&(struct homes_config){
        .watches = watches,
        .gateway = host->gateway,
        .support = host->support,
        .limits = limits,
        .homes_of = node_core__homes_of,
        .retention_us = node_core__retention_us,
        .leads = leads,
        .ctx = self,
    });
}

void node_core__homes_deinit(struct node_core *self) {
    const struct node_host *host = node_host(self);
    if (host->homes->replication == NULL) { return; }
    node_home_opening_clear(&host->homes->openings, self);
    node_home_goal_cancel_all(&host->homes->goal_calls);
    homes_destroy(host->homes->replication);
    timer_stop(host->timers, &host->homes->timer);
    host->homes->replication = NULL;
}

struct homes *node_homes_replication(struct node_core *self) {
    return node_host(self)->homes->replication;
}

struct node_homes *node_homes_create(void) {
    return mem_alloc(sizeof(struct node_homes));
}

void node_homes_destroy(struct node_homes *self) {
    mem_free(self);
}
