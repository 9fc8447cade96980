// SPDX-License-Identifier: Apache-2.0
// elements.h - the elements in the value of a set.
// Invariants: the form is that of MERGE_TYPE_SET: ascending, each behind its size.
// Ownership:  views into the value.
// Thread:     one.
// See:        api/proto/lightcone.proto; tests/cluster/cli/basic_commands_test.py
#pragma once

#include "api/toolkit/session/session.h"

// How a row was read.
struct elements_read {
    const struct session *session;
    struct lc_snapshot snapshot;
    uint32_t timeout_ms;
    struct slice
        other_types;  // keys to which the transaction has written something other than a set
};

// A list of keys, such as `other_types`, has the form of a set, but in any order.
void elements_add_key(struct buf *keys, struct slice key);
bool elements_has_key(struct slice keys, struct slice key);

// CONDITION_FAILED: the row exists and is not a set.
NODISCARD enum status elements_check(const struct elements_read *read, struct slice key,
                                     const struct lc_row *row, struct err *err);
// Takes the first element off *rest; false when there is none.
bool elements_next(struct slice *rest, struct slice *out);
