// SPDX-License-Identifier: Apache-2.0
// Reads what happened at each position of a page. The loop tries the cache, and after a miss a job
// starts over. A page ends early when it is full, or has waited for the disk often enough.
//
// One job reads one block at a time. While a feed misses the cache, further jobs therefore read
// interleaved parts of each page first, only to fill the block cache.
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "dataplane/shard/shard_home.h"
#include "storage/mvcc/mvcc_gc.h"
#include "txn/changes/changes_internal.h"
#include "txn/command/command_merge.h"

enum {
    CROWDED_SIZE = 16 << 10,
    PLACES_SIZE_MAX = 128 << 10,
    SHORT_COUNT_MAX = 16,
    MISSES_MAX = 256,
};

// --- Rows ---

static enum status read_row(const struct changes_page *page, struct mvcc_reader *store,
                            struct command_place place, struct command_row *out,
                            bool *out_expired) {
    struct mvcc_version version = {0};
    const enum status st = mvcc_read_stored(store, place.key, place.ts, &version);
    mvcc_expire(&version, place.ts);
    *out_expired = st == STATUS_OK && version.kind == MVCC_DELETE;
    mvcc_forget_delete(&version, page->gc);
    MARK("changes.read");
    *out = (struct command_row){.found = st == STATUS_OK && !*out_expired,
                                .value = version.value,
                                .version = version.ts,
                                .expires = version.expires,
                                .meta = version.meta,
                                .writers = version.writers};
    if (out->found && version.kind >= MVCC_TYPED) {
        out->type = (uint8_t)(version.kind - MVCC_TYPED + COMMAND_MERGE_COUNTER);
    }
    return st == STATUS_NOT_FOUND ? STATUS_OK : st;
}

// Below a restored keyspace's history start (`page->floor`), only the rows that exist there are
// changes. Compactions drop the rest.
static enum status add_change(struct changes_page *page, struct mvcc_reader *store,
                              struct command_place place) {
    struct command_row row;
    bool expired;
    struct command_place at = {hlc_larger(place.ts, page->floor), place.key};
    enum status st = read_row(page, store, at, &row, &expired);
    // A later write has canceled the expiry, or a merge that found no room left no version.
    if (st != STATUS_OK || !hlc_equal(row.version, place.ts)) { return st; }
    if (expired && !page->expirations) { return STATUS_OK; }
    const size_t size = page->rows.size;
    struct codec_writer w;
    codec_writer_init(&w, &page->rows);
    command_change_begin(&w, place.key, expired);
    command_read_row_encode(&w, &row);
    row = (struct command_row){0};
    if (page->old_values && hlc_before(page->floor, place.ts)) {
        at.ts.v--;
        st = read_row(page, store, at, &row, &expired);
        row.writers = SLICE_EMPTY;
    }
    command_read_row_encode(&w, &row);
    if (st == STATUS_OK) { return w.status; }
    buf_reset(&page->rows);  // back to the end of the previous change
    buf_filled(&page->rows, size);
    return st;
}

// Without `disk`, a cache miss ends it with STATUS_NOT_CACHED.
static enum status read_rows(struct changes_page *page, struct mvcc_reader *cache,
                             struct mvcc_reader *disk) {
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&page->places));
    while (codec_remaining(&r) > 0) {
        const struct command_place place = command_place_decode(&r);
        enum status st = add_change(page, cache, place);
        if (st == STATUS_NOT_CACHED && disk != NULL) {
            page->misses++;
            st = add_change(page, disk, place);
        }
        if (st != STATUS_OK) { return st; }
        if (codec_remaining(&r) > 0 &&
            (page->rows.size > page->size_max || page->misses == MISSES_MAX ||
             job_is_abandoned(&page->task.job))) {
            changes_place_assign(&page->next, place);
            break;
        }
    }
    return STATUS_OK;
}

// --- The task ---

static void run(struct job *job) {
    struct changes_page *page = (struct changes_page *)job;
    struct engine_view view;
    engine_view_init(&view, page->store, ENGINE_REACH_CACHE);
    struct mvcc_reader *cache = mvcc_reader_create(&view.base);
    struct mvcc_reader *disk = mvcc_reader_create(page->store);
    page->task.status = read_rows(page, cache, disk);
    job->result_size = page->rows.size;
    mvcc_reader_destroy(disk);
    mvcc_reader_destroy(cache);
}

// A page waits for the feed's next request only while there is memory for it.
static void finish(struct changes_task *task) {
    struct changes_page *page = (struct changes_page *)task;
    struct changes_reader *reader = page->reader;
    const struct changes *self = task->changes;
    reader->is_cold = page->misses > 0;
    changes__task_charge(task, page->places.size + page->rows.size);
    if (!reader->waits && self->tasks_size > self->config.limits.size_max + page->size_max) {
        changes__page_release(reader);
    }
    timer_by(self->config.timers, &reader->shard->timer, TIMER_AT_ONCE);
}

