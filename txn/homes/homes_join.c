// SPDX-License-Identifier: Apache-2.0
// Builds the transaction that joins pages into the home.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "txn/homes/homes_internal.h"

// Larger joins would hold their locks, and the shard loop, for too long.
enum { COMBINED_KEYS_MAX = 2048, COMBINED_SIZE_MAX = 4 * HOMES_PAGE_SIZE };

void homes__join_clear(struct homes_join *self) {
    homes_batch_clear(&self->batch);
    crdt_progress_deinit(&self->progress);
    bytes_unref(self->cursor);
    *self = (struct homes_join){0};
}

void homes__join_begin(struct homes_receiver *self, struct homes_link *link) {
    ASSERT(self->phase == HOMES_READY);
    ASSERT(self->join.batch.count == 0);
    self->join.link = link;
    const enum status st = crdt_progress_load(
        &self->join.progress, bytes_slice(self->progress.encoded), self->progress.home, HLC_MAX);
    ASSERT(st == STATUS_OK);
}

// A row keeps the vector of its own page. A later page may omit a change that the receiver already
// has, and that page's vector would then remove it.
static struct homes_change *add_row(struct homes_join *self, const struct homes_queued *queued,
                                    const struct homes_row *row) {
    struct homes_change *change = homes_batch_add(&self->batch, row);
    change->vector = *crdt_progress_at(&queued->progress, row->key);
    return change;
}

// --- Streamed pages ---

static bool has_room(const struct homes_receiver *self, const struct homes_page *page) {
    const struct homes_limits *limits = &self->homes->config.limits;
    const struct homes_batch *batch = &self->join.batch;
    const uint64_t keys_max = self->join.link->is_narrow
                                  ? limits->page_keys
                                  : min_u64(limits->join_keys, COMBINED_KEYS_MAX);
    return batch->count == 0 || (batch->count + page->row_count <= keys_max &&
                                 batch->size + page->rows.size <= COMBINED_SIZE_MAX);
}

static bool is_usable(struct homes_receiver *self, const struct homes_queued *queued) {
    struct homes_join *join = &self->join;
    // A resumed scan leaves the earlier keys behind. A restarted sender may leave a gap too.
    if (hlc_before(crdt_progress_min(&join->progress).of[queued->progress.home],
                   queued->page.after)) {
        join->link->state = HOMES_LINK_LOST;
        return false;
    }
    const uint32_t missing = crdt_progress_below_baseline(&join->progress, &queued->progress);
    if (missing != 0 && join->page_count == 0) { homes__link_block(self, join->link, missing); }
    return missing == 0;
}

void homes__join_add_streamed(struct homes_receiver *self) {
    struct homes_join *join = &self->join;
    for (const struct homes_queued *it = join->link->pages;
         it != NULL && !it->page.scan && has_room(self, &it->page) && is_usable(self, it);
         it = it->next) {
        struct codec_reader r;
        codec_reader_init(&r, it->page.rows);
        for (struct homes_row row; homes_row_next(&r, &row);) {
            crdt_vector_drop_known(&row.news, crdt_progress_at(&self->progress, row.key));
            if (crdt_vector_homes(&row.news) != 0) { (void)add_row(join, it, &row); }
        }
        crdt_progress_advance(&join->progress, &it->progress);
        join->page_count++;
    }
}

// --- Scanned pages ---

struct slice homes__join_scan_start(const struct homes_link *link) {
    return link->cursor != NULL ? bytes_slice(link->cursor) : link->pages->page.start;
}

// Keeps a local key in the join only if that changes it.
static enum status compare(struct homes_receiver *self, const struct command_row *local) {
    struct homes_join *join = &self->join;
    struct homes_change *change = homes_batch_find(&join->batch, local->key);
    if (change == NULL) {
        change = add_row(join, join->link->pages, &(struct homes_row){.key = local->key});
    }
    struct crdt ours;
    struct crdt theirs = {0};
    enum status st = crdt_from_row(local, self->progress.home, &ours);
    if (st == STATUS_OK) { st = crdt_decode(change->row.state, &theirs); }
    if (st == STATUS_OK && !crdt_join_states(&ours, crdt_progress_at(&self->progress, local->key),
                                             &theirs, &change->vector)) {
        homes_batch_remove(&join->batch, change);
    }
    crdt_deinit(&ours);
    crdt_deinit(&theirs);
    return st;
}

