// SPDX-License-Identifier: Apache-2.0
// One skip list per family, in an arena. Each entry has a list of values, newest first.
//
// Nothing is ever unlinked. The writer fills an entry or value and then links it with a release
// store, and readers follow links with acquire loads. The Bloom filter can be relaxed, because a
// reader only needs the records up to a sequence number that it has acquired.
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "storage/engine/write_buffer_internal.h"

#include <endian.h>
#include <string.h>

enum {
    HEIGHT_MAX = 8,
    BRANCHING = 4,
    CHUNKS_PER_TABLE = 64,
    BYTES_PER_FILTER_WORD = 1024,
    CACHE_LINE_SIZE = 64,
    PREFETCHED_LINES = 3,  // of a value
    HINT_COUNT = 128,
    HINT_PREFIX_SIZE = 9,  // the kind and the shard or space of an ENGINE_LOCAL key
};

struct value {
    const struct value *older;
    uint32_t sequence;
    uint32_t size;
    bool removed;
    uint8_t data[];
};

struct write_entry {
    _Atomic(const struct value *) newest;
    uint32_t key_size;
    uint8_t height;
    uint8_t family;
    _Atomic(struct write_entry *) next[];  // followed by the key
};

struct chunk {
    struct chunk *older;
    uint8_t data[];
};

struct arena {
    uint8_t *free;
    size_t free_size;
};

// On each level, the last entry before some key.
struct path {
    struct write_entry *before[HEIGHT_MAX];
};

struct write_table {
    atomic_uint refs;
    _Atomic uint32_t published;
    struct write_entry *heads[ENGINE_FAMILY_COUNT];
    size_t filter_words;
    _Atomic uint64_t *filter;

    // Only the writer uses these.
    uint32_t added;
    size_t size;
    atomic_size_t *memory;
    size_t chunk_size;
    struct chunk *chunks;
    // By how often searches visit them, so that those touch fewer cache lines and pages.
    struct arena tall_versions;
    struct arena short_versions;
    struct arena other_entries;
    struct arena values;
    struct path hints[HINT_COUNT];  // of the last insert with each prefix; zeros if none
    struct path last_version;       // of the last insert of a version
};

// --- Memory ---

static void *add_chunk(struct write_table *self, size_t size) {
    struct chunk *chunk = mem_realloc(NULL, sizeof(*chunk) + size);
    chunk->older = self->chunks;
    self->chunks = chunk;
    self->size += size;
    atomic_fetch_add(self->memory, size);
    return chunk->data;
}

static void *allocate(struct write_table *self, struct arena *arena, size_t size) {
    size = (size + sizeof(void *) - 1) / sizeof(void *) * sizeof(void *);
    if (size > arena->free_size) {
        if (size > self->chunk_size / 8) { return add_chunk(self, size); }
        *arena = (struct arena){add_chunk(self, self->chunk_size), self->chunk_size};
    }
    void *start = arena->free;
    arena->free += size;
    arena->free_size -= size;
    return start;
}

static struct write_entry *entry_create(struct write_table *self, enum engine_family family,
                                        struct slice key, uint8_t height) {
    struct arena *versions = height > 1 ? &self->tall_versions : &self->short_versions;
    struct write_entry *entry =
        allocate(self, family == ENGINE_VERSION ? versions : &self->other_entries,
                 sizeof(*entry) + height * sizeof(entry->next[0]) + key.size);
    atomic_init(&entry->newest, NULL);
    entry->key_size = (uint32_t)key.size;
    entry->height = height;
    entry->family = (uint8_t)family;
    for (uint8_t level = 0; level < height; level++) {
        atomic_init(&entry->next[level], NULL);
    }
    if (key.size > 0) { memcpy((void *)(entry->next + height), key.data, key.size); }
    return entry;
}

struct write_table *write_table_create(size_t size, atomic_size_t *memory) {
    ASSERT(size >= BYTES_PER_FILTER_WORD);
    struct write_table *self = mem_alloc(sizeof(*self));
    atomic_init(&self->refs, 1);
    self->memory = memory;
    self->chunk_size = size / CHUNKS_PER_TABLE - sizeof(struct chunk);
    self->filter_words = size / BYTES_PER_FILTER_WORD;
    const size_t filter_size = self->filter_words * sizeof(*self->filter);
    self->filter = memset(add_chunk(self, filter_size), 0, filter_size);
    for (enum engine_family family = 0; family < ENGINE_FAMILY_COUNT; family++) {
        self->heads[family] = entry_create(self, family, SLICE_EMPTY, HEIGHT_MAX);
    }
    return self;
}

