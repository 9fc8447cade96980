// SPDX-License-Identifier: Apache-2.0
// replica_snapshot_pace.h - how much of the shard loop snapshots may use.
// Thread: the shard loop.
// See:    docs/internals/protocols/admission.md "Snapshots beside requests"
#pragma once

#include <stdint.h>

struct replica_snapshot_pace {
    uint64_t since_ns;       // start of the current period
    uint64_t busy_ns;        // of the loop in it
    uint64_t chunks_ns;      // the part of that which chunks took
    uint32_t other_percent;  // of the period before, which the loop spent on other work
};

void replica__snapshot_note_busy(struct replica_snapshot_pace *self, uint64_t now_ns,
                                 uint64_t busy_ns);
