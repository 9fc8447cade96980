// SPDX-License-Identifier: Apache-2.0
// Locks of one shard: keys in one sorted array, spans in another.
//
// Most shards hold no lock at all and most others a few, for milliseconds: a sorted array of
// pointers is searched faster than any tree and costs no memory when it is empty. A transaction's
// keys are merged in and taken out in one pass each, so thousands of orphans with many keys cost
// the square of nothing but memory moves. Rejected: a tree (a node per key, pointer chasing) and a
// hash (a read of a span must find the locks inside it).
//
// The array of spans doubles as an interval tree, whose root is its middle item. Together with the
// trimming of large commits, that keeps a conflict check from comparing every pair of locks.
//
// Everything points into the holder's own copy of its prepare.
#include "txn/lock/lock_table.h"

#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/fair_pool.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/base/tables.h"
#include "txn/command/command_merge.h"
#include "txn/command/command_spans.h"

#include <stdlib.h>
#include <string.h>

enum lock_mode { LOCK_READ, LOCK_WRITE, LOCK_MERGE, LOCK_EFFECT };

struct lock_entry {
    struct table_handle hh;  // next to the id, so that a lookup touches few cache lines
    struct lock_holder holder;
    uint32_t item_count;
    uint32_t keyspace;
    size_t charged;
    struct lock_entry *older;  // in order of p
    struct lock_entry *newer;
    uint8_t copy[];  // of the prepare
};

struct lock_item {
    struct slice start;
    struct slice end;  // empty = the key `start` alone
    enum lock_mode mode;
    uint32_t rewrite_size;  // this key's part of the holder's
    union {
        struct slice merge;  // a key with LOCK_MERGE: the encoded operation
        struct slice reach;  // a span: the highest end in its subtree
    };
    struct lock_entry *entry;
};

struct lock_items {
    struct lock_item *items;  // ascending by start
    uint32_t count;
    uint32_t capacity;
};

struct lock_table {
    struct lock_entry *by_id;
    struct lock_entry *oldest;
    struct lock_entry *newest;
    struct lock_items keys;
    struct lock_items spans;
    struct fair_pool *pool;  // may be NULL
};

static bool modes_conflict(enum lock_mode a, enum lock_mode b) {
    if (a == LOCK_EFFECT || b == LOCK_EFFECT) { return a == b; }
    return a != b || a == LOCK_WRITE;
}

// --- The locks that a commit wants, one after the other ---

enum { UNTRIMMED_OPS_MAX = 16 };  // so few cannot repeat enough to pay for the sort

struct wishes {
    struct command_commit_reader reader;
    uint32_t set_count;            // of the mutations so far
    struct command_piece *pieces;  // one for each operation; NULL for a small commit
    uint32_t position;
};

static enum lock_mode mode_of(const struct command_mutation *mutation) {
    struct command_merge merge;
    switch (mutation->kind) {
    case COMMAND_MERGE:
        // The leader keeps apart those whose results depend on each other (lock_escrow.h).
        if (command_merge_decode(mutation->value, &merge) != STATUS_OK) { break; }
        return command_merge_shares(&merge) ? LOCK_MERGE : LOCK_WRITE;
    case COMMAND_PUT:
    case COMMAND_DELETE:
    case COMMAND_DELETE_RANGE:
        return LOCK_WRITE;
    case COMMAND_EMIT:
        return MUTANT(NO_KEY_LOCK) ? LOCK_READ : LOCK_EFFECT;
    case COMMAND_CONSUME:
        return MUTANT(CONSUME_UNLOCKED) ? LOCK_READ : LOCK_EFFECT;
    case COMMAND_MUTATION_KIND_COUNT:
        break;
    }
    ASSERT(false);  // the decoder lets no other kind pass
    return LOCK_WRITE;
}

static bool decode_wish(struct wishes *self, struct lock_item *out) {
    struct command_commit_reader *r = &self->reader;
    enum status st = STATUS_OK;
    *out = (struct lock_item){.mode = LOCK_READ};
    if (r->reads_left > 0) {
        struct command_span read;
        st = command_commit_next_read(r, &read);
        out->start = read.start;
        out->end = read.end;
    } else if (r->conditions_left > 0) {
        struct command_condition condition;
        st = command_commit_next_condition(r, &condition);
        out->start = condition.key;
    } else if (r->mutations_left > 0) {
        struct command_mutation mutation;
        st = command_commit_next_mutation(r, &mutation);
        out->start = mutation.key;
        out->mode = mode_of(&mutation);
        self->set_count += lock_changes_set(&mutation);
        if (out->mode == LOCK_MERGE) { out->merge = mutation.value; }
        if (mutation.kind == COMMAND_DELETE_RANGE) { out->end = mutation.value; }
    } else {
        return false;
    }
    ASSERT(st == STATUS_OK);
    return true;
}

