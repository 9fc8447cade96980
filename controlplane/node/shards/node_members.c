// SPDX-License-Identifier: Apache-2.0
// node_members.c - the members of shards led here: the catalogue's intent is handed to the driver,
// and the log's word to the catalogue.
//
// Only shards with something to do are watched, so an idle cluster pays nothing. A shard comes onto
// the list when its members, its leadership or the catalogue changed, and leaves it when intent,
// log and catalogue agree. Nothing here has to survive a crash: whoever leads next finds the same
// difference. Reports are idempotent, so they are simply repeated until the catalogue shows them.

#include "controlplane/node/shards/node_members.h"

#include "controlplane/node/recovery/node_recovery.h"
#include "controlplane/operations/operations_load.h"
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#define WATCH_INTERVAL_NS  UINT64_C(50000000)
#define REPORT_RETRY_NS    UINT64_C(200000000)
#define REPORT_DEADLINE_NS UINT64_C(3000000000)

struct node_members {
    struct node_lane *lane;
    struct node_members_config config;
    // Shards led here whose members are to change, or whose change the catalogue has not heard of.
    struct node_watch *watches;
    uint32_t watch_count;
    uint32_t watch_capacity;
    struct router_call report_call;
    struct buf report_payload;
    bool reporting;
    uint32_t report_position;  // watches are reported in turn
};

// --- Shards led here ----------------------------------------------------------------------------

static struct node_watch *find_watch(const struct node_members *self, struct shard_id shard) {
    for (uint32_t i = 0; i < self->watch_count; i++) {
        if (shard_id_equal(self->watches[i].shard, shard)) { return &self->watches[i]; }
    }
    return NULL;
}

const struct node_watch *node_members_find(const struct node_members *self, struct shard_id shard) {
    return find_watch(self, shard);
}

const struct node_watch *node_members_watches(const struct node_members *self,
                                              uint32_t *out_count) {
    *out_count = self->watch_count;
    return self->watches;
}

// Intent, log and catalogue differ. Of a replica that leads.
static bool has_work(const struct shard_descriptor *at, const struct replica *replica) {
    const struct raft_membership *members = replica_members(replica);
    return at->target_count > 0 || members->config_epoch > at->config_epoch ||
           raft_membership_is_joint(members);
}

static bool is_watchable(const struct node_members *self, struct shard_id shard) {
    const struct replica *replica = replica_table_find(self->lane->table, shard);
    const struct shard_descriptor *at = catalog_shard(self->config.catalog, shard);
    return replica != NULL && at != NULL && replica_is_leader(replica) && has_work(at, replica);
}

void node_members_watch(struct node_members *self, struct shard_id shard) {
    // The table speaks while it is being created, too.
    if (self->lane->table == NULL || !is_watchable(self, shard)) { return; }
    if (find_watch(self, shard) != NULL) { return; }
    ARRAY_RESERVE(self->watches, self->watch_count, self->watch_capacity, 16);
    self->watches[self->watch_count++] = (struct node_watch){.shard = shard};
    node_task_resume(self->config.task);
}

// Whether the catalogue lacks what the log has committed: newer members, or the end of an operation
// that ended without a change.
static bool wants_report(const struct node_members *self, struct shard_id shard) {
    if (!is_watchable(self, shard)) { return false; }
    const struct shard_descriptor *at = catalog_shard(self->config.catalog, shard);
    const struct replica *replica = replica_table_find(self->lane->table, shard);
    uint64_t committed = replica_members_committed(replica)->config_epoch;
    bool settled = committed == replica_members(replica)->config_epoch;
    return committed > at->config_epoch ||
           (committed == at->config_epoch && settled && shard_descriptor_is_reached(at));
}

static void report_next(struct node_members *self, uint64_t now_ns);

