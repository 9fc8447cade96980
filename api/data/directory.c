// SPDX-License-Identifier: Apache-2.0
// Sorted arrays: there are few keyspaces, they change rarely, and requests name them all the time.
#include "api/data/directory.h"

#include "api/homes/homes.h"
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/loop/clock.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

struct directory {
    atomic_uint_fast32_t refs;  // the last drop acquires what others released
    uint32_t count;
    struct directory_entry *by_name;
    uint32_t *ids;  // ascending
    uint8_t *text;
    struct directory **topics;  // as ids; NULL = none
    uint64_t *ttls_ms;          // as ids
    bool *provenance;           // as ids; NULL = off everywhere
    bool *staging;              // as ids; NULL = none is
    struct home_list *lists;
    uint32_t list_count;
    uint32_t list_capacity;
    uint32_t placeholder;
    _Atomic uint64_t stale_at_ns;
};

static int directory_compare_names(const void *a, const void *b) {
    return slice_compare(((const struct directory_entry *)a)->name,
                         ((const struct directory_entry *)b)->name);
}

static int directory_compare_ids(const void *a, const void *b) {
    uint32_t left = *(const uint32_t *)a;
    uint32_t right = *(const uint32_t *)b;
    return left < right ? -1 : left > right;
}

static const uint32_t *directory_id(const struct directory *self, uint32_t id) {
    return bsearch(&id, self->ids, self->count, sizeof(*self->ids), directory_compare_ids);
}

struct directory *directory_create(const struct directory_entry *entries, uint32_t count) {
    size_t text_size = 0;
    for (uint32_t i = 0; i < count; i++) {
        ASSERT(entries[i].id != 0 && entries[i].name.size > 0);
        text_size += entries[i].name.size;
    }
    struct directory *self = mem_alloc(sizeof(*self));
    atomic_store_explicit(&self->refs, 1, memory_order_relaxed);
    atomic_init(&self->stale_at_ns, UINT64_MAX);
    self->count = count;
    self->by_name = mem_alloc_array(count + 1, sizeof(*self->by_name));
    self->ids = mem_alloc_array(count + 1, sizeof(*self->ids));
    self->topics = mem_alloc_array(count + 1, sizeof(*self->topics));
    self->ttls_ms = mem_alloc_array(count + 1, sizeof(*self->ttls_ms));
    self->text = mem_alloc(text_size + 1);
    uint8_t *at = self->text;
    for (uint32_t i = 0; i < count; i++) {
        memcpy(at, entries[i].name.data, entries[i].name.size);
        self->by_name[i] =
            (struct directory_entry){entries[i].id, slice_make(at, entries[i].name.size)};
        self->ids[i] = entries[i].id;
        at += entries[i].name.size;
    }
    qsort(self->by_name, count, sizeof(*self->by_name), directory_compare_names);
    qsort(self->ids, count, sizeof(*self->ids), directory_compare_ids);
    for (uint32_t i = 1; i < count; i++) {
        ASSERT(!slice_equal(self->by_name[i - 1].name, self->by_name[i].name));
        ASSERT(self->ids[i - 1] != self->ids[i]);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!slice_has_prefix(entries[i].name, SLICE_LITERAL("restoring-"))) { continue; }
        if (self->staging == NULL) { self->staging = mem_alloc_array(count, sizeof(bool)); }
        self->staging[directory_id(self, entries[i].id) - self->ids] = true;
    }
    return self;
}

struct directory *directory_ref(struct directory *self) {
    uint_fast32_t before = atomic_fetch_add_explicit(&self->refs, 1, memory_order_relaxed);
    ASSERT(before > 0);
    return self;
}

void directory_unref(struct directory *self) {
    if (self == NULL) { return; }
    uint_fast32_t before = atomic_fetch_sub_explicit(&self->refs, 1, memory_order_acq_rel);
    ASSERT(before > 0);
    if (before > 1) { return; }
    for (uint32_t i = 0; i < self->count; i++) {
        directory_unref(self->topics[i]);
    }
    mem_free(self->topics);
    mem_free(self->ttls_ms);
    mem_free(self->provenance);
    mem_free(self->staging);
    mem_free(self->lists);
    mem_free(self->by_name);
    mem_free(self->ids);
    mem_free(self->text);
    mem_free(self);
}

uint32_t directory_find(const struct directory *self, struct slice name) {
    struct directory_entry wanted = {0, name};
    const struct directory_entry *found = bsearch(&wanted, self->by_name, self->count,
                                                  sizeof(*self->by_name), directory_compare_names);
    return found == NULL ? 0 : found->id;
}

bool directory_has(const struct directory *self, uint32_t id) {
    return directory_id(self, id) != NULL;
}

struct slice directory_name(const struct directory *self, uint32_t id) {
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->by_name[i].id == id) { return self->by_name[i].name; }
    }
    return SLICE_EMPTY;
}

