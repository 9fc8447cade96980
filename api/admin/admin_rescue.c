// SPDX-License-Identifier: Apache-2.0
// NodeRescue. It bypasses the router, whose shard map may show splits and merges that this node's
// replicas have missed, and reads what a replica has applied rather than what it has closed.
// A job reads each page, because any number of deleted rows may lie between two live ones.
#include "api/admin/admin_access.h"
#include "api/rpc/admission.h"
#include "controlplane/catalog/catalog_merge.h"
#include "dataplane/loop/clock.h"
#include "dataplane/port/job.h"
#include "dataplane/replica/replica_recover.h"
#include "storage/mvcc/mvcc.h"
#include "txn/apply/apply_remnant.h"

enum { ROWS_MAX = 10000, PAGE_SIZE_MAX = 2 << 20, ROW_OVERHEAD = 40 };

struct copy {
    uint64_t life;
    struct hlc_ts gc;
    struct hlc_ts now;  // the time at which to read it
};

struct page {
    struct job job;
    struct admin_call *call;
    struct engine *store;
    struct copy copy;
    struct slice start;
    struct slice end;
    enum status status;
    Lightcone__V1__NodeRescueResponse response;
    size_t size;
};

static bool add_row(void *ctx, struct slice key, const struct mvcc_version *version) {
    struct page *self = ctx;
    if (shard_key_is_progress(key)) { return true; }
    if (command_key_is_reserved(key)) { return false; }
    if (self->response.n_rows == ROWS_MAX || self->size >= PAGE_SIZE_MAX) {
        self->response.resume = admin__bytes(self->call, shard_user_key(key));
        return false;
    }
    Lightcone__V1__ScanRow *row = ADMIN_NEW(self->call, scan_row);
    row->key = admin__bytes(self->call, shard_user_key(key));
    row->value = admin__bytes(self->call, version->value);
    row->version = version->ts.v;
    row->expires_at = version->expires.v;
    if (version->kind >= MVCC_TYPED) {
        row->type = (Lightcone__V1__MergeType)(version->kind - MVCC_TYPED + COMMAND_MERGE_COUNTER);
    }
    self->response.rows[self->response.n_rows++] = row;
    self->response.omits_others |= version->meta.size > 0 && !shard_key_has_record(key);
    self->size += key.size + version->value.size + ROW_OVERHEAD;
    return true;
}

static struct slice lower(struct slice a, struct slice b) {
    return slice_compare(a, b) < 0 ? a : b;
}

// Returns whether the range has the key. Lowers `end` to where that answer changes.
static bool holds(struct shard_range range, struct slice key, struct slice *end) {
    const bool is_before = slice_compare(key, range.start) < 0;
    if (!shard_before_end(key, range.end)) { return false; }
    *end = lower(*end, is_before ? range.start : range.end);
    return !is_before;
}

// Does the same for all copies on this node, and describes the one that has the key.
static bool find_copy(struct node_core *core, struct slice key, struct slice *end,
                      struct copy *out) {
    const struct replica_table *table = node_core_table(core);
    struct apply *apply = node_core_apply(core);
    for (uint32_t i = 0; i < replica_table_count(table); i++) {
        const struct replica *replica = replica_table_at(table, i);
        const struct shard_descriptor *here = replica_descriptor(replica);
        if (!replica_has_copy(replica) || shard_descriptor_is_empty(here) ||
            !holds(shard_range_of(here), key, end)) {
            continue;
        }
        struct replica_frontiers frontiers;
        replica_frontiers(replica, &frontiers);
        // The rows of an idle shard expire after its last write.
        *out = (struct copy){apply_life(apply, here->id), apply_gc(apply, here->id),
                             hlc_larger(apply_latest(apply, here->id), frontiers.closed)};
        return true;
    }
    struct apply_remnant remnant;
    for (uint32_t position = 0; apply_remnant_next(apply, &position, &remnant);) {
        if (!holds(remnant.range, key, end)) { continue; }
        *out = (struct copy){apply_life(apply, remnant.id), apply_gc(apply, remnant.id),
                             apply_latest(apply, remnant.id)};
        return true;
    }
    // Another node may have this shard, and not the next.
    const struct shard_descriptor *shard = catalog_shard_holding(node_core_catalog(core), key);
    if (shard != NULL) { *end = lower(*end, bytes_slice(shard->end)); }
    return false;
}