static void wishes_init(struct wishes *self, struct slice commit) {
    *self = (struct wishes){0};
    const enum status st = command_commit_open(&self->reader, commit);
    ASSERT(st == STATUS_OK);  // it was verified
    const struct command_commit_reader *r = &self->reader;
    const uint32_t count = r->read_count + r->condition_count + r->mutation_count;
    if (count <= UNTRIMMED_OPS_MAX) { return; }
    struct wishes ahead = *self;
    struct lock_item item;
    self->pieces = mem_alloc_array(count, sizeof(*self->pieces));
    for (uint32_t i = 0; decode_wish(&ahead, &item); i++) {
        self->pieces[i] = (struct command_piece){{item.start, item.end}, .group = item.mode};
    }
    command_spans_trim(self->pieces, count);
}

static void wishes_deinit(struct wishes *self) {
    mem_free(self->pieces);
}

static bool wishes_next(struct wishes *self, struct lock_item *out) {
    while (decode_wish(self, out)) {
        if (self->pieces == NULL) { return true; }
        const struct command_piece *piece = &self->pieces[self->position++];
        out->start = piece->span.start;
        if (!piece->is_redundant) { return true; }
    }
    return false;
}

// --- Items ---

static int compare_items(const void *left, const void *right) {
    const struct lock_item *a = left;
    const struct lock_item *b = right;
    return slice_compare(a->start, b->start);
}

static void items_reserve(struct lock_items *self, uint32_t more) {
    if (self->count + more <= self->capacity) { return; }
    uint32_t capacity = self->capacity == 0 ? 16 : self->capacity;
    while (capacity < self->count + more) {
        capacity *= 2;
    }
    self->items = mem_realloc(self->items, capacity * sizeof(*self->items));
    self->capacity = capacity;
}

// Merges sorted items into the first `old` ones: from the back, so that each moves once. A new item
// goes after old ones with the same start.
static void items_insert(struct lock_item *items, uint32_t old, const struct lock_item *fresh,
                         uint32_t more) {
    for (; more > 0; more--) {
        uint32_t at = 0;
        ARRAY_LOWER_BOUND(at, old, compare_items(&items[at], &fresh[more - 1]) <= 0);
        memmove(&items[at + more], &items[at], (old - at) * sizeof(*items));
        items[at + more - 1] = fresh[more - 1];
        old = at;
    }
}

// The last `more` items, which are new, are sorted in.
static void items_merge(struct lock_items *self, uint32_t more) {
    if (more == 0) { return; }
    const uint32_t old = self->count - more;
    if (more == 1) {
        const struct lock_item only = self->items[old];
        items_insert(self->items, old, &only, 1);
        return;
    }
    struct lock_item *fresh = mem_alloc(more * sizeof(*fresh));
    memcpy(fresh, self->items + old, more * sizeof(*fresh));
    qsort(fresh, more, sizeof(*fresh), compare_items);
    items_insert(self->items, old, fresh, more);
    mem_free(fresh);
}

static void items_drop(struct lock_items *self, const struct lock_entry *entry) {
    uint32_t kept = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->items[i].entry == entry) { continue; }
        if (kept != i) { self->items[kept] = self->items[i]; }
        kept++;
    }
    self->count = kept;
    enum { CAPACITY_KEPT_MAX = 1024 };
    if (kept == 0 && self->capacity > CAPACITY_KEPT_MAX) {
        mem_free(self->items);
        *self = (struct lock_items){0};
    }
}

// The first item at or after the key.
static uint32_t items_lower(const struct lock_items *self, struct slice key) {
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, self->count, slice_compare(self->items[at].start, key) < 0);
    return at;
}

// Sets the reach of each span, and returns the highest.
static struct slice index_spans(struct lock_item *spans, uint32_t count) {
    if (count == 0) { return SLICE_EMPTY; }
    const uint32_t middle = count / 2;
    struct lock_item *root = &spans[middle];
    const struct slice left = index_spans(spans, middle);
    const struct slice right = index_spans(root + 1, count - middle - 1);
    root->reach = slice_compare(left, right) > 0 ? left : right;
    if (slice_compare(root->end, root->reach) > 0) { root->reach = root->end; }
    return root->reach;
}

