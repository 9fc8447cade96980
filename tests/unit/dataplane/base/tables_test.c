// SPDX-License-Identifier: Apache-2.0
// Random changes to a table and to both kinds of list, compared with an array.
#include "dataplane/base/tables.h"

#include "dataplane/base/prng.h"
#include "tests/lib/test.h"

#include <stddef.h>
#include <stdint.h>
#include <string.h>

enum { ITEMS = 300, STEPS = 20000, PHASE = 2500, KEY_SIZE_MAX = 20 };

struct item {
    uint8_t key[KEY_SIZE_MAX];
    size_t size;
    struct table_handle hh;
    struct item *prev;
    struct item *next;
};

struct model {
    struct prng prng;
    struct item items[ITEMS];
    struct item *order[ITEMS + 1];  // ends with NULL
    size_t count;
};

// The keys of size 0 to KEY_SIZE_MAX - 1 are prefixes of one another.
static void model_init(struct model *self) {
    *self = (struct model){0};
    prng_init(&self->prng, 1);
    for (size_t i = 0; i < ITEMS; i++) {
        const bool is_short = i < KEY_SIZE_MAX;
        self->items[i].size = is_short ? i : (i % 2 == 0 ? sizeof(uint64_t) : 1 + i % KEY_SIZE_MAX);
        if (!is_short) { memcpy(self->items[i].key, &(uint16_t){(uint16_t)i}, sizeof(uint16_t)); }
    }
}

// Returns count for an item that is absent.
static size_t position(const struct model *self, const struct item *item) {
    size_t at = 0;
    while (at < self->count && self->order[at] != item) {
        at++;
    }
    return at;
}

// Alternates between phases that fill and that drain the model.
static struct item *pick(struct model *self, int step) {
    const bool drains = step / PHASE % 2 == 1 && self->count > 0 && prng_below(&self->prng, 4) > 0;
    return drains ? self->order[prng_below(&self->prng, self->count)]
                  : &self->items[prng_below(&self->prng, ITEMS)];
}

static void model_insert(struct model *self, size_t at, struct item *item) {
    memmove(&self->order[at + 1], &self->order[at], (++self->count - at) * sizeof(struct item *));
    self->order[at] = item;
}

static void model_remove(struct model *self, size_t at) {
    memmove(&self->order[at], &self->order[at + 1], (self->count-- - at) * sizeof(struct item *));
}

TEST(test_tables_hash_table_matches_the_model) {
    struct model model;
    model_init(&model);
    struct item *head = NULL;
    for (int step = 0; step < STEPS + PHASE; step++) {
        struct item *item = pick(&model, step);
        const size_t at = position(&model, item);
        const struct item copy = *item;
        struct item *found = NULL;
        HASH_FIND(hh, head, copy.key, copy.size, found);
        assert_ptr_equal(found, model.order[at]);
        if (found != NULL) {
            HASH_DEL(head, found);
            model_remove(&model, at);
            assert_ptr_equal(found->hh.next, model.order[at]);
        } else {
            HASH_ADD(hh, head, key, item->size, item);
            model_insert(&model, at, item);
            assert_int_equal(item->hh.keylen, item->size);
        }
        assert_int_equal(HASH_COUNT(head), model.count);
        assert_ptr_equal(head, model.order[0]);
        for (size_t i = 0; i < model.count; i++) {
            assert_ptr_equal(model.order[i]->hh.next, model.order[i + 1]);
        }
    }
    HASH_CLEAR(hh, head);
    assert_null(head);
    assert_ptr_equal(model.order[0]->hh.next, model.order[1]);
}

TEST(test_tables_doubly_linked_list_matches_the_model) {
    struct model model;
    model_init(&model);
    struct item *head = NULL;
    for (int step = 0; step < STEPS; step++) {
        struct item *item = pick(&model, step);
        size_t at = position(&model, item);
        if (at < model.count) {
            DL_DELETE(head, item);
            model_remove(&model, at);
            assert_ptr_equal(item->next, model.order[at]);
        } else if (step % 3 == 0) {
            DL_APPEND(head, item);
            model_insert(&model, at, item);
        } else if (step % 3 == 1) {
            DL_PREPEND(head, item);
            model_insert(&model, 0, item);
        } else {
            at = prng_below(&model.prng, model.count + 1);
            DL_INSERT(head, model.order[at], item);
            model_insert(&model, at, item);
        }
        assert_ptr_equal(head, model.order[0]);
        for (size_t i = 0; i < model.count; i++) {
            assert_ptr_equal(model.order[i]->next, model.order[i + 1]);
            assert_ptr_equal(model.order[i]->prev, model.order[(i > 0 ? i : model.count) - 1]);
        }
    }
}

TEST(test_tables_singly_linked_list_matches_the_model) {
    struct model model;
    model_init(&model);
    struct item *head = NULL;
    for (int step = 0; step < STEPS; step++) {
        struct item *item = pick(&model, step);
        const size_t at = position(&model, item);
        LL_DELETE(head, item);
        if (at < model.count) {
            model_remove(&model, at);
        } else {
            LL_PREPEND(head, item);
            model_insert(&model, 0, item);
        }
        assert_ptr_equal(head, model.order[0]);
        const struct item *expected = NULL;
        for (size_t i = model.count; i-- > 0;) {
            assert_ptr_equal(model.order[i]->next, model.order[i + 1]);
            if (model.order[i]->size == item->size) { expected = model.order[i]; }
        }
        const struct item *found = NULL;
        LL_SEARCH_SCALAR(head, found, size, item->size);
        assert_ptr_equal(found, expected);
    }
}
