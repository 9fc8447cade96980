// SPDX-License-Identifier: Apache-2.0
// Shares indexes between readers, schedules their scans, and bounds their memory.
//
// Any loaded index that covers a reader serves it. Otherwise the reader waits for a scan of exactly
// its own range, so a small range never waits for a large one. Scans of one range run in order,
// which lets all readers that the current one does not cover share the next.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "txn/changes/changes_internal.h"

enum {
    STEP_PAUSE_NS = 250000,
    SCANS_PER_STEP = 16,
    INDEX_SHARES = 8,
    RELEASE_SHARES = 64,
    UNUSED_MAX = 256,  // per shard
};
#define WRITES_KEPT_NS UINT64_C(10000000000)

struct changes_entry {
    struct changes_index index;
    struct changes_shard *shard;
    uint32_t users;
    uint32_t misses;  // of the readers that share its scan
    uint64_t used_ns;
    struct changes_entry *prev, *next;            // in the shard, oldest first
    struct changes_entry *scan_prev, *scan_next;  // in the node's queue, while loading
};

static bool is_loading(const struct changes_entry *entry) {
    return entry->index.state < CHANGES_LOADED;
}

static struct changes_entry *entry_create(struct changes_shard *shard) {
    struct changes_entry *entry = mem_alloc(sizeof(*entry));
    entry->shard = shard;
    entry->used_ns = env_now(shard->changes->config.env);
    DL_APPEND(shard->entries, entry);
    shard->changes->entry_count++;
    return entry;
}

static void dequeue(struct changes *self, struct changes_entry *entry) {
    DL_DELETE2(self->scans, entry, scan_prev, scan_next);
}

static void detach(struct changes_entry *entry) {
    DL_DELETE(entry->shard->entries, entry);
}

static void entry_destroy(struct changes_entry *entry) {
    ASSERT(entry->users == 0);
    if (is_loading(entry)) { dequeue(entry->shard->changes, entry); }
    detach(entry);
    entry->shard->changes->entry_count--;
    changes_index_deinit(&entry->index);
    mem_free(entry);
}

// Catching up takes one scan per full index of writes, so those may use spare room.
static void enforce_budget(struct changes_entry *entry) {
    const struct changes *self = entry->shard->changes;
    const size_t all = self->config.limits.size_max;
    const size_t others = self->index_size - entry->index.positions.size;
    size_t most = all / INDEX_SHARES;
    if (entry->index.kind == CHANGES_WRITES && others + most < all / 4 * 3) {
        most = min_u64(all / 4 * 3 - others, all / 2);
    }
    changes_index_shrink(&entry->index,
                         min_u64(changes__share(self, others, self->entry_count), most));
}

// --- Scans ---

static bool is_scan_of(const struct changes_entry *entry, const struct changes_query *query) {
    return is_loading(entry) && entry->index.kind == query->kind &&
           slice_equal(bytes_slice(entry->index.start), query->start) &&
           slice_equal(bytes_slice(entry->index.end), query->end);
}

static bool must_wait(const struct changes_entry *entry) {
    const struct changes_query query = {entry->index.kind, bytes_slice(entry->index.start),
                                        .end = bytes_slice(entry->index.end)};
    for (const struct changes_entry *it = entry->shard->entries; it != entry; it = it->next) {
        if (is_scan_of(it, &query)) { return true; }
    }
    return false;
}

// Gives the first scan in the queue its turn. Returns the cost in versions.
static uint32_t take_turn(struct changes *self) {
    const struct changes_config *config = &self->config;
    struct changes_entry *entry = self->scans;
    uint32_t cost = 0;
    if (!must_wait(entry)) {
        cost = changes_index_scan(&entry->index, apply_loop_store(config->apply),
                                  config->limits.slice);
        if (is_loading(entry)) { cost = config->limits.slice; }  // large values end a turn early
        enforce_budget(entry);
    }
    dequeue(self, entry);
    if (is_loading(entry)) {
        DL_APPEND2(self->scans, entry, scan_prev, scan_next);
    } else {
        timer_by(config->timers, &entry->shard->timer, TIMER_AT_ONCE);
    }
    return cost;
}

static void schedule(struct changes *self) {
    timer_by(self->config.timers, &self->scan_timer, env_now(self->config.env) + STEP_PAUSE_NS);
}

