// SPDX-License-Identifier: Apache-2.0
// The unary methods of the Lease service. Each starts from a floor, on any node.
#include "api/etcd/core/etcd.h"
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

enum { PAGE_ROWS = 2000, ITEM_OVERHEAD = 48 };

struct lease_job {
    struct etcd_revocation revocation;  // every method uses its lease, page and op
    struct etcd_call *call;
    etcd_op_fn on_lease;
    int64_t ttl;       // to report
    struct buf items;  // the keys or ids of the response, as encoded slices
    size_t item_count;
    uint64_t charged;
};

static const struct etcd_error list_too_long = {
    ETCD_CODE_RESOURCE_EXHAUSTED,
    "lightcone: the list exceeds the memory budget; retry, or give the node more memory"};

static void finish(struct lease_job *self, ProtobufCMessage *response,
                   const struct etcd_error *error) {
    const struct etcd_op *op = &self->revocation.page.op;
    self->call->done(self->call, response, error);
    if (self->charged > 0) { fair_pool_release(&op->etcd->memory, op->owner, self->charged); }
    etcd__index_reset(&self->revocation.page);
    buf_deinit(&self->items);
    mem_free(self);
}

// Ends the call if the operation has failed.
static bool has_failed(struct etcd_op *op) {
    if (op->status == STATUS_OK) { return false; }
    const struct etcd_error error = etcd__lease_error(op);
    finish(op->ctx, NULL, &error);
    return true;
}

static void cancel(struct etcd_call *call) {
    finish(call->state, NULL, &etcd_error_canceled);
}

static struct lease_job *job_create(struct etcd *etcd, struct etcd_call *call, int64_t id) {
    struct lease_job *self = mem_alloc(sizeof(*self));
    etcd_op_init(&self->revocation.page.op, etcd, &call->caller, self);
    self->revocation.page.op.deadline_ns = call->deadline_ns;
    self->revocation.lease.id = id;
    self->call = call;
    buf_init(&self->items, BYTES_SIZE_MAX);
    call->state = self;
    call->cancel = cancel;
    return self;
}

static Etcdpb__ResponseHeader header_of(const struct etcd_op *op) {
    Etcdpb__ResponseHeader header = ETCDPB__RESPONSE_HEADER__INIT;
    header.revision = etcd_revision(op->ts);
    return header;
}

// Ends the call and returns false if there is no room.
static bool add_item(struct lease_job *self, struct slice item) {
    const struct etcd_op *op = &self->revocation.page.op;
    const uint64_t size = item.size + ITEM_OVERHEAD;
    if (buf_reserve(&self->items, size) != STATUS_OK ||
        !fair_pool_take(&op->etcd->memory, op->owner, size)) {
        finish(self, NULL, &list_too_long);
        return false;
    }
    struct codec_writer w;
    codec_writer_init(&w, &self->items);
    codec_put_slice(&w, item);
    self->charged += size;
    self->item_count++;
    return true;
}

static void read_lease(struct etcd_op *op) {
    struct lease_job *self = op->ctx;
    if (!has_failed(op)) { etcd__leases_read(op, &self->revocation.lease, 1, self->on_lease); }
}

// --- Grant ---

static void grant_begin(struct lease_job *self) {
    struct etcd_op *op = &self->revocation.page.op;
    int64_t id = ((const Etcdpb__LeaseGrantRequest *)self->call->request)->id;
    while (id == 0) {
        id = (int64_t)(env_random(op->etcd->config.env) >> 1);
    }
    self->revocation.lease.id = id;
    etcd_op_floor(op, read_lease);
}

static void on_granted(struct etcd_op *op) {
    struct lease_job *self = op->ctx;
    if (op->status == STATUS_ABORTED_RETRY && etcd_now(op->etcd) < op->deadline_ns) {
        grant_begin(self);
    } else if (!has_failed(op)) {
        Etcdpb__ResponseHeader header = header_of(op);
        Etcdpb__LeaseGrantResponse response = ETCDPB__LEASE_GRANT_RESPONSE__INIT;
        response.header = &header;
        response.id = self->revocation.lease.id;
        response.ttl = self->ttl;
        finish(self, &response.base, NULL);
    }
}

