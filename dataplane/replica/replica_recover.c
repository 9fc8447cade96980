// SPDX-License-Identifier: Apache-2.0
// Raft has no step for this. The replica is closed, its log gets the entry that a leader would have
// written, and it opens as after a restart. One log write holds all of it, so a crash leaves the
// replica as it was or alone.
#include "dataplane/replica/replica_recover.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/obs/log.h"
#include "dataplane/replica/replica_members.h"
#include "dataplane/replica/replica_split_internal.h"

enum { MEMBERSHIP_SIZE_MAX = 256 };

uint64_t replica_last_term(const struct replica *self) {
    return raft_last_term(self->raft);
}

// Makes the entry CONFIG that names this node alone. The caller unrefs it.
static struct log_entry lone_entry(const struct replica *self, uint64_t epoch, uint64_t last) {
    const struct raft_membership members = {
        epoch, 1, {{.node = self->table->config.self, .incarnation = epoch, .role = RAFT_VOTER}}};
    struct buf encoded;
    struct codec_writer w;
    buf_init(&encoded, MEMBERSHIP_SIZE_MAX);
    codec_writer_init(&w, &encoded);
    raft_membership_encode(&w, &members);
    ASSERT(w.status == STATUS_OK);
    struct log_entry entry = {.index = last + 1,
                              .term = raft_term(self->raft) +
                                      (MUTANT(RECOVER_OLD_EPOCH) ? 1 : SHARD_RECOVERY_LEAP),
                              .shard_epoch = self->descriptor.epoch,
                              .closed = self->closed,
                              .ceiling = hlc_larger(self->ceiling_log, self->closed),
                              .kind = LOG_ENTRY_CONFIG,
                              .payload = buf_slice(&encoded)};
    log_entry_seal(&entry);
    buf_deinit(&encoded);
    return entry;
}

// With `truncates`, the unapplied entries are discarded.
static enum status reopen_alone(struct replica *replica, const struct shard_descriptor *descriptor,
                                uint64_t epoch, bool truncates) {
    struct replica_table *self = replica->table;
    struct replica_frontiers f;
    replica_frontiers(replica, &f);
    if (f.snapshot_in || !replica__may_go(replica)) { return STATUS_UNAVAILABLE; }
    const uint64_t last = truncates ? replica->applied : f.last;
    struct log_entry entry = lone_entry(replica, epoch, last);
    const struct log_hard_state hard = {entry.term, .commit = min_u64(f.commit, last),
                                        .incarnation = epoch};
    replica__close(replica);
    const struct log_write write = {descriptor->id,
                                    ++self->sequence_high,
                                    .truncate_from = entry.index <= f.last ? entry.index : 0,
                                    .hard_state = &hard,
                                    .entries = &entry,
                                    .entry_count = 1};
    self->config.log->submit(self->config.log->ctx, &write, 1);
    LOG_WARN("replica.goes_alone", LOG_U64("shard", descriptor->id.v),
             LOG_U64("last", entry.index - 1), LOG_U64("config_epoch", epoch));
    log_entry_unref(&entry);
    return replica_table_open_as(self, descriptor, epoch, false);
}

enum status replica_table_go_alone(struct replica_table *self,
                                   const struct shard_descriptor *descriptor,
                                   const struct shard_recovery *order) {
    struct replica *replica = replica_table_find(self, descriptor->id);
    if (replica != NULL && replica->incarnation == order->epoch) { return STATUS_OK; }
    // It may have gone alone already, by an order that this one has replaced.
    if (replica == NULL || replica->incarnation < order->incarnation ||
        replica->incarnation > order->epoch || replica->hollow) {
        return STATUS_FAILED_PRECONDITION;
    }
    ASSERT(order->epoch > replica->incarnation);
    return reopen_alone(replica, descriptor, order->epoch, MUTANT(APPLIED_ONLY));
}

struct shard_id replica_awaited_shard(const struct replica *self) {
    return self->absorbing.entry.right;
}

enum status replica_table_abandon_absorb(struct replica_table *self,
                                         const struct shard_descriptor *descriptor) {
    struct replica *replica = replica_table_find(self, descriptor->id);
    ASSERT(replica->absorbing.index == replica->applied + 1);
    ASSERT(replica_members(replica)->count == 1);
    return reopen_alone(replica, descriptor, replica->incarnation, true);
}

void replica_table_hold_proposals(struct replica_table *self, bool hold) {
    self->holds_proposals = hold;
}
