// SPDX-License-Identifier: Apache-2.0
// Each commit of a revocation is decided from one snapshot, so any node can continue after a crash,
// and several can work on the same lease.
//
//   live ---------------- one page of keys ----------------> absent
//     \-- first page --> sealed -- pages -- last page -----/
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

enum {
    ATOMIC_KEYS = 4000,      // a lease with this many loses them in one commit
    PAGE_KEYS = 4800,        // the rest may be stale rows
    NARROW_PAGE_KEYS = 100,  // fewer than the shards that a commit may span
    CONFLICTS_MAX = 2,       // then the lease is sealed first, which stops the puts
};
_Static_assert(2 * PAGE_KEYS + 3 + ETCD_LEASE_MUTATIONS_MAX <= COMMAND_OPS_MAX,
               "a page fits in a commit");

static void begin(struct etcd_revocation *self);

static void on_commit(struct etcd_op *op) {
    struct etcd_revocation *self = (struct etcd_revocation *)op;
    if (op->status == STATUS_OK) { self->was_found = true; }
    if (op->status == STATUS_OK && !self->is_last) {
        // From now on, a live lease with this id is a new one.
        self->due_ms = ETCD_LEASE_SEALED;
        if (self->page_ns != 0) { op->deadline_ns = etcd_now(op->etcd) + self->page_ns; }
    } else if (op->status == STATUS_ABORTED_RETRY && etcd_now(op->etcd) < op->deadline_ns) {
        self->conflicts++;
    } else if (op->status == STATUS_INVALID_ARGUMENT && self->page.limit > NARROW_PAGE_KEYS) {
        self->page.limit = NARROW_PAGE_KEYS;
    } else {
        self->done(op);
        return;
    }
    begin(self);
}

// Stale rows must not spread a small lease's deletes over several revisions. If they fill a sixth
// of a page that is not the last, they are deleted first.
static bool only_prunes(const struct etcd_revocation *self) {
    uint32_t attached = 0;
    for (uint32_t i = 0; i < self->page.count; i++) {
        attached += self->page.entries[i].is_attached;
    }
    return !self->is_last && attached * PAGE_KEYS <= self->page.count * ATOMIC_KEYS;
}

// Deletes the keys of the page, if any, and seals or deletes the lease.
static void commit_page(struct etcd_revocation *self, bool has_read_index) {
    struct etcd_index_page *page = &self->page;
    const uint32_t keyspace = page->op.keyspace;
    const int64_t id = self->lease.id;
    ASSERT(self->lease.deadline_ms <= self->due_ms);
    ASSERT_IF(self->is_last, has_read_index);
    uint8_t keys[3][ETCD_LEASE_KEY_SIZE];
    struct command_span index = {etcd_lease_key(keyspace, ETCD_KEY_INDEX, id, keys[0]),
                                 etcd_index_end(keyspace, id, keys[1])};
    if (page->resume != NULL) { index.end = bytes_slice(page->resume); }
    struct command_span *reads = mem_alloc_array(page->count + 2, sizeof(*reads));
    struct command_mutation *writes =
        mem_alloc_array(page->count + 1 + ETCD_LEASE_MUTATIONS_MAX, sizeof(*writes));
    struct command_commit commit = {.snapshot = page->at, .reads = reads, .mutations = writes};
    struct etcd_lease_rows rows;
    const struct etcd_lease after = {id, 0, self->is_last ? 0 : ETCD_LEASE_SEALED};
    commit.mutation_count = etcd_lease_change(keyspace, self->lease, after, &rows, writes);
    reads[commit.read_count++].start = etcd_lease_key(keyspace, ETCD_KEY_RENEWAL, id, keys[2]);
    if (has_read_index) { reads[commit.read_count++] = index; }
    const bool prunes = only_prunes(self);
    if (page->count > 0 && !prunes) {
        writes[commit.mutation_count++] =
            (struct command_mutation){COMMAND_DELETE_RANGE, index.start, .value = index.end};
    }
    for (uint32_t i = 0; i < page->count; i++) {
        const struct etcd_index_entry *entry = &page->entries[i];
        if (prunes ? entry->is_attached : !entry->is_attached) { continue; }
        const struct slice key = prunes ? entry->index_key : entry->key;
        reads[commit.read_count++].start = key;
        writes[commit.mutation_count++] = (struct command_mutation){COMMAND_DELETE, .key = key};
    }
    const struct command_stamp own = page->op.stamp;
    if (self->lease.ttl == 0) { page->op.stamp = self->sealer; }
    etcd_op_commit(&page->op, &commit, on_commit);
    page->op.stamp = own;
    mem_free(writes);
    mem_free(reads);
    etcd__index_release(page);
}

