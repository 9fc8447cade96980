// SPDX-License-Identifier: Apache-2.0
// engine.h - the small ordered-store interface that everything above storage uses; RocksDB and the
//            simulator's disk implement it.
// Invariants: a batch is atomic; reads see all batches written before; after a crash the store
//             equals its state after some prefix of the batches, which includes every synced batch
//             and everything before a finished flush.
// Ownership:  keys and values are borrowed for the call; views handed out live until the next call
//             on the same cursor.
// Thread:     an engine may be used by several threads (RocksDB is thread-safe, the simulator has
//             one thread); a cursor or batch is confined to one.
// See:        storage/engine/README.md; docs/internals/decisions/0001-one-column-family.md;
//             docs/internals/architecture.md "Overview"; tests/unit/storage/engine
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"
#include "dataplane/base/status.h"

#include <stdbool.h>
#include <stdint.h>

// One ordered key space per family; one store. RocksDB keeps them in one column family under a
// prefix byte, because its C API cannot flush several column families atomically by hand, and
// `data` runs without a WAL (docs/internals/decisions/0001-one-column-family.md).
enum engine_family {
    ENGINE_LOCAL,    // applied index, transaction outcomes, identity: exact look-ups
    ENGINE_VERSION,  // MVCC versions: key ends with 8 bytes of inverted timestamp
    ENGINE_EFFECT,   // effects that wait in the outbox (txn/outbox)
    ENGINE_LOG,      // raft entries and hard states (log store only)
    ENGINE_FAMILY_COUNT
};

// Bytes of the timestamp at the end of an ENGINE_VERSION key; what precedes them is its prefix.
// The prefix of a key of any other family, and of a shorter one, is the whole key.
enum { ENGINE_VERSION_SUFFIX_SIZE = 8 };

// How far a cursor goes for a block that it needs.
enum engine_reach {
    ENGINE_REACH_DISK,   // it reads the block, and leaves it in the cache; every cursor begins so
    ENGINE_REACH_CACHE,  // it never waits for the disk: it ends with STATUS_NOT_CACHED instead
    ENGINE_REACH_BULK,   // it reads the block, and leaves the cache as it is
};

// The most tombstones that one move of a cursor on the shard loop may skip.
enum { ENGINE_SKIPS_MAX = 1024 };

struct engine;
struct engine_batch;
struct engine_cursor;
struct engine_fault;

// How close the store is to refusing or stalling writes; read before admitting a proposal.
struct engine_pressure {
    uint64_t memtable_size;            // bytes not yet flushed
    uint64_t memtable_size_max;        // at about this much RocksDB stalls writers; 0 = no bound
    uint64_t cache_size;               // bytes in the block cache
    uint64_t level0_files;             // each point read may have to look into all of them
    uint64_t compaction_pending_size;  // bytes to rewrite until all levels are in shape
    uint64_t disk_free_size;           // bytes an unprivileged process may still write
    uint64_t files;                    // tables of the store: each stays open
    uint64_t files_size;               // their bytes
    uint64_t files_max;                // that the process may have open, sockets among them
    uint64_t requested_size;           // uncompressed bytes that requested compactions covered
    uint64_t background_errors;        // failed flushes and compactions since the store was opened
    bool stalled;                      // writers wait at this moment
};

// Judges the records of one compaction, on that compaction's thread. It sees them in key order,
// also those that a newer file or a range deletion hides. What it drops is gone durably; a later
// write of the same key stays. It may read the store, and never writes.
struct engine_filter {
    bool (*drops)(struct engine_filter *self, enum engine_family family, struct slice key,
                  struct slice value);
    void (*destroy)(struct engine_filter *self);
};

// Makes the filter of each compaction, on any thread.
struct engine_filters {
    struct engine_filter *(*create)(struct engine_filters *self, struct engine *engine);
};

