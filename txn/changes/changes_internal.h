// SPDX-License-Identifier: Apache-2.0
// changes_internal.h - shards that are watched, and their readers.
// Invariants: a shard's notes have every version above its floor.
// Ownership:  the table owns its shards, a shard its readers, and each of them its tasks.
// Thread:     the shard loop, except for what a running task owns.
// See:        txn/changes/README.md
#pragma once

#include "dataplane/base/tables.h"
#include "storage/engine/engine_view.h"
#include "txn/apply/apply_index.h"
#include "txn/changes/changes.h"
#include "txn/changes/changes_set.h"

// How long notes outlive their last request: a minute, with a margin.
#define CHANGES_KEPT_NS         UINT64_C(90000000000)
#define CHANGES_GONE_NS         UINT64_C(3000000000)  // a reader with nothing to keep
#define CHANGES_STANDBY_KEPT_NS (COMMAND_WATCH_STANDBY_NS + CHANGES_GONE_NS)

// The results of the last queue are written to the store, so it waits while that is behind.
enum changes_queue {
    CHANGES_SHORT,
    CHANGES_LONG,
    CHANGES_PREFETCH,
    CHANGES_WRITING,
    CHANGES_QUEUE_COUNT
};
enum { CHANGES_PREFETCHES = 4 };  // of a page, and at once on a node

// Work that reads the disk. While it is busy, `job.run` owns what it reads and writes.
struct changes_task {
    struct job job;  // first
    struct changes *changes;
    void (*finish)(struct changes_task *self);  // on the loop; may restart or release the task
    void (*destroy)(struct changes_task *self);
    enum changes_queue queue;
    bool busy;
    bool submitted;
    enum status status;  // of the last run
    size_t size;         // as charged
    struct changes_task *prev, *next;
};

// A resumable scan for the writes and expiry times of a range.
struct changes_scan {
    struct changes_task task;  // first
    struct engine *store;
    struct bytes *start;
    struct bytes *end;
    struct hlc_ts first;  // earlier positions are of no use
    bool writes;
    bool expiries;
    // Returns false to end the slice.
    bool (*add)(struct changes_scan *self, struct command_place place, bool expires);
    struct buf last;  // the store's key at which it paused
};

enum changes_window_state {
    CHANGES_SCANNING,
    CHANGES_AWAITING_INDEX,
    CHANGES_READING_INDEX,
    CHANGES_LOADED,
    CHANGES_FAILED
};

// What a reader needs besides the notes. Once loaded, it has the positions in (from, to] of all
// versions up to `seen`. It may also have expiry times that a later write has canceled.
struct changes_window {
    struct changes_scan scan;  // first
    struct changes_reader *reader;
    enum changes_window_state state;
    uint32_t slices;   // of its scan so far; 0 once it uses the index
    bool lacks_index;  // it would use one
    bool is_by_key;    // it lies within one timestamp, and scans from the key of `from` on
    struct command_place *from;
    struct command_place *to;
    struct command_place *seen;
    struct changes_set positions;
    size_t size_max;
    uint32_t steps;  // of the next run
    struct apply_coverage coverage;
};

struct changes_shard {
    struct changes *changes;
    struct shard_id id;
    struct changes_set notes;
    struct hlc_ts floor;
    struct hlc_ts first_floor;  // the shard's timestamp when it was first asked for
    struct hlc_ts closed;
    bool urgent;                // a reader waits for `closed` to move
    bool awaited;               // some reader waits
    bool is_woken;              // the timer has been set for a write or for progress
    bool on_demand;             // a reader has asked to be served outside the budget
    uint64_t cost_ns;           // not yet taken from the budget
    struct hlc_ts demanded;     // the highest need that this node's clock has reached
    struct hlc_ts relayed;      // follower: the highest need that it has passed on
    struct hlc_ts owed;         // leader: the highest need that it has as a standby
    struct hlc_ts shared;       // leader: what it has last sent to the followers
    uint64_t standby_until_ns;  // another replica may serve a feed until then; 0 = none does
    struct changes_reader *readers;
    struct changes_task *backfill;  // may be NULL
    uint64_t backfill_ns;           // after a failure, none starts before this time
    uint64_t asked_ns;
    struct timer timer;
    struct timer next_turn;  // wakes the readers that have yielded
    struct timer share_timer;
    struct table_handle hh;
};