// --- Conflicts ---

// An item of the table and the one that is asked for. An empty end of the one asked for is its
// key alone, unless `unbounded`.
static bool overlaps(const struct lock_item *held, const struct lock_item *asked, bool unbounded) {
    if (held->end.size == 0 && asked->end.size == 0 && !unbounded) {
        return slice_equal(held->start, asked->start);
    }
    const bool ends_before = held->end.size > 0 ? slice_compare(held->end, asked->start) <= 0
                                                : slice_compare(held->start, asked->start) < 0;
    if (ends_before) { return false; }
    if (unbounded) { return true; }
    return asked->end.size > 0 ? slice_compare(held->start, asked->end) < 0
                               : slice_compare(held->start, asked->start) <= 0;
}

struct search {
    const struct lock_item *asked;
    bool unbounded;
    struct txn_id self_id;  // whose own locks are no conflict
    struct hlc_ts up_to;    // only locks prepared at or below
    struct lock_conflict *out;
    bool found;
};

static void meet(struct search *self, const struct lock_item *held) {
    const struct lock_holder *holder = &held->entry->holder;
    const bool in_the_way = modes_conflict(held->mode, self->asked->mode) &&
                            !hlc_before(self->up_to, holder->prepared) &&
                            !txn_id_equal(holder->txn, self->self_id) &&
                            overlaps(held, self->asked, self->unbounded);
    if (!in_the_way) { return; }
    const struct lock_holder *youngest = self->found ? self->out->holder : NULL;
    if (youngest == NULL ||
        txn_is_older(youngest->begin, youngest->txn, holder->begin, holder->txn)) {
        self->out->holder = holder;
        self->out->key = self->asked->start;
    }
    self->found = true;
}

static void search_spans(struct search *self, const struct lock_item *spans, uint32_t count) {
    if (count == 0) { return; }
    const struct lock_item *asked = self->asked;
    const uint32_t middle = count / 2;
    const struct lock_item *root = &spans[middle];
    if (slice_compare(root->reach, asked->start) <= 0) { return; }
    search_spans(self, spans, middle);
    const struct slice high = asked->end.size > 0 ? asked->end : asked->start;
    if (!self->unbounded && slice_compare(root->start, high) > 0) { return; }
    meet(self, root);
    search_spans(self, root + 1, count - middle - 1);
}

static void search(const struct lock_table *table, struct search *self) {
    const struct lock_items *keys = &table->keys;
    for (uint32_t i = items_lower(keys, self->asked->start); i < keys->count; i++) {
        const struct lock_item *held = &keys->items[i];
        if (!overlaps(held, self->asked, self->unbounded)) { break; }
        meet(self, held);
    }
    search_spans(self, table->spans.items, table->spans.count);
}

bool lock_table_conflicts(const struct lock_table *self, struct txn_id self_id, struct slice commit,
                          struct lock_conflict *out) {
    if (self->by_id == NULL || MUTANT(LOCK_IGNORED)) { return false; }
    struct wishes wishes;
    struct lock_item asked;
    struct search s = {.asked = &asked, .self_id = self_id, .up_to = HLC_MAX, .out = out};
    wishes_init(&wishes, commit);
    while (wishes_next(&wishes, &asked)) {
        search(self, &s);
    }
    wishes_deinit(&wishes);
    return s.found;
}

bool lock_table_blocks_read(const struct lock_table *self, struct slice key, struct hlc_ts r,
                            struct lock_conflict *out) {
    if (self->by_id == NULL) { return false; }
    const struct lock_item asked = {.start = key, .mode = LOCK_READ};
    struct search s = {.asked = &asked, .up_to = r, .out = out};
    search(self, &s);
    return s.found;
}

bool lock_table_blocks_scan(const struct lock_table *self, struct slice start, struct slice end,
                            struct hlc_ts r, struct lock_conflict *out) {
    if (self->by_id == NULL) { return false; }
    const struct lock_item asked = {.start = start, .end = end, .mode = LOCK_READ};
    struct search s = {.asked = &asked, .unbounded = end.size == 0, .up_to = r, .out = out};
    search(self, &s);
    return s.found;
}

