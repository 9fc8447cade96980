// SPDX-License-Identifier: Apache-2.0
// Gives up to a quarter of the loop to flattening. A merged shard frees no outcomes until its copy
// is done, so the copy has to be faster than the commits.
#include "controlplane/node/node_core_internal.h"
#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_debt.h"
#include "dataplane/replica/replica_room.h"
#include "txn/apply/apply_flatten.h"

enum { STEP_IDS = 512, REST_TIMES = 3, REST_NS_MIN = 1000000 };

void node_core__flatten(void *ctx) {
    struct node_core *self = ctx;
    if (heap_has(&self->flatten_timer.node)) { return; }  // resting
    const bool has_room = replica_table_room(self->table) == REPLICA_ROOM_ENOUGH;
    const uint64_t began_ns = env_now(self->config.env);
    const enum apply_flatten_step step = apply_flatten(self->apply, STEP_IDS, has_room);
    self->wants_flush |= step == APPLY_FLATTEN_FLUSH;
    if (step == APPLY_FLATTEN_IDLE || !has_room || replica_table_debt(self->table).slows) {
        return;
    }
    const uint64_t now_ns = env_now(self->config.env);
    const uint64_t rest_ns = max_u64(REST_TIMES * (now_ns - began_ns), REST_NS_MIN);
    timer_by(&self->timers, &self->flatten_timer, now_ns + rest_ns);
}