// A gateway's feed, as this replica knows it.
struct changes_reader {
    uint64_t name[2];  // gateway and feed
    struct changes_shard *shard;
    struct bytes *asked;
    struct command_watch
        request;                // of `asked`; its place moves over what other ranges have changed
    struct hlc_ts asked_after;  // where that place began
    uint64_t asked_ns;
    bool waits;
    bool is_one_key;                // its versions are stored by time, so it needs no index
    bool is_cold;                   // its last page had to read the disk
    bool has_yielded;               // it gets no further page in this turn
    bool scanning;                  // the last page said that it waits for the disk
    struct hlc_ts next_expiry;      // of the last page
    struct hlc_ts floor;            // of a restored keyspace, if it watches that from the beginning
    uint32_t slices;                // that a scan of its range takes at least; 0 = unknown
    struct changes_window *window;  // may be NULL
    struct changes_page *page;      // may be NULL
    struct table_handle hh;
};

struct changes {
    struct changes_config config;
    struct changes_shard *shards;
    size_t notes_size;
    struct {
        struct buf records;
        struct hlc_ts newest;
    } recent[2];                 // the older half first
    struct hlc_ts recent_floor;  // at or above every write that has left them
    struct changes_task *queues[CHANGES_QUEUE_COUNT];
    uint32_t submitted[CHANGES_QUEUE_COUNT];
    size_t tasks_size;
    uint32_t charged_count;  // of tasks
    struct timer task_timer;
    struct changes_task *trim;  // may be NULL
    uint64_t trimmed;           // a hash of the thresholds of the last complete trim
    struct timer upkeep_timer;
    uint64_t spent_until_ns;  // the budget for prompt delivery
    struct engine_view cache;
    struct mvcc_reader *cache_reader;  // while a shard's readers are served; may be NULL
    struct buf message;
};

// Returns a timestamp at or above all writes of the shard.
static inline struct hlc_ts changes__latest(const struct changes_shard *shard) {
    return shard->notes.count > 0 ? changes_set_last(&shard->notes).ts : shard->floor;
}

// Returns the size allowed to one of `count` sets: what the others leave, or an equal share.
static inline size_t changes__share(const struct changes *self, size_t others, uint32_t count) {
    const size_t all = self->config.limits.size_max;
    return others + all / count < all ? all - others : all / count;
}

static inline bool changes__precedes(struct command_place place, struct hlc_ts ts) {
    return command_place_compare(place, (struct command_place){.ts = ts}) < 0;
}

static inline bool changes__needs_index(const struct changes_reader *reader) {
    return reader->slices > 1 && !reader->is_one_key;
}

// Returns whether the reader wants expiry times, and a stored version may have a later one.
static inline bool changes__may_expire(const struct changes_reader *reader,
                                       struct command_place after) {
    const struct changes_shard *shard = reader->shard;
    return reader->request.expirations &&
           changes__precedes(after, apply_expiry_bound(shard->changes->config.apply, shard->id));
}

// changes_recent.c
// A zero position marks a reset of the shard.
void changes__recent_add(struct changes *self, struct shard_id id, struct command_place place);
// Gives a shard that was not watched the notes of its latest writes.
void changes__recent_recall(struct changes_shard *shard);

// changes_task.c
void changes__task_start(struct changes_task *task, enum changes_queue queue);
void changes__task_charge(struct changes_task *task, size_t size);
// Destroys the task, at once or when its job has returned. NULL is allowed.
void changes__task_release(struct changes_task *task);
// The callback of task_timer.
void changes__tasks_run(void *changes);

