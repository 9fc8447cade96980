// SPDX-License-Identifier: Apache-2.0
// A blind put leaves the index row of the key's former lease behind, so only the record can tell
// whether a key is still attached.
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

enum {
    BATCH_MAX = 512,
    HASH_PRIME = 1000003,
    ROWS_SIZE_MAX = 3700 << 10,  // ends a page: 3.5 MiB of keys, and their prefixes
    VALUES_SIZE_MAX = 32 << 20,  // ends a page, which might otherwise never meet its deadline
};

static void scan_next(struct etcd_index_page *self);
static void compare_next(struct etcd_index_page *self);

static void resume_at(struct etcd_index_page *self, struct slice key) {
    bytes_unref(self->resume);
    self->resume = key.size > 0 ? bytes_copy(key) : NULL;
}

void etcd__index_release(struct etcd_index_page *self) {
    if (self->charged > 0) {
        fair_pool_release(&self->op.etcd->memory, self->op.owner, self->charged);
    }
    self->charged = 0;
    buf_deinit(&self->rows);
    mem_free(self->entries);
    self->entries = NULL;
    self->count = 0;
}

void etcd__index_reset(struct etcd_index_page *self) {
    etcd_op_deinit(&self->op);
    etcd__index_release(self);
    resume_at(self, SLICE_EMPTY);
}

static struct etcd_stall *find_stall(const struct etcd_index_page *self) {
    for (uint32_t i = 0; i < ETCD_STALLS_MAX; i++) {
        if (self->stalls->items[i].shards == self->shards) { return &self->stalls->items[i]; }
    }
    return NULL;
}

static void update_stalls(struct etcd_index_page *self, bool has_answer) {
    struct etcd_stall *stall = find_stall(self);
    if (has_answer && stall != NULL) {
        stall->shards = 0;
    } else if (stall != NULL) {
        // A probe may fail long before its deadline.
        stall->next_probe_ns =
            min_u64(stall->next_probe_ns, etcd_now(self->op.etcd) + ETCD_ATTEMPT_NS);
    } else if (!has_answer) {
        self->stalls->items[self->stalls->added++ % ETCD_STALLS_MAX] =
            (struct etcd_stall){.shards = self->shards};
    }
}

// Returns false if the shards of these sorted keys have stalled, and another page is probing them.
static bool admit_read(struct etcd_index_page *self, const struct slice *keys, uint32_t count) {
    const struct shard_descriptor *last = NULL;
    self->shards = 1;
    for (uint32_t i = 0; i < count; i++) {
        const struct shard_descriptor *shard = shard_map_find(self->op.etcd->config.map, keys[i]);
        if (shard != NULL && shard != last) {
            self->shards = self->shards * HASH_PRIME + shard->id.v;
        }
        last = shard;
    }
    struct etcd_stall *stall = find_stall(self);
    if (stall == NULL) { return true; }
    if (etcd_now(self->op.etcd) < stall->next_probe_ns) { return false; }
    stall->next_probe_ns = self->op.deadline_ns;
    return true;
}

static void on_records(struct etcd_op *op) {
    struct etcd_index_page *self = (struct etcd_index_page *)op;
    const bool is_too_large =
        op->status == STATUS_RESOURCE_EXHAUSTED || op->status == STATUS_OVERLOADED;
    if (self->stalls != NULL) { update_stalls(self, op->status == STATUS_OK || is_too_large); }
    if (is_too_large && self->batch > 1) {
        self->batch /= 8;
        compare_next(self);
        return;
    }
    if (op->status != STATUS_OK) {
        self->done(op);
        return;
    }
    for (struct etcd_row row; self->compared < self->count && etcd_op_next_row(op, &row);) {
        struct etcd_index_entry *entry = &self->entries[self->compared++];
        entry->is_attached = row.lease == etcd_lease_of_key(entry->index_key);
        self->values_size += row.value.size;
    }
    if (self->values_size >= VALUES_SIZE_MAX && self->compared < self->count) {
        self->count = self->compared;
        resume_at(self, self->entries[self->count].index_key);
    }
    compare_next(self);
}