// Implementations fill this table; callers use the engine_* functions below.
struct engine_ops {
    void (*close)(struct engine *self);
    enum status (*get)(struct engine *self, enum engine_family family, struct slice key,
                       struct buf *out_value);
    enum status (*get_cached)(struct engine *self, enum engine_family family, struct slice key,
                              struct buf *out_value);  // NULL if the loop never reads this engine
    struct engine_batch *(*batch_create)(struct engine *self);
    struct engine_cursor *(*cursor_create)(struct engine *self, enum engine_family family);
    struct engine_cursor *(*point_cursor_create)(struct engine *self, enum engine_family family);
    enum status (*write)(struct engine *self, struct engine_batch *batch, bool sync);
    enum status (*flush)(struct engine *self);
    uint64_t (*approximate_size)(struct engine *self, enum engine_family family, struct slice start,
                                 struct slice end);
    void (*pressure)(struct engine *self, struct engine_pressure *out);
    uint32_t (*debt)(struct engine *self);              // may be NULL: it never has any
    uint32_t (*memtable_percent)(struct engine *self);  // may be NULL: it never flushes by itself
    bool (*buffer_is_full)(struct engine *self);        // may be NULL: it has no write buffer
    bool (*take_fault)(struct engine *self, struct engine_fault *out);  // may be NULL
    void (*set_filters)(struct engine *self, struct engine_filters *filters);
    void (*compact)(struct engine *self, enum engine_family family, struct slice first,
                    struct slice last);
};

struct engine_batch_ops {
    void (*put)(struct engine_batch *self, enum engine_family family, struct slice key,
                struct slice head, struct slice tail);
    void (*remove)(struct engine_batch *self, enum engine_family family, struct slice key);
    void (*remove_range)(struct engine_batch *self, enum engine_family family, struct slice start,
                         struct slice end);
    void (*clear)(struct engine_batch *self);
    uint32_t (*count)(const struct engine_batch *self);
    uint64_t (*size)(const struct engine_batch *self);
    void (*destroy)(struct engine_batch *self);
};

struct engine_cursor_ops {
    void (*refresh)(struct engine_cursor *self);
    void (*bound)(struct engine_cursor *self, struct slice end);                     // may be NULL
    void (*lower_bound)(struct engine_cursor *self, struct slice start);             // may be NULL
    void (*reach)(struct engine_cursor *self, enum engine_reach reach);              // may be NULL
    void (*limit)(struct engine_cursor *self, uint32_t skips_max, uint64_t *steps);  // may be NULL
    void (*seek)(struct engine_cursor *self, struct slice key);
    void (*seek_for_prev)(struct engine_cursor *self, struct slice key);
    void (*next)(struct engine_cursor *self);
    void (*prev)(struct engine_cursor *self);
    bool (*valid)(const struct engine_cursor *self);
    struct slice (*key)(const struct engine_cursor *self);
    struct slice (*value)(const struct engine_cursor *self);
    enum status (*status)(const struct engine_cursor *self);
    void (*destroy)(struct engine_cursor *self);
};

struct engine_change {
    enum engine_family family;
    bool removes;
    struct slice key;
    struct slice end;   // of a range that is removed; otherwise empty
    struct slice head;  // the value is head followed by tail
    struct slice tail;
};

// Sees each change as it is added to a batch.
struct engine_batch_observer {
    void (*changed)(struct engine_batch_observer *self, const struct engine_change *change);
};

struct engine {
    const struct engine_ops *ops;
};
struct engine_batch {
    const struct engine_batch_ops *ops;
    struct engine_batch_observer *observer;  // may be NULL
};
struct engine_cursor {
    const struct engine_cursor_ops *ops;
};

// --- Reads that may wait for the disk ---

// Sets whether such a read on this thread fails an assertion, and returns the previous setting.
// Tests forbid them on the shard loop.
bool engine_forbid_blocking(bool forbids);
void engine_restore_blocking(const bool *forbids);
// Permits them until the end of the block. storage/engine/README.md lists every use.
#define ENGINE_MAY_BLOCK(reason)                                                   \
    __attribute__((cleanup(engine_restore_blocking), unused)) const bool forbade = \
        engine_forbid_blocking(false)
// Stores call this before each such read.
void engine_assert_may_block(void);

// --- The store ---

// Closes cleanly. Batches and cursors must be gone.
static inline void engine_close(struct engine *e) {
    e->ops->close(e);
}
// The value replaces the buffer's contents. STATUS_NOT_FOUND when absent; STATUS_CORRUPT;
// STATUS_IO; STATUS_RESOURCE_EXHAUSTED when the value is larger than the buffer may become.
NODISCARD static inline enum status engine_get(struct engine *e, enum engine_family f,
                                               struct slice key, struct buf *out) {
    return e->ops->get(e, f, key, out);
}
// The same, but it never waits for the disk. STATUS_NOT_CACHED instead.
NODISCARD static inline enum status engine_get_cached(struct engine *e, enum engine_family f,
                                                      struct slice key, struct buf *out) {
    return e->ops->get_cached(e, f, key, out);
}

