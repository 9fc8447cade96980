// SPDX-License-Identifier: Apache-2.0
// Sampling keeps clock readings off the replication path, so shards without a maximum read age pay
// nothing.
#include "dataplane/replica/replica_freshness.h"
#include "dataplane/replica/replica_internal.h"

uint64_t replica_age_sample(struct replica *self) {
    struct replica_age *age = &self->age;
    const struct hlc_ts heard = hlc_larger(self->closed, self->frontier_closed);
    if (hlc_before(age->heard.closed, heard)) {
        age->heard = (struct replica_dated){heard, age->sampled_ns};
    }
    if (!hlc_before(self->closed, age->awaited.closed)) {
        age->reached_ns =
            hlc_before(self->closed, age->heard.closed) ? age->awaited.ns : age->heard.ns;
        age->awaited = age->heard;
    }
    age->sampled_ns = replica__now(self);
    return age->reached_ns != 0 ? age->sampled_ns - age->reached_ns : UINT64_MAX;
}

bool replica_age_renew(struct replica *self, uint64_t idle_ns) {
    struct replica_age *age = &self->age;
    if (!replica__ready(self)) { return false; }
    const uint64_t now_ns = replica__now(self);
    const uint64_t last_index = raft_last_index(self->raft);
    if (last_index > age->last_index && age->last_index != 0) {
        age->last_index = last_index;
        age->appended_ns = now_ns;
    }
    // The first call renews, because the shard may have been idle for long.
    if (age->last_index != 0 && now_ns - age->appended_ns < idle_ns) { return false; }
    age->last_index = last_index + 1;
    age->appended_ns = now_ns;
    self->renew_wanted = true;
    replica__touch(self);
    replica__mark_dirty(self);
    return true;
}