static bool is_permitted(const struct etcd_revocation *self) {
    for (uint32_t i = 0; i < self->page.count; i++) {
        const struct etcd_index_entry *entry = &self->page.entries[i];
        if (entry->is_attached &&
            !self->caller->permits(self->caller->ctx, ETCD_WRITE, entry->key, SLICE_EMPTY)) {
            return false;
        }
    }
    return true;
}

static void on_page(struct etcd_op *op) {
    struct etcd_revocation *self = (struct etcd_revocation *)op;
    const bool checks = self->caller != NULL && self->lease.ttl != 0;
    const bool more = self->page.resume != NULL;
    if (op->status == STATUS_OK && checks && !is_permitted(self)) {
        op->status = STATUS_PERMISSION_DENIED;
    }
    if (op->status != STATUS_OK) {
        self->done(op);
    } else if (checks && more) {
        // Sealing dooms all keys, so all are checked before it.
        self->only_seals = true;
        etcd__index_next(&self->page, on_page);
    } else {
        if (self->only_seals) { etcd__index_release(&self->page); }
        self->is_last = !more && !self->only_seals;
        commit_page(self, true);
    }
}

static void on_sealer(struct etcd_op *op) {
    struct etcd_revocation *self = (struct etcd_revocation *)op;
    if (op->status != STATUS_OK) {
        self->done(op);
        return;
    }
    struct etcd_row row = {0};
    struct codec_reader r;
    struct command_writer writer;
    (void)etcd_op_next_row(op, &row);
    codec_reader_init(&r, row.writers);
    self->sealer.size = 0;
    if (command_writers_next(&r, &writer)) {
        command_stamp_init(&self->sealer, writer.user, writer.note);
    }
    etcd__index_next(&self->page, on_page);
}

// Whoever sealed the lease is the writer of all its deletes. That is taken from the provenance of
// the deadline row, because a raw commit could put any name into a value.
static void read_sealer(struct etcd_revocation *self) {
    struct etcd_op *op = &self->page.op;
    uint8_t key[ETCD_LEASE_KEY_SIZE + 1] = {0};
    const struct command_scan scan = {
        .snapshot.at = self->page.at,
        .start = etcd_lease_key(op->keyspace, ETCD_KEY_RENEWAL, self->lease.id, key),
        .end = slice_make(key, sizeof(key)),
        .row_limit = 1,
        .writers = true};
    etcd_op_scan(op, &scan, on_sealer);
}

static void on_lease(struct etcd_op *op) {
    struct etcd_revocation *self = (struct etcd_revocation *)op;
    if (op->status == STATUS_OK) { (void)etcd__leases_take(op, &self->lease, 1); }
    if (op->status != STATUS_OK || self->lease.deadline_ms == 0 ||
        self->lease.deadline_ms > self->due_ms) {
        self->done(op);
    } else if (self->lease.ttl == 0) {
        read_sealer(self);
    } else if (self->conflicts >= CONFLICTS_MAX && self->caller == NULL) {
        commit_page(self, false);
    } else {
        etcd__index_next(&self->page, on_page);
    }
}

static void on_floor(struct etcd_op *op) {
    struct etcd_revocation *self = (struct etcd_revocation *)op;
    if (op->status != STATUS_OK) {
        self->done(op);
        return;
    }
    self->page.at = op->floor = op->ts;
    etcd__leases_read(op, &self->lease, 1, on_lease);
}

static void begin(struct etcd_revocation *self) {
    etcd__index_reset(&self->page);
    self->only_seals = self->is_last = false;
    etcd_op_floor(&self->page.op, on_floor);
}

void etcd__revoke(struct etcd_revocation *self, etcd_op_fn done) {
    struct etcd_op *op = &self->page.op;
    if (self->page_ns != 0) { op->deadline_ns = etcd_now(op->etcd) + self->page_ns; }
    self->done = done;
    self->page.lease = self->lease.id;
    self->page.limit = PAGE_KEYS;
    begin(self);
}