// Blocks until the batch is visible and, when sync, durable; the batch keeps its contents.
// STATUS_NO_SPACE, STATUS_IO or STATUS_CORRUPT: nothing of the batch is visible, and the store may
// refuse all further writes. A failed sync is FATAL for the process, not a status: what the kernel
// dropped then cannot be asked for again.
NODISCARD static inline enum status engine_write(struct engine *e, struct engine_batch *b,
                                                 bool sync) {
    return e->ops->write(e, b, sync);
}
// Blocks until everything written before the call is durable without a WAL (a worker thread calls
// it; in simulation an event does). STATUS_NO_SPACE: nothing is lost, nothing more is durable.
NODISCARD static inline enum status engine_flush(struct engine *e) {
    return e->ops->flush(e);
}
// Approximate bytes of [start, end), both non-empty. RocksDB counts files only, not what waits in
// memory.
static inline uint64_t engine_approximate_size(struct engine *e, enum engine_family f,
                                               struct slice start, struct slice end) {
    return e->ops->approximate_size(e, f, start, end);
}
static inline void engine_pressure(struct engine *e, struct engine_pressure *out) {
    e->ops->pressure(e, out);
}
// Returns how far flushes and compactions are behind, in thousandths. From 1000 on the store is
// stalled: it still takes small writes at once, and a caller that goes on with large ones will soon
// wait in engine_write. Debt falls without further writes. Costs some microseconds.
static inline uint32_t engine_debt(struct engine *e) {
    return e->ops->debt != NULL ? e->ops->debt(e) : 0;
}
// Returns how full the memtable is that takes the writes. At 100 the store flushes it.
static inline uint32_t engine_memtable_percent(struct engine *e) {
    return e->ops->memtable_percent != NULL ? e->ops->memtable_percent(e) : 0;
}
// Returns whether bulk writers should pause until the write buffer has space (write_buffer.h).
// Unlike debt, this normally lasts milliseconds and is no reason to throttle clients.
static inline bool engine_buffer_is_full(struct engine *e) {
    return e->ops->buffer_is_full != NULL && e->ops->buffer_is_full(e);
}

// Has later compactions filtered; NULL ends that. Once this returns, the filters before make no
// further filter; those that they have made may go on.
static inline void engine_set_filters(struct engine *e, struct engine_filters *filters) {
    e->ops->set_filters(e, filters);
}
// Blocks until all files with keys from `first` to `last`, both included, are compacted together.
// Does nothing where one of them cannot be read.
static inline void engine_compact(struct engine *e, enum engine_family f, struct slice first,
                                  struct slice last) {
    e->ops->compact(e, f, first, last);
}
// Those files also hold other rows, so a small range can keep the disk busy with its neighbors.
// Returns how long small ranges have to wait after the compactions between the two readings.
enum { ENGINE_SMALL_RANGE_SIZE = 16 << 20 };
uint32_t engine_compaction_pause_s(const struct engine_pressure *before,
                                   const struct engine_pressure *after);

// --- Batches ---

static inline struct engine_batch *engine_batch_create(struct engine *e) {
    return e->ops->batch_create(e);
}
// The value is head followed by tail: spares the caller a copy to put a header before it.
static inline void engine_put_parts(struct engine_batch *b, enum engine_family f, struct slice k,
                                    struct slice head, struct slice tail) {
    if (b->observer != NULL) {
        b->observer->changed(b->observer,
                             &(struct engine_change){f, .key = k, .head = head, .tail = tail});
    }
    b->ops->put(b, f, k, head, tail);
}

static inline void engine_put(struct engine_batch *b, enum engine_family f, struct slice k,
                              struct slice v) {
    engine_put_parts(b, f, k, v, SLICE_EMPTY);
}
static inline void engine_remove(struct engine_batch *b, enum engine_family f, struct slice k) {
    if (b->observer != NULL) {
        b->observer->changed(b->observer, &(struct engine_change){f, true, .key = k});
    }
    b->ops->remove(b, f, k);
}
// [s, e), both non-empty, s < e. Later operations of the same batch may put keys inside it again.
static inline void engine_remove_range(struct engine_batch *b, enum engine_family f, struct slice s,
                                       struct slice e) {
    if (b->observer != NULL) {
        b->observer->changed(b->observer, &(struct engine_change){f, true, s, .end = e});
    }
    b->ops->remove_range(b, f, s, e);
}
// Removes what the store holds of [s, e) at this moment: few rows by key, which costs readers less,
// many by range. The batch is written before any other that puts rows there.
// lint: allow parameters: a range of a family, and where its removal goes
void engine_clear(struct engine *engine, struct engine_batch *batch, enum engine_family family,
                  struct slice start, struct slice end);
