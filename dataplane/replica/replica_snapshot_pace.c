// SPDX-License-Identifier: Apache-2.0
// Snapshots take up to half of an idle loop, and a seventh of a saturated one. Their share is what
// the other work of the last period left of four fifths: the rest keeps queues short, and lets
// clients that were held back show their demand.
#include "dataplane/replica/replica_snapshot_pace.h"

#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_snapshot_internal.h"

enum {
    PERIOD_NS = 100000000,
    BURST_NS = 4000000,    // of work on chunks in one turn, after a long wait
    COST_NS_MIN = 500000,  // between two chunks
    BUSY_PERCENT_MAX = 80,
    SHARE_PERCENT_MIN = 14,
    SHARE_PERCENT_MAX = 50,
};

void replica__snapshot_note_busy(struct replica_snapshot_pace *self, uint64_t now_ns,
                                 uint64_t busy_ns) {
    self->busy_ns += busy_ns;
    if (now_ns - self->since_ns < PERIOD_NS) { return; }
    const uint64_t other_ns = self->busy_ns - min_u64(self->busy_ns, self->chunks_ns);
    const uint64_t percent = min_u64(100, 100 * other_ns / (now_ns - self->since_ns));
    *self = (struct replica_snapshot_pace){now_ns, .other_percent = (uint32_t)percent};
}

static uint64_t share_percent(const struct replica_snapshot_pace *self) {
    const uint64_t left = BUSY_PERCENT_MAX - min_u64(BUSY_PERCENT_MAX, self->other_percent);
    return max_u64(SHARE_PERCENT_MIN, min_u64(SHARE_PERCENT_MAX, left));
}

static uint64_t transfer_count(const struct replica_table *table) {
    uint64_t count = 0;
    for (uint32_t i = 0; i < REPLICA_SNAPSHOTS_MAX; i++) {
        count += table->outgoing[i].state == REPLICA_OUTGOING_STREAMING;
        count += table->incoming[i].state == REPLICA_INCOMING_INGESTING ||
                 table->incoming[i].state == REPLICA_INCOMING_MOVING;
    }
    return max_u64(1, count);
}

uint64_t replica__chunk_due(struct replica_table *table, uint64_t due_ns, uint64_t begun_ns) {
    struct replica_snapshot_pace *self = &table->snapshot_pace;
    const uint64_t work_ns = env_now(table->config.env) - begun_ns;
    const uint64_t share = share_percent(self);
    const uint64_t credit_ns = UINT64_C(100) * BURST_NS / share;
    self->chunks_ns += work_ns;
    if (due_ns + credit_ns < begun_ns) { due_ns = begun_ns - credit_ns; }
    // The time may include a stall of the whole process, which must not be multiplied.
    enum { COST_NS_MAX = 1000000000 };
    const uint64_t cost_ns = work_ns * transfer_count(table) * 100 / share;
    return due_ns + max_u64(COST_NS_MIN, min_u64(cost_ns, COST_NS_MAX));
}
