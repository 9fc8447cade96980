// SPDX-License-Identifier: Apache-2.0
// IndexChange. Each attempt reads the schema, and commits the one step that is due:
//
//   create   add --> backfill, batch by batch; the last batch marks the index ready
//                       | a document does not fit
//   drop     drop <-----+
//              +--> delete entries, batch by batch; the last batch forgets the ID
//
// All progress is stored, in the schema and in the index's position. So any caller can go on
// after a crash, and of two concurrent callers the one that loses a conflict skips ahead.
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/shard/shard_home.h"
#include "txn/collection/collection_audit.h"
#include "txn/collection/collection_key.h"
#include "txn/collection/collection_runner.h"
#include "txn/gateway/gateway_bulk.h"

#include <stdio.h>
#include <string.h>

enum {
    BATCH_DOCUMENTS_MAX = 1000,
    BATCH_SIZE_MAX = 4 << 20,
    BATCH_DIVISOR = 4,  // after a conflict
    BATCH_DELETES_MAX = 4000,
    BATCH_SHARED_MAX = 200,  // of either, while other clients use the node
};

// Keys that existed at some time after the index was added. Any other document was written later,
// and therefore has its entries.
struct listing {
    struct hlc_ts schema_version;  // for which it was made
    struct hlc_ts at;
    struct buf keys;           // each behind its size
    struct codec_reader rest;  // those beyond the position
    struct buf start;          // of the next scan
    bool is_over;              // no scan follows
};

struct change {
    struct collection_audit audit;
    struct collection_keys keys;
    struct collection_schema *schema;
    struct hlc_ts schema_version;
    struct hlc_ts snapshot;  // at which the schema was read
    uint64_t index_id;       // 0 = not known yet
    uint64_t until_ns;
    bool has_progressed;
    bool has_changed;
    uint64_t indexed_count;
    // The backfill.
    struct buf position;  // the stored key of the last document done; empty = none
    struct listing listing;
    uint32_t batch_count;
    uint32_t pending_count;  // of the documents in the commit under way
    bool is_committing;
    bool has_failed;
    struct collection_rejection failure;
    // The deletion.
    uint64_t sweep_id;  // of the index whose position each attempt reads; 0 = none
    struct slice reading[2];
};

static void inspect(struct collection_op *op);

static void release(void *state) {
    struct change *self = state;
    collection__audit_deinit(&self->audit);
    collection__keys_deinit(&self->keys);
    collection_schema_unref(self->schema);
    buf_deinit(&self->position);
    buf_deinit(&self->listing.keys);
    buf_deinit(&self->listing.start);
}

static void finish(struct collection_op *op, bool is_done) {
    struct change *self = op->state;
    op->result.is_done = is_done;
    op->result.has_changed = self->has_changed;
    op->result.index_id = self->index_id;
    op->result.count = self->indexed_count;
    collection__finish(op);
}

static bool is_time_up(const struct collection_op *op) {
    const struct change *self = op->state;
    return self->has_progressed && collection__now_ns(op) >= self->until_ns;
}

// --- Yielding to other clients

static bool has_other_clients(const struct collection_op *op) {
    return gateway_has_other_clients(op->service->config.gateway,
                                     shard_keyspace_of(op->call->root));
}

static uint32_t batch_limit(const struct collection_op *op, uint32_t count) {
    return has_other_clients(op) ? (uint32_t)min_u64(count, BATCH_SHARED_MAX) : count;
}

static void begin_batch(struct collection_op *op) {
    collection__begin(op, true, inspect);
}

static void end_batch(struct collection_op *op) {
    const struct change *self = op->state;
    const uint64_t pause_ns =
        has_other_clients(op)
            ? gateway_pause_after_rows_ns(op->service->config.gateway, BATCH_SHARED_MAX)
            : 0;
    if (pause_ns == 0) {
        begin_batch(op);
        return;
    }
    collection__sleep(op, min_u64(collection__now_ns(op) + pause_ns, self->until_ns), begin_batch);
}

// --- Dropping

static void report_failure(struct collection_op *op, bool has_entries) {
    struct change *self = op->state;
    char *message = self->failure.message;
    const char *suffix = has_entries ? "; the index was dropped, and drop_index deletes the rest "
                                       "of its entries"
                                     : "; the index was dropped";
    const size_t size = strlen(message);
    if (size + strlen(suffix) < sizeof(self->failure.message)) {
        (void)snprintf(message + size, sizeof(self->failure.message) - size, "%s", suffix);
    }
    collection__refuse(op, STATUS_INVALID_ARGUMENT, &self->failure);
}

