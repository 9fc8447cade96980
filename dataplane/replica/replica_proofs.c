// SPDX-License-Identifier: Apache-2.0
// A snapshot of a left half erases the receiver's keys of the right half. A receiver that helped to
// commit the SPLIT may hold the only other copy of them, without having heard of the commit. The
// sender's log no longer has the entry, so its offer has a proof, and the receiver splits first.
#include "dataplane/replica/replica_proofs.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mutant.h"
#include "dataplane/replica/replica_snapshot_internal.h"

enum { ENCODED_SIZE_MAX = 2 * sizeof(struct replica_proofs) };

void replica__proofs_encode(struct codec_writer *w, const struct replica_proofs *self) {
    for (uint32_t i = 0; i < self->count; i++) {
        codec_put_varint(w, self->items[i].shard.v);
        codec_put_varint(w, self->items[i].right.v);
        codec_put_varint(w, self->items[i].index);
        codec_put_varint(w, self->items[i].term);
        codec_put_u64(w, self->items[i].timestamp.v);
    }
}

void replica__proofs_decode(struct codec_reader *r, struct replica_proofs *out) {
    out->count = 0;
    while (r->status == STATUS_OK && codec_remaining(r) > 0 && out->count < REPLICA_PROOFS_MAX) {
        struct replica_proof *proof = &out->items[out->count++];
        proof->shard.v = codec_get_varint(r);
        proof->right.v = codec_get_varint(r);
        proof->index = codec_get_varint(r);
        proof->term = codec_get_varint(r);
        proof->timestamp.v = codec_get_u64(r);
    }
    if (r->status != STATUS_OK) { out->count = 0; }
}

void replica__proofs_load(const struct state_machine *machine, struct shard_id shard,
                          struct replica_proofs *out) {
    struct buf stored;
    struct codec_reader r;
    buf_init(&stored, ENCODED_SIZE_MAX);
    if (machine->proofs != NULL) { machine->proofs(machine->ctx, shard, &stored); }
    codec_reader_init(&r, buf_slice(&stored));
    replica__proofs_decode(&r, out);
    buf_deinit(&stored);
}

// Returns whether the right half may still depend on a voter that has not applied the SPLIT.
static bool is_needed(struct replica_table *table, const struct replica_proof *proof) {
    const struct replica *right = replica_table_find(table, proof->right);
    if (right == NULL || MUTANT(NEEDED_PROOF_DROPPED)) { return false; }
    if (right->hollow || raft_leader(right->raft).v == 0) { return true; }
    return raft_is_leader(right->raft) && !replica__quorum_can_apply(right, 1);
}

// Returns the proof that a full list drops, which may be `added`. Needed proofs are spared up to
// half of the list, because the right halves of the latest splits may not be open here yet.
static const struct replica_proof *choose_victim(struct replica_table *table,
                                                 const struct replica_proofs *list,
                                                 const struct replica_proof *added) {
    const struct replica_proof *oldest = added;
    const struct replica_proof *unneeded = NULL;
    uint32_t needed_count = 0;
    for (uint32_t i = 0; i <= list->count; i++) {
        const struct replica_proof *it = i < list->count ? &list->items[i] : added;
        if (hlc_before(it->timestamp, oldest->timestamp)) { oldest = it; }
        if (is_needed(table, it)) {
            needed_count++;
        } else if (unneeded == NULL || hlc_before(it->timestamp, unneeded->timestamp)) {
            unneeded = it;
        }
    }
    return unneeded == NULL || needed_count > REPLICA_PROOFS_MAX / 2 ? oldest : unneeded;
}

// Returns whether the list has changed.
static bool add(struct replica_table *table, struct replica_proofs *list,
                const struct replica_proof *proof) {
    for (const struct replica_proof *it = list->items; it < list->items + list->count; it++) {
        if (shard_id_equal(it->shard, proof->shard) && hlc_equal(it->timestamp, proof->timestamp)) {
            return false;
        }
    }
    if (list->count < REPLICA_PROOFS_MAX) {
        list->items[list->count++] = *proof;
        return true;
    }
    const struct replica_proof *victim = choose_victim(table, list, proof);
    if (victim == proof || MUTANT(PROOFS_KEEP_OLDEST)) { return false; }
    list->items[victim - list->items] = *proof;
    return true;
}

static void store(const struct replica *self, struct shard_id shard,
                  const struct replica_proof *added, uint32_t count) {
    const struct state_machine *machine = self->machine;
    if (count == 0 || machine->set_proofs == NULL) { return; }
    struct replica_proofs all;
    replica__proofs_load(machine, shard, &all);
    bool changed = false;
    for (uint32_t i = 0; i < count; i++) {
        changed |= add(self->table, &all, &added[i]);
    }
    if (!changed) { return; }
    struct buf encoded;
    buf_init(&encoded, ENCODED_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&encoded);
    replica__proofs_encode(&w, &all);
    ASSERT(w.status == STATUS_OK);
    machine->set_proofs(machine->ctx, shard, buf_slice(&encoded));
    buf_deinit(&encoded);
}

void replica__proofs_note(struct replica *self, const struct log_entry *split,
                          struct shard_id right) {
    if (!env_has_version(self->table->config.env, CLUSTER_VERSION_SPLIT_PROOFS)) { return; }
    const struct replica_proof proof = {self->descriptor.id, right, split->index, split->term,
                                        split->timestamp};
    store(self, proof.shard, &proof, 1);
}

void replica__proofs_inherit(const struct replica *self, struct shard_id from, struct shard_id to) {
    if (MUTANT(PROOFS_NOT_INHERITED)) { return; }
    struct replica_proofs proofs;
    replica__proofs_load(self->machine, from, &proofs);
    store(self, to, proofs.items, proofs.count);
}

static void commit(struct replica *self, const struct replica_proof *proof) {
    if (self->hollow || proof->index <= raft_commit_index(self->raft) ||
        proof->index > raft_last_index(self->raft) ||
        replica__collect(self, proof->index, 1) != 1) {
        return;
    }
    const bool same = hlc_equal(self->table->collect[0].timestamp, proof->timestamp);
    replica__collect_release(self, 1);
    if (!same || MUTANT(SPLIT_NOT_PROVEN)) { return; }
    MARK("replica.split.proven");
    struct raft_event event = {.type = RAFT_EVENT_COMMITTED,
                               .u.committed = {proof->index, proof->term}};
    const enum status st = replica__step(self, &event);
    ASSERT(st == STATUS_OK);
}

void replica__proofs_receive(struct replica *self, const struct replica_proofs *proofs) {
    if (!MUTANT(PROOFS_NOT_PASSED_ON)) {
        store(self, self->descriptor.id, proofs->items, proofs->count);
    }
    for (uint32_t i = 0; i < proofs->count; i++) {
        struct replica *replica = replica_table_find(self->table, proofs->items[i].shard);
        if (replica != NULL) { commit(replica, &proofs->items[i]); }
    }
}