static void on_id_freed(struct etcd_op *op) {
    if (!has_failed(op)) { grant_begin(op->ctx); }
}

static void on_grant_read(struct etcd_op *op) {
    struct lease_job *self = op->ctx;
    struct etcd_lease *lease = &self->revocation.lease;
    if (has_failed(op)) { return; }
    const int64_t clock_ms = etcd__leases_take(op, lease, 1);
    if (lease->ttl != 0) {
        finish(self, NULL, &etcd_error_lease_exists);
        return;
    }
    if (lease->deadline_ms == ETCD_LEASE_SEALED) {
        // The new lease must not inherit the remaining keys.
        self->revocation.due_ms = ETCD_LEASE_SEALED;
        etcd__revoke(&self->revocation, on_id_freed);
        return;
    }
    uint8_t key[ETCD_LEASE_KEY_SIZE];
    struct etcd_lease_rows rows;
    struct command_mutation writes[ETCD_LEASE_MUTATIONS_MAX];
    const struct command_span read = {
        .start = etcd_lease_key(op->keyspace, ETCD_KEY_RENEWAL, lease->id, key)};
    const struct etcd_lease granted = etcd_lease_renewed(lease->id, self->ttl, clock_ms);
    const struct command_commit commit = {
        .snapshot = op->ts,
        .read_count = 1,
        .reads = &read,
        .mutation_count = etcd_lease_change(op->keyspace, *lease, granted, &rows, writes),
        .mutations = writes};
    op->floor = op->ts;
    etcd_op_commit(op, &commit, on_granted);
}

void etcd_lease_grant(struct etcd *self, struct etcd_call *call) {
    const Etcdpb__LeaseGrantRequest *request = (const Etcdpb__LeaseGrantRequest *)call->request;
    if (request->ttl > ETCD_LEASE_TTL_MAX) {
        call->done(call, NULL, &etcd_error_lease_ttl_too_large);
        return;
    }
    struct lease_job *job = job_create(self, call, request->id);
    job->ttl = request->ttl > ETCD_LEASE_TTL_MIN ? request->ttl : ETCD_LEASE_TTL_MIN;
    job->on_lease = on_grant_read;
    grant_begin(job);
}

// --- Revoke ---

static void on_revoked(struct etcd_op *op) {
    struct lease_job *self = op->ctx;
    if (has_failed(op)) { return; }
    if (!self->revocation.was_found) {
        finish(self, NULL, &etcd_error_lease_not_found);
        return;
    }
    Etcdpb__ResponseHeader header = header_of(op);
    Etcdpb__HeaderResponse response = ETCDPB__HEADER_RESPONSE__INIT;
    response.header = &header;
    finish(self, &response.base, NULL);
}

void etcd_lease_revoke(struct etcd *self, struct etcd_call *call) {
    struct lease_job *job =
        job_create(self, call, ((const Etcdpb__LeaseRevokeRequest *)call->request)->id);
    job->revocation.due_ms = INT64_MAX;
    job->revocation.caller = etcd__may_write_all(&call->caller) ? NULL : &call->caller;
    etcd__revoke(&job->revocation, on_revoked);
}

// --- TimeToLive ---

static void send_time_to_live(struct lease_job *self) {
    Etcdpb__ResponseHeader header = header_of(&self->revocation.page.op);
    Etcdpb__LeaseTimeToLiveResponse response = ETCDPB__LEASE_TIME_TO_LIVE_RESPONSE__INIT;
    response.header = &header;
    response.id = self->revocation.lease.id;
    response.ttl = self->ttl;
    response.grantedttl = self->revocation.lease.ttl;
    response.keys = mem_alloc_array(self->item_count + 1, sizeof(*response.keys));
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&self->items));
    while (response.n_keys < self->item_count) {
        response.keys[response.n_keys++] = etcd_binary(codec_get_slice(&r, SHARD_KEY_SIZE_MAX));
    }
    finish(self, &response.base, NULL);
    mem_free(response.keys);
}