// Returns the end of an index's keys. Without its last byte, it is the key of the position.
static struct slice end_of_index(struct collection_op *op, uint64_t id) {
    const struct change *self = op->state;
    struct buf *key = &op->service->key;
    buf_reset(key);
    enum status st = collection_key_index(key, self->keys.root, id);
    if (st == STATUS_OK) { st = collection_key_end(key); }
    ASSERT(st == STATUS_OK);
    return collection__copy(op, buf_slice(key));
}

static struct slice position_key_of(struct collection_op *op, uint64_t id) {
    const struct slice end = end_of_index(op, id);
    return slice_make(end.data, end.size - 1);
}

static void on_swept(struct collection_op *op) {
    struct change *self = op->state;
    self->has_progressed = true;
    if (op->resume.size == 0 && self->schema->dropped_count > 1) {
        self->sweep_id = self->schema->dropped[1];
    }
    end_batch(op);
}

// A range delete would raise the shard's cutoff, and with it send all writers to the schema's
// shard. The commit validates the schema, because IDs start again if the collection is deleted.
static void delete_entries(struct collection_op *op) {
    struct change *self = op->state;
    for (uint32_t i = 0; i < op->row_count; i++) {
        if (i > 0 && op->buffer->bytes >= collection__batch_size_max(op)) {
            op->resume = op->rows[i].key;
            break;
        }
        const struct command_mutation mutation = {COMMAND_DELETE, .key = op->rows[i].key};
        if (!collection__buffer(op, &mutation)) { return; }
    }
    struct command_mutation position = {COMMAND_DELETE, .key = position_key_of(op, self->sweep_id)};
    if (op->resume.size > 0) {
        position.kind = COMMAND_PUT;
        position.value = shard_user_key(op->resume);
    }
    if (!collection__buffer(op, &position)) { return; }
    if (op->resume.size == 0 &&
        !collection__buffer_schema(op,
                                   collection_schema_forget(self->schema, &self->sweep_id, 1))) {
        return;
    }
    collection__commit(op, on_swept);
}

// The position of a drop is the first key that may remain. Without it, each call would cross the
// empty shards and the tombstones again, and might never get further. That of a backfill, which
// lies outside the index, counts as none.
static void sweep(struct collection_op *op, uint64_t id) {
    struct change *self = op->state;
    if (id != self->sweep_id) {
        self->sweep_id = id;
        collection__begin(op, true, inspect);
        return;
    }
    struct collection_scan scan = {op->rows[1].key, end_of_index(op, id),
                                   batch_limit(op, BATCH_DELETES_MAX), .is_keys_only = true};
    const struct slice position = op->rows[1].value;
    if (position.size <= SHARD_USER_KEY_SIZE_MAX &&
        slice_compare(position, shard_user_key(scan.start)) > 0 &&
        slice_compare(position, shard_user_key(scan.end)) < 0) {
        uint8_t *key = collection__alloc(op, SHARD_KEYSPACE_PREFIX_SIZE + position.size);
        memcpy(key, scan.start.data, SHARD_KEYSPACE_PREFIX_SIZE);
        memcpy(key + SHARD_KEYSPACE_PREFIX_SIZE, position.data, position.size);
        scan.start = slice_make(key, SHARD_KEYSPACE_PREFIX_SIZE + position.size);
    }
    collection__scan(op, &scan, delete_entries);
}

static void on_changed(struct collection_op *op) {
    struct change *self = op->state;
    self->has_changed = self->has_progressed = true;
    if (self->index_id == 0) { self->index_id = self->schema->next_id; }
    collection__begin(op, true, inspect);
}

static void drop(struct collection_op *op, const struct collection_index *index) {
    struct change *self = op->state;
    self->index_id = self->sweep_id = index->id;
    if (collection__buffer_schema(op, collection_schema_drop(self->schema, index->id))) {
        collection__commit_change(op, self->keys.root, on_changed);
    }
}

