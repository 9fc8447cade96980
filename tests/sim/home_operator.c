// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/home_operator.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "tests/sim/world.h"

#include <stddef.h>
#include <string.h>

#define MS UINT64_C(1000000)
enum { POLL_MS = 5, CHANGE_MS = 6000, LONG_CHANGE_MS = 20000 };

static void send_request(struct sim_home_operator *self) {
    struct codec_writer w = sim_call_set(&self->call, COMMAND_CATALOG, SLICE_EMPTY);
    const struct router_call call = node_home_change_request(&self->change, &w);
    const enum status st = buf_append(&self->call.key, call.key);
    ASSERT(st == STATUS_OK);
    const uint64_t now_ns = sim_node_mono_ns(self->node);
    self->call.call.kind = call.kind;
    self->call.budget_ns = max_u64(call.deadline_ns, now_ns + MS) - now_ns;
    self->is_unsettled = true;
    sim_call_begin(&self->call, self->node, 0);
}

static void on_step(struct sim_world *world, struct sim_event *event) {
    struct sim_home_operator *self =
        (void *)((char *)event - offsetof(struct sim_home_operator, step));
    struct sim_node *node = self->node;
    if (!node->up || node->boot != self->node_boot) {
        self->node = NULL;
        return;
    }
    const bool is_paused = sim_node_is_paused(node);
    if (is_paused || !node_home_change_poll(&self->change)) {
        sim_world_put(world, event, world->now_ns + POLL_MS * MS);
    } else if (self->change.phase != NODE_HOME_DONE) {
        send_request(self);
    } else {
        SIM_NOTE(world, NULL, SIM_TRACE_PHASE, "homes changed", self->change.err.status,
                 self->change.removed.count, self->change.order.force);
        self->node = NULL;
    }
    if (!is_paused) { sim_node_touch(node); }
}

static void on_result(struct sim_call *call, const struct router_result *result) {
    struct sim_home_operator *self = (struct sim_home_operator *)call;
    if (result == NULL) {
        self->node = NULL;
        return;
    }
    node_home_change_on_result(&self->change, result);
    sim_world_put(call->world, &self->step, call->world->now_ns);
}

void sim_home_operator_start(struct sim_home_operator *self, struct sim_node *node,
                             struct node_home_order order) {
    ASSERT(self->node == NULL);
    ASSERT(!self->is_unsettled);
    self->node = node;
    self->node_boot = node->boot;
    self->has_forced |= order.force;
    self->has_named_heir |= order.command.frozen_heir != 0;
    // During the final checks, the operator follows the advice of the last refusal.
    const bool needs_time =
        node->world->clients_stop && strstr(self->change.err.message, "--timeout") != NULL;
    order.deadline_ns = sim_node_mono_ns(node) + (needs_time ? LONG_CHANGE_MS : CHANGE_MS) * MS;
    node_home_change_init(&self->change, node->core, &order);
    sim_world_put(node->world, &self->step, node->world->now_ns);
}

// Only this operator removes homes, so one that is gone was removed by the latest change.
static void note_drained(struct sim_home_operator *self, const struct catalog *catalog) {
    const struct node_home_change *change = &self->change;
    for (uint32_t i = 0; i < change->removed.count && !change->order.force; i++) {
        const uint32_t id = change->removed.keyspaces[i];
        const uint32_t number = shard_home_number(id);
        if (catalog_keyspace_by_id(catalog, id) != NULL) { continue; }
        const uint32_t heir = change->order.command.heirs[number];
        if (heir == 0) {
            sim_fail(self->call.world, "homes: home %u left without an heir", number);
        }
        self->drained[shard_home_number(heir)] |= self->drained[number] | 1U << number;
        SIM_NOTE(self->call.world, NULL, SIM_TRACE_PHASE, "home drained", number,
                 shard_home_number(heir), 0);
    }
}

bool sim_home_operator_settle(struct sim_home_operator *self, const struct catalog *catalog,
                              struct codec_writer *w) {
    if (self->node != NULL) { return false; }
    if (!self->is_unsettled) { return true; }
    const struct catalog_set_homes *last = &self->change.order.command;
    struct catalog_set_homes cancel = {
        last->keyspace, .version = catalog_siblings_version(catalog, last->keyspace)};
    if (cancel.version > last->version) {
        note_drained(self, catalog);
        self->is_unsettled = false;
        return true;
    }
    catalog_home_regions(catalog, last->keyspace, cancel.regions);
    catalog_set_homes_encode(w, &cancel);
    return false;
}

void sim_home_operator_init(struct sim_home_operator *self, struct sim_world *world) {
    *self = (struct sim_home_operator){.step = {.fire = on_step}};
    sim_call_init(&self->call, world);
    self->call.done = on_result;
}

void sim_home_operator_deinit(struct sim_home_operator *self) {
    sim_world_cancel(self->call.world, &self->step);
    sim_call_deinit(&self->call);
}
