// SPDX-License-Identifier: Apache-2.0
// tables.h - intrusive hash tables and lists. Each is a pointer to its first item, NULL when empty.
// Invariants: a table is walked in the order of insertion, the same on every run. Removing an item
//             leaves its own links unchanged.
// Ownership:  items and keys belong to the caller, and must not move while they are linked.
// Thread:     confined to the owner of a table.
// See:        tests/unit/dataplane/base/tables_test.c
#pragma once

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"

#include <stddef.h>
#include <stdint.h>

// --- Hash tables. An item has a handle named hh. Macros may evaluate an argument twice. ---

struct table_handle {
    void *next;  // read-only: the item that was added after this one
    void *prev;
    struct table *table;
    struct table_handle *chain;
    const void *key;
    uint32_t keylen;  // read-only
    uint32_t hash;
};

// For the macros. `first` is the first item's handle, or NULL. Changes return the new first item.
void *table__find(const struct table_handle *first, const void *key, size_t size);
void *table__add(struct table_handle *first, void *item, struct table_handle *handle,
                 const void *key, size_t size);
void *table__remove(struct table_handle *handle);
void *table__clear(struct table_handle *first);
uint32_t table__count(const struct table_handle *first);
#define TABLE__FIRST(hh, head) ((head) != NULL ? &(head)->hh : NULL)

#define HASH_FIND(hh, head, key, size, out) ((out) = table__find(TABLE__FIRST(hh, head), key, size))
// The key must not be in the table yet.
#define HASH_ADD_KEYPTR(hh, head, key, size, item) \
    ((void)sizeof((head) == (item)),               \
     (head) = table__add(TABLE__FIRST(hh, head), item, &(item)->hh, key, size))
#define HASH_ADD(hh, head, field, size, item) HASH_ADD_KEYPTR(hh, head, &(item)->field, size, item)

#define HASH_DEL(head, item) ((void)sizeof((head) == (item)), (head) = table__remove(&(item)->hh))
// Empties the table. The items can still be walked by hh.next.
#define HASH_CLEAR(hh, head) ((head) = table__clear(TABLE__FIRST(hh, head)))
#define HASH_COUNT(head)     table__count(TABLE__FIRST(hh, head))

// --- Doubly linked lists. The first item's prev is the last item, whose next is NULL. ---

// Inserts an item before another, or at the end if that is NULL.
#define DL_INSERT2(head, before, item, prev, next)                           \
    do {                                                                     \
        __typeof__(head) *const list_ = &(head);                             \
        __typeof__(head) const before_ = (before);                           \
        __typeof__(head) const item_ = (item);                               \
        __typeof__(head) const behind_ = before_ != NULL ? before_ : *list_; \
        item_->next = before_;                                               \
        item_->prev = behind_ != NULL ? behind_->prev : item_;               \
        *(before_ == *list_ ? list_ : &item_->prev->next) = item_;           \
        if (behind_ != NULL) { behind_->prev = item_; }                      \
    } while (0)

#define DL_DELETE2(head, item, prev, next)                                \
    do {                                                                  \
        __typeof__(head) *const list_ = &(head);                          \
        __typeof__(head) const item_ = (item);                            \
        ASSERT(*list_ != NULL);                                           \
        (item_->next != NULL ? item_->next : *list_)->prev = item_->prev; \
        *(item_ == *list_ ? list_ : &item_->prev->next) = item_->next;    \
    } while (0)

#define DL_APPEND2(head, item, prev, next)  DL_INSERT2(head, NULL, item, prev, next)
#define DL_PREPEND2(head, item, prev, next) DL_INSERT2(head, head, item, prev, next)
#define DL_INSERT(head, before, item)       DL_INSERT2(head, before, item, prev, next)
#define DL_APPEND(head, item)               DL_INSERT(head, NULL, item)
#define DL_PREPEND(head, item)              DL_INSERT(head, head, item)
#define DL_DELETE(head, item)               DL_DELETE2(head, item, prev, next)

// --- Singly linked lists ---

#define LL_PREPEND2(head, item, next) ((item)->next = (head), (head) = (item))

// Does nothing if the item is not in the list.
#define LL_DELETE2(head, item, next)                     \
    do {                                                 \
        __typeof__(head) *link_ = &(head);               \
        while (*link_ != NULL && *link_ != (item)) {     \
            link_ = &(*link_)->next;                     \
        }                                                \
        if (*link_ != NULL) { *link_ = (*link_)->next; } \
    } while (0)

#define LL_PREPEND(head, item) LL_PREPEND2(head, item, next)
#define LL_DELETE(head, item)  LL_DELETE2(head, item, next)

// Finds the first item whose field has the value, or NULL, in either kind of list.
#define LL_SEARCH_SCALAR(head, out, field, value) \
    for ((out) = (head); (out) != NULL && (out)->field != (value); (out) = (out)->next) {}
