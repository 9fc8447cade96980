// SPDX-License-Identifier: Apache-2.0
// Runs the stages of a purge in order. Each poll starts at most one job, which paces the disk work.
#include "api/node/node_rewrite.h"

#include "api/node/node_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/loop/thread.h"
#include "storage/engine/rocksdb_rewrite.h"
#include "txn/apply/apply_index.h"

#include <string.h>

#define ABANDONED_NS UINT64_C(60000000000)

enum {
    SLOTS = NODE_REWRITES_MAX,
    STEP_SIZE = 512 << 20,
    RETRY_NS = 100000000,
    RETRY_DOUBLINGS_MAX = 8,
};

enum stage {
    STAGE_SHARDS,
    STAGE_LOGS,
    STAGE_LOG_SYNC,
    STAGE_GARBAGE,
    STAGE_SHARDS_AGAIN,  // a snapshot may have suspended a shard's GC meanwhile
    STAGE_TABLES,
    STAGE_SEGMENTS,
    STAGE_DONE,
};

// While `running`, the job owns everything below that field.
struct node_rewrite {
    struct worker_job job;  // first
    struct node *node;
    struct node_rewrite_request request;
    uint64_t polled_ns;
    struct err failure;  // of the last job
    bool running;
    enum stage stage;
    struct node_purge purge;
    struct apply_purge_walk walk;
    struct rocksdb_rewrite tables;
    uint64_t log_ticket;
    uint32_t segment_ticket;
    uint32_t failures;  // in a row
    uint64_t retry_ns;
    struct err result;
};

static enum status work(struct node_rewrite *self, struct err *err) {
    const struct node *node = self->node;
    if (self->stage == STAGE_GARBAGE) {
        return apply_purge_step(&self->walk, node->data_engine, &self->request.scope, err);
    }
    if (self->stage == STAGE_TABLES) {
        const enum status st =
            self->tables.next == NULL ? engine_flush(node->data_engine) : STATUS_OK;
        if (st != STATUS_OK) { return err_set(err, st, "cannot flush: %s", status_text(st)); }
        return rocksdb_rewrite_step(&self->tables, node->data_store, STEP_SIZE, err);
    }
    ASSERT(self->stage == STAGE_SEGMENTS);
    if (!seglog_is_purged(node->segments.log, self->segment_ticket)) {
        return err_set(
            err, STATUS_UNAVAILABLE,
            "old log segments remain; if this lasts, check the node's log and free space");
    }
    self->stage = STAGE_DONE;
    return STATUS_OK;
}

static void run(struct worker_job *job) {
    struct node_rewrite *self = (struct node_rewrite *)job;
    thread_stands_back(THREAD_A_TENTH);
    self->result.status = work(self, &self->result);
}

static void done(struct worker_job *job) {
    struct node_rewrite *self = (struct node_rewrite *)job;
    self->running = false;
    self->failure = self->result;
    if (self->result.status == STATUS_OK) {
        self->failures = 0;
        return;
    }
    self->retry_ns = loop_monotonic_ns() +
                     ((uint64_t)RETRY_NS << min_u64(self->failures++, RETRY_DOUBLINGS_MAX));
    if (self->stage == STAGE_GARBAGE) { node_purge_flush(&self->purge, self->node->core); }
}

static enum status await_job(struct node_rewrite *self, struct err *err) {
    struct node *node = self->node;
    if (!self->running && !node->stopping && loop_monotonic_ns() >= self->retry_ns) {
        self->job = (struct worker_job){.run = run, .done = done};
        self->running = true;
        const enum status st = worker_submit(node->sweeper, &self->job, node->loop);
        ASSERT(st == STATUS_OK);  // the sweeper has room for a job of each slot
    }
    return err_set(err, STATUS_UNAVAILABLE, "%s",
                   self->failure.status != STATUS_OK ? self->failure.message : "rewriting files");
}

