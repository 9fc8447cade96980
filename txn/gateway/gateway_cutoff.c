// SPDX-License-Identifier: Apache-2.0
// Walks a key range and sends each shard the order to raise its cutoff, several at a time.
//
// Each order names the epoch for which it was made, so an answer covers exactly the range that the
// map showed. After a split or merge the walk returns to that key. Shards that it has passed keep
// the cutoff through later splits and merges.
#include "txn/gateway/gateway_cutoff.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/tables.h"
#include "txn/command/command_fence.h"
#include "txn/gateway/gateway_internal.h"

#include <string.h>

enum { ORDERS_AT_ONCE = 16 };
#define GUARD_KEPT_NS UINT64_C(60000000000)  // an unsafe recovery may lose a cutoff

struct order {
    struct router_call call;  // first
    struct gateway_raising *raising;
    struct shard_id shard;
    struct bytes *key;  // NULL while the order is not running
};

struct gateway_raising {
    struct gateway *gateway;
    struct router_call *call;
    struct gateway_raising *next;
    struct buf payload;
    struct bytes *at;  // the first key that is left; NULL = none
    uint32_t running;
    bool is_driving;
    struct err err;
    struct order orders[ORDERS_AT_ONCE];
};

static struct gateway_guard *guard_of(struct gateway *self, struct shard_id shard) {
    return &self->guards[shard.v % GATEWAY_GUARDS];
}

static void fail(struct gateway_raising *self, enum status st, struct slice detail) {
    if (self->err.status != STATUS_OK) { return; }
    if (detail.size == 0) { detail = slice_from_string(status_text(st)); }
    (void)err_set(&self->err, st, "%.*s", (int)detail.size, (const char *)detail.data);
}

static void drive(struct gateway_raising *self);

// The entry is above the commits that the shard has waited for, and the change must be above it.
static void take_success(struct order *order, struct hlc_ts applied) {
    struct gateway *gateway = order->raising->gateway;
    if (hlc_observe(gateway->config.hlc, applied, env_wall_us(gateway->config.env)) != STATUS_OK) {
        fail(order->raising, STATUS_UNAVAILABLE,
             SLICE_LITERAL("the clock of a shard's leader is too far ahead"));
        return;
    }
    *guard_of(gateway, order->shard) = (struct gateway_guard){
        order->shard, order->call.epoch, gateway__now(gateway) + GUARD_KEPT_NS};
}

static void on_answer(struct router_call *call, const struct router_result *result) {
    struct order *order = (struct order *)call;
    struct gateway_raising *self = order->raising;
    if (result->status == STATUS_OK) {
        take_success(order, result->certificate.timestamp);
    } else if (result->status != STATUS_STALE_SHARD_MAP) {
        fail(self, result->status, result->detail);
    } else if (self->at == NULL || slice_compare(call->key, bytes_slice(self->at)) < 0) {
        bytes_unref(self->at);
        self->at = bytes_ref(order->key);
    }
    bytes_unref(order->key);
    order->key = NULL;
    self->running--;
    drive(self);
}

static void send_next(struct gateway_raising *self, struct order *order) {
    const struct router_call *call = self->call;
    const struct shard_descriptor *shard = gateway_shard_of(self->gateway, bytes_slice(self->at));
    if (shard == NULL) {
        fail(self, STATUS_UNAVAILABLE, SLICE_LITERAL("no known shard holds one of the keys"));
        return;
    }
    const struct slice end = bytes_slice(shard->end);
    order->raising = self;
    order->shard = shard->id;
    order->key = self->at;
    self->at =
        end.size > 0 && slice_compare(end, call->key_high) < 0 ? bytes_ref(shard->end) : NULL;
    order->call = (struct router_call){.kind = COMMAND_RETAIN,
                                       .key = bytes_slice(order->key),
                                       .payload = buf_slice(&self->payload),
                                       .deadline_ns = call->deadline_ns,
                                       .done = on_answer,
                                       .epoch = shard->epoch,
                                       .privileged = call->privileged};
    self->running++;
    router_start(self->gateway->config.router, &order->call);
}