bool directory_is_staging(const struct directory *self, uint32_t id) {
    const uint32_t *found = self->staging != NULL ? directory_id(self, id) : NULL;
    return found != NULL && self->staging[found - self->ids];
}

void directory_set_topics(struct directory *self, uint32_t keyspace, struct directory *topics) {
    const uint32_t *id = directory_id(self, keyspace);
    ASSERT(id != NULL && self->topics[id - self->ids] == NULL);
    self->topics[id - self->ids] = topics;
}

void directory_set_stale_at(struct directory *self, uint64_t at_ns) {
    atomic_store(&self->stale_at_ns, at_ns);
}

bool directory_is_stale(const struct directory *self) {
    return loop_monotonic_ns() >= atomic_load(&self->stale_at_ns);
}

void directory_set_ttl(struct directory *self, uint32_t keyspace, uint64_t ttl_ms) {
    const uint32_t *id = directory_id(self, keyspace);
    ASSERT(id != NULL);
    self->ttls_ms[id - self->ids] = ttl_ms;
}

uint64_t directory_ttl_ms(const struct directory *self, uint32_t keyspace) {
    const uint32_t *id = directory_id(self, keyspace);
    return id == NULL ? 0 : self->ttls_ms[id - self->ids];
}

void directory_set_provenance(struct directory *self, uint32_t keyspace) {
    const uint32_t *id = directory_id(self, keyspace);
    ASSERT(id != NULL);
    if (self->provenance == NULL) { self->provenance = mem_alloc_array(self->count, sizeof(bool)); }
    self->provenance[id - self->ids] = true;
}

bool directory_has_provenance(const struct directory *self, uint32_t keyspace) {
    const uint32_t *id = self->provenance != NULL ? directory_id(self, keyspace) : NULL;
    return id != NULL && self->provenance[id - self->ids];
}

uint32_t directory_find_topic(const struct directory *self, uint32_t keyspace, struct slice name) {
    const uint32_t *id = directory_id(self, keyspace);
    const struct directory *topics = id == NULL ? NULL : self->topics[id - self->ids];
    return topics == NULL ? 0 : directory_find(topics, name);
}

struct slice directory_topic_name(const struct directory *self, uint32_t keyspace, uint32_t topic) {
    const uint32_t *id = directory_id(self, keyspace);
    const struct directory *topics = id == NULL ? NULL : self->topics[id - self->ids];
    return topics == NULL ? SLICE_EMPTY : directory_name(topics, topic);
}

void directory_set_placeholder(struct directory *self, uint32_t id) {
    self->placeholder = id;
}

uint32_t directory_topic_placeholder(const struct directory *self, uint32_t keyspace) {
    const uint32_t *id = directory_id(self, keyspace);
    const struct directory *topics = id == NULL ? NULL : self->topics[id - self->ids];
    return topics == NULL ? 0 : topics->placeholder;
}

void directory_add_homes(struct directory *self, const struct home_list *list) {
    ASSERT(list->homes.count > 0);
    ARRAY_RESERVE(self->lists, self->list_count, self->list_capacity, 1);
    self->lists[self->list_count++] = *list;
}

const struct home_list *directory_homes_named(const struct directory *self, struct slice name) {
    for (uint32_t i = 0; i < self->list_count; i++) {
        if (slice_equal(slice_from_string(self->lists[i].name), name)) { return &self->lists[i]; }
    }
    return NULL;
}

const struct home_list *directory_homes_of(const struct directory *self, uint32_t keyspace) {
    for (uint32_t i = 0; shard_is_home(keyspace) && i < self->list_count; i++) {
        const uint32_t first = self->lists[i].homes.keyspaces[0];
        if (shard_keyspace_serial(first) == shard_keyspace_serial(keyspace)) {
            return &self->lists[i];
        }
    }
    return NULL;
}

void directory_holder_init(struct directory_holder *self) {
    int error = pthread_mutex_init(&self->mu, NULL);
    ASSERT(error == 0);
    self->current = NULL;
}

void directory_holder_deinit(struct directory_holder *self) {
    directory_unref(self->current);
    self->current = NULL;
    (void)pthread_mutex_destroy(&self->mu);
}

void directory_holder_take(struct directory_holder *self, struct directory *next) {
    ASSERT(next != NULL);
    (void)pthread_mutex_lock(&self->mu);
    struct directory *before = self->current;
    self->current = next;
    (void)pthread_mutex_unlock(&self->mu);
    directory_unref(before);
}

struct directory *directory_holder_get(struct directory_holder *self) {
    (void)pthread_mutex_lock(&self->mu);
    struct directory *current = self->current == NULL ? NULL : directory_ref(self->current);
    (void)pthread_mutex_unlock(&self->mu);
    return current;
}