// changes_scan.c
void changes__scan_init(struct changes_scan *scan, struct changes *self, struct slice start,
                        struct slice end);
void changes__scan_deinit(struct changes_scan *scan);
// Visits up to `steps` versions. STATUS_NOT_CACHED: more follow.
NODISCARD enum status changes__scan_versions(struct changes_scan *scan, uint32_t steps);
// Reads `steps` entries and the rest of their bucket, and lowers *last to its end.
// STATUS_NOT_CACHED: it has paused inside that bucket.
NODISCARD enum status changes__scan_index(struct changes_scan *scan, uint32_t keyspace,
                                          uint32_t steps, struct hlc_ts *last);

// changes_index.c
// Starts or keeps the shard's index. Returns false if there is none.
bool changes__index_use(struct changes_shard *shard);
bool changes__index_covers(const struct changes_shard *shard, struct command_place after,
                           bool writes, bool expiries);
// Extends the index to a position, unless a backfill is running. Returns false if none can run.
// The shard's timer fires when it ends.
bool changes__index_backfill(struct changes_shard *shard, struct hlc_ts after);
// A trim goes by the coverage at its start, and would write purged keys back as tombstones.
void changes__index_cancel_trim(void *changes);
// The callback of upkeep_timer.
void changes__index_tend(void *changes);

// changes_window.c
// Gives the reader a window for a closed position. The shard's timer fires when it has loaded.
void changes__window_acquire(struct changes_reader *reader, struct command_place after,
                             bool writes);
void changes__window_release(struct changes_reader *reader);
// Adds the expiry times of a page's rows. Returns false if the page should have had one of them.
bool changes__window_learn(struct changes_window *window, struct slice rows,
                           struct command_place next);
// These two accept NULL, and a window that has not loaded.
void changes__window_pass(struct changes_window *window, struct command_place after);
void changes__window_shrink(struct changes_window *window);

// changes_page.c
// The rows at a list of positions.
struct changes_page {
    struct changes_task task;  // first
    struct changes_reader *reader;
    struct engine *store;
    struct command_place *after;
    struct command_place *next;  // where the page ends
    struct buf places;           // u64 timestamp | slice key
    uint32_t count;
    struct buf rows;
    uint32_t size_max;  // the row that passes it is the last
    struct hlc_ts floor;
    struct hlc_ts gc;
    bool expirations;
    bool old_values;
    uint32_t misses;
    struct changes_task *prefetches[CHANGES_PREFETCHES];  // may be NULL
};
// Returns false when the reader's page is full.
bool changes__page_add(struct changes_reader *reader, struct command_place place);
// Reads the rows of the reader's page, from the cache if `at_once` and otherwise in a job.
void changes__page_read(struct changes_reader *reader, struct command_place next, bool at_once);
void changes__page_release(struct changes_reader *reader);

// changes_reader.c
void changes__send(struct changes *self, struct node_id to, const struct command_changes *page);
// Answers a reader that waits, if there is news for it or it is due.
void changes__serve(struct changes_reader *reader, enum command_changes_state state, bool due);
void changes__release_tasks(struct changes_reader *reader);

// changes_closing.c
// Each nanosecond adds one to the budget. Spending is allowed without it, and causes a debt.
void changes__spend(struct changes *self, uint64_t cost_ns);
bool changes__has_budget(const struct changes *self);
// Has a follower ask its leader for the timestamp that a waiting reader needs.
void changes__relay_need(const struct changes_reader *reader, const struct replica *replica);
void changes__note_need(struct changes_shard *shard, const struct replica *replica,
                        const struct command_watch *request);
// Sets the share timer, whose function follows. It is safe in the middle of a turn.
void changes__share_soon(struct changes_shard *shard);
void changes__share_closed(void *changes_shard);