enum status homes__join_add_scanned(struct homes_receiver *self, struct slice local_rows) {
    struct homes_join *join = &self->join;
    const struct homes_queued *queued = join->link->pages;
    const struct slice start = homes__join_scan_start(join->link);
    struct slice end = queued->page.end;
    struct codec_reader r;
    codec_reader_init(&r, queued->page.rows);
    for (struct homes_row row; homes_row_next(&r, &row);) {
        if (slice_compare(start, row.key) <= 0) { (void)add_row(join, queued, &row); }
    }
    codec_reader_init(&r, local_rows);
    for (struct command_row local; homes__scan_next(&r, &local, &end);) {
        if (compare(self, &local) != STATUS_OK) { return STATUS_CORRUPT; }
    }
    if (slice_equal(end, queued->page.end)) {
        join->page_count = 1;
    } else {
        MARK("homes.partial_page");
        join->cursor = bytes_copy(end);
        for (struct homes_change *next, *it = join->batch.changes; it != NULL; it = next) {
            next = it->hh.next;
            if (slice_compare(end, it->row.key) <= 0) { homes_batch_remove(&join->batch, it); }
        }
    }
    crdt_progress_scanned(&join->progress, &queued->progress, start, end);
    return r.status;
}

// --- The commit ---

// Appends the full key and the merge. The result has only their sizes, since the buffer may move.
static struct command_mutation encode_mutation(struct homes_receiver *self,
                                               const struct homes_change *change,
                                               struct codec_writer *w) {
    const struct homes_row *row = &change->row;
    struct codec_writer operand = codec_rewrite(&self->homes->scratch);
    crdt_join_encode(&operand, &(struct crdt_join){*crdt_progress_at(&self->progress, row->key),
                                                   change->vector, row->news, row->state});
    uint8_t key[SHARD_KEY_SIZE_MAX];
    codec_put_raw(w, shard_full_key(self->keyspace, row->key, key));
    const size_t start = w->buf->size;
    command_merge_encode(w, &(struct command_merge){.type = COMMAND_MERGE_REGISTER,
                                                    .element = buf_slice(operand.buf),
                                                    .home_op = COMMAND_HOME_JOIN});
    if (operand.status != STATUS_OK || w->status != STATUS_OK) {
        FATAL("out of memory for a join");
    }
    return (struct command_mutation){COMMAND_MERGE,
                                     .key.size = SHARD_KEYSPACE_PREFIX_SIZE + row->key.size,
                                     .value.size = w->buf->size - start};
}

void homes__join_commit(struct homes_receiver *self) {
    const struct homes_join *join = &self->join;
    uint8_t prefix[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(self->keyspace, prefix);
    const struct command_condition unchanged = {
        COMMAND_VERSION_EQUALS, slice_make(prefix, sizeof(prefix)), .ts = self->version};
    struct command_mutation *mutations = mem_alloc_array(join->batch.count + 1, sizeof(*mutations));
    mutations[0] = (struct command_mutation){COMMAND_PUT, unchanged.key,
                                             .value = bytes_slice(join->progress.encoded)};
    uint32_t count = 1;
    struct buf encoded;
    buf_init(&encoded, BYTES_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&encoded);
    for (const struct homes_change *it = join->batch.changes; it != NULL; it = it->hh.next) {
        mutations[count++] = encode_mutation(self, it, &w);
    }
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&encoded));
    for (uint32_t i = 1; i < count; i++) {
        mutations[i].key = codec_get_raw(&r, mutations[i].key.size);
        mutations[i].value = codec_get_raw(&r, mutations[i].value.size);
    }
    self->phase = HOMES_COMMITTING;
    homes__call_commit(&self->call, (struct command_commit){.condition_count = 1,
                                                            .conditions = &unchanged,
                                                            .mutation_count = count,
                                                            .mutations = mutations});
    buf_deinit(&encoded);
    mem_free(mutations);
}