static void compare_next(struct etcd_index_page *self) {
    struct slice keys[BATCH_MAX];
    const uint32_t count = (uint32_t)min_u64(self->batch, self->count - self->compared);
    for (uint32_t i = 0; i < count; i++) {
        keys[i] = self->entries[self->compared + i].key;
    }
    if (count > 0 && self->stalls != NULL && !admit_read(self, keys, count)) {
        self->op.status = STATUS_UNAVAILABLE;
        self->done(&self->op);
    } else if (count > 0) {
        etcd_op_read(&self->op, self->at, keys, count, on_records);
    } else {
        self->done(&self->op);
    }
}

static void charge(struct etcd_index_page *self, size_t size) {
    fair_pool_charge(&self->op.etcd->memory, self->op.owner, size);
    self->charged += size;
}

static void take_entries(struct etcd_index_page *self) {
    // The keys follow the array. Each is shorter than its row.
    const size_t size = self->count * sizeof(*self->entries) + self->rows.size;
    self->entries = mem_alloc(size);
    charge(self, size);
    uint8_t *space = (uint8_t *)(self->entries + self->count);
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&self->rows));
    for (uint32_t i = 0; i < self->count; i++) {
        const struct slice row = codec_get_slice(&r, SHARD_KEY_SIZE_MAX);
        const struct slice key =
            shard_full_key(self->op.keyspace, etcd_user_key_of_index(row), space);
        self->entries[i] = (struct etcd_index_entry){row, key, false};
        space += key.size;
    }
    ASSERT(r.status == STATUS_OK);
}

// If the page fills up, the scan is made to resume at the first row that is left.
static enum status keep_rows(struct etcd_index_page *self) {
    struct codec_writer w;
    codec_writer_init(&w, &self->rows);
    for (struct etcd_row row; etcd_op_next_row(&self->op, &row); self->count++) {
        if (self->rows.size >= ROWS_SIZE_MAX) {
            self->op.more = true;
            self->op.resume = row.key;
            break;
        }
        codec_put_slice(&w, row.key);
    }
    charge(self, self->rows.capacity - self->charged);
    return w.status == STATUS_OK ? STATUS_OK : STATUS_OVERLOADED;
}

// A scan ends with its shard, but the page continues, so that one commit can revoke a small lease.
static void on_index(struct etcd_op *op) {
    struct etcd_index_page *self = (struct etcd_index_page *)op;
    if (op->status == STATUS_OK) { op->status = keep_rows(self); }
    if (op->status != STATUS_OK) {
        etcd__index_release(self);
        self->done(op);
        return;
    }
    resume_at(self, op->more ? op->resume : SLICE_EMPTY);
    if (op->more && self->count < self->limit && self->rows.size < ROWS_SIZE_MAX) {
        scan_next(self);
        return;
    }
    if (self->count > 0) { take_entries(self); }
    compare_next(self);
}

static void scan_next(struct etcd_index_page *self) {
    const uint32_t keyspace = self->op.keyspace;
    uint8_t start[ETCD_LEASE_KEY_SIZE];
    uint8_t end[ETCD_LEASE_KEY_SIZE];
    // As keys, lease ids run from 0 to -1.
    struct command_scan scan = {
        .snapshot.at = self->at,
        .start = etcd_lease_key(keyspace, ETCD_KEY_INDEX, self->lease, start),
        .end = etcd_index_end(keyspace, self->lease != 0 ? self->lease : -1, end),
        .row_limit = self->limit - self->count,
        .keys_only = true};
    if (self->resume != NULL) { scan.start = bytes_slice(self->resume); }
    etcd_op_scan(&self->op, &scan, on_index);
}

void etcd__index_next(struct etcd_index_page *self, etcd_op_fn done) {
    etcd__index_release(self);
    buf_init(&self->rows, COMMAND_PAYLOAD_SIZE_MAX);
    self->done = done;
    self->compared = 0;
    self->values_size = 0;
    self->batch = BATCH_MAX;
    scan_next(self);
}
