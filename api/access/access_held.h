// SPDX-License-Identifier: Apache-2.0
// access_held.h - the keys that a stream has used, to be judged anew when grants change.
// Invariants: each span that was added lies within a held one of the same use, except those that
//             were not granted, of which the first is kept. A held span grows only within what is
//             granted, so there are no more of them than granted ranges.
// Ownership:  the spans are copies.
// Thread:     any; a mutex inside.
// See:        api/access/README.md; tests/unit/api/access/access_table_test.c
#pragma once

#include "api/access/access_table.h"

struct access_held;

struct access_held *access_held_create(void);
// NULL is allowed.
void access_held_destroy(struct access_held *self);
void access_held_reset(struct access_held *self);
void access_held_add(struct access_held *self, const struct access_rights *rights,
                     const struct access_span *span, enum access_use use);
// Returns the keyspace of a held span that the rights do not cover; 0 = they cover all.
uint32_t access_held_lost(struct access_held *self, const struct access_rights *rights);
