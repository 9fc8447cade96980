// SPDX-License-Identifier: Apache-2.0
// interactive_internal.h - the two sorted lists of a transaction, and what their users share.
// Invariants: as interactive.h.
// Ownership:  an entry and a read own their bytes, in one block with them.
// Thread:     confined to the owner of the transaction.
// See:        txn/interactive/interactive.h
#pragma once

#include "txn/interactive/interactive.h"

struct interactive_entry {
    struct command_mutation mutation;
    uint64_t order;     // of the first write that it stands for
    uint32_t position;  // see interactive.positions
    uint8_t bytes[];
};

struct interactive_read {
    struct command_span span;
    bool is_quiet;  // see interactive_note_quiet
    uint8_t bytes[];
};

// First entry whose key is not below `key`.
uint32_t interactive__at(const struct interactive *self, struct slice key);
// The entry that decides `key`: its own, or the delete_range around it. NULL = none.
const struct interactive_entry *interactive__entry_of(const struct interactive *self,
                                                      struct slice key);
// Tells whether the entry is a put that has ended before the transaction can commit.
bool interactive__has_ended(const struct interactive *self, const struct interactive_entry *entry);
// The smallest key above `key`.
struct slice interactive__successor(struct slice key, uint8_t out[SHARD_KEY_SIZE_MAX]);
// Room for one more pointer. RESOURCE_EXHAUSTED.
NODISCARD enum status interactive__grow(void **list, uint32_t *capacity, uint32_t count);
// Whether one more operation of so many bytes still fits; fills the refusal if not.
NODISCARD enum status interactive__admit(const struct interactive *self, size_t bytes,
                                         struct interactive_refusal *out);
enum status interactive__no_memory(struct interactive_refusal *out);
// Adds a key (without an end) or a range to the read set.
NODISCARD enum status interactive__add_read(struct interactive *self, struct command_span span,
                                            struct interactive_refusal *out);

// --- interactive_use.c ---

// Records a read that narrowing must keep.
void interactive__note_certain(struct interactive *self, struct command_span span);
size_t interactive__uses_size(const struct interactive *self);
void interactive__uses_destroy(struct interactive *self);
// Returns the read set that narrowing must keep, or NULL.
struct interactive *interactive__certain(struct interactive *self);
// Visits the keys that were read, and then the used rows of scans, until `visit` returns false. It
// may repeat keys, and omits rows that it has not kept. `spares_quiet` also omits quiet keys
// that are not written.
typedef bool (*interactive_key_fn)(void *ctx, struct slice key);
void interactive__each_key(const struct interactive *self, bool spares_quiet,
                           interactive_key_fn visit, void *ctx);
