// SPDX-License-Identifier: Apache-2.0
// Queues are charged to the engine's pool of pages, which then prefetches less.
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"

#include <string.h>

enum { CURSOR_SIZE = 512, ENTRY_SIZE = 2 * sizeof(void *) };

// --- Events ---

static void charge(struct etcd_watches *hub, uint32_t keyspace, size_t size) {
    hub->queued_size += size;
    fair_pool_charge(&hub->etcd->config.watches->prefetched, keyspace, size);
}

static void release(struct etcd_watches *hub, uint32_t keyspace, size_t size) {
    hub->queued_size -= size;
    fair_pool_release(&hub->etcd->config.watches->prefetched, keyspace, size);
}

static struct slice copy_to(uint8_t *out, struct slice from) {
    if (from.size > 0) { memcpy(out, from.data, from.size); }
    return slice_make(out, from.size);
}

static struct etcd_row copy_row(struct slice key, const struct command_row *row, uint8_t *out) {
    struct etcd_row copy = etcd_row_of(row);
    copy.key = key;
    copy.writers = SLICE_EMPTY;
    copy.value = copy_to(out, row->value);
    return copy;
}

static struct etcd_event *create_event(struct etcd_watches *hub,
                                       const struct command_change *change, bool has_old) {
    const size_t old_offset = change->key.size + change->now.value.size;
    const size_t size = sizeof(struct etcd_event) + old_offset +
                        (has_old ? change->key.size + change->old.value.size : 0);
    struct etcd_event *event = mem_alloc(size);
    const struct slice key = copy_to(event->data, change->key);
    event->refs = 1;
    event->size = size;
    event->now = copy_row(key, &change->now, event->data + key.size);
    event->now.mod_revision = etcd_revision(change->now.version);  // a deletion has one too
    if (has_old) { event->old = copy_row(key, &change->old, event->data + old_offset); }
    charge(hub, shard_keyspace_of(change->key), size);
    return event;
}

void etcd__event_unref(struct etcd_watches *hub, struct etcd_event *event) {
    if (event == NULL || --event->refs > 0) { return; }
    release(hub, shard_keyspace_of(event->now.key), event->size);
    mem_free(event);
}

// --- The queue ---

static struct hlc_ts ts_at(const struct etcd_cursor *self, uint32_t index) {
    return self->events[index]->now.ts;
}

static struct command_place newest_place(const struct etcd_cursor *self) {
    if (self->count == 0) {
        return (struct command_place){self->after, bytes_slice(self->after_key)};
    }
    const struct etcd_row *last = &self->events[self->count - 1]->now;
    return (struct command_place){last->ts, last->key};
}

static void set_position(struct etcd_cursor *self, struct hlc_ts ts, struct slice key) {
    bytes_unref(self->after_key);
    self->after = ts;
    self->after_key = key.size > 0 ? bytes_copy(key) : NULL;
}

static void drop_events(struct etcd_cursor *self, uint32_t count) {
    if (count == 0) { return; }
    for (uint32_t i = 0; i < count; i++) {
        self->size -= self->events[i]->size;
        etcd__event_unref(self->hub, self->events[i]);
    }
    release(self->hub, self->keyspace, (size_t)count * ENTRY_SIZE);
    self->count -= count;
    memmove(self->events, self->events + count, self->count * sizeof(struct etcd_event *));
    if (self->count > 0) { return; }
    mem_free(self->events);
    self->events = NULL;
    self->capacity = 0;
}

// Only the revision of the favored source can take the queues this far.
static void enforce_limits(struct etcd_cursor *self, struct hlc_ts ts) {
    const uint64_t size_max = self->hub->etcd->config.watches->prefetched.capacity;
    const bool is_overdrawn = self->hub->queued_size > 2 * size_max;
    if (self->options.fragments && etcd__cursor_has_batch(self)) {
        if (is_overdrawn) { etcd__cursor_detach(self); }
    } else if (is_overdrawn || (!self->options.fragments && self->revision_size > size_max)) {
        self->is_oversized = true;
        etcd__cursor_end(self, ts);
    }
}

void etcd__cursor_offer(struct etcd_cursor *self, const struct command_change *change,
                        struct etcd_event *shared[2]) {
    const struct command_place place = {change->now.version, change->key};
    const struct command_place newest = newest_place(self);
    if (change->now.found ? self->options.skips_puts : self->options.skips_deletions) { return; }
    if (command_place_compare(place, newest) <= 0) { return; }
    const bool has_old = self->options.old_values && change->old.found;
    if (shared[has_old] == NULL) { shared[has_old] = create_event(self->hub, change, has_old); }
    struct etcd_event *event = shared[has_old];
    event->refs++;
    ARRAY_RESERVE(self->events, self->count, self->capacity, 2);
    self->events[self->count++] = event;
    charge(self->hub, self->keyspace, ENTRY_SIZE);
    self->size += event->size;
    self->revision_size = event->size + (hlc_equal(newest.ts, place.ts) ? self->revision_size : 0);
    self->awaited = hlc_larger(self->awaited, place.ts);
    etcd__source_await(self->source, self);
    enforce_limits(self, place.ts);
}

static bool is_complete(const struct etcd_cursor *self, struct hlc_ts ts) {
    return !hlc_before(self->source->resolved, ts);
}

bool etcd__cursor_has_batch(const struct etcd_cursor *self) {
    if (self->count == 0) { return false; }
    return is_complete(self, ts_at(self, 0)) ||
           (self->options.fragments && self->count > 1 && self->size > ETCD_BATCH_SIZE &&
            hlc_equal(ts_at(self, 0), ts_at(self, self->count - 1)));
}