struct write_table *write_table_acquire(struct write_table *self) {
    if (self != NULL) { atomic_fetch_add(&self->refs, 1); }
    return self;
}

void write_table_release(struct write_table *self) {
    if (self == NULL || atomic_fetch_sub(&self->refs, 1) > 1) { return; }
    while (self->chunks != NULL) {
        struct chunk *chunk = self->chunks;
        self->chunks = chunk->older;
        mem_free(chunk);
    }
    atomic_fetch_sub(self->memory, self->size);
    mem_free(self);
}

size_t write_table_size(const struct write_table *self) {
    return self->size;
}

// --- The Bloom filter ---

struct slice write_table_prefix(enum engine_family family, struct slice key) {
    if (family == ENGINE_VERSION && key.size >= ENGINE_VERSION_SUFFIX_SIZE) {
        key.size -= ENGINE_VERSION_SUFFIX_SIZE;
    }
    return key;
}

struct probe {
    _Atomic uint64_t *word;
    uint64_t bits;
};

static struct probe probe_of(const struct write_table *self, enum engine_family family,
                             struct slice key) {
    const uint64_t hash = hash64(write_table_prefix(family, key), family);
    return (struct probe){&self->filter[(hash >> 32) * self->filter_words >> 32],
                          UINT64_C(1) << (hash & 63) | UINT64_C(1) << (hash >> 6 & 63)};
}

bool write_table_may_contain(const struct write_table *self, enum engine_family family,
                             struct slice key) {
    const struct probe probe = probe_of(self, family, key);
    return (atomic_load_explicit(probe.word, memory_order_relaxed) & probe.bits) == probe.bits;
}

// --- Reading ---

uint32_t write_table_sequence(const struct write_table *self) {
    return atomic_load_explicit(&self->published, memory_order_acquire);
}

struct slice write_entry_key(const struct write_entry *self) {
    return slice_make((const void *)(self->next + self->height), self->key_size);
}

static struct write_entry *next_at(const struct write_entry *self, int level) {
    return atomic_load_explicit(&self->next[level], memory_order_acquire);
}

const struct write_entry *write_entry_next(const struct write_entry *self) {
    return next_at(self, 0);
}

const struct write_entry *write_entry_read_ahead(const struct write_entry *self) {
    const struct write_entry *next = next_at(self, 0);
    if (next == NULL) { return NULL; }
    const char *value = (const char *)atomic_load_explicit(&next->newest, memory_order_relaxed);
    for (size_t line = 0; line < PREFETCHED_LINES; line++) {
        __builtin_prefetch(value + line * CACHE_LINE_SIZE);
    }
    for (int level = 0; level < next->height; level++) {
        __builtin_prefetch(next_at(next, level));
    }
    return next;
}

bool write_entry_read(const struct write_entry *self, uint32_t sequence, struct write_record *out) {
    const struct value *value = atomic_load_explicit(&self->newest, memory_order_acquire);
    while (value != NULL && value->sequence > sequence) {
        value = value->older;
    }
    if (value == NULL) { return false; }
    *out = (struct write_record){(enum engine_family)self->family, value->removed,
                                 write_entry_key(self), slice_make(value->data, value->size)};
    return true;
}

// Keys are short and share long prefixes, for which a call to memcmp is slow.
static inline bool is_before(const struct write_entry *entry, struct slice key) {
    const struct slice own = write_entry_key(entry);
    const size_t common = min_u64(own.size, key.size);
    size_t at = 0;
    for (uint64_t a = 0, b = 0; at + sizeof(a) <= common; at += sizeof(a)) {
        memcpy(&a, own.data + at, sizeof(a));
        memcpy(&b, key.data + at, sizeof(b));
        if (a != b) { return be64toh(a) < be64toh(b); }
    }
    while (at < common && own.data[at] == key.data[at]) {
        at++;
    }
    return at < common ? own.data[at] < key.data[at] : own.size < key.size;
}

