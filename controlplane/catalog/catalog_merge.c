// SPDX-License-Identifier: Apache-2.0
// The catalog plans a merge, but the logs of the two shards decide it. A report is therefore
// accepted whatever was planned.
//
//   MERGE  u8 kind | u8 new state | varint shard | varint epoch | slice end (empty unless ABSORBED)
#include "controlplane/catalog/catalog_merge.h"

#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mutant.h"

#include <inttypes.h>

// --- Neighbors ---

static bool precedes(const struct shard_descriptor *shard, struct slice key) {
    return slice_compare(bytes_slice(shard->start), key) < 0 &&
           slice_compare(key, bytes_slice(shard->end)) <= 0;
}

// Scans only if the routing map's answer is wrong for the catalog.
static const struct shard_descriptor *find(const struct catalog *self,
                                           const struct shard_descriptor *routed, struct slice key,
                                           bool (*matches)(const struct shard_descriptor *shard,
                                                           struct slice key)) {
    const struct shard_descriptor *likely = routed != NULL ? catalog_shard(self, routed->id) : NULL;
    if (likely != NULL && matches(likely, key)) { return likely; }
    for (uint32_t i = 0; i < self->shard_count; i++) {
        if (matches(&self->shards[i], key)) { return &self->shards[i]; }
    }
    return NULL;
}

const struct shard_descriptor *catalog_shard_holding(const struct catalog *self, struct slice key) {
    return find(self, shard_map_find(self->map, key), key, shard_descriptor_contains);
}

const struct shard_descriptor *catalog_shard_before(const struct catalog *self, struct slice key) {
    if (key.size <= SHARD_KEYSPACE_PREFIX_SIZE) { return NULL; }
    return find(self, shard_map_before(self->map, key), key, precedes);
}

const struct shard_descriptor *catalog_right_neighbor(const struct catalog *self,
                                                      const struct shard_descriptor *shard) {
    if (shard->end->size <= SHARD_KEYSPACE_PREFIX_SIZE) { return NULL; }
    return catalog_shard_holding(self, bytes_slice(shard->end));
}

const struct shard_descriptor *catalog_merge_of(const struct catalog *self,
                                                const struct shard_descriptor *shard) {
    if (shard->merge != SHARD_MERGE_NONE) { return shard; }
    const struct shard_descriptor *right = catalog_right_neighbor(self, shard);
    return right != NULL && right->merge != SHARD_MERGE_NONE ? right : NULL;
}

static bool lacks_voter_of(const struct shard_descriptor *shard,
                           const struct shard_descriptor *other) {
    for (uint32_t i = 0; i < other->replica_count; i++) {
        const struct shard_replica *same = shard_descriptor_replica(shard, other->replicas[i].node);
        if (other->replicas[i].role == SHARD_VOTER && (same == NULL || same->role != SHARD_VOTER)) {
            return true;
        }
    }
    return false;
}

bool catalog_merge_is_stalled(const struct catalog *self, const struct shard_descriptor *right) {
    if (right->merge != SHARD_MERGE_CEDED) { return false; }
    const struct shard_descriptor *left = catalog_shard_before(self, bytes_slice(right->start));
    return left != NULL && left->target_count == 0 && right->target_count == 0 &&
           (lacks_voter_of(right, left) || lacks_voter_of(left, right));
}

// --- Encoding ---

static void encode(struct codec_writer *w, struct catalog__merge command) {
    codec_put_u8(w, CATALOG_MERGE);
    codec_put_u8(w, (uint8_t)command.state);
    codec_put_varint(w, command.shard.v);
    codec_put_varint(w, command.epoch);
    codec_put_slice(w, command.end);
}

void catalog_plan_merge_encode(struct codec_writer *w, struct shard_id right, uint64_t epoch) {
    encode(w, (struct catalog__merge){SHARD_MERGE_PLANNED, right, epoch, SLICE_EMPTY});
}

void catalog_report_cede_encode(struct codec_writer *w, struct shard_id right, uint64_t epoch) {
    encode(w, (struct catalog__merge){SHARD_MERGE_CEDED, right, epoch, SLICE_EMPTY});
}

void catalog_report_merge_encode(struct codec_writer *w, struct shard_id left, uint64_t epoch,
                                 struct slice end) {
    encode(w, (struct catalog__merge){SHARD_MERGE_ABSORBED, left, epoch, end});
}