static void drive(struct gateway_raising *self) {
    if (self->is_driving) { return; }
    self->is_driving = true;  // answers may come before router_start returns
    for (uint32_t i = 0; i < ORDERS_AT_ONCE; i++) {
        struct order *order = &self->orders[i];
        while (order->key == NULL && self->at != NULL && self->err.status == STATUS_OK) {
            send_next(self, order);
        }
    }
    for (uint32_t i = 0; i < ORDERS_AT_ONCE && self->err.status != STATUS_OK; i++) {
        struct order *order = &self->orders[i];
        if (order->key != NULL) { router_cancel(self->gateway->config.router, &order->call); }
    }
    self->is_driving = false;
    if (self->running > 0) { return; }
    ASSERT(self->at == NULL || self->err.status != STATUS_OK);
    LL_DELETE(self->gateway->raising, self);
    gateway__end_call(self->call, self->err.status, self->err.message);
    bytes_unref(self->at);
    buf_deinit(&self->payload);
    mem_free(self);
}

struct hlc_ts gateway_next_cutoff(struct gateway *self) {
    return hlc_add_us(gateway__clock(self),
                      self->cutoff_lead_us != 0 ? self->cutoff_lead_us : COMMAND_CUTOFF_LEAD_US);
}

void gateway_set_cutoff_lead(struct gateway *self, uint64_t lead_us) {
    self->cutoff_lead_us = lead_us;
}

static void reset(struct router_call *call) {
    call->kind = COMMAND_RETAIN;
    call->maybe_applied = false;
}

void gateway_raise_cutoff(struct gateway *self, struct router_call *call, struct hlc_ts cutoff) {
    reset(call);
    if (self->closing) {
        gateway__end_call(call, STATUS_CANCELLED, "the node is stopping");
        return;
    }
    if (!env_has_version(self->config.env, CLUSTER_VERSION_COLLECTIONS)) {
        gateway__end_call(call, STATUS_FAILED_PRECONDITION, GATEWAY_COLLECTIONS_TEXT);
        return;
    }
    struct gateway_raising *raising = mem_alloc(sizeof(*raising));
    raising->gateway = self;
    raising->call = call;
    raising->at = bytes_copy(call->key);
    buf_init(&raising->payload, COMMAND_FENCE_ORDER_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&raising->payload);
    command_fence_order_encode(
        &w, &(struct command_fence_order){.action = COMMAND_FENCE_CUTOFF, .at = cutoff});
    if (w.status != STATUS_OK) { fail(raising, w.status, SLICE_EMPTY); }
    LL_PREPEND(self->raising, raising);
    story_turn(call->story, gateway__now(self), COMMAND_WAIT_REPLICATION);
    call->id = GATEWAY_ID_CUTOFF;
    drive(raising);
}

static bool is_guarded(struct gateway *self, struct slice key) {
    const struct shard_descriptor *shard = gateway_shard_of(self, key);
    if (shard == NULL) { return false; }
    const struct gateway_guard *guard = guard_of(self, shard->id);
    return shard_id_equal(guard->shard, shard->id) && guard->epoch == shard->epoch &&
           gateway__now(self) < guard->until_ns;
}

void gateway_guard_schema(struct gateway *self, struct router_call *call) {
    call->key_high = SLICE_EMPTY;
    if (is_guarded(self, call->key)) {
        reset(call);
        gateway__end_call(call, STATUS_OK, "");
        return;
    }
    gateway_raise_cutoff(self, call, HLC_ZERO);
}

void gateway__raising_cancel(struct gateway *self, const struct router_call *call) {
    struct gateway_raising *raising = self->raising;
    while (raising != NULL && raising->call != call) {
        raising = raising->next;
    }
    ASSERT(raising != NULL);
    fail(raising, STATUS_CANCELLED, SLICE_EMPTY);
    drive(raising);
}

void gateway__raising_close(struct gateway *self) {
    while (self->raising != NULL) {
        gateway__raising_cancel(self, self->raising->call);
    }
}