bool lock_table_blocks_effects(const struct lock_table *self, struct slice start, struct slice end,
                               struct hlc_ts r, struct lock_conflict *out) {
    const struct lock_item asked = {.start = start, .end = end, .mode = LOCK_EFFECT};
    struct search s = {.asked = &asked, .up_to = r, .out = out};
    search(self, &s);
    return s.found;
}

// --- Holders ---

struct lock_table *lock_table_create(void) {
    return lock_table_create_in(NULL);
}

struct lock_table *lock_table_create_in(struct fair_pool *pool) {
    struct lock_table *self = mem_alloc(sizeof(*self));
    *self = (struct lock_table){.pool = pool};
    return self;
}

static void free_entry(struct lock_table *self, struct lock_entry *entry) {
    if (self->pool != NULL) { fair_pool_release(self->pool, entry->keyspace, entry->charged); }
    mem_free(entry);
}

void lock_table_destroy(struct lock_table *self) {
    if (self == NULL) { return; }
    while (self->by_id != NULL) {
        struct lock_entry *entry = self->by_id;
        HASH_DEL(self->by_id, entry);
        free_entry(self, entry);
    }
    mem_free(self->keys.items);
    mem_free(self->spans.items);
    mem_free(self);
}

// Prepares are applied in the order of their timestamps; what is read back after a restart comes
// in any.
static void link_entry(struct lock_table *self, struct lock_entry *entry) {
    struct lock_entry *after = self->newest;
    while (after != NULL && hlc_before(entry->holder.prepared, after->holder.prepared)) {
        after = after->older;
    }
    entry->older = after;
    entry->newer = after == NULL ? self->oldest : after->newer;
    *(after == NULL ? &self->oldest : &after->newer) = entry;
    *(entry->newer == NULL ? &self->newest : &entry->newer->older) = entry;
}

static void unlink_entry(struct lock_table *self, struct lock_entry *entry) {
    *(entry->older == NULL ? &self->oldest : &entry->older->newer) = entry->newer;
    *(entry->newer == NULL ? &self->newest : &entry->newer->older) = entry->older;
}

static void take_items(struct lock_table *self, struct lock_entry *entry, struct slice part) {
    struct wishes wishes;
    struct lock_item item;
    uint32_t keys = 0;
    uint32_t spans = 0;
    entry->keyspace = 0;
    wishes_init(&wishes, part);
    while (wishes_next(&wishes, &item)) {
        if (MUTANT(READ_LOCK_SKIPPED) && item.mode == LOCK_READ) { continue; }
        struct lock_items *items = item.end.size > 0 ? &self->spans : &self->keys;
        items_reserve(items, 1);
        item.entry = entry;
        if (self->pool != NULL) { entry->keyspace = shard_keyspace_of(item.start); }
        items->items[items->count++] = item;
        *(item.end.size > 0 ? &spans : &keys) += 1;
    }
    wishes_deinit(&wishes);
    items_merge(&self->keys, keys);
    items_merge(&self->spans, spans);
    if (spans > 0) { (void)index_spans(self->spans.items, self->spans.count); }
    entry->item_count = keys + spans;
    entry->holder.set_count = wishes.set_count;
    // The list of participants is left out, so that the largest transaction fits the smallest pool.
    entry->charged = sizeof(*entry) + part.size + entry->item_count * sizeof(item);
    if (self->pool != NULL) { fair_pool_charge(self->pool, entry->keyspace, entry->charged); }
}

void lock_table_add(struct lock_table *self, const struct lock_holder *holder) {
    ASSERT(lock_table_find(self, holder->txn) == NULL);
    ASSERT(holder->prepared.v != 0);
    struct lock_entry *entry = mem_realloc(NULL, sizeof(*entry) + holder->prepare.size);
    memcpy(entry->copy, holder->prepare.data, holder->prepare.size);
    entry->holder = *holder;
    entry->holder.prepare = slice_make(entry->copy, holder->prepare.size);
    HASH_ADD(hh, self->by_id, holder.txn, sizeof(entry->holder.txn), entry);
    link_entry(self, entry);
    take_items(self, entry, command_prepare_of(entry->holder.prepare).part);
}

static struct lock_entry *find(const struct lock_table *self, struct txn_id txn) {
    struct lock_entry *entry = NULL;
    HASH_FIND(hh, self->by_id, &txn, sizeof(txn), entry);
    return entry;
}