void changes__cache_scan(void *changes) {
    struct changes *self = changes;
    uint32_t cost = 0;
    for (int i = 0; i < SCANS_PER_STEP && self->scans != NULL; i++) {
        cost += take_turn(self);
        if (cost >= self->config.limits.slice) { break; }
    }
    if (self->scans != NULL) { schedule(self); }
}

// A shared index can fill up before it reaches a reader's position. Such a reader next shares only
// with those that missed as often, so that readers far behind cannot starve it.
static struct changes_entry *join_scan(struct changes_shard *shard,
                                       const struct changes_query *query, uint32_t misses) {
    struct changes *self = shard->changes;
    const struct hlc_ts to = query->kind == CHANGES_WRITES ? shard->closed : HLC_MAX;
    for (struct changes_entry *it = shard->entries; it != NULL; it = it->next) {
        if (!is_scan_of(it, query) || it->misses != misses) { continue; }
        if (it->index.state == CHANGES_QUEUED) {
            changes_index_widen(&it->index, query->after, to);
            return it;
        }
        if (changes_index_covers(&it->index, query)) { return it; }
    }
    MARK("changes.walk");
    struct changes_entry *entry = entry_create(shard);
    entry->misses = misses;
    changes_index_init(&entry->index, query, to, &self->index_size);
    for (struct changes_entry *it = shard->entries; it != entry; it = it->next) {
        changes_index_inherit(&entry->index, &it->index);
    }
    DL_PREPEND2(self->scans, entry, scan_prev, scan_next);
    schedule(self);
    return entry;
}

// --- Lookups ---

// A shard in which nothing expires after the position needs no scan.
static struct changes_entry *create_if_empty(struct changes_shard *shard,
                                             struct changes_query query) {
    struct apply *apply = shard->changes->config.apply;
    const struct command_place last = {.ts = apply_expiry_bound(apply, shard->id)};
    if (command_place_compare(query.after, last) < 0) { return NULL; }
    struct changes_entry *entry = entry_create(shard);
    changes_index_init(&entry->index, &query, HLC_MAX, &shard->changes->index_size);
    changes_index_skip_scan(&entry->index, last.ts);
    return entry;
}

// Returns the loaded index that reaches furthest, or NULL.
static struct changes_entry *find_loaded(struct changes_shard *shard,
                                         const struct changes_query *query) {
    struct changes_entry *best = NULL;
    for (struct changes_entry *it = shard->entries; it != NULL; it = it->next) {
        if (it->index.state == CHANGES_LOADED && changes_index_covers(&it->index, query) &&
            (best == NULL || command_place_compare(*best->index.to, *it->index.to) < 0)) {
            best = it;
        }
    }
    return best == NULL && query->kind == CHANGES_EXPIRIES ? create_if_empty(shard, *query) : best;
}

static void hold(struct changes_handle *handle, struct changes_entry *entry) {
    if (entry == handle->entry) { return; }
    if (handle->entry != NULL) {
        handle->entry->users--;
        handle->entry->used_ns = env_now(handle->entry->shard->changes->config.env);
    }
    if (entry != NULL) { entry->users++; }
    *handle = (struct changes_handle){entry, .misses = handle->misses};
}

void changes__cache_release(struct changes_handle *handle) {
    hold(handle, NULL);
    handle->misses = 0;
}

// Returns whether the reader has used half of an index that ends in the future.
static bool runs_low(const struct changes_entry *entry, struct command_place after) {
    const struct changes_index *index = &entry->index;
    return hlc_before(entry->shard->closed, index->to->ts) && !hlc_equal(index->to->ts, HLC_MAX) &&
           index->kind == CHANGES_EXPIRIES && index->positions.count > 0 &&
           command_place_compare(changes_set_middle(&index->positions), after) <= 0;
}

// Loads the next expiry times in the background, so that a live watch does not pause for them.
static void prefetch(struct changes_handle *handle, const struct changes_query *query) {
    struct changes_shard *shard = handle->entry->shard;
    if (!runs_low(handle->entry, query->after)) { return; }
    hold(handle, find_loaded(shard, query));
    if (handle->prefetched || !runs_low(handle->entry, query->after)) { return; }
    MARK("changes.prefetch");
    handle->prefetched = true;
    (void)join_scan(shard, query, 0);
}