void catalog__merge_decode(struct codec_reader *r, struct catalog__merge *out) {
    out->state = (enum shard_merge_state)codec_get_u8(r);
    out->shard.v = codec_get_varint(r);
    out->epoch = codec_get_varint(r);
    out->end = codec_get_slice(r, SHARD_KEY_SIZE_MAX);
    if (out->state == SHARD_MERGE_NONE || out->state >= SHARD_MERGE_STATE_COUNT) { codec_fail(r); }
}

// --- Checks ---

static enum status check_shard(const struct catalog *self, struct shard_id id, struct err *err) {
    if (catalog_shard(self, id) != NULL) { return STATUS_OK; }
    return err_set(err, STATUS_NOT_FOUND, "there is no shard %" PRIu64, id.v);
}

static enum status check_right(const struct catalog *self, struct shard_id id, uint64_t epoch,
                               struct err *err) {
    const enum status st = check_shard(self, id, err);
    if (st != STATUS_OK) { return st; }
    const struct shard_descriptor *right = catalog_shard(self, id);
    if (catalog_shard_before(self, bytes_slice(right->start)) == NULL) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "shard %" PRIu64 " has no left neighbor",
                       id.v);
    }
    if (right->epoch != epoch) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "the range of shard %" PRIu64 " has changed", id.v);
    }
    return STATUS_OK;
}

static enum status check_idle(const struct catalog *self, const struct shard_descriptor *shard,
                              struct err *err) {
    struct shard_recovery recovery;
    if (shard_recovery_is_pending(shard, &recovery)) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "shard %" PRIu64 " is being recovered",
                       shard->id.v);
    }
    if (catalog_merge_of(self, shard) != NULL) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "shard %" PRIu64 " is part of another merge; see `lightcone op list`",
                       shard->id.v);
    }
    return STATUS_OK;
}

enum status catalog_plan_merge_check(const struct catalog *self, struct shard_id right,
                                     uint64_t epoch, struct err *err) {
    enum status st = check_right(self, right, epoch, err);
    const struct shard_descriptor *shard = catalog_shard(self, right);
    if (st != STATUS_OK || shard->merge != SHARD_MERGE_NONE) { return st; }
    const struct slice border = bytes_slice(shard->start);
    ASSERT(border.data != NULL);
    if (catalog_keyspace_shown(self, shard_keyspace_of(border)) == NULL) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "the keyspace of shard %" PRIu64 " is deleted", right.v);
    }
    st = check_idle(self, catalog_shard_before(self, border), err);
    return st == STATUS_OK ? check_idle(self, shard, err) : st;
}

// --- Applying ---

static enum status absorb(struct catalog *self, const struct catalog__merge *command,
                          struct err *err) {
    const enum status st = check_shard(self, command->shard, err);
    const struct shard_descriptor *left = catalog_shard(self, command->shard);
    if (st != STATUS_OK || left->epoch >= command->epoch) { return st; }
    const struct shard_descriptor *right = catalog_right_neighbor(self, left);
    const bool is_next =
        right != NULL && slice_equal(bytes_slice(right->end), command->end) &&
        (command->epoch == (left->epoch > right->epoch ? left->epoch : right->epoch) + 1 ||
         MUTANT(MERGE_REPORT_UNORDERED));
    if (!is_next) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "merge: an earlier split or merge has not been reported yet");
    }
    struct shard_descriptor merged = *left;  // keys are borrowed
    merged.end = right->end;
    merged.epoch = command->epoch;
    merged.recovery = shard_recovery_merge(left, right);
    if (merged.merge == SHARD_MERGE_PLANNED) { merged.merge = SHARD_MERGE_NONE; }
    self->version++;
    struct shard_descriptor absorbed = catalog__tombstone(self, right);
    catalog__store_shard(self, &merged);
    catalog__store_shard(self, &absorbed);
    bytes_unref(merged.recovery);
    catalog__limit_absorbed(self);
    return STATUS_OK;
}

enum status catalog__apply_merge(struct catalog *self, const struct catalog__merge *command,
                                 struct err *err) {
    if (catalog_absorbed(self, command->shard) != NULL) { return STATUS_OK; }
    if (command->state == SHARD_MERGE_ABSORBED) { return absorb(self, command, err); }
    const enum status st = command->state == SHARD_MERGE_PLANNED
                               ? catalog_plan_merge_check(self, command->shard, command->epoch, err)
                               : check_right(self, command->shard, command->epoch, err);
    if (st != STATUS_OK) { return st; }
    struct shard_descriptor changed = *catalog_shard(self, command->shard);  // keys are borrowed
    if (changed.merge >= command->state && !MUTANT(CEDED_PLANNED_AGAIN)) { return STATUS_OK; }
    changed.merge = command->state;
    self->version++;
    catalog__store_shard(self, &changed);
    return STATUS_OK;
}
