// SPDX-License-Identifier: Apache-2.0
// An unsafe recovery rolls back some shards but not others, so any row of a lease can be missing.
// One pass over the keyspace rewrites the rows, and seals the leases that have lost their TTL.
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/obs/log.h"
#include "txn/apply/apply.h"

#define REST_NS (5000 * ETCD_MS)
enum { PAGE_ROWS = 500 };

struct etcd_repair {
    struct etcd_op scan;
    struct etcd_op fix;
    struct timer timer;
    int64_t recovery;  // the one that the pass is for
    bool is_done;
    struct bytes *resume;  // the start of the current page; NULL for the first
    struct etcd_row row;
    struct etcd_lease lease;  // of that row
};

static void rest(struct etcd_repair *self) {
    etcd_op_deinit(&self->scan);
    etcd_op_deinit(&self->fix);
    timer_by(self->scan.etcd->config.timers, &self->timer, etcd_now(self->scan.etcd) + REST_NS);
}

static bool has_failed(const struct etcd_op *op) {
    if (op->status != STATUS_OK) { rest(op->ctx); }
    return op->status != STATUS_OK;
}

static struct etcd_op *with_deadline(struct etcd_op *op) {
    op->deadline_ns = etcd_now(op->etcd) + ETCD_ATTEMPT_NS;
    return op;
}

static bool is_of_kind(const struct etcd_repair *self, uint8_t kind) {
    uint8_t key[ETCD_RESERVED_KEY_SIZE];
    return slice_has_prefix(self->row.key, etcd_reserved_key(self->scan.keyspace, kind, key));
}

// --- One row ---

static void next_row(struct etcd_repair *self);
static void read_lease(struct etcd_op *op);

static void on_fixed(struct etcd_op *op) {
    if (op->status == STATUS_ABORTED_RETRY && etcd_now(op->etcd) < op->deadline_ns) {
        etcd_op_floor(op, read_lease);
    } else if (!has_failed(op)) {
        next_row(op->ctx);
    }
}

// A deadline beyond that of a renewal means that the clock was rolled back.
static struct etcd_lease repaired(struct etcd_lease lease, int64_t clock_ms) {
    if (lease.ttl == 0) { return (struct etcd_lease){lease.id, 0, ETCD_LEASE_SEALED}; }
    const struct etcd_lease renewed = etcd_lease_renewed(lease.id, lease.ttl, clock_ms);
    return lease.deadline_ms == 0 || lease.deadline_ms > renewed.deadline_ms ? renewed : lease;
}

// The row may be outdated. That leaves at most a stale index row, or a sealed lease without keys.
static void on_lease(struct etcd_op *op) {
    struct etcd_repair *self = op->ctx;
    if (has_failed(op)) { return; }
    const int64_t clock_ms = etcd__leases_take(op, &self->lease, 1);
    struct etcd_lease before = self->lease;
    const struct etcd_lease after = repaired(before, clock_ms);
    if (before.ttl == 0 && before.deadline_ms != ETCD_LEASE_SEALED) {
        LOG_WARN("etcd.lease.missing", LOG_U64("keyspace", op->keyspace),
                 LOG_I64("lease", before.id), LOG_STR("action", "deleting any keys that have it"));
    }
    if (before.deadline_ms == after.deadline_ms) { before.deadline_ms = 0; }  // rewrites its rows
    struct etcd_lease_rows rows;
    struct command_mutation writes[ETCD_LEASE_MUTATIONS_MAX + 1];
    uint32_t count = etcd_lease_change(op->keyspace, before, after, &rows, writes);
    // The deadline row comes first. Rewriting a sealed one would lose its writer, the revoker.
    if (self->lease.deadline_ms == ETCD_LEASE_SEALED) { writes[0] = writes[--count]; }
    uint8_t index[ETCD_LEASE_KEY_SIZE + SHARD_KEY_SIZE_MAX];
    const struct slice key = shard_user_key(self->row.key);
    if (etcd_key_is_visible(key)) {
        writes[count++] = (struct command_mutation){
            COMMAND_PUT, .key = etcd_index_key(op->keyspace, after.id, key, index)};
    } else if (is_of_kind(self, ETCD_KEY_QUEUE)) {
        const int64_t queued_ms = etcd_lease_of_queue_key(self->row.key).deadline_ms;
        if (queued_ms != before.deadline_ms && queued_ms != after.deadline_ms) {
            writes[count++] = (struct command_mutation){COMMAND_DELETE, .key = self->row.key};
        }
    }
    uint8_t renewal[ETCD_LEASE_KEY_SIZE];
    const struct command_span read = {
        .start = etcd_lease_key(op->keyspace, ETCD_KEY_RENEWAL, after.id, renewal)};
    const struct command_commit commit = {.snapshot = op->ts,
                                          .read_count = 1,
                                          .reads = &read,
                                          .mutation_count = count,
                                          .mutations = writes};
    op->floor = op->ts;
    etcd_op_commit(op, &commit, on_fixed);
}

static void read_lease(struct etcd_op *op) {
    struct etcd_repair *self = op->ctx;
    if (!has_failed(op)) { etcd__leases_read(op, &self->lease, 1, on_lease); }
}

