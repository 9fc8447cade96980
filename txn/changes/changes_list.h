// SPDX-License-Identifier: Apache-2.0
// changes_list.h - places of changes in an array: the notes of a shard, and what a walk finds.
// Invariants: the first `sorted` items ascend, and lie below all others.
// Ownership:  copies its keys.
// Thread:     the shard loop.
// See:        txn/changes/README.md
#pragma once

#include "txn/command/command_watch.h"

// Zeroed at first.
struct changes_list {
    struct command_place **items;
    uint32_t count;
    uint32_t capacity;
    uint32_t sorted;
    size_t size;
};

// Returns one block with the place and its key, for mem_free.
struct command_place *changes_place_copy(struct command_place place);

void changes_list_clear(struct changes_list *self);
// Adds a place above all that are sorted.
void changes_list_add(struct changes_list *self, struct command_place place);
// Sorts those up to a timestamp, at or below which none will be added.
void changes_list_settle(struct changes_list *self, struct hlc_ts up_to);
// Drops the lowest eighth or so, one at least. Returns the largest timestamp that went.
struct hlc_ts changes_list_trim(struct changes_list *self);
// Returns the index of the first sorted item behind a place.
uint32_t changes_list_behind(const struct changes_list *self, struct command_place place);

// --- As a heap with the largest place first ---

void changes_list_push(struct changes_list *self, struct command_place place);
void changes_list_pop(struct changes_list *self);
// Moves the largest of a heap of the first `count` items to its end: one step of sorting.
void changes_list_retire(struct changes_list *self, uint32_t count);