static void on_keys(struct etcd_op *op) {
    struct lease_job *self = op->ctx;
    struct etcd_index_page *page = &self->revocation.page;
    const struct etcd_caller *caller = &self->call->caller;
    if (has_failed(op)) { return; }
    for (uint32_t i = 0; i < page->count; i++) {
        const struct slice key = page->entries[i].key;
        if (!page->entries[i].is_attached) { continue; }
        if (caller->permits != NULL && !caller->permits(caller->ctx, ETCD_READ, key, SLICE_EMPTY)) {
            finish(self, NULL, &etcd_error_permission_denied);
            return;
        }
        if (!add_item(self, shard_user_key(key))) { return; }
    }
    if (page->resume != NULL) {
        etcd__index_next(page, on_keys);
    } else {
        send_time_to_live(self);
    }
}

// Returns the whole seconds that are certainly left, or -1 once the lease and its keys are gone.
static int64_t seconds_left(struct etcd_lease lease, int64_t clock_ms) {
    if (lease.deadline_ms == 0) { return -1; }
    const uint64_t latest_ms = (uint64_t)clock_ms + ETCD_LEASE_LEAD_MS + 1;
    return (int64_t)((max_u64((uint64_t)lease.deadline_ms, latest_ms) - latest_ms) / 1000);
}

static void on_time_to_live_read(struct etcd_op *op) {
    struct lease_job *self = op->ctx;
    struct etcd_index_page *page = &self->revocation.page;
    if (has_failed(op)) { return; }
    const int64_t clock_ms = etcd__leases_take(op, &self->revocation.lease, 1);
    self->ttl = seconds_left(self->revocation.lease, clock_ms);
    if (self->ttl < 0 || !((const Etcdpb__LeaseTimeToLiveRequest *)self->call->request)->keys) {
        send_time_to_live(self);
        return;
    }
    page->at = op->ts;
    page->limit = PAGE_ROWS;
    page->lease = self->revocation.lease.id;
    etcd__index_next(page, on_keys);
}

void etcd_lease_time_to_live(struct etcd *self, struct etcd_call *call) {
    struct lease_job *job =
        job_create(self, call, ((const Etcdpb__LeaseTimeToLiveRequest *)call->request)->id);
    job->on_lease = on_time_to_live_read;
    etcd_op_floor(&job->revocation.page.op, read_lease);
}

// --- Leases ---

static void send_leases(struct lease_job *self) {
    Etcdpb__ResponseHeader header = header_of(&self->revocation.page.op);
    Etcdpb__LeaseLeasesResponse response = ETCDPB__LEASE_LEASES_RESPONSE__INIT;
    Etcdpb__LeaseStatus *leases = mem_alloc_array(self->item_count + 1, sizeof(*leases));
    response.header = &header;
    response.n_leases = self->item_count;
    response.leases = mem_alloc_array(self->item_count + 1, sizeof(Etcdpb__LeaseStatus *));
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&self->items));
    for (size_t i = 0; i < self->item_count; i++) {
        etcdpb__lease_status__init(&leases[i]);
        leases[i].id = etcd_lease_of_queue_key(codec_get_slice(&r, SHARD_KEY_SIZE_MAX)).id;
        response.leases[i] = &leases[i];
    }
    finish(self, &response.base, NULL);
    mem_free(response.leases);
    mem_free(leases);
}

static void on_leases(struct etcd_op *op) {
    if (has_failed(op)) { return; }
    for (struct etcd_row row; etcd_op_next_row(op, &row);) {
        if (!add_item(op->ctx, row.key)) { return; }
    }
    if (op->more) {
        etcd__reserved_scan(op, ETCD_KEY_QUEUE, op->resume, PAGE_ROWS, on_leases);
    } else {
        send_leases(op->ctx);
    }
}

// The queue gives etcd's order, which is by expiry.
static void scan_leases(struct etcd_op *op) {
    if (!has_failed(op)) {
        etcd__reserved_scan(op, ETCD_KEY_QUEUE, SLICE_EMPTY, PAGE_ROWS, on_leases);
    }
}

void etcd_lease_leases(struct etcd *self, struct etcd_call *call) {
    etcd_op_floor(&job_create(self, call, 0)->revocation.page.op, scan_leases);
}