// It also deletes what interrupted drops of other indexes have left.
static void continue_drop(struct collection_op *op, const struct collection_index *index) {
    struct change *self = op->state;
    if (index != NULL && (self->index_id == 0 || self->index_id == index->id)) {
        drop(op, index);
        return;
    }
    // Any ID that is already in use protects a later index of this name.
    if (self->index_id == 0) { self->index_id = self->schema->next_id - 1; }
    if (self->schema->dropped_count == 0 || is_time_up(op)) {
        finish(op, self->schema->dropped_count == 0);
    } else {
        sweep(op, self->schema->dropped[0]);
    }
}

// An incomplete index would go on rejecting the writes of deployments that do not know it.
static void continue_failure(struct collection_op *op) {
    struct change *self = op->state;
    const struct collection_index *index = collection_schema_index(self->schema, self->index_id);
    const bool has_entries = collection_schema_is_dropped(self->schema, self->index_id);
    if (index != NULL && index->is_ready) {
        finish(op, true);  // The document was corrected, and another caller has finished.
    } else if (index != NULL) {
        drop(op, index);
    } else if (has_entries && !is_time_up(op)) {
        sweep(op, self->index_id);
    } else {
        report_failure(op, has_entries);
    }
}

// --- Listing keys

static void take_keys(struct collection_op *op) {
    struct change *self = op->state;
    struct listing *listing = &self->listing;
    if (op->failure != STATUS_OK) {
        listing->at = self->snapshot;
        collection__begin(op, true, inspect);
        return;
    }
    struct codec_writer w = codec_rewrite(&listing->keys);
    for (uint32_t i = 0; i < op->row_count; i++) {
        codec_put_slice(&w, op->rows[i].key);
    }
    if (w.status != STATUS_OK) {
        collection__fail_memory(op);
        return;
    }
    codec_reader_init(&listing->rest, buf_slice(&listing->keys));
    listing->is_over = op->resume.size == 0;
    collection__set_key(&listing->start, op->resume);
    collection__begin(op, true, inspect);
}

static void list_keys(struct collection_op *op) {
    struct change *self = op->state;
    const struct slice start = buf_slice(&self->listing.start);
    const struct slice position = buf_slice(&self->position);
    const struct collection_scan scan = {.start =
                                             slice_compare(position, start) > 0 ? position : start,
                                         .end = self->keys.documents_end,
                                         .row_limit = COMMAND_SCAN_ROWS_MAX,
                                         .is_keys_only = true};
    op->level = (struct command_snapshot){.consistency = COMMAND_AT, .at = self->listing.at};
    op->tolerated = STATUS_SNAPSHOT_TOO_OLD;
    collection__scan(op, &scan, take_keys);
}

// The earliest listing is the shortest, so that inserts cannot hold the backfill up.
static void reset_listing(struct change *self) {
    struct listing *listing = &self->listing;
    listing->at = listing->schema_version = self->schema_version;
    listing->is_over = false;
    codec_reader_init(&listing->rest, SLICE_EMPTY);
    collection__set_key(&listing->start, self->keys.documents);
}

static void skip_finished_keys(struct change *self) {
    struct codec_reader ahead = self->listing.rest;
    while (codec_remaining(&ahead) > 0 && slice_compare(codec_get_slice(&ahead, SHARD_KEY_SIZE_MAX),
                                                        buf_slice(&self->position)) <= 0) {
        self->listing.rest = ahead;
    }
}

// --- Backfilling

static void on_complete(struct collection_op *op) {
    struct change *self = op->state;
    self->indexed_count += self->pending_count;
    finish(op, true);
}

static void complete(struct collection_op *op) {
    struct change *self = op->state;
    const struct command_mutation mutation = {COMMAND_DELETE,
                                              .key = position_key_of(op, self->index_id)};
    if (collection__buffer(op, &mutation) &&
        collection__buffer_schema(op, collection_schema_complete(self->schema, self->index_id))) {
        collection__commit(op, on_complete);
    }
}

static void on_batch_committed(struct collection_op *op) {
    struct change *self = op->state;
    self->is_committing = false;
    self->has_progressed = true;
    self->indexed_count += self->pending_count;
    self->batch_count =
        (uint32_t)min_u64(2 * (uint64_t)self->audit.document_count, BATCH_DOCUMENTS_MAX);
    end_batch(op);
}