// Returns STATUS_OK if the stage is over.
static enum status advance(struct node_rewrite *self, struct err *err) {
    struct node *node = self->node;
    enum status st = STATUS_OK;
    switch (self->stage) {
    case STAGE_SHARDS:
        return node_purge_shards(&self->purge, node->core, err);
    case STAGE_SHARDS_AGAIN:
        st = node_purge_shards(&self->purge, node->core, err);
        // The change index names deleted keys until they would have expired.
        for (uint32_t i = 0; i < self->request.scope.count && st == STATUS_OK; i++) {
            const uint32_t keyspace = self->request.scope.keyspaces[i];
            apply_index_drop(node_core_apply(node->core), keyspace, keyspace + 1);
        }
        return st;
    case STAGE_LOGS:
        st = node_purge_logs(&self->purge, node->core, err);
        self->log_ticket = raftlog_ticket(node->log);
        return st;
    case STAGE_LOG_SYNC:
        // Until then, reclaiming would copy the truncated entries to the new segments.
        if (!raftlog_is_durable(node->log, self->log_ticket)) {
            return err_set(err, STATUS_UNAVAILABLE, "syncing the Raft log");
        }
        if (self->request.rewrites) { self->segment_ticket = seglog_purge(node->segments.log); }
        return STATUS_OK;
    case STAGE_GARBAGE:
        return self->walk.done_count == self->request.scope.count ? STATUS_OK
                                                                  : await_job(self, err);
    case STAGE_TABLES:
        return self->tables.done ? STATUS_OK : await_job(self, err);
    case STAGE_SEGMENTS:
    case STAGE_DONE:
        break;
    }
    return await_job(self, err);
}

static bool is_complete(const struct node_rewrite *self) {
    return !self->running && self->stage == (self->request.rewrites ? STAGE_DONE : STAGE_GARBAGE);
}

static void deinit(struct node_rewrite *self) {
    node_purge_deinit(&self->purge);
    apply_purge_walk_deinit(&self->walk);
    rocksdb_rewrite_deinit(&self->tables);
}

static bool is_same(const struct node_rewrite_request *a, const struct node_rewrite_request *b) {
    return hlc_equal(a->scope.before, b->scope.before) && a->scope.count == b->scope.count &&
           memcmp(a->scope.keyspaces, b->scope.keyspaces, a->scope.count * sizeof(uint32_t)) == 0 &&
           a->removal_version == b->removal_version && a->rewrites == b->rewrites;
}

// A new request takes the slot that was polled longest ago, unless all are in use.
static struct node_rewrite *slot_for(struct node *node,
                                     const struct node_rewrite_request *request) {
    if (node->rewrites == NULL) {
        node->rewrites = mem_alloc_array(SLOTS, sizeof(*node->rewrites));
    }
    struct node_rewrite *oldest = NULL;
    for (struct node_rewrite *it = node->rewrites; it < node->rewrites + SLOTS; it++) {
        if (is_same(&it->request, request)) { return it; }
        const bool is_free = !it->running && (it->stage == STAGE_SHARDS || is_complete(it) ||
                                              loop_monotonic_ns() - it->polled_ns > ABANDONED_NS);
        if (is_free && (oldest == NULL || it->polled_ns < oldest->polled_ns)) { oldest = it; }
    }
    if (oldest == NULL) { return NULL; }
    deinit(oldest);
    *oldest = (struct node_rewrite){
        .node = node,
        .request = *request,
        .walk = {.segment_size = STEP_SIZE},
        .purge = {request->scope, .removal_version = request->removal_version}};
    return oldest;
}

static const char *obstacle_of(const struct node *node) {
    if (node->repair.has_quarantine) { return "data.quarantine stays until its repair has ended"; }
    // A step also rewrites the files around its range. It must not cause commits to be rejected.
    const uint64_t step_size = min_u64(node->space.data_size, (uint64_t)2 * STEP_SIZE);
    const bool fits = node->room == REPLICA_ROOM_ENOUGH &&
                      node->space.data_free_size >= node->options.disk_reserve_size + step_size;
    return fits ? NULL : "a purge needs up to 1 GiB above disk.reserve_mb; free some space";
}

enum status node_rewrite_poll(struct node *node, const struct node_rewrite_request *request,
                              struct err *err) {
    ASSERT(request->scope.before.v != 0);
    const char *obstacle = obstacle_of(node);
    if (obstacle != NULL) { return err_set(err, STATUS_UNAVAILABLE, "%s", obstacle); }
    struct node_rewrite *self = slot_for(node, request);
    if (self == NULL) {
        return err_set(err, STATUS_UNAVAILABLE, "%d other purges are running", SLOTS);
    }
    self->polled_ns = loop_monotonic_ns();
    if (self->running) { return await_job(self, err); }
    for (; !is_complete(self); self->stage++) {
        const enum status st = advance(self, err);
        if (st != STATUS_OK) { return st; }
    }
    // While it waits for the other nodes, it may gain a replica that is not ready.
    return request->rewrites ? STATUS_OK : node_purge_shards(&self->purge, node->core, err);
}

void node__rewrites_destroy(struct node *self) {
    for (uint32_t i = 0; self->rewrites != NULL && i < SLOTS; i++) {
        deinit(&self->rewrites[i]);
    }
    mem_free(self->rewrites);
}
