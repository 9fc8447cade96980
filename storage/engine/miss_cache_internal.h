// SPDX-License-Identifier: Apache-2.0
// miss_cache_internal.h - pages, which hold the results of the miss cache's jobs.
// Invariants: a page is in a queue, in a job, or in the list of ready ones. The batch is observed
//             while there is a page.
// Ownership:  the cache owns its pages. Any request for a page may evict others.
// Thread:     the shard loop, except where a field says otherwise.
// See:        storage/engine/miss_cache.h
#pragma once

#include "dataplane/base/tables.h"
#include "storage/engine/miss_cache.h"

enum {
    MISS_CACHE_SCANS_MAX = 128,
    MISS_CACHE_PARTS_MAX = 8,
    MISS_CACHE_JOB_PAGES_MAX = 32,
    MISS_CACHE_LOOKUP_JOBS = 8,
    MISS_CACHE_JOBS = MISS_CACHE_LOOKUP_JOBS + 3,  // the others scan
};

enum miss_kind {
    MISS_LOOKUP,  // the first record from `start` on with the same prefix
    MISS_WARM,    // nothing
    MISS_SCAN,    // the records from `start` on
};

enum miss_state { MISS_QUEUED, MISS_RUNNING, MISS_READY, MISS_DROPPED };

struct miss_part {
    struct bytes *start;
    struct bytes *end;
};

struct miss_page {
    enum miss_kind kind;
    enum engine_family family;
    enum engine_reach reach;
    struct miss_part range;  // only a scan has an end
    size_t size_max;         // of a scan, but for its last record

    // The job's, until the page is ready:
    enum status status;
    struct buf read;    // records
    struct buf starts;  // the offset of each, as uint32_t
    bool is_full;       // more records may follow

    enum miss_state state;
    struct bytes *records;  // each: u8 removed | slice key | slice value
    size_t size;            // as charged
    bool is_awaited;        // a reader has missed it, and has not come back yet
    uint32_t idle_ticks;
    uint32_t part_count;
    struct miss_part parts[MISS_CACHE_PARTS_MAX + 1];  // of a scan: sorted ranges without puts
    struct miss_page *prev, *next;
    struct miss_page *sibling;  // a lookup of the same row at another timestamp
    struct table_handle hh;     // of the first sibling
};

struct miss_job {
    struct job job;  // first
    struct miss_cache *cache;
    uint32_t count;       // 0 = idle
    uint32_t read_count;  // set by the job
    struct miss_page *pages[MISS_CACHE_JOB_PAGES_MAX];
};

struct miss_queue {
    struct miss_page *pages;
    uint32_t count;
};

struct miss_cache {
    struct engine base;  // first
    struct engine_batch_observer observer;
    struct engine *store;  // also used by jobs
    struct engine_batch *batch;
    const struct jobs *jobs;
    uint64_t steps;  // left in this turn
    uint64_t generation;
    size_t size;         // of the ready pages
    size_t queued_size;  // of the others
    struct miss_queue queued_lookups;
    struct miss_queue queued_scans;
    struct miss_page *ready;                         // the least recently used first
    struct miss_page *missed;                        // by the last lookup; may be NULL
    struct miss_page *lookups[ENGINE_FAMILY_COUNT];  // by prefix
    uint32_t scan_count;
    struct miss_page *scans[MISS_CACHE_SCANS_MAX];
    uint32_t running;
    struct miss_job slots[MISS_CACHE_JOBS];
};

struct miss_record {
    bool removed;
    struct slice key;
    struct slice value;
    size_t end;  // the offset of the next one
};

struct miss_range {
    enum engine_family family;
    struct slice start;
    struct slice end;
};

// --- Pages (miss_cache_page.c) ---

// Reads the page from the store, in a job.
void miss_page_read(struct miss_page *self, struct engine *store);
// Combines what the job has read with the writes since it started.
void miss_page_finish(struct miss_page *self);
void miss_page_destroy(struct miss_page *self);
// Notes a change of a key in the range of a scan.
void miss_page_change(struct miss_page *self, const struct engine_change *change);
// Notes a put of a version with the prefix of a lookup. Returns whether it has replaced the record.
bool miss_page_put_version(struct miss_page *self, const struct engine_change *put);
// Returns whether a lookup has no record, or the key compares to it as at most `order_max`.
bool miss_page_precedes(const struct miss_page *self, struct slice key, int order_max);
// Returns the offset of the first record from `key` on, or the size of the records.
size_t miss_page_seek(const struct miss_page *self, struct slice key);
struct miss_record miss_record_at(struct slice records, size_t offset);
bool miss_part_contains(struct miss_part part, struct slice key);

// --- The cache ---

// Returns the record that a get or point seek finds, in *out. STATUS_NOT_FOUND, or the job's error.
// STATUS_NOT_CACHED: no page has the answer.
NODISCARD enum status miss_cache__lookup(struct miss_cache *self, enum engine_family family,
                                         struct slice key, struct bytes **out);
// Requests the page for a get or point seek that has missed.
void miss_cache__request_lookup(struct miss_cache *self, enum engine_family family,
                                struct slice key);
// Shortens a range to its first part, and sets *out to the page that has that part, or to NULL.
// STATUS_NOT_CACHED: a job is reading from the start of the range. Or the error of that job.
NODISCARD enum status miss_cache__narrow(struct miss_cache *self, struct miss_range *range,
                                         const struct miss_page **out);
// Requests the first page of a range, unless too many are awaited.
void miss_cache__request_scan(struct miss_cache *self, struct miss_range range,
                              enum engine_reach reach);

extern const struct engine_ops miss_cache__ops;
