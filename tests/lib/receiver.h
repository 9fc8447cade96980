// SPDX-License-Identifier: Apache-2.0
// receiver.h - the two ways in which a receiver outside does the work of an effect once.
// Invariants: position or id are kept in one step with the work, and for ever.
// Ownership:  values.
// Thread:     one.
// See:        docs/internals/protocols/outbox.md
#pragma once

#include "dataplane/base/mutant.h"
#include "txn/command/command_effect.h"

enum receiver_verdict { RECEIVER_HAD_IT, RECEIVER_FAILED, RECEIVER_WORKED };

// `last` is what it keeps of the effect's key.
static inline enum receiver_verdict receiver_by_position(struct command_position *last,
                                                         struct command_position position,
                                                         bool fails) {
    if (command_position_compare(position, *last) <= 0 && !MUTANT(NOT_COMPARED)) {
        return RECEIVER_HAD_IT;
    }
    if (!fails || MUTANT(POSITION_FIRST)) { *last = position; }
    return fails ? RECEIVER_FAILED : RECEIVER_WORKED;
}

// `seen_ns` is what it keeps of the effect's id; 0 = nothing.
static inline enum receiver_verdict receiver_by_id(uint64_t *seen_ns, uint64_t now_ns) {
    const bool forgotten = MUTANT(IDS_FORGOTTEN) && now_ns - *seen_ns > UINT64_C(600000000000);
    if (*seen_ns != 0 && !forgotten) { return RECEIVER_HAD_IT; }
    *seen_ns = now_ns;
    return RECEIVER_WORKED;
}
