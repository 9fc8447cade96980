// SPDX-License-Identifier: Apache-2.0
// lock_value.h - recognises the value of a lock.
// Invariants: a marked value also has the form that older clients accept.
// Ownership:  values are borrowed.
// Thread:     pure, any thread.
// See:        docs/how-to/locks.md "How it works"; tests/cluster/data/lock_test.py
#pragma once

#include "api/client/lightcone_lock.h"

#include <ctype.h>
#include <string.h>

// The last digits of an owner.
#define LC_LOCK_MARK "10cc10cc10cc"
enum { LC_LOCK_MARK_AT = LC_OWNER_DIGITS - (sizeof(LC_LOCK_MARK) - 1) };

// Returns whether the value is an owner, optionally followed by a space and a text.
static inline bool lc_lock_value_has_form(struct slice value) {
    for (size_t i = 0; i < LC_OWNER_DIGITS; i++) {
        if (i == value.size || !isxdigit(value.data[i]) || isupper(value.data[i])) { return false; }
    }
    return value.size == LC_OWNER_DIGITS || value.data[LC_OWNER_DIGITS] == ' ';
}

static inline bool lc_lock_value_is_marked(struct slice value) {
    return lc_lock_value_has_form(value) &&
           memcmp(value.data + LC_LOCK_MARK_AT, LC_LOCK_MARK, sizeof(LC_LOCK_MARK) - 1) == 0;
}
