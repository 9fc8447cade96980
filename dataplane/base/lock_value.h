// SPDX-License-Identifier: Apache-2.0
// lock_value.h - the value of a client's lock, as nodes, clients and restores recognize it.
// Invariants: a marked value also has the form that older clients accept.
// Ownership:  values are borrowed.
// Thread:     pure, any thread.
// See:        docs/how-to/locks.md "How it works"; tests/cluster/data/lock_test.py
#pragma once

#include "dataplane/base/bytes.h"

#include <ctype.h>
#include <string.h>

// The last digits of an owner. Owners of older releases have no mark.
#define LOCK_MARK "10cc10cc10cc"
enum { LOCK_OWNER_DIGITS = 32, LOCK_MARK_AT = LOCK_OWNER_DIGITS - (sizeof(LOCK_MARK) - 1) };

// Returns whether the value is an owner, optionally followed by a space and a text.
static inline bool lock_value_has_form(struct slice value) {
    for (size_t i = 0; i < LOCK_OWNER_DIGITS; i++) {
        if (i == value.size || !isxdigit(value.data[i]) || isupper(value.data[i])) { return false; }
    }
    return value.size == LOCK_OWNER_DIGITS || value.data[LOCK_OWNER_DIGITS] == ' ';
}

static inline bool lock_value_is_marked(struct slice value) {
    return lock_value_has_form(value) &&
           memcmp(value.data + LOCK_MARK_AT, LOCK_MARK, sizeof(LOCK_MARK) - 1) == 0;
}