// A fragment leaves an event in the queue, so the last message of a revision is never empty.
struct etcd_batch etcd_cursor_peek(const struct etcd_cursor *self, struct hlc_ts limit) {
    struct etcd_batch whole = {0};
    if (!etcd__cursor_has_batch(self)) { return whole; }
    size_t size = 0;
    for (uint32_t i = 0; i < self->count && !hlc_before(limit, ts_at(self, i)); i++) {
        if (i > 0 && size + self->events[i]->size > ETCD_BATCH_SIZE) {
            if (whole.count > 0) { break; }
            if (self->options.fragments) { return (struct etcd_batch){i, size, true}; }
        }
        size += self->events[i]->size;
        if (i + 1 < self->count && hlc_equal(ts_at(self, i), ts_at(self, i + 1))) { continue; }
        if (!is_complete(self, ts_at(self, i))) { break; }
        whole = (struct etcd_batch){i + 1, size, false};
    }
    return whole;
}

void etcd_cursor_consume(struct etcd_cursor *self, struct etcd_batch batch) {
    ASSERT(batch.count > 0);
    ASSERT(batch.count + batch.is_fragment <= self->count);
    const struct etcd_row *last = &self->events[batch.count - 1]->now;
    set_position(self, last->ts, batch.is_fragment ? last->key : SLICE_EMPTY);
    if (self->size >= ETCD_BATCH_SIZE) { etcd__source_wake(self->source); }
    drop_events(self, batch.count);
    if (!etcd__cursor_has_batch(self)) {
        self->offered_ns = 0;
    } else if (self->source->count == 1) {  // otherwise its queue may grow faster than it shrinks
        self->offered_ns = etcd_now(self->hub->etcd);
    }
}

// --- Progress ---

static bool has_keys(const struct etcd_cursor *self) {
    return slice_compare(bytes_slice(self->start), bytes_slice(self->end)) < 0;
}

struct hlc_ts etcd_cursor_resolved(const struct etcd_cursor *self) {
    const struct hlc_ts consumed = {self->after.v - (self->after_key != NULL)};
    if (self->source == NULL) {
        return has_keys(self) ? consumed
                              : hlc_larger(consumed, etcd__hub_mark(self->hub, self->keyspace));
    }
    struct hlc_ts resolved = self->source->resolved;
    if (self->count > 0) {
        resolved = hlc_smaller(resolved, (struct hlc_ts){ts_at(self, 0).v - 1});
    }
    return hlc_larger(consumed, resolved);
}

void etcd_cursor_demand(struct etcd_cursor *self, struct hlc_ts timestamp) {
    self->awaited = hlc_larger(self->awaited, timestamp);
    if (self->source == NULL || !hlc_before(self->source->resolved, timestamp)) { return; }
    etcd__source_await(self->source, self);
    etcd__source_wake(self->source);
}

bool etcd_cursor_is_stalled(const struct etcd_cursor *self) {
    return self->source != NULL && self->source->watch != NULL &&
           watch_is_stalled(self->source->watch);
}

// --- Lifecycle ---

bool etcd_cursor_attach(struct etcd_cursor *self) {
    if (self->source != NULL || self->compact_revision != 0 || !has_keys(self)) { return true; }
    struct etcd_source *source = etcd__hub_source_for(self);
    if (source != NULL) { etcd__source_add(source, self); }
    return source != NULL;
}

void etcd__cursor_leave(struct etcd_cursor *self) {
    const struct hlc_ts resolved = etcd_cursor_resolved(self);
    if (hlc_before(self->after, resolved)) { set_position(self, resolved, SLICE_EMPTY); }
    self->offered_ns = 0;
    etcd__source_remove(self->source, self);
}

void etcd__cursor_detach(struct etcd_cursor *self) {
    etcd__cursor_leave(self);
    drop_events(self, self->count);
    self->options.wake(self->options.ctx);
}

void etcd__cursor_end(struct etcd_cursor *self, struct hlc_ts timestamp) {
    self->compact_revision = etcd_revision(timestamp) + 1;
    etcd__cursor_detach(self);
}

static size_t size_of(const struct etcd_cursor *self) {
    return (size_t)CURSOR_SIZE + self->start->size + self->end->size;
}

static struct bytes *bound_after(struct slice key) {
    uint8_t next[SHARD_KEY_SIZE_MAX + 1];
    uint8_t bound[SHARD_KEY_SIZE_MAX];
    ASSERT(key.size <= SHARD_KEY_SIZE_MAX);
    next[copy_to(next, key).size] = 0;
    return bytes_copy(etcd_range_start(shard_keyspace_of(key),
                                       shard_user_key(slice_make(next, key.size + 1)), bound));
}

bool etcd_cursor_init(struct etcd_cursor *self, struct etcd *etcd, uint64_t owner,
                      struct slice start, struct slice end) {
    *self = (struct etcd_cursor){.start = bytes_copy(start),
                                 .end = end.size > 0 ? bytes_copy(end) : bound_after(start),
                                 .hub = etcd__hub_acquire(etcd),
                                 .keyspace = shard_keyspace_of(start),
                                 .owner = owner};
    const bool is_admitted = fair_pool_admits(&self->hub->cursors, owner, size_of(self));
    fair_pool_charge(&self->hub->cursors, owner, size_of(self));
    return is_admitted;
}

void etcd_cursor_start(struct etcd_cursor *self, struct hlc_ts after) {
    ASSERT(self->source == NULL);
    ASSERT(after.v != 0);
    self->after = after;
}

void etcd_cursor_deinit(struct etcd_cursor *self) {
    if (self->source != NULL) { etcd__cursor_leave(self); }
    drop_events(self, self->count);
    fair_pool_release(&self->hub->cursors, self->owner, size_of(self));
    bytes_unref(self->after_key);
    bytes_unref(self->start);
    bytes_unref(self->end);
    etcd__hub_release(self->hub);
}