// Descends from an entry before the key. Returns the first entry at or after the key, and sets the
// path from `level` down.
static struct write_entry *search(struct write_entry *before, int level, struct slice key,
                                  struct path *path) {
    struct write_entry *after = NULL;
    for (; level >= 0; level--) {
        struct write_entry *next = next_at(before, level);
        while (next != NULL && next != after && is_before(next, key)) {
            before = next;
            next = next_at(before, level);
        }
        after = next;
        path->before[level] = before;
    }
    return after;
}

const struct write_entry *write_table_seek(const struct write_table *self,
                                           enum engine_family family, struct slice key) {
    struct path path;
    return search(self->heads[family], HEIGHT_MAX - 1, key, &path);
}

const struct write_entry *write_table_before(const struct write_table *self,
                                             enum engine_family family, struct slice key) {
    struct path path;
    (void)search(self->heads[family], HEIGHT_MAX - 1, key, &path);
    return path.before[0] != self->heads[family] ? path.before[0] : NULL;
}

// --- Writing ---

// Like search, but climbs an earlier path from `level` only until it encloses the key.
// After `level_count` levels it starts over at the head.
static struct write_entry *search_near(struct write_entry *head, int level, int level_count,
                                       struct slice key, struct path *path) {
    const int end = level + level_count < HEIGHT_MAX ? level + level_count : HEIGHT_MAX;
    for (; level < end && path->before[level] != NULL; level++) {
        struct write_entry *before = path->before[level];
        const struct write_entry *next = next_at(before, level);
        if (is_before(before, key) && (next == NULL || !is_before(next, key))) {
            return search(before, level, key, path);
        }
    }
    return search(head, HEIGHT_MAX - 1, key, path);
}

static uint8_t next_height(const struct write_table *self) {
    uint8_t height = 1;
    for (uint64_t bits = hash64_u64(self->added); height < HEIGHT_MAX && bits % BRANCHING == 0;
         bits /= BRANCHING) {
        height++;
    }
    return height;
}

// The records of a shard's transactions arrive nearly in key order.
static struct path *hint_of(struct write_table *self, struct slice key) {
    key.size = min_u64(key.size, HINT_PREFIX_SIZE);
    return &self->hints[hash64(key, 0) % HINT_COUNT];
}

static struct write_entry *find_or_insert(struct write_table *self, enum engine_family family,
                                          struct slice key) {
    const uint8_t height = next_height(self);
    const struct probe probe = probe_of(self, family, key);
    __builtin_prefetch(probe.word, 1);  // it loads during the search
    struct path none = {0};
    // Bulk work writes runs of neighboring versions. Other versions lie far apart, so climbing
    // their path would not pay.
    const bool is_version = family == ENGINE_VERSION;
    struct path *path = family == ENGINE_LOCAL ? hint_of(self, key)
                        : is_version           ? &self->last_version
                                               : &none;
    struct write_entry *entry =
        search_near(self->heads[family], height - 1, is_version ? 1 : HEIGHT_MAX, key, path);
    if (entry != NULL && slice_equal(write_entry_key(entry), key)) { return entry; }
    entry = entry_create(self, family, key, height);
    for (int level = 0; level < height; level++) {
        struct write_entry *before = path->before[level];
        atomic_store_explicit(&entry->next[level], next_at(before, level), memory_order_release);
        atomic_store_explicit(&before->next[level], entry, memory_order_release);
        path->before[level] = entry;
    }
    const uint64_t word = atomic_load_explicit(probe.word, memory_order_relaxed);
    atomic_store_explicit(probe.word, word | probe.bits, memory_order_relaxed);
    return entry;
}

void write_table_add(struct write_table *self, const struct write_record *record) {
    ASSERT(record->family < ENGINE_FAMILY_COUNT);
    self->added++;
    struct write_entry *entry = find_or_insert(self, record->family, record->key);
    struct value *value = allocate(self, &self->values, sizeof(*value) + record->value.size);
    value->older = atomic_load_explicit(&entry->newest, memory_order_relaxed);
    value->sequence = self->added;
    value->size = (uint32_t)record->value.size;
    value->removed = record->removed;
    if (value->size > 0) { memcpy(value->data, record->value.data, value->size); }
    atomic_store_explicit(&entry->newest, value, memory_order_release);
}

void write_table_publish(struct write_table *self) {
    atomic_store_explicit(&self->published, self->added, memory_order_release);
}
