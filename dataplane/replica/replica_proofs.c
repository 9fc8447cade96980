// SPDX-License-Identifier: Apache-2.0
// A snapshot of a left half gives the receiver no replica of the right half. One that helped to
// commit the SPLIT may hold the only other copy of it, without having heard of the commit. The
// sender's log no longer has the entry, so its offer has a proof, and the receiver splits first.
// An offer has only the latest proofs. The catalog has the others, since a shard splits or merges
// again only after the catalog has recorded its last split.
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mutant.h"
#include "dataplane/replica/replica_range.h"
#include "dataplane/replica/replica_snapshot_internal.h"
#include "dataplane/replica/replica_split_internal.h"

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

static uint32_t oldest_of(const struct replica_proofs *list) {
    uint32_t oldest = 0;
    for (uint32_t i = 1; i < list->count; i++) {
        if (hlc_before(list->items[i].timestamp, list->items[oldest].timestamp)) { oldest = i; }
    }
    return oldest;
}

// Returns whether the list has a proof for each committed split with that timestamp.
static bool covers(const struct replica_proofs *list, struct hlc_ts timestamp) {
    return list->count < REPLICA_PROOFS_MAX ||
           hlc_before(list->items[oldest_of(list)].timestamp, timestamp);
}

// Returns whether the list has changed.
static bool add(struct replica_proofs *list, const struct replica_proof *proof) {
    for (const struct replica_proof *it = list->items; it < list->items + list->count; it++) {
        if (shard_id_equal(it->shard, proof->shard) && hlc_equal(it->timestamp, proof->timestamp)) {
            return false;
        }
    }
    if (list->count < REPLICA_PROOFS_MAX) {
        list->items[list->count++] = *proof;
        return true;
    }
    if (!covers(list, proof->timestamp)) { return false; }
    list->items[oldest_of(list)] = *proof;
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
        changed |= add(&all, &added[i]);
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
    const struct replica_proof proof = {self->descriptor.id, right, split->index, split->term,
                                        split->timestamp};
    store(self, proof.shard, &proof, 1);
}

void replica__proofs_inherit(const struct replica *self, struct shard_id from, struct shard_id to) {
    struct replica_proofs proofs;
    replica__proofs_load(self->machine, from, &proofs);
    store(self, to, proofs.items, proofs.count);
}

struct shard_origin replica_table_origin(const struct replica_table *table, struct shard_id left,
                                         struct shard_id right) {
    const struct shard_id holders[] = {right, left};  // a crash may have cut the inheritance short
    struct shard_origin origin = {0};
    for (size_t i = 0; i < 2 && origin.term == 0; i++) {
        const struct replica *holder = replica_table_find(table, holders[i]);
        struct replica_proofs proofs = {0};
        if (holder != NULL) { replica__proofs_load(holder->machine, holders[i], &proofs); }
        for (const struct replica_proof *it = proofs.items; it < proofs.items + proofs.count;
             it++) {
            // Earlier attempts may have committed without taking effect.
            if (shard_id_equal(it->right, right) && hlc_before(origin.timestamp, it->timestamp)) {
                origin = (struct shard_origin){it->term, it->timestamp};
            }
        }
    }
    return origin;
}

static enum replica_split_outcome outcome_of(const struct replica *self,
                                             const struct log_entry *entry,
                                             const struct replica_proofs *offered) {
    const struct replica_table_config *config = &self->table->config;
    struct shard_split split;
    if (entry->kind != LOG_ENTRY_COMMAND ||
        shard_split_decode(entry->payload, &split) != STATUS_OK) {
        return REPLICA_SPLIT_OBSOLETE;
    }
    for (uint32_t i = 0; offered != NULL && i < offered->count; i++) {
        const struct replica_proof *it = &offered->items[i];
        if (shard_id_equal(it->shard, self->descriptor.id) && it->index == entry->index &&
            it->term == entry->term && hlc_equal(it->timestamp, entry->timestamp)) {
            return REPLICA_SPLIT_COMMITTED;
        }
    }
    if (offered != NULL && covers(offered, entry->timestamp)) { return REPLICA_SPLIT_OBSOLETE; }
    return config->split_outcome != NULL ? config->split_outcome(config->ctx, &split, entry)
                                         : REPLICA_SPLIT_OBSOLETE;
}

// Commits the SPLIT entries of this log that are proven. Returns false if the outcome of one is
// unknown, and a snapshot of `epoch` would skip it.
static bool settle(struct replica *self, const struct replica_proofs *offered, uint64_t epoch) {
    bool known = true;
    if (self->hollow) { return true; }
    for (uint64_t index = raft_commit_index(self->raft) + 1; index <= raft_last_index(self->raft);
         index++) {
        struct log_entry entry = {0};
        // An unreadable entry can never be applied here, and only a snapshot repairs the replica.
        if (replica__read_entry(self, index, &entry) != STATUS_OK) { continue; }
        const enum replica_split_outcome outcome = outcome_of(self, &entry, offered);
        struct raft_event event = {.type = RAFT_EVENT_COMMITTED,
                                   .u.committed = {index, entry.term}};
        known &= outcome != REPLICA_SPLIT_UNKNOWN || entry.shard_epoch >= epoch;
        log_entry_unref(&entry);
        if (outcome == REPLICA_SPLIT_COMMITTED) {
            MARK("replica.split.proven");
            const enum status st = replica__step(self, &event);
            ASSERT(st == STATUS_OK);
        }
    }
    return known;
}

void replica__proofs_recall(struct replica *self) {
    if (!MUTANT(REMOVAL_SKIPS_SPLIT)) { (void)settle(self, NULL, 0); }
}

bool replica__proofs_receive(struct replica *self, const struct shard_range *range,
                             const struct replica_proofs *proofs) {
    store(self, self->descriptor.id, proofs->items, proofs->count);
    bool known = true;
    for (uint32_t i = 0; proofs->count > 0 && i < self->table->count; i++) {
        struct replica *replica = self->table->replicas[i];
        const struct shard_range held = shard_range_of(&replica->descriptor);
        if (held.epoch < range->epoch && !shard_descriptor_is_empty(&replica->descriptor) &&
            shard_range_overlaps(&held, range)) {
            known &= settle(replica, proofs, range->epoch);
        }
    }
    return known;
}
