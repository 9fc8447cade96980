// SPDX-License-Identifier: Apache-2.0
// Floors and publication for the shards that this node leads. Their requests share the ticks of
// this gateway's own calls.
#include "dataplane/base/mem.h"
#include "txn/gateway/gateway_internal.h"

struct gateway_floor_wait {
    struct gateway_tick tick;  // first; its ctx is the execution
};

static void on_floor(struct gateway_tick *tick, const struct router_result *result) {
    struct participant_exec *exec = tick->ctx;
    const struct hlc_ts floor = tick->mark;
    mem_free(tick);
    participant_on_floor(exec, result->status, floor, result->detail);
}

static struct gateway_floor_wait *await_floor(void *ctx, struct participant_exec *exec,
                                              uint32_t keyspace, bool read_index) {
    struct gateway_floor_wait *wait = mem_alloc(sizeof(*wait));
    wait->tick = (struct gateway_tick){.keyspace = keyspace,
                                       .read_index = read_index,
                                       .privileged = fair_owner_is_privileged(exec->owner),
                                       .deadline_ns = exec->patient_ns,
                                       .done = on_floor,
                                       .ctx = exec};
    gateway_floor(ctx, &wait->tick);
    return wait;
}

static void cancel_floor(struct gateway_floor_wait *wait) {
    gateway_tick_cancel(&wait->tick);
    mem_free(wait);
}

static void publish(void *ctx, uint32_t keyspace, struct hlc_ts timestamp) {
    gateway__publish_soon(ctx, keyspace, timestamp);
}

static struct hlc_ts watermark(void *ctx, uint32_t keyspace) {
    return gateway_mark(ctx, keyspace);
}

void gateway__serve_leaders(struct gateway *self) {
    const struct participant_ticks ticks = {.await_floor = await_floor,
                                            .cancel_floor = cancel_floor,
                                            .publish = publish,
                                            .watermark = watermark,
                                            .ctx = self};
    if (self->config.participant != NULL) {
        participant_set_ticks(self->config.participant, &ticks);
    }
}

void gateway__leave_leaders(struct gateway *self) {
    // The waits that remain can still be canceled.
    const struct participant_ticks ticks = {.cancel_floor = cancel_floor};
    if (self->config.participant != NULL) {
        participant_set_ticks(self->config.participant, &ticks);
    }
}
