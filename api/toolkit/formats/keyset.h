// SPDX-License-Identifier: Apache-2.0
// keyset.h - which keys were seen before, told by their 64-bit hashes.
// Invariants: a key that was added is always found; another one is with probability n / 2^64.
// Ownership:  the set owns its table; keys are not kept.
// Thread:     confined to its owner.
// See:        api/cli/kv/command_kv_import.c; tests/unit/api/toolkit/keyset_test.c
#pragma once

#include "dataplane/base/bytes.h"

struct keyset {
    struct keyset_part *parts;  // private
    size_t count;               // read-only
};

void keyset_init(struct keyset *self);
void keyset_deinit(struct keyset *self);
void keyset_clear(struct keyset *self);
// False when it was there already.
bool keyset_add(struct keyset *self, struct slice key);
bool keyset_has(const struct keyset *self, struct slice key);