bool lock_table_remove(struct lock_table *self, struct txn_id txn) {
    struct lock_entry *entry = find(self, txn);
    if (entry == NULL) { return false; }
    items_drop(&self->keys, entry);
    const uint32_t spans = self->spans.count;
    items_drop(&self->spans, entry);
    if (self->spans.count != spans) { (void)index_spans(self->spans.items, self->spans.count); }
    unlink_entry(self, entry);
    HASH_DEL(self->by_id, entry);
    free_entry(self, entry);
    return true;
}

const struct lock_holder *lock_table_find(const struct lock_table *self, struct txn_id txn) {
    const struct lock_entry *entry = find(self, txn);
    return entry == NULL ? NULL : &entry->holder;
}

uint32_t lock_table_count(const struct lock_table *self) {
    return HASH_COUNT(self->by_id);
}

struct hlc_ts lock_table_min_prepared(const struct lock_table *self) {
    return self->oldest == NULL ? HLC_MAX : self->oldest->holder.prepared;
}

void lock_table_each(const struct lock_table *self,
                     bool (*visit)(void *ctx, const struct lock_holder *holder), void *ctx) {
    for (const struct lock_entry *entry = self->oldest; entry != NULL; entry = entry->newer) {
        if (!visit(ctx, &entry->holder)) { return; }
    }
}

void lock_table_each_merge(const struct lock_table *self, struct slice key,
                           void (*visit)(void *ctx, const struct lock_holder *holder,
                                         struct slice merge),
                           void *ctx) {
    for (uint32_t i = items_lower(&self->keys, key); i < self->keys.count; i++) {
        const struct lock_item *held = &self->keys.items[i];
        if (!slice_equal(held->start, key)) { return; }
        if (held->mode == LOCK_MERGE) { visit(ctx, &held->entry->holder, held->merge); }
    }
}

void lock_table_overtake(struct lock_table *self, struct slice key, struct hlc_ts ts, size_t size) {
    for (uint32_t i = items_lower(&self->keys, key); i < self->keys.count; i++) {
        struct lock_item *held = &self->keys.items[i];
        if (!slice_equal(held->start, key)) { return; }
        if (held->mode == LOCK_MERGE && hlc_before(held->entry->holder.prepared, ts)) {
            held->entry->holder.rewrite_size += size + LOCK_VERSION_OVERHEAD;
            held->rewrite_size =
                (uint32_t)min_u64(held->rewrite_size + size + LOCK_VERSION_OVERHEAD, UINT32_MAX);
        }
    }
}

uint64_t lock_table_rewrite_size(const struct lock_table *self, struct slice key) {
    uint64_t size = 0;
    for (uint32_t i = items_lower(&self->keys, key);
         i < self->keys.count && slice_equal(self->keys.items[i].start, key); i++) {
        size = max_u64(size, self->keys.items[i].rewrite_size);
    }
    return size;
}

bool lock_changes_set(const struct command_mutation *mutation) {
    struct command_merge merge;
    return command_merge_of(mutation, &merge) && !merge.assigns &&
           (merge.type == COMMAND_MERGE_SET || merge.type == COMMAND_MERGE_GROW_SET ||
            merge.home_op == COMMAND_HOME_JOIN);
}

uint32_t lock_set_count(struct slice commit) {
    uint32_t count = 0;
    struct command_commit_reader reader = command_commit_mutations(commit);
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        count += lock_changes_set(&mutation);
    }
    return count;
}

// --- Checks ---

static void check_items(const struct lock_items *self, bool spans) {
    for (uint32_t i = 0; i < self->count; i++) {
        ASSERT((self->items[i].end.size > 0) == spans);
        ASSERT(i == 0 || compare_items(&self->items[i - 1], &self->items[i]) <= 0);
    }
}

void lock_table_check(const struct lock_table *self) {
    uint32_t items = 0;
    uint32_t entries = 0;
    for (const struct lock_entry *entry = self->oldest; entry != NULL; entry = entry->newer) {
        ASSERT(entry->newer != NULL || entry == self->newest);
        ASSERT(entry->newer == NULL ||
               !hlc_before(entry->newer->holder.prepared, entry->holder.prepared));
        items += entry->item_count;
        entries++;
    }
    ASSERT(entries == HASH_COUNT(self->by_id));
    ASSERT(items == self->keys.count + self->spans.count);
    check_items(&self->keys, false);
    check_items(&self->spans, true);
}