// --- The pass ---

static int64_t lease_of_row(const struct etcd_repair *self) {
    if (is_of_kind(self, ETCD_KEY_QUEUE)) { return etcd_lease_of_queue_key(self->row.key).id; }
    if (is_of_kind(self, ETCD_KEY_LEASE) || is_of_kind(self, ETCD_KEY_RENEWAL)) {
        return etcd_lease_of_key(self->row.key);
    }
    return self->row.lease;
}

static void on_page(struct etcd_op *op) {
    if (!has_failed(op)) { next_row(op->ctx); }
}

static void on_marker(struct etcd_op *op) {
    struct etcd_repair *self = op->ctx;
    if (has_failed(op)) { return; }
    struct etcd_row row = {0};
    (void)etcd_op_next_row(op, &row);
    self->is_done = etcd_number_decode(row.value) == self->recovery;
    if (self->is_done) {
        rest(self);
        return;
    }
    uint8_t start[SHARD_KEYSPACE_PREFIX_SIZE];
    uint8_t end[ETCD_RESERVED_KEY_SIZE];
    struct command_scan scan = {.snapshot.at = op->ts,
                                .start = shard_full_key(op->keyspace, SLICE_EMPTY, start),
                                .end = etcd_reserved_key(op->keyspace, ETCD_KEY_QUEUE + 1, end),
                                .row_limit = PAGE_ROWS,
                                .keys_only = true};
    if (self->resume != NULL) { scan.start = bytes_slice(self->resume); }
    etcd_op_scan(op, &scan, on_page);
}

static void read_marker(struct etcd_op *op) {
    uint8_t space[ETCD_RESERVED_KEY_SIZE];
    const struct slice key = etcd_reserved_key(op->keyspace, ETCD_KEY_REPAIRED, space);
    if (!has_failed(op)) { etcd_op_read(op, op->ts, &key, 1, on_marker); }
}

static void on_marked(struct etcd_op *op) {
    rest(op->ctx);
}

static void next_row(struct etcd_repair *self) {
    while (etcd_op_next_row(&self->scan, &self->row)) {
        self->lease.id = lease_of_row(self);
        if (self->lease.id == 0) { continue; }
        etcd_op_floor(with_deadline(&self->fix), read_lease);
        return;
    }
    struct etcd_op *op = with_deadline(&self->scan);
    if (op->more) {
        bytes_unref(self->resume);
        self->resume = bytes_copy(op->resume);
        etcd_op_floor(op, read_marker);
        return;
    }
    uint8_t key[ETCD_RESERVED_KEY_SIZE];
    uint8_t value[ETCD_NUMBER_SIZE];
    const struct command_mutation put = {COMMAND_PUT,
                                         etcd_reserved_key(op->keyspace, ETCD_KEY_REPAIRED, key),
                                         .value = etcd_number_encode(self->recovery, value)};
    etcd_op_commit(op, &(struct command_commit){.mutation_count = 1, .mutations = &put}, on_marked);
}

// A restore counts too, because its backup may have been taken before a repair ended.
// Returns false if this node no longer leads the first shard, which records the restore.
static bool last_recovery(const struct etcd_repair *self, int64_t *out) {
    const struct etcd_config *config = &self->scan.etcd->config;
    uint8_t key[SHARD_KEYSPACE_PREFIX_SIZE];
    const struct shard_descriptor *first =
        shard_map_at_or_after(config->map, shard_full_key(self->scan.keyspace, SLICE_EMPTY, key));
    const struct replica *replica =
        first != NULL ? replica_table_find(config->table, first->id) : NULL;
    if (replica == NULL || !replica_is_leader(replica)) { return false; }
    const struct hlc_ts restored = apply_fence(config->apply, first->id)->created;
    *out =
        (int64_t)hlc_larger(restored, shard_map_recovered_at(config->map, self->scan.keyspace)).v;
    return true;
}

static void on_timer(void *ctx) {
    struct etcd_repair *self = ctx;
    int64_t recovery = 0;
    if (last_recovery(self, &recovery) && recovery != self->recovery) {
        self->recovery = recovery;
        self->is_done = false;
        bytes_unref(self->resume);
        self->resume = NULL;
    }
    if (self->is_done) {
        rest(self);
    } else {
        etcd_op_floor(with_deadline(&self->scan), read_marker);
    }
}

struct etcd_repair *etcd__repair_create(struct etcd *etcd, uint32_t keyspace) {
    struct etcd_repair *self = mem_alloc(sizeof(*self));
    etcd__system_op_init(&self->scan, etcd, keyspace, self);
    etcd__system_op_init(&self->fix, etcd, keyspace, self);
    self->timer = (struct timer){.fire = on_timer, .ctx = self};
    rest(self);
    return self;
}

void etcd__repair_destroy(struct etcd_repair *self) {
    timer_stop(self->scan.etcd->config.timers, &self->timer);
    etcd_op_deinit(&self->scan);
    etcd_op_deinit(&self->fix);
    bytes_unref(self->resume);
    mem_free(self);
}
