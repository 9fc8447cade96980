// SPDX-License-Identifier: Apache-2.0
// Gives up to a quarter of the loop to overdue flattening. Each split or merge restarts that work
// and leaves a partial copy behind, so the store keeps growing unless it finishes in between.
#include "controlplane/node/node_core_internal.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/replica/replica_debt.h"
#include "dataplane/replica/replica_room.h"
#include "txn/apply/apply_flatten.h"

enum { STEP_IDS = 512, REST_TIMES = 3, REST_NS_MIN = 1000000 };

void node_core__flatten(void *ctx) {
    struct node_core *self = ctx;
    if (heap_has(&self->flatten_timer.node)) { return; }  // resting
    if (replica_table_room(self->table) != REPLICA_ROOM_ENOUGH ||
        replica_table_debt(self->table).slows || MUTANT(FLATTEN_STARVES)) {
        return;
    }
    const uint64_t began_ns = env_now(self->config.env);
    const enum apply_flatten_need need = apply_flatten_overdue(self->apply, STEP_IDS);
    self->wants_flush |= need == APPLY_FLATTEN_FLUSH;
    if (need != APPLY_FLATTEN_MORE) { return; }
    const uint64_t now_ns = env_now(self->config.env);
    const uint64_t rest_ns = max_u64(REST_TIMES * (now_ns - began_ns), REST_NS_MIN);
    timer_by(&self->timers, &self->flatten_timer, now_ns + rest_ns);
}