static void read_rows(struct job *job) {
    struct page *self = (struct page *)job;
    if (loop_monotonic_ns() > rpc_call_deadline_ns(self->call->call)) { return; }
    struct mvcc_reader *reader = mvcc_reader_create_bounded(self->store);
    const struct mvcc_scan scan = {self->start, self->end, self->copy.now, .visit = add_row,
                                   .ctx = self};
    const size_t rows_size = ROWS_MAX * sizeof(Lightcone__V1__ScanRow *);
    self->response.rows = admin__alloc(self->call, rows_size);
    self->status = mvcc_scan(reader, &scan);
    mvcc_reader_destroy(reader);
    job->result_size = rows_size + self->size;
}

// Returns whether the store kept the page's rows for as long as the job ran.
static bool is_intact(const struct page *self) {
    struct slice end = self->end;
    struct copy copy;
    return find_copy(admin__core(self->call), self->start, &end, &copy) &&
           copy.life == self->copy.life &&
           !hlc_before(hlc_larger(self->copy.now, self->copy.gc), copy.gc);
}

static void on_rows(struct job *job) {
    struct page *self = (struct page *)job;
    if (self->status != STATUS_OK) {
        admin__fail(self->call, self->status, NULL,
                    self->status == STATUS_DEADLINE_EXCEEDED
                        ? "timed out reading from the store"
                        : "cannot read the store; see docs/how-to/corruption.md");
        return;
    }
    if (!is_intact(self)) {
        // The client asks again. An empty `resume` would mean the end, and no row has an empty key.
        const struct slice start = shard_user_key(self->start);
        self->response.n_rows = 0;
        self->response.resume =
            admin__bytes(self->call, start.size > 0 ? start : slice_make("", 1));
    }
    admin__reply(self->call, &self->response.base);
}

static void start_page(struct admin_call *call, struct slice start, struct slice end) {
    struct page *self = admin__alloc(call, sizeof(*self));
    *self = (struct page){
        .job = {read_rows, on_rows, JOB_LONG, .owner = rpc_call_owner(call->call)},
        .call = call,
        .store = apply_store(node_core_apply(admin__core(call))),
        .start = start,
        .end = end,
        .status = STATUS_DEADLINE_EXCEEDED,
        .response = LIGHTCONE__V1__NODE_RESCUE_RESPONSE__INIT,
    };
    self->response.held = find_copy(admin__core(call), start, &self->end, &self->copy);
    if (!slice_equal(self->end, end)) {
        self->response.resume = admin__bytes(call, shard_user_key(self->end));
    }
    if (!self->response.held) {
        admin__reply(call, &self->response.base);
        return;
    }
    self->end.data = admin__bytes(call, self->end).data;  // it may belong to a descriptor
    if (jobs_submit(node_jobs(call->admin->node), &self->job) != STATUS_OK) {
        admin__fail(call, STATUS_OVERLOADED, NULL,
                    "too many reads are waiting for this node's disk (read.waiting_max)");
    }
}

void admin__node_rescue(struct admin_call *call) {
    const Lightcone__V1__NodeRescueRequest *request = (const void *)call->request;
    const struct catalog_keyspace *keyspace =
        admin__keyspace_granted(call, request->keyspace, request->keyspace_id);
    struct slice start;
    struct slice end;
    uint8_t next[SHARD_KEYSPACE_PREFIX_SIZE];
    if (keyspace == NULL || !admin__full_key(call, keyspace->id, request->start, "start", &start) ||
        !admin__full_key(call, keyspace->id, request->end, "end", &end)) {
        return;
    }
    shard_keyspace_prefix(keyspace->id + 1, next);
    if (request->end.len == 0) { end = slice_make(next, sizeof(next)); }
    if (!admin__permit(call, access_span_of_range(start, end), ACCESS_READ)) { return; }
    if (slice_compare(start, end) >= 0) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "end", "must be greater than start");
        return;
    }
    start_page(call, start, end);
}
