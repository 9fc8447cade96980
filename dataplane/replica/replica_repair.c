// SPDX-License-Identifier: Apache-2.0
// Lagging peers do not delay a repair, since the entry could not be sent to them anyway.
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_internal.h"
#include "dataplane/replica/replica_recover.h"

static uint64_t unreadable_index(const struct replica *self) {
    const struct log_store *log = self->table->config.log;
    struct log_bounds bounds;
    return log->bounds(log->ctx, self->descriptor.id, &bounds) == STATUS_OK
               ? bounds.unreadable_index
               : 0;
}

static uint64_t flushed_index(const struct replica *self) {
    if (self->hollow) { return 0; }
    return MUTANT(REPAIR_UNFLUSHED) ? self->applied : min_u64(self->flush_applied, self->applied);
}

enum replica_repair replica_table_repair_state(const struct replica_table *self) {
    enum replica_repair state = REPLICA_REPAIR_NONE;
    for (uint32_t i = 0; i < self->count; i++) {
        const struct replica *replica = self->replicas[i];
        const uint64_t index = unreadable_index(replica);
        if (index == 0) { continue; }
        if (!replica->hollow && index <= replica->applied) { return REPLICA_REPAIR_NEEDS_FLUSH; }
        state = REPLICA_REPAIR_WAITING;
    }
    return state;
}

void replica_table_checkpoint(struct replica_table *self) {
    const struct log_store *log = self->config.log;
    for (uint32_t i = 0; i < self->count; i++) {
        const struct replica *replica = self->replicas[i];
        const struct log_checkpoint checkpoint = {flushed_index(replica), replica->ceiling_log,
                                                  replica->timestamp_log};
        if (checkpoint.index > replica->trim) {
            log->checkpoint(log->ctx, replica->descriptor.id, &checkpoint);
        }
    }
}

void replica_table_repair(struct replica_table *self) {
    const struct log_store *log = self->config.log;
    for (uint32_t i = 0; i < self->count; i++) {
        struct replica *replica = self->replicas[i];
        const uint64_t index = unreadable_index(replica);
        if (index == 0 || index > flushed_index(replica)) { continue; }
        replica->trim_term = replica__term_at(replica, index);
        replica->trim = index;
        log->trim(log->ctx, replica->descriptor.id, index, replica->trim_term);
        raft_trimmed(replica->raft, index, replica->trim_term);
        LOG_INFO("store.repaired", LOG_U64("shard", replica->descriptor.id.v),
                 LOG_STR("from", "data"));
    }
}
