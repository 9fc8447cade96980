// SPDX-License-Identifier: Apache-2.0
// replica_snapshot_pace.h - how much of the shard loop snapshots may use.
// Thread: the shard loop.
// See:    docs/internals/protocols/admission.md "Snapshots beside requests"
#pragma once

#include <stdint.h>

struct replica_table;

struct replica_snapshot_pace {
    uint64_t since_ns;       // start of the current period
    uint64_t busy_ns;        // of the loop in it
    uint64_t chunks_ns;      // the part of that which chunks took
    uint32_t other_percent;  // of the period before, which the loop spent on other work
};

// Notes time that the loop spent working. Without it, the loop counts as idle.
void replica_table_note_busy(struct replica_table *table, uint64_t now_ns, uint64_t busy_ns);
