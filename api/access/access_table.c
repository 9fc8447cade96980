// SPDX-License-Identifier: Apache-2.0
// A prefix is a range of keys. The ranges of a user are sorted by keyspace and start, and those
// that touch are joined, so one binary search finds the range around a key. Grants on all keyspaces
// stand under keyspace 0, and take a second search. Homes share the grants of their serial number.
#include "api/access/access_table.h"

#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

struct ranges {
    struct access_span *items;
    uint32_t count;
    uint32_t excluded;  // the keyspace to which grants on all keyspaces do not apply
};

struct access_rights {
    const char *user;
    bool is_admin;
    bool is_operator;
    struct ranges ranges[ACCESS_USE_COUNT];
};

struct grant {
    struct catalog_grant copy;
    uint8_t end[CATALOG_PREFIX_SIZE_MAX];
};

struct keyspace {
    uint32_t id;
    char name[CATALOG_KEYSPACE_NAME_SIZE_MAX + 1];
};

struct access_table {
    atomic_uint_fast32_t refs;  // the last drop acquires what others released
    bool only_logs;
    uint32_t user_count;
    uint32_t token_count;
    uint32_t keyspace_count;
    struct grant *grants;         // by user, keyspace and prefix
    struct access_rights *users;  // by name
    struct access_span *spans[ACCESS_USE_COUNT];
    struct catalog_token *tokens;  // by id
    struct keyspace *keyspaces;
};

// --- Ranges ---

static struct slice later_end(struct slice a, struct slice b) {
    return a.size > 0 && shard_before_end(a, b) ? b : a;
}

static struct access_span span_of(struct grant *grant) {
    size_t size = grant->copy.prefix_size;
    while (size > 0 && grant->copy.prefix[size - 1] == UINT8_MAX) {
        size--;
    }
    memcpy(grant->end, grant->copy.prefix, size);
    if (size > 0) { grant->end[size - 1]++; }
    return (struct access_span){.keyspace = grant->copy.keyspace,
                                .start = catalog_grant_prefix(&grant->copy),
                                .end = slice_make(grant->end, size)};
}

// Spans come in order.
static void add_range(struct ranges *self, struct access_span span) {
    struct access_span *last = self->count > 0 ? &self->items[self->count - 1] : NULL;
    if (last != NULL && last->keyspace == span.keyspace &&
        (shard_before_end(span.start, last->end) || slice_equal(span.start, last->end))) {
        last->end = later_end(last->end, span.end);
    } else {
        self->items[self->count++] = span;
    }
}

// Returns the first range of the keyspace that ends behind the key, or NULL.
static const struct access_span *range_from(const struct ranges *self, uint32_t keyspace,
                                            struct slice key) {
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(
        at, self->count,
        self->items[at].keyspace < keyspace ||
            (self->items[at].keyspace == keyspace && !shard_before_end(key, self->items[at].end)));
    return at < self->count && self->items[at].keyspace == keyspace ? &self->items[at] : NULL;
}

// The same over the keyspace's own grants and those on all keyspaces: the one that starts first.
static const struct access_span *next_range(const struct ranges *self, uint32_t keyspace,
                                            struct slice key) {
    const struct access_span *own = range_from(self, shard_keyspace_serial(keyspace), key);
    if (keyspace == self->excluded && keyspace != 0) { return own; }
    const struct access_span *all = range_from(self, CATALOG_ALL_KEYSPACES, key);
    if (own == NULL || all == NULL) { return own != NULL ? own : all; }
    return slice_compare(own->start, all->start) <= 0 ? own : all;
}

// --- Making ---

static int compare_grants(const void *left, const void *right) {
    const struct catalog_grant *a = left;
    const struct catalog_grant *b = right;
    const int order = strcmp(a->user, b->user);
    if (order != 0) { return order; }
    if (a->keyspace != b->keyspace) { return a->keyspace < b->keyspace ? -1 : 1; }
    return slice_compare(catalog_grant_prefix(a), catalog_grant_prefix(b));
}

static void take_grant(struct access_rights *rights, struct grant *grant) {
    const enum catalog_role role = grant->copy.role;
    rights->is_admin |= role == CATALOG_ROLE_ADMIN;
    rights->is_operator |= role == CATALOG_ROLE_ADMIN || role == CATALOG_ROLE_OPERATOR;
    if (role == CATALOG_ROLE_READER || role == CATALOG_ROLE_WRITER) {
        add_range(&rights->ranges[ACCESS_READ], span_of(grant));
    }
    if (role == CATALOG_ROLE_WRITER) { add_range(&rights->ranges[ACCESS_WRITE], span_of(grant)); }
}

static void take_grants(struct access_table *self, const struct access_source *source) {
    const uint32_t count = source->grant_count;
    self->grants = mem_alloc_array(count + 1, sizeof(*self->grants));
    self->users = mem_alloc_array(count + 1, sizeof(*self->users));
    for (uint32_t use = 0; use < ACCESS_USE_COUNT; use++) {
        self->spans[use] = mem_alloc_array(count + 1, sizeof(struct access_span));
    }
    for (uint32_t i = 0; i < count; i++) {
        self->grants[i].copy = *source->grants[i];
    }
    qsort(self->grants, count, sizeof(*self->grants), compare_grants);
    struct access_rights *rights = NULL;
    for (uint32_t i = 0; i < count; i++) {
        const char *user = self->grants[i].copy.user;
        if (rights == NULL || strcmp(rights->user, user) != 0) {
            rights = &self->users[self->user_count++];
            rights->user = user;
            rights->ranges[ACCESS_READ].items = self->spans[ACCESS_READ] + i;
            rights->ranges[ACCESS_WRITE].items = self->spans[ACCESS_WRITE] + i;
        }
        take_grant(rights, &self->grants[i]);
    }
}

