// SPDX-License-Identifier: Apache-2.0
// One table per node holds the largest written timestamp for each key hash, so a collision only
// costs a lookup. A shard starts to record at its first validated read, and blind writes pay
// nothing until then.
#include "dataplane/base/checksum.h"
#include "dataplane/base/mutant.h"
#include "txn/apply/apply_internal.h"
#include "txn/apply/apply_reads.h"

static struct hlc_ts *slot_of(struct apply *self, struct slice key) {
    return &self->recent[hash64(key, 0) % APPLY_RECENT_SLOTS];
}

// Transactions commit out of timestamp order, and shards apply at different speeds.
void apply__recent_note(struct apply *self, const struct apply_shard *shard, struct slice key,
                        struct hlc_ts ts) {
    if (!shard->recording) { return; }
    struct hlc_ts *slot = slot_of(self, key);
    *slot = MUTANT(RECENT_LOWERED) ? ts : hlc_larger(*slot, ts);
}

bool apply__recent_is_unchanged(struct apply *self, struct slice key, struct hlc_ts snapshot) {
    struct apply_shard *shard = apply__shard(self, self->applying);
    if (!shard->recording) {
        shard->recording = true;
        shard->unrecorded = MUTANT(RECENT_IGNORES_STORE) ? HLC_ZERO : shard->timestamp;
    }
    return apply__recent_proves(self, shard, key, snapshot);
}

bool apply__recent_proves(struct apply *self, const struct apply_shard *shard, struct slice key,
                          struct hlc_ts snapshot) {
    if (!shard->recording) { return false; }
    const struct hlc_ts written = hlc_larger(shard->unrecorded, *slot_of(self, key));
    const struct hlc_ts expiry =
        MUTANT(RECENT_IGNORES_EXPIRY) ? HLC_ZERO : apply_expiry_bound(self, shard->id);
    return !hlc_before(snapshot, hlc_larger(written, expiry));
}