const struct changes_index *changes__cache_acquire(struct changes_shard *shard,
                                                   struct changes_handle *handle,
                                                   const struct changes_query *query) {
    if (handle->entry != NULL && !changes_index_covers(&handle->entry->index, query)) {
        handle->misses += handle->waiting;
        hold(handle, NULL);
    }
    if (handle->entry == NULL || handle->entry->index.state != CHANGES_LOADED) {
        struct changes_entry *loaded = find_loaded(shard, query);
        if (loaded != NULL) { hold(handle, loaded); }
    }
    if (handle->entry == NULL) { hold(handle, join_scan(shard, query, handle->misses)); }
    ASSERT(handle->entry != NULL);
    handle->waiting = is_loading(handle->entry);
    if (handle->entry->index.state == CHANGES_LOADED) {
        handle->misses = 0;
        prefetch(handle, query);
    }
    changes_index_want(&handle->entry->index, query->after);
    return &handle->entry->index;
}

// --- Maintenance ---

void changes__cache_add_expiry(struct changes_shard *shard, struct command_place place) {
    for (struct changes_entry *it = shard->entries; it != NULL; it = it->next) {
        if (it->index.kind != CHANGES_EXPIRIES || it->index.state == CHANGES_QUEUED) { continue; }
        if (changes_index_add(&it->index, place)) { enforce_budget(it); }
    }
}

static bool is_worth_keeping(const struct changes_entry *unused, uint64_t now_ns) {
    const struct changes *self = unused->shard->changes;
    const size_t all = self->config.limits.size_max;
    if (unused->index.kind == CHANGES_WRITES) {
        return unused->index.state == CHANGES_LOADED && self->index_size <= all / 2 &&
               now_ns < unused->used_ns + WRITES_KEPT_NS;
    }
    return unused->index.state != CHANGES_FAILED && self->index_size <= all - all / INDEX_SHARES &&
           now_ns < unused->used_ns + CHANGES_KEPT_NS;
}

// Freeing a large index at once would stall the loop. Returns false once it is small.
static bool release_step(struct changes_entry *unused, uint64_t now_ns) {
    const struct changes_config *config = &unused->shard->changes->config;
    const struct changes_set *positions = &unused->index.positions;
    const size_t all = config->limits.size_max;
    if (positions->size <= all / INDEX_SHARES || positions->count <= 1) { return false; }
    changes_index_shrink(&unused->index, positions->size - all / RELEASE_SHARES);
    timer_by(config->timers, &unused->shard->timer, now_ns + STEP_PAUSE_NS);
    return true;
}

void changes__cache_evict(struct changes_shard *shard, struct hlc_ts slowest) {
    const uint64_t now_ns = env_now(shard->changes->config.env);
    const uint64_t kept = hlc_smaller(slowest, hlc_from_wall(CHANGES_KEPT_NS / 1000)).v;
    uint32_t unused = 0;
    for (const struct changes_entry *it = shard->entries; it != NULL; it = it->next) {
        unused += it->users == 0;
    }
    for (struct changes_entry *next, *it = shard->entries; it != NULL; it = next) {
        next = it->next;
        const bool goes = it->users == 0 && (unused > UNUSED_MAX || !is_worth_keeping(it, now_ns));
        const bool makes_room = it->users == 0 && is_loading(shard->entries->prev);
        if ((goes || makes_room) && release_step(it, now_ns)) { continue; }
        if (goes) {
            entry_destroy(it);
            unused--;
            continue;
        }
        if (it->users > 0 && it->index.kind == CHANGES_EXPIRIES) {
            changes_index_trim(&it->index, (struct hlc_ts){slowest.v - kept});
        }
        enforce_budget(it);
    }
}

void changes__cache_split(struct changes_shard *left, struct slice key,
                          struct changes_shard *right) {
    for (struct changes_entry *next, *it = left->entries; it != NULL; it = next) {
        next = it->next;
        if (slice_compare(bytes_slice(it->index.end), key) <= 0) { continue; }
        if (slice_compare(key, bytes_slice(it->index.start)) <= 0) {
            detach(it);
            it->shard = right;
            DL_APPEND(right->entries, it);
        } else if (it->index.state == CHANGES_LOADED) {
            changes_index_split(&it->index, key, &entry_create(right)->index);
        } else {
            entry_destroy(it);
        }
    }
}

void changes__cache_clear(struct changes_shard *shard) {
    for (struct changes_entry *next, *it = shard->entries; it != NULL; it = next) {
        next = it->next;
        entry_destroy(it);
    }
}