static void commit_batch(struct collection_op *op) {
    struct change *self = op->state;
    const struct collection_audit *audit = &self->audit;
    if (audit->has_permanent_fault) {
        self->has_failed = true;
        self->failure = audit->why;
        // The error ends the caller's loop, so this call has to delete all the entries.
        self->until_ns = collection__share_of_time_ns(op, UINT64_MAX);
        collection__begin(op, true, inspect);
        return;
    }
    self->is_committing = true;
    struct codec_reader keys = self->listing.rest;
    struct slice last = SLICE_EMPTY;
    for (uint32_t i = 0; i < audit->document_count; i++) {
        last = codec_get_slice(&keys, SHARD_KEY_SIZE_MAX);
        self->pending_count += audit->documents[i].found ? 1 : 0;
    }
    if (self->listing.is_over && codec_remaining(&keys) == 0 && !audit->needs_raise) {
        complete(op);
        return;
    }
    const struct command_mutation put = {COMMAND_PUT, position_key_of(op, self->index_id),
                                         .value = shard_user_key(last)};
    if (collection__buffer(op, &put) &&
        (!audit->needs_raise ||
         collection__buffer_schema(op, collection_schema_raise(self->schema)))) {
        collection__commit(op, on_batch_committed);
    }
}

static void audit_batch(struct collection_op *op) {
    struct change *self = op->state;
    struct collection_audit *audit = &self->audit;
    audit->schema = self->schema;
    audit->index = collection_schema_index(self->schema, self->index_id);
    audit->documents = op->rows;
    audit->document_count = op->row_count;
    collection__audit(op, commit_batch);
}

static void read_batch(struct collection_op *op) {
    struct change *self = op->state;
    struct codec_reader rest = self->listing.rest;
    self->batch_count = batch_limit(op, self->batch_count);
    struct slice *keys = collection__alloc(op, self->batch_count * sizeof(*keys));
    uint32_t count = 0;
    while (count < self->batch_count && codec_remaining(&rest) > 0) {
        keys[count++] = codec_get_slice(&rest, SHARD_KEY_SIZE_MAX);
    }
    op->read_size_max = BATCH_SIZE_MAX;
    collection__read(op, keys, count, audit_batch);
}

// Returns whether the position has moved. One that is not a document's key counts as none.
static bool take_position(struct collection_op *op, const struct command_row *row) {
    struct change *self = op->state;
    const struct slice key = collection__key_of_position(op, &self->keys, row->value);
    const bool has_moved = !slice_equal(key, buf_slice(&self->position));
    collection__set_key(&self->position, key);
    return has_moved;
}

static void backfill(struct collection_op *op, const struct command_row *position) {
    struct change *self = op->state;
    const bool has_moved = take_position(op, position);
    if (self->is_committing && has_moved) {
        self->has_progressed = true;  // through another caller
    } else if (self->is_committing) {
        self->batch_count = (uint32_t)max_u64(self->audit.document_count / BATCH_DIVISOR, 1);
    }
    self->is_committing = false;
    self->pending_count = 0;
    if (!hlc_equal(self->listing.schema_version, self->schema_version)) { reset_listing(self); }
    skip_finished_keys(self);
    const bool has_keys = codec_remaining(&self->listing.rest) > 0;
    if (!has_keys && self->listing.is_over) {
        complete(op);
    } else if (is_time_up(op)) {
        finish(op, false);
    } else if (has_keys) {
        read_batch(op);
    } else {
        collection__begin(op, false, list_keys);
    }
}

// --- Creating

static void check_unused(struct collection_op *op, struct slice start);

// Keys from before the index would pass for its entries, or for its position.
static void on_unused_page(struct collection_op *op) {
    const struct change *self = op->state;
    if (op->row_count > 0) {
        const struct slice prefix = position_key_of(op, self->schema->next_id);
        collection__fail(op, STATUS_FAILED_PRECONDITION,
                         "other keys already use the range of the new index; delete the prefix %s "
                         "first",
                         collection_show_tuple(shard_user_key(prefix)).text);
    } else if (op->resume.size > 0) {
        check_unused(op, op->resume);
    } else {
        collection__commit_change(op, self->keys.root, on_changed);
    }
}

static void check_unused(struct collection_op *op, struct slice start) {
    const struct change *self = op->state;
    const struct collection_scan scan = {start, end_of_index(op, self->schema->next_id), 1,
                                         .is_keys_only = true};
    op->is_peeking = false;
    collection__scan(op, &scan, on_unused_page);
}