static void report_done(struct router_call *call, const struct router_result *result) {
    struct node_members *self =
        (struct node_members *)(void *)((char *)call - offsetof(struct node_members, report_call));
    self->reporting = false;
    // The catalogue itself tells whether it worked, a moment later on a node that follows it.
    if (result->status == STATUS_OK) { report_next(self, env_now(self->lane->env)); }
}

static void send_report(struct node_members *self, struct node_watch *watch, uint64_t now_ns) {
    const struct raft_membership *members =
        replica_members_committed(replica_table_find(self->lane->table, watch->shard));
    struct catalog_report_shard report = {
        .shard = watch->shard, .config_epoch = members->config_epoch, .leader = self->lane->self};
    report.replica_count = replica_members_describe(members, report.replicas);
    struct codec_writer w = codec_rewrite(&self->report_payload);
    catalog_report_shard_encode(&w, &report);
    ASSERT(w.status == STATUS_OK);
    self->report_call = (struct router_call){
        .kind = COMMAND_CATALOG,
        .payload = buf_slice(&self->report_payload),
        .deadline_ns = now_ns + REPORT_DEADLINE_NS,
        .done = report_done,
    };
    self->reporting = true;
    watch->report_due_ns = now_ns + REPORT_RETRY_NS;
    router_start(self->lane->router, &self->report_call);
}

// One report at a time, the shards in turn.
static void report_next(struct node_members *self, uint64_t now_ns) {
    for (uint32_t i = 0; i < self->watch_count && !self->reporting; i++) {
        self->report_position = (self->report_position + 1) % self->watch_count;
        struct node_watch *watch = &self->watches[self->report_position];
        if (now_ns >= watch->report_due_ns && wants_report(self, watch->shard)) {
            send_report(self, watch, now_ns);
        }
    }
}

// Until the catalog lists a right half, only the left half's entry keeps its voters from being
// decommissioned.
static bool has_unreported_split(const struct shard_descriptor *at, const struct replica *replica) {
    const struct shard_descriptor *here = replica_descriptor(replica);
    return here->epoch > at->epoch && here->end->size > 0 &&
           shard_descriptor_contains(at, bytes_slice(here->end));
}

static void on_time(void *ctx) {
    struct node_members *self = ctx;
    const uint64_t now_ns = env_now(self->lane->env);
    if (self->watch_count == 0) { return; }
    node_task_schedule(self->config.task, now_ns + WATCH_INTERVAL_NS);
    if (node_core_is_rebuilding(self->config.core)) { return; }
    for (uint32_t i = 0; i < self->watch_count;) {
        struct node_watch watch = self->watches[i];
        if (!is_watchable(self, watch.shard)) {
            self->watches[i] = self->watches[--self->watch_count];
            continue;
        }
        const struct shard_descriptor *at = catalog_shard(self->config.catalog, watch.shard);
        struct replica *replica = replica_table_find(self->lane->table, watch.shard);
        // After a crash, the catalog may show a move that a recovery has canceled.
        const bool canceled = node_core__predates_recovery(at, replica_incarnation(replica));
        const uint64_t reported_epoch = has_unreported_split(at, replica) ? 0 : at->config_epoch;
        struct shard_target targets[SHARD_REPLICAS_MAX];
        operations_sort_successors(self->config.operations, at, targets);
        // Driving may put further shards onto the list, which may move it.
        replica_members_drive(replica, targets, canceled ? 0 : at->target_count, reported_epoch,
                              &watch.progress);
        self->watches[i++].progress = watch.progress;
    }
    if (!self->reporting) { report_next(self, now_ns); }
}

struct node_members *node_members_create(struct node_lane *lane,
                                         const struct node_members_config *config) {
    struct node_members *self = mem_alloc(sizeof(*self));
    self->lane = lane;
    self->config = *config;
    buf_init(&self->report_payload, 1 << 16);
    node_task_bind(config->task, on_time, self);
    return self;
}

void node_members_destroy(struct node_members *self) {
    buf_deinit(&self->report_payload);
    mem_free(self->watches);
    mem_free(self);
}
