// SPDX-License-Identifier: Apache-2.0
// A prefix is a range of keys. The ranges of a user are sorted by keyspace and start, and those
// that touch are joined, so one binary search finds the range around a key. Grants on all keyspaces
// stand under keyspace 0, and take a second search. Homes share the grants of their serial number.
//
// Rights are a union of parts, which are searched in turn: the grants of a user, those of each of
// its groups, and for a runner what the jobs need.
#include "api/access/access_table.h"

#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

struct ranges {
    struct access_span *items;
    uint32_t count;
    uint32_t excluded;  // the keyspace to which grants on all keyspaces do not apply
};

struct grant {
    struct catalog_grant copy;
    struct access_span span;
    uint8_t end[CATALOG_PREFIX_SIZE_MAX];
};

struct part {
    struct ranges ranges[ACCESS_USE_COUNT];
    const struct grant **audited;
    uint32_t audited_count;
};

struct access_rights {
    bool is_admin;
    bool is_operator;
    bool is_runner;
    bool is_union;  // allocated by access_table_rights_of
    uint64_t audit_mark;
    const struct part **parts;
    uint32_t part_count;
};

struct grantee {
    const char *name;
    struct part part;
    const struct part *parts[2];  // its own, and for a runner that of the jobs
    struct access_rights rights;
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
    struct access_job_kinds job_kinds;
    struct grant *grants;   // by user, keyspace and prefix
    struct grantee *users;  // by name
    struct part jobs;
    uint8_t *job_bounds;
    struct access_span *spans[ACCESS_USE_COUNT];  // of the users' parts, then of the jobs
    const struct grant **audited;
    struct catalog_token *tokens;  // by id
    struct keyspace *keyspaces;
};

// --- Ranges ---

static struct slice later_end(struct slice a, struct slice b) {
    return a.size > 0 && shard_before_end(a, b) ? b : a;
}

// A topic's range ends at its name with a zero byte behind it, so it includes no longer name.
static struct access_span span_of(struct grant *grant) {
    size_t size = grant->copy.prefix_size;
    while (size > 0 && grant->copy.prefix[size - 1] == UINT8_MAX) {
        size--;
    }
    memcpy(grant->end, grant->copy.prefix, size);
    if (grant->copy.role == CATALOG_ROLE_CONSUMER) {
        ASSERT(size < sizeof(grant->end));
        grant->end[size++] = 0;
    } else if (size > 0) {
        grant->end[size - 1]++;
    }
    return (struct access_span){.keyspace = grant->copy.keyspace,
                                .start = catalog_grant_prefix(&grant->copy),
                                .end = slice_make(grant->end, size)};
}