static inline void engine_batch_clear(struct engine_batch *b) {
    b->ops->clear(b);
}
static inline uint32_t engine_batch_count(const struct engine_batch *b) {
    return b->ops->count(b);
}
static inline uint64_t engine_batch_size(const struct engine_batch *b) {
    return b->ops->size(b);
}
static inline void engine_batch_destroy(struct engine_batch *b) {
    b->ops->destroy(b);
}

// --- Cursors ---

// A cursor over one family in key order. It shows the store as of its creation or last refresh.
static inline struct engine_cursor *engine_cursor_create(struct engine *e, enum engine_family f) {
    return e->ops->cursor_create(e, f);
}
// The same for a caller that wants no key from `end` on. The cursor may end there: it need not step
// over removed records beyond.
static inline struct engine_cursor *engine_cursor_create_below(struct engine *e,
                                                               enum engine_family f,
                                                               struct slice end) {
    struct engine_cursor *c = engine_cursor_create(e, f);
    if (c->ops->bound != NULL) { c->ops->bound(c, end); }
    return c;
}
// A cursor that stays among the keys with the prefix of the last key sought (see
// ENGINE_VERSION_SUFFIX_SIZE) and is invalid beyond them. It skips files by their bloom filters,
// which an ordinary cursor cannot. It has no seek_for_prev and no prev.
static inline struct engine_cursor *engine_point_cursor_create(struct engine *e,
                                                               enum engine_family f) {
    return e->ops->point_cursor_create(e, f);
}
// Lets a new cursor ignore everything before `start`. It may still show some of those keys.
static inline void engine_cursor_lower_bound(struct engine_cursor *c, struct slice start) {
    if (c->ops->lower_bound != NULL) { c->ops->lower_bound(c, start); }
}
// Sets the reach of a cursor that has just been made. It shows the store as of this call.
static inline void engine_cursor_reach(struct engine_cursor *c, enum engine_reach reach) {
    if (c->ops->reach != NULL) { c->ops->reach(c, reach); }
}
// Limits the tombstones that a cursor skips, from its next refresh, bound or reach on. They are
// subtracted from *steps, which must outlive the cursor. A move ends with STATUS_NOT_CACHED if it
// would skip more than skips_max, or if no steps are left.
static inline void engine_cursor_limit(struct engine_cursor *c, uint32_t skips_max,
                                       uint64_t *steps) {
    if (c->ops->limit != NULL) { c->ops->limit(c, skips_max, steps); }
}
// Returns a cursor as engine_cursor_create_below does, limited to *steps tombstones.
struct engine_cursor *engine_cursor_create_limited(struct engine *engine, enum engine_family family,
                                                   struct slice end, uint64_t *steps);
// Shows the present state from now on; the cursor is invalid until the next seek. Costs one atomic
// load when nothing was written since.
static inline void engine_cursor_refresh(struct engine_cursor *c) {
    c->ops->refresh(c);
}
// First key >= key.
static inline void engine_cursor_seek(struct engine_cursor *c, struct slice key) {
    c->ops->seek(c, key);
}
// Last key <= key.
static inline void engine_cursor_seek_for_prev(struct engine_cursor *c, struct slice key) {
    c->ops->seek_for_prev(c, key);
}
// The cursor must be valid.
static inline void engine_cursor_next(struct engine_cursor *c) {
    c->ops->next(c);
}
static inline void engine_cursor_prev(struct engine_cursor *c) {
    c->ops->prev(c);
}
static inline bool engine_cursor_valid(const struct engine_cursor *c) {
    return c->ops->valid(c);
}
// Of a valid cursor; views valid until it moves.
static inline struct slice engine_cursor_key(const struct engine_cursor *c) {
    return c->ops->key(c);
}
static inline struct slice engine_cursor_value(const struct engine_cursor *c) {
    return c->ops->value(c);
}
// STATUS_OK, or STATUS_CORRUPT / STATUS_IO when the cursor became invalid because of an error, or
// STATUS_NOT_CACHED, which the next seek ends. Ask whenever valid says no.
NODISCARD static inline enum status engine_cursor_status(const struct engine_cursor *c) {
    return c->ops->status(c);
}
static inline void engine_cursor_destroy(struct engine_cursor *c) {
    c->ops->destroy(c);
}
