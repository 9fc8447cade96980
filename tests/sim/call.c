// SPDX-License-Identifier: Apache-2.0
// A client's request on its way to a gateway. What a crash of the gateway cuts off ends without an
// answer, which tells nothing about its effect.
#include "dataplane/base/assert.h"
#include "tests/sim/world.h"
#include "txn/gateway/gateway.h"

#include <inttypes.h>

enum { CALL_PAYLOAD_MAX = 1 << 16, CALL_KEY_MAX = 64 };

static void leave(struct sim_call *self) {
    ASSERT(self->active);
    struct sim_call **link = &self->world->calls;
    while (*link != self) {
        link = &(*link)->next;
    }
    *link = self->next;
    self->active = false;
    sim_world_cancel(self->world, &self->start);
}

static void finish(struct sim_call *self, const struct router_result *result) {
    leave(self);
    self->done(self, result);
}

static bool is_strict(const struct sim_call *self) {
    struct slice key = self->call.key;
    struct command_scan scan;
    if (!self->world->plan.strict || self->send != NULL) { return false; }
    if (command_traits(self->call.kind).subject == COMMAND_OF_RANGE &&
        command_scan_decode(self->call.payload, &scan) == STATUS_OK) {
        key = scan.start;
    }
    return key.size >= SHARD_KEYSPACE_PREFIX_SIZE &&
           shard_keyspace_of(key) == self->world->keyspace;
}

static void check_real_time(const struct sim_call *self, const struct router_result *result) {
    struct sim_world *world = self->world;
    const char *violation =
        real_time_end(&world->scenarios.real_time, &self->call, self->bound, result);
    world->seen.milestones[SIM_MILESTONE_STRICT] |= self->bound.v != 0;
    // Most workloads would retry this forever, and so check nothing.
    if (result->status == STATUS_INVALID_ARGUMENT && command_only_reads(self->call.kind)) {
        violation = "a read with a floor is invalid";
    }
    if (violation != NULL) {
        sim_fail(world, "real time: %s: %" PRIu64 " after %" PRIu64 ", through node %" PRIu32,
                 violation, result->certificate.timestamp.v, self->bound.v, self->node->id.v);
    }
}

// A router that is being destroyed may still end its calls: nobody listens any more.
static void on_done(struct router_call *call, const struct router_result *result) {
    struct sim_call *self = (struct sim_call *)call;
    if (!self->active || !self->started) { return; }
    if (is_strict(self)) { check_real_time(self, result); }
    if (self->send == NULL) { sim_writers_end(self, result); }
    finish(self, result);
}

// Names the smallest and the largest key of a call that was made for one of the first shards.
static void span_keys(struct router_call *call) {
    struct command_read_reader reader;
    enum status st = STATUS_OK;
    if (call->kind == COMMAND_COMMIT) {
        st = command_commit_span(call->payload, &call->key, &call->key_high);
    }
    if (call->kind != COMMAND_READ) {
        ASSERT(st == STATUS_OK);
        return;
    }
    st = command_read_open(&reader, call->payload);
    for (uint32_t i = 0; st == STATUS_OK && i < reader.key_count; i++) {
        struct slice key;
        st = command_read_next(&reader, &key);
        if (i == 0 || slice_compare(key, call->key) < 0) { call->key = key; }
        if (i == 0 || slice_compare(key, call->key_high) > 0) { call->key_high = key; }
    }
    ASSERT(st == STATUS_OK);
}

static void on_start(struct sim_world *world, struct sim_event *event) {
    struct sim_call *self =
        (struct sim_call *)(void *)((char *)event - offsetof(struct sim_call, start));
    struct sim_node *node = self->node;
    if (!node->up || node->boot != self->node_boot) {
        finish(self, NULL);
        return;
    }
    self->started = true;
    self->call.key = buf_slice(&self->key);
    self->call.key_high = buf_slice(&self->key_high);
    self->call.payload = buf_slice(&self->payload);
    if (self->send == NULL) { sim_writers_begin(self); }
    if (self->key_high.size == 0) { span_keys(&self->call); }
    self->call.deadline_ns = sim_node_mono_ns(node) + self->budget_ns;
    self->call.done = on_done;
    if (is_strict(self)) {
        self->bound = real_time_begin(&world->scenarios.real_time, &self->call);
    }
    if (self->send != NULL) {
        self->send(self);
    } else {
        gateway_start(node_core_gateway(node->core), &self->call);
    }
    sim_node_touch(node);
}

void sim_call_init(struct sim_call *self, struct sim_world *world) {
    *self = (struct sim_call){.world = world, .start = {.fire = on_start}};
    buf_init(&self->payload, CALL_PAYLOAD_MAX);
    buf_init(&self->key, CALL_KEY_MAX);
    buf_init(&self->key_high, CALL_KEY_MAX);
}

void sim_call_deinit(struct sim_call *self) {
    if (self->active) { leave(self); }  // in a world that failed
    buf_deinit(&self->payload);
    buf_deinit(&self->key);
    buf_deinit(&self->key_high);
}

void sim_call_begin(struct sim_call *self, struct sim_node *gateway, uint64_t delay_ns) {
    ASSERT(!self->active);
    enum command_kind kind = self->call.kind;
    self->call = (struct router_call){.kind = kind,
                                      .partial_ms = self->partial_ms,
                                      .settles_everywhere = self->settles_everywhere};
    self->node = gateway;
    self->node_boot = gateway->boot;
    self->active = true;
    self->started = false;
    self->next = self->world->calls;
    self->world->calls = self;
    self->start.node = gateway;
    sim_world_put(self->world, &self->start, self->world->now_ns + delay_ns);
}

void sim_calls_lost(struct sim_world *world, const struct sim_node *node) {
    struct sim_call *call = world->calls;
    while (call != NULL) {
        struct sim_call *next = call->next;
        if (call->node == node) { finish(call, NULL); }
        call = next;
    }
}
