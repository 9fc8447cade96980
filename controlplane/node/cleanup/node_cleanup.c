// SPDX-License-Identifier: Apache-2.0
// Starts and stops the cleanup tasks, and paces the flattening of merged shards.
#include "controlplane/node/cleanup/node_cleanup_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_debt.h"
#include "dataplane/replica/replica_room.h"
#include "txn/apply/apply_absorb.h"

enum { STEP_IDS = 512, REST_TIMES = 3, REST_NS_MIN = 1000000 };

// Gives up to a quarter of the loop to flattening. A merged shard frees no outcomes until its copy
// is done, so the copy has to be faster than the commits.
void node_core__flatten(void *ctx) {
    struct node_core *self = ctx;
    const struct node_host *host = node_host(self);
    if (heap_has(&host->cleanup->flatten_timer.node)) { return; }  // resting
    const bool has_room = replica_table_room(host->table) == REPLICA_ROOM_ENOUGH;
    const uint64_t began_ns = env_now(host->env);
    const enum apply_flatten_step step = apply_flatten(host->apply, STEP_IDS, has_room);
    if (step == APPLY_FLATTEN_FLUSH) { node_host_request_flush(self); }
    if (step == APPLY_FLATTEN_IDLE || !has_room || replica_table_debt(host->table).slows) {
        return;
    }
    const uint64_t now_ns = env_now(host->env);
    const uint64_t rest_ns = max_u64(REST_TIMES * (now_ns - began_ns), REST_NS_MIN);
    timer_by(host->timers, &host->cleanup->flatten_timer, now_ns + rest_ns);
}

struct node_cleanup *node_cleanup_create(struct node_core *core) {
    struct node_cleanup *self = mem_alloc(sizeof(*self));
    self->flatten_timer = (struct timer){.fire = node_core__flatten, .ctx = core};
    return self;
}

void node_cleanup_destroy(struct node_cleanup *self) {
    mem_free(self->tombstones);
    mem_free(self);
}

void node_cleanup_start(struct node_core *core) {
    node_topic_gc__init(core);
    node_topic_reopen__init(core);
}

void node_cleanup_stop(struct node_core *core) {
    const struct node_host *host = node_host(core);
    node_topic_reopen__deinit(core);
    node_topic_gc__deinit(core);
    timer_stop(host->timers, &host->cleanup->erase.timer);
    timer_stop(host->timers, &host->cleanup->flatten_timer);
}

void node_cleanup_turn(struct node_core *core) {
    node_topic_gc__turn(core);
    node_topic_reopen__turn(core);
}