// Spans come in order.
static void add_range(struct ranges *self, struct access_span span) {
    if (self->count > 0) {
        struct access_span *last = &self->items[self->count - 1];
        if (last->keyspace == span.keyspace &&
            (shard_before_end(span.start, last->end) || slice_equal(span.start, last->end))) {
            last->end = later_end(last->end, span.end);
            return;
        }
    }
    self->items[self->count++] = span;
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

static const struct access_span *earlier(const struct access_span *a, const struct access_span *b) {
    if (a == NULL || b == NULL) { return a != NULL ? a : b; }
    return slice_compare(a->start, b->start) <= 0 ? a : b;
}

// The same over all parts, for the keyspace and for all keyspaces: the one that starts first.
static const struct access_span *next_range(const struct access_rights *self, enum access_use use,
                                            uint32_t keyspace, struct slice key) {
    const struct access_span *next = NULL;
    for (uint32_t i = 0; i < self->part_count; i++) {
        const struct ranges *ranges = &self->parts[i]->ranges[use];
        next = earlier(next, range_from(ranges, shard_keyspace_serial(keyspace), key));
        if (keyspace != ranges->excluded || keyspace == 0) {
            next = earlier(next, range_from(ranges, CATALOG_ALL_KEYSPACES, key));
        }
    }
    return next;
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

static void take_grant(struct access_table *self, struct grantee *user, struct grant *grant) {
    struct access_rights *rights = &user->rights;
    struct ranges *ranges = user->part.ranges;
    const enum catalog_role role = grant->copy.role;
    grant->span = span_of(grant);
    rights->is_admin |= role == CATALOG_ROLE_ADMIN;
    rights->is_operator |= role == CATALOG_ROLE_ADMIN || role == CATALOG_ROLE_OPERATOR;
    if (role == CATALOG_ROLE_RUNNER && !rights->is_runner) {
        rights->is_runner = true;
        rights->parts[rights->part_count++] = &self->jobs;
    }
    if (role == CATALOG_ROLE_READER || role == CATALOG_ROLE_WRITER) {
        add_range(&ranges[ACCESS_READ], grant->span);
    }
    if (role == CATALOG_ROLE_WRITER) { add_range(&ranges[ACCESS_WRITE], grant->span); }
    if (role == CATALOG_ROLE_CONSUMER) { add_range(&ranges[ACCESS_CONSUME], grant->span); }
    if (grant->copy.audit) {
        user->part.audited[user->part.audited_count++] = grant;
        rights->audit_mark += hash64_u64(grant->copy.id) >> 16 | 1;  // so that no sum wraps to 0
    }
}

// The arrays of a user begin at the position of its first grant.
static struct grantee *add_user(struct access_table *self, uint32_t position) {
    struct grantee *user = &self->users[self->user_count++];
    user->name = self->grants[position].copy.user;
    for (uint32_t use = 0; use < ACCESS_USE_COUNT; use++) {
        user->part.ranges[use].items = self->spans[use] + position;
    }
    user->part.audited = self->audited + position;
    user->parts[0] = &user->part;
    user->rights = (struct access_rights){.parts = user->parts, .part_count = 1};
    return user;
}

static void take_grants(struct access_table *self, const struct access_source *source) {
    const uint32_t count = source->grant_count;
    self->grants = mem_alloc_array(count + 1, sizeof(*self->grants));
    self->users = mem_alloc_array(count + 1, sizeof(*self->users));
    self->audited = mem_alloc_array(count + 1, sizeof(void *));
    for (uint32_t i = 0; i < count; i++) {
        self->grants[i].copy = *source->grants[i];
    }
    qsort(self->grants, count, sizeof(*self->grants), compare_grants);
    struct grantee *user = NULL;
    for (uint32_t i = 0; i < count; i++) {
        if (user == NULL || strcmp(user->name, self->grants[i].copy.user) != 0) {
            user = add_user(self, i);
        }
        take_grant(self, user, &self->grants[i]);
    }
}

static int compare_needs(const void *left, const void *right) {
    const struct access_span *a = &((const struct access_job_need *)left)->span;
    const struct access_span *b = &((const struct access_job_need *)right)->span;
    if (a->keyspace != b->keyspace) { return a->keyspace < b->keyspace ? -1 : 1; }
    return slice_compare(a->start, b->start);
}

static struct slice copy_bound(uint8_t **next, struct slice bound, bool adds_zero) {
    const struct slice copy = slice_make(*next, bound.size + adds_zero);
    if (bound.size > 0) { memcpy(*next, bound.data, bound.size); }
    *next += copy.size;
    return copy;
}

static void take_job_needs(struct access_table *self, const struct access_source *source) {
    const uint32_t count = source->job_need_count;
    struct access_job_need *needs = mem_alloc_array(count + 1, sizeof(*needs));
    size_t size = 1;
    for (uint32_t i = 0; i < count; i++) {
        needs[i] = source->job_needs[i];
        size += 2 * needs[i].span.start.size + needs[i].span.end.size + 1;
    }
    qsort(needs, count, sizeof(*needs), compare_needs);
    uint8_t *next = self->job_bounds = mem_alloc(size);
    for (uint32_t use = 0; use < ACCESS_USE_COUNT; use++) {
        self->jobs.ranges[use].items = self->spans[use] + source->grant_count;
    }
    for (const struct access_job_need *it = needs; it < needs + count; it++) {
        struct access_span range = {.keyspace = it->span.keyspace};
        range.start = copy_bound(&next, it->span.start, false);
        range.end =
            copy_bound(&next, it->span.is_key ? it->span.start : it->span.end, it->span.is_key);
        add_range(&self->jobs.ranges[it->use], range);
    }
    mem_free(needs);
}

struct access_table *access_table_create(const struct access_source *source) {
    struct access_table *self = mem_alloc(sizeof(*self));
    atomic_store_explicit(&self->refs, 1, memory_order_relaxed);
    self->only_logs = source->only_logs;
    self->job_kinds = source->job_kinds;
    for (uint32_t use = 0; use < ACCESS_USE_COUNT; use++) {
        self->spans[use] = mem_alloc_array(source->grant_count + source->job_need_count + 1,
                                           sizeof(struct access_span));
    }
    take_grants(self, source);
    take_job_needs(self, source);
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
            self->users[user].part.ranges[ACCESS_WRITE].excluded = self->keyspaces[i].id;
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
    mem_free(self->audited);
    mem_free(self->job_bounds);
    mem_free(self->tokens);
    mem_free(self->keyspaces);
    mem_free(self);
}

// --- Looking up ---

bool access_table_only_logs(const struct access_table *self) {
    return self->only_logs;
}

struct access_job_kinds access_table_job_kinds(const struct access_table *self) {
    return self->job_kinds;
}

static int compare_user(const void *name, const void *user) {
    return strcmp(name, ((const struct grantee *)user)->name);
}

const struct access_rights *access_table_rights(const struct access_table *self, const char *user) {
    const struct grantee *found =
        bsearch(user, self->users, self->user_count, sizeof(*self->users), compare_user);
    return found != NULL ? &found->rights : NULL;
}

static void unite(struct access_rights *self, const struct access_rights *more) {
    self->is_admin |= more->is_admin;
    self->is_operator |= more->is_operator;
    self->is_runner |= more->is_runner;
    self->audit_mark += more->audit_mark;
    for (uint32_t i = 0; i < more->part_count; i++) {
        self->parts[self->part_count++] = more->parts[i];
    }
}

// Usually only one of the names has grants, and nothing is allocated.
const struct access_rights *access_table_rights_of(const struct access_table *self,
                                                   const char *user, const char *const *groups,
                                                   uint32_t group_count) {
    const struct access_rights *first = access_table_rights(self, user);
    struct access_rights *all = NULL;
    for (uint32_t i = 0; i < group_count; i++) {
        const struct access_rights *more = access_table_rights(self, groups[i]);
        if (first == NULL || more == NULL) {
            first = first != NULL ? first : more;
            continue;
        }
        if (all == NULL) {
            const size_t parts_max = 2 * ((size_t)group_count - i + 1);
            all = mem_alloc(sizeof(*all) + parts_max * sizeof(void *));
            *all = (struct access_rights){.is_union = true, .parts = (void *)(all + 1)};
            unite(all, first);
        }
        unite(all, more);
    }
    return all != NULL ? all : first;
}

void access_rights_release(const struct access_rights *self) {
    if (self != NULL && self->is_union) { mem_free((void *)self); }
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

bool access_rights_is_runner(const struct access_rights *self) {
    return self != NULL && self->is_runner;
}

bool access_rights_has_data(const struct access_rights *self) {
    if (self == NULL || self->is_admin) { return self != NULL; }
    for (uint32_t i = 0; i < self->part_count; i++) {
        const struct ranges *ranges = self->parts[i]->ranges;
        if (ranges[ACCESS_READ].count > 0 || ranges[ACCESS_CONSUME].count > 0) { return true; }
    }
    return false;
}

static bool has_some(const struct access_rights *self, uint32_t keyspace, enum access_use use) {
    return self != NULL && (self->is_admin || next_range(self, use, keyspace, SLICE_EMPTY) != NULL);
}

bool access_rights_reach(const struct access_rights *self, uint32_t keyspace) {
    return has_some(self, keyspace, ACCESS_READ) || has_some(self, keyspace, ACCESS_CONSUME);
}

bool access_rights_write_some(const struct access_rights *self, uint32_t keyspace) {
    return has_some(self, keyspace, ACCESS_WRITE);
}

static bool ranges_cover(const struct access_rights *self, const struct access_span *span,
                         enum access_use use) {
    for (struct slice from = span->start;;) {
        const struct access_span *range = next_range(self, use, span->keyspace, from);
        if (range == NULL || slice_compare(range->start, from) > 0) { return false; }
        if (span->is_key || !(range->end.size > 0 && shard_before_end(range->end, span->end))) {
            return true;
        }
        from = range->end;
    }
}

bool access_rights_cover(const struct access_rights *self, const struct access_span *span,
                         enum access_use use) {
    if (self == NULL || self->is_admin) { return self != NULL; }
    const struct access_span all = {.keyspace = span->keyspace};
    return ranges_cover(self, span, use) ||
           (use == ACCESS_CONSUME && ranges_cover(self, &all, ACCESS_WRITE));
}

bool access_rights_clip(const struct access_rights *self, struct access_span *range) {
    if (self == NULL || self->is_admin) { return self != NULL; }
    const struct access_span *next = next_range(self, ACCESS_READ, range->keyspace, range->start);
    if (next == NULL || !shard_before_end(next->start, range->end)) { return false; }
    if (slice_compare(next->start, range->start) > 0) { range->start = next->start; }
    while (next->end.size > 0 && shard_before_end(next->end, range->end)) {
        const struct slice end = next->end;
        next = next_range(self, ACCESS_READ, range->keyspace, end);
        if (next == NULL || !shard_before_end(next->start, range->end)) {
            range->end = end;
            break;
        }
    }
    return true;
}

// --- Auditing ---

uint64_t access_rights_audit_mark(const struct access_rights *self) {
    return self != NULL ? self->audit_mark : 0;
}

// A topic's messages can have any key, so consuming overlaps every range of the keyspace.
static bool overlaps(const struct grant *grant, const struct access_span *span,
                     enum access_use use) {
    const struct access_span *own = &grant->span;
    if (!catalog_role_has_keyspace(grant->copy.role)) { return true; }
    if (span == NULL || (own->keyspace != CATALOG_ALL_KEYSPACES &&
                         own->keyspace != shard_keyspace_serial(span->keyspace))) {
        return false;
    }
    if (grant->copy.role == CATALOG_ROLE_CONSUMER) {
        return use == ACCESS_CONSUME && slice_equal(own->start, span->start);
    }
    if (use == ACCESS_CONSUME) { return true; }
    return shard_before_end(span->start, own->end) &&
           (span->is_key ? slice_compare(own->start, span->start) <= 0
                         : shard_before_end(own->start, span->end));
}

uint64_t access_rights_auditor(const struct access_rights *self, const struct access_span *span,
                               enum access_use use) {
    if (access_rights_audit_mark(self) == 0) { return 0; }
    for (uint32_t i = 0; i < self->part_count; i++) {
        const struct part *part = self->parts[i];
        for (uint32_t k = 0; k < part->audited_count; k++) {
            if (overlaps(part->audited[k], span, use)) { return part->audited[k]->copy.id; }
        }
    }
    return 0;
}
