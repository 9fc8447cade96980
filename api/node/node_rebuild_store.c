// SPDX-License-Identifier: Apache-2.0
// The commit point of a rebuild. The flusher writes the order, as it does all changes of the
// identity. Former peers stop when they are refused, so that begins only once the order is durable.
#include "api/node/node_internal.h"
#include "controlplane/node/recovery/node_recovery.h"
#include "dataplane/base/assert.h"
#include "dataplane/obs/log.h"

static void store(struct worker_job *job) {
    struct node_rebuild_job *self = (struct node_rebuild_job *)job;
    self->result.status = identity_keep_rebuild(self->node->identity, &self->order, &self->result);
}

static void on_stored(struct worker_job *job) {
    struct node_rebuild_job *self = (struct node_rebuild_job *)job;
    struct node *node = self->node;
    const struct shard_recovery *recovery = &self->order.recovery;
    const bool stored = self->result.status == STATUS_OK;
    self->running = false;
    node_core_rebuild_stored(node->core, stored ? &self->order : NULL);
    if (!stored) { return; }
    LOG_WARN("cluster.unsafe_recovery", LOG_U64("survivor", recovery->survivor.v),
             LOG_STR("by", recovery->by), LOG_STR("reason", recovery->reason));
    node->cluster.rebuild = self->order;
    node->peers.is_pruned = false;
}

void node_store_rebuild(struct node *self, const struct node_plan *plan) {
    node_core_rebuild_begin(self->core, plan);
    self->rebuild_job = (struct node_rebuild_job){
        {.run = store, .done = on_stored}, self, plan->order, .running = true};
    const enum status st = worker_submit(self->metadata_writer, &self->rebuild_job.job, self->loop);
    ASSERT(st == STATUS_OK);  // one job at a time, and the worker outlives the loop's work
}

const struct err *node_store_rebuild_result(const struct node *self) {
    return self->rebuild_job.running ? NULL : &self->rebuild_job.result;
}