static void destroy(struct changes_task *task) {
    struct changes_page *page = (struct changes_page *)task;
    mem_free(page->after);
    mem_free(page->next);
    buf_deinit(&page->places);
    buf_deinit(&page->rows);
    mem_free(page);
}

static struct changes_page *create(struct changes_reader *reader) {
    struct changes *self = reader->shard->changes;
    const struct command_watch *request = &reader->request;
    // A gateway behind a slow link asks again before its page has come.
    const bool crowded = request->page_size > CROWDED_SIZE &&
                         env_crowded(self->config.env, (struct node_id){(uint32_t)reader->name[0]});
    struct changes_page *page = mem_alloc(sizeof(*page));
    *page = (struct changes_page){
        .task = {.job.run = run, .changes = self, .finish = finish, .destroy = destroy},
        .reader = reader,
        .store = apply_store(self->config.apply),
        .size_max = crowded ? CROWDED_SIZE : request->page_size,
        .floor = reader->floor,
        .gc = apply_gc(self->config.apply, reader->shard->id),
        .expirations = request->expirations,
        .old_values = request->old_values};
    changes_place_assign(&page->after, request->after);
    buf_init(&page->places, COMMAND_PAYLOAD_SIZE_MAX);
    buf_init(&page->rows, COMMAND_PAYLOAD_SIZE_MAX);
    return page;
}

static void run_prefetch(struct job *job) {
    run(job);
    buf_deinit(&((struct changes_page *)job)->rows);
    job->result_size = 0;
}

static void finish_prefetch(struct changes_task *task) {
    (void)task;
}

// Part 0 is left to the page's own job, whose misses thus show whether the feed is still cold.
static void prefetch(struct changes_page *page, uint32_t part) {
    enum { PARTS = CHANGES_PREFETCHES + 1 };
    struct changes_page *copy = create(page->reader);
    struct codec_writer w = codec_rewrite(&copy->places);
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&page->places));
    for (uint32_t i = 0; i < page->count; i++) {
        const struct command_place place = command_place_decode(&r);
        if (i % PARTS == part) { command_place_encode(&w, place); }
    }
    copy->size_max /= PARTS;
    copy->task.job.run = run_prefetch;
    copy->task.finish = finish_prefetch;
    page->prefetches[part - 1] = &copy->task;
    changes__task_charge(&copy->task, copy->places.size);
    if (w.status == STATUS_OK) { changes__task_start(&copy->task, CHANGES_PREFETCH); }
}

bool changes__page_add(struct changes_reader *reader, struct command_place place) {
    if (reader->page == NULL) { reader->page = create(reader); }
    struct changes_page *page = reader->page;
    const struct changes *self = page->task.changes;
    const size_t share = changes__share(self, self->tasks_size, self->charged_count + 1);
    if (page->count == self->config.limits.slice ||
        page->places.size > min_u64(share, PLACES_SIZE_MAX)) {
        return false;
    }
    struct codec_writer w;
    codec_writer_init(&w, &page->places);
    command_place_encode(&w, place);
    if (w.status != STATUS_OK) { page->task.status = w.status; }
    page->count++;
    return true;
}

void changes__page_read(struct changes_reader *reader, struct command_place next, bool at_once) {
    struct changes_page *page = reader->page;
    struct changes *self = page->task.changes;
    changes_place_assign(&page->next, next);
    if (page->task.status != STATUS_OK) { return; }
    if (at_once || page->count <= SHORT_COUNT_MAX) {
        if (self->cache_reader == NULL) {
            self->cache_reader = mvcc_reader_create(&self->cache.base);
        }
        page->task.status = read_rows(page, self->cache_reader, NULL);
        if (page->task.status != STATUS_NOT_CACHED) { return; }
    }
    MARK("changes.page_job");
    buf_deinit(&page->rows);  // the job starts over, so that no rows wait in a queue
    changes__task_charge(&page->task, page->places.size);
    for (uint32_t i = 0; reader->is_cold && page->count > SHORT_COUNT_MAX && i < CHANGES_PREFETCHES;
         i++) {
        prefetch(page, i + 1);
    }
    changes__task_start(&page->task, page->count <= SHORT_COUNT_MAX ? CHANGES_SHORT : CHANGES_LONG);
}

void changes__page_release(struct changes_reader *reader) {
    if (reader->page == NULL) { return; }
    for (uint32_t i = 0; i < CHANGES_PREFETCHES; i++) {
        changes__task_release(reader->page->prefetches[i]);
    }
    changes__task_release(&reader->page->task);
    reader->page = NULL;
}