static void add(struct collection_op *op) {
    struct change *self = op->state;
    const uint32_t keyspace = shard_keyspace_of(self->keys.root);
    if (shard_is_home(keyspace)) {
        collection__fail(op, STATUS_NOT_SUPPORTED,
                         "an active-active keyspace cannot have indexes, because its homes would "
                         "overwrite each other's entries");
        return;
    }
    if (shard_has_records(keyspace)) {
        collection__fail(op, STATUS_NOT_SUPPORTED,
                         "an etcd keyspace cannot have indexes, because writes through the etcd "
                         "API would not maintain them");
        return;
    }
    struct collection_schema *added = NULL;
    struct collection_rejection why;
    const enum status st =
        collection_schema_add(self->schema, &op->call->change.definition, &added, &why);
    if (st != STATUS_OK) {
        collection__refuse_or_fail(op, st, &why);
    } else if (collection__buffer_schema(op, added)) {
        check_unused(op, position_key_of(op, self->schema->next_id));
    }
}

static void continue_create(struct collection_op *op, const struct collection_index *index) {
    struct change *self = op->state;
    const struct collection_definition *definition = &op->call->change.definition;
    struct collection_rejection why;
    if (self->index_id != 0 && (index == NULL || index->id != self->index_id)) {
        (void)collection_reject(&why, "", definition->name,
                                "index \"%s\" of collection %s: it was dropped while it was being "
                                "built; call create_index again",
                                collection_show(definition->name).text,
                                collection_show_root(self->keys.root).text);
        collection__refuse(op, STATUS_FAILED_PRECONDITION, &why);
    } else if (index == NULL) {
        add(op);
    } else if (!collection_definition_matches(definition, index)) {
        (void)collection_index_reject(
            &why, index, "", "it exists with another definition; use a new name, or drop it first");
        collection__refuse(op, STATUS_FAILED_PRECONDITION, &why);
    } else if (index->is_ready) {
        self->index_id = index->id;
        finish(op, true);
    } else if (self->index_id == 0) {
        self->index_id = index->id;
        collection__begin(op, true, inspect);
    } else {
        backfill(op, &op->rows[1]);
    }
}

// --- Attempts

static void take_schema(struct collection_op *op) {
    struct change *self = op->state;
    const struct collection_change *change = &op->call->change;
    struct collection_schema *schema = collection__schema_of(op, self->keys.root, &op->rows[0]);
    if (schema == NULL) { return; }
    collection_schema_unref(self->schema);
    self->schema = schema;
    self->schema_version = op->rows[0].version;
    self->snapshot = op->snapshot;
    // Any snapshot that has this schema will do. A hot document would always be uncertain.
    op->is_certain = true;
    op->is_peeking = true;
    const struct collection_index *index = collection_schema_named(schema, change->definition.name);
    if (self->has_failed) {
        continue_failure(op);
    } else if (change->is_drop) {
        continue_drop(op, index);
    } else {
        continue_create(op, index);
    }
}

static void inspect(struct collection_op *op) {
    struct change *self = op->state;
    const uint64_t id =
        op->call->change.is_drop || self->has_failed ? self->sweep_id : self->index_id;
    self->reading[0] = self->keys.schema;
    if (id != 0) { self->reading[1] = position_key_of(op, id); }
    collection__read(op, self->reading, id != 0 ? 2 : 1, take_schema);
}

void collection__change(struct collection_op *op) {
    struct change *self = collection__state(op, sizeof(*self), release);
    collection__audit_init(&self->audit);
    collection__keys_init(&self->keys, op->call->root);
    self->audit.keys = &self->keys;
    self->audit.repairs = true;
    buf_init(&self->position, SHARD_KEY_SIZE_MAX);
    buf_init(&self->listing.start, SHARD_KEY_SIZE_MAX);
    buf_init(&self->listing.keys, COMMAND_PAYLOAD_SIZE_MAX);
    self->index_id = op->call->change.index_id;
    self->batch_count = BATCH_DOCUMENTS_MAX;
    self->until_ns = collection__share_of_time_ns(op, COLLECTION_MAINTENANCE_NS);
    collection__begin(op, true, inspect);
}