struct access_table *access_table_create(const struct access_source *source) {
    struct access_table *self = mem_alloc(sizeof(*self));
    atomic_store_explicit(&self->refs, 1, memory_order_relaxed);
    self->only_logs = source->only_logs;
    take_grants(self, source);
    self->token_count = source->token_count;
    self->tokens = mem_alloc_array(source->token_count + 1, sizeof(*self->tokens));
    for (uint32_t i = 0; i < source->token_count; i++) {
        self->tokens[i] = *source->tokens[i];
        ASSERT(i == 0 || self->tokens[i - 1].id < self->tokens[i].id);
    }
    self->keyspace_count = source->keyspace_count;
    self->keyspaces = mem_alloc_array(source->keyspace_count + 1, sizeof(*self->keyspaces));
    for (uint32_t i = 0; i < source->keyspace_count; i++) {
        self->keyspaces[i].id = source->keyspaces[i]->id;
        memcpy(self->keyspaces[i].name, source->keyspaces[i]->name, sizeof(self->keyspaces->name));
        if (strcmp(self->keyspaces[i].name, SHARD_JOBS_KEYSPACE) != 0) { continue; }
        // Its rows can stop jobs, and decide which pins `job delete` releases.
        for (uint32_t user = 0; user < self->user_count; user++) {
            self->users[user].ranges[ACCESS_WRITE].excluded = self->keyspaces[i].id;
        }
    }
    return self;
}

struct access_table *access_table_ref(struct access_table *self) {
    const uint_fast32_t before = atomic_fetch_add_explicit(&self->refs, 1, memory_order_relaxed);
    ASSERT(before > 0);
    return self;
}

void access_table_unref(struct access_table *self) {
    if (self == NULL) { return; }
    const uint_fast32_t before = atomic_fetch_sub_explicit(&self->refs, 1, memory_order_acq_rel);
    ASSERT(before > 0);
    if (before > 1) { return; }
    for (uint32_t use = 0; use < ACCESS_USE_COUNT; use++) {
        mem_free(self->spans[use]);
    }
    mem_free(self->grants);
    mem_free(self->users);
    mem_free(self->tokens);
    mem_free(self->keyspaces);
    mem_free(self);
}

// --- Looking up ---

bool access_table_only_logs(const struct access_table *self) {
    return self->only_logs;
}

static int compare_user(const void *name, const void *rights) {
    return strcmp(name, ((const struct access_rights *)rights)->user);
}

const struct access_rights *access_table_rights(const struct access_table *self, const char *user) {
    return bsearch(user, self->users, self->user_count, sizeof(*self->users), compare_user);
}

static int compare_token(const void *id, const void *token) {
    const uint64_t a = *(const uint64_t *)id;
    const uint64_t b = ((const struct catalog_token *)token)->id;
    return a < b ? -1 : a > b;
}

const struct catalog_token *access_table_token(const struct access_table *self, uint64_t id) {
    return bsearch(&id, self->tokens, self->token_count, sizeof(*self->tokens), compare_token);
}

const char *access_table_keyspace(const struct access_table *self, uint32_t id) {
    for (uint32_t i = 0; i < self->keyspace_count; i++) {
        if (self->keyspaces[i].id == id) { return self->keyspaces[i].name; }
    }
    return NULL;
}

// --- Rights ---

bool access_rights_is_admin(const struct access_rights *self) {
    return self != NULL && self->is_admin;
}

bool access_rights_is_operator(const struct access_rights *self) {
    return self != NULL && self->is_operator;
}

bool access_rights_has_data(const struct access_rights *self) {
    return self != NULL && (self->is_admin || self->ranges[ACCESS_READ].count > 0);
}

bool access_rights_reach(const struct access_rights *self, uint32_t keyspace) {
    return self != NULL && (self->is_admin ||
                            next_range(&self->ranges[ACCESS_READ], keyspace, SLICE_EMPTY) != NULL);
}

bool access_rights_write_some(const struct access_rights *self, uint32_t keyspace) {
    return self != NULL && (self->is_admin ||
                            next_range(&self->ranges[ACCESS_WRITE], keyspace, SLICE_EMPTY) != NULL);
}

bool access_rights_cover(const struct access_rights *self, const struct access_span *span,
                         enum access_use use) {
    if (self == NULL || self->is_admin) { return self != NULL; }
    for (struct slice from = span->start;;) {
        const struct access_span *range = next_range(&self->ranges[use], span->keyspace, from);
        if (range == NULL || slice_compare(range->start, from) > 0) { return false; }
        if (span->is_key || !(range->end.size > 0 && shard_before_end(range->end, span->end))) {
            return true;
        }
        from = range->end;
    }
}

bool access_rights_clip(const struct access_rights *self, struct access_span *range) {
    if (self == NULL || self->is_admin) { return self != NULL; }
    const struct ranges *ranges = &self->ranges[ACCESS_READ];
    const struct access_span *next = next_range(ranges, range->keyspace, range->start);
    if (next == NULL || !shard_before_end(next->start, range->end)) { return false; }
    if (slice_compare(next->start, range->start) > 0) { range->start = next->start; }
    while (next->end.size > 0 && shard_before_end(next->end, range->end)) {
        const struct slice end = next->end;
        next = next_range(ranges, range->keyspace, end);
        if (next == NULL || !shard_before_end(next->start, range->end)) {
            range->end = end;
            break;
        }
    }
    return true;
}
