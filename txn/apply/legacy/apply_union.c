// SPDX-License-Identifier: Apache-2.0
// Chooses between what two merging shards know of one id. Neither is newer, so the content decides.
//
// What has expired at the ABSORB takes no part, because some replicas have deleted it. A value that
// cannot be decoded is passed on, and its reader reports it.
#include "dataplane/base/assert.h"
#include "dataplane/base/mutant.h"
#include "txn/apply/apply_internal.h"

// A commit wins over a rejection. Otherwise the one that expires later wins.
static struct bytes *choose_outcome(const struct apply_union *merge, uint64_t kept_us,
                                    struct bytes *const values[2]) {
    struct bytes *chosen = NULL;
    struct command_outcome best = {0};
    for (int side = 0; side < 2; side++) {
        struct command_outcome it;
        if (values[side] == NULL) { continue; }
        if (apply__outcome_decode(bytes_slice(values[side]), &it) != STATUS_OK) {
            return values[side];
        }
        if (apply__is_old(kept_us, it.timestamp, merge->at) && !MUTANT(JOIN_REVIVES)) { continue; }
        const int by_status = MUTANT(REJECTION_HIDES_COMMIT)
                                  ? 0
                                  : (it.status == STATUS_OK) - (best.status == STATUS_OK);
        if (chosen == NULL || by_status > 0 ||
            (by_status == 0 && hlc_before(best.timestamp, it.timestamp))) {
            chosen = values[side];
            best = it;
        }
    }
    return chosen;
}

// Some participant may still ask how the attempt ended.
static bool is_needed_commit(const struct apply_record *record) {
    return record->state == COMMAND_TXN_COMMITTED && !record->forgotten;
}

static int rank_of(const struct apply_record *record) {
    if (record->state == COMMAND_TXN_PREPARED) { return MUTANT(PREPARED_HIDDEN) ? 1 : 5; }
    if (record->state == COMMAND_TXN_COMMITTED) { return record->forgotten ? 3 : 4; }
    return record->state == COMMAND_TXN_ABORTED ? 2 : 0;
}

static bool right_wins(const struct apply_record *left, const struct apply_record *right) {
    if (MUTANT(LEFT_RECORD_WINS)) { return left->state == COMMAND_TXN_NONE; }
    if (rank_of(left) != rank_of(right)) { return rank_of(left) < rank_of(right); }
    const int order = txn_attempt_compare(left->attempt, right->attempt);
    return order != 0 ? order < 0 : hlc_before(left->ended, right->ended);
}

// A record whose anchor was in another shard counted as forgotten, and must stay so in the union.
static void freeze_forgotten(struct apply_record *record, struct slice start, struct slice end) {
    if (record->anchor.size == 0 || MUTANT(FORGOTTEN_RETURNS) ||
        (slice_compare(record->anchor, start) >= 0 && shard_before_end(record->anchor, end))) {
        return;
    }
    record->forgotten = true;
    record->anchor = SLICE_EMPTY;
}

// The halves of a split have the same duplicate commits.
static void add_duplicates(struct codec_writer *w, struct slice duplicates) {
    for (size_t at = 0; at < duplicates.size; at += APPLY_RIVAL_SIZE) {
        const struct slice duplicate = slice_make(duplicates.data + at, APPLY_RIVAL_SIZE);
        bool known = false;
        for (size_t k = 0; k < w->buf->size && !known; k += APPLY_RIVAL_SIZE) {
            known = slice_equal(duplicate, slice_make(w->buf->data + k, APPLY_RIVAL_SIZE));
        }
        if (!known) { codec_put_raw(w, duplicate); }
    }
}

static struct bytes *combine(struct apply_record winner, const struct apply_record *loser) {
    struct buf duplicates;
    struct buf encoded;
    buf_init(&duplicates, APPLY_RECORD_SIZE_MAX);
    buf_init(&encoded, APPLY_RECORD_SIZE_MAX);
    struct codec_writer list = codec_rewrite(&duplicates);
    if (is_needed_commit(loser) && !txn_attempt_equal(winner.attempt, loser->attempt)) {
        if (!MUTANT(RIVAL_DROPPED)) { apply__duplicate_encode(&list, loser); }
    } else if (is_needed_commit(loser) && !MUTANT(ONE_ANCHOR_KEPT)) {
        winner.anchor = SLICE_EMPTY;  // it stands for two participants, which a split may separate
    }
    add_duplicates(&list, winner.rivals);
    add_duplicates(&list, loser->rivals);
    winner.rivals = buf_slice(&duplicates);
    struct codec_writer w = codec_rewrite(&encoded);
    apply__record_encode(&w, &winner);
    if (list.status != STATUS_OK || w.status != STATUS_OK) {
        FATAL("out of memory for the record of a transaction");
    }
    struct bytes *value = bytes_copy(buf_slice(&encoded));
    buf_deinit(&encoded);
    buf_deinit(&duplicates);
    return value;
}

static struct bytes *choose_record(const struct apply_union *merge, uint64_t kept_us,
                                   struct bytes *const values[2]) {
    struct apply_record records[2] = {0};
    for (int side = 0; side < 2; side++) {
        struct apply_record it;
        if (values[side] == NULL) { continue; }
        if (apply__record_decode(bytes_slice(values[side]), &it) != STATUS_OK) {
            return bytes_ref(values[side]);
        }
        freeze_forgotten(&it, merge->bounds[side], merge->bounds[side + 1]);
        if (!apply__record_is_dead(kept_us, &it, merge->at) || MUTANT(JOIN_REVIVES)) {
            records[side] = it;
        }
    }
    const bool side = right_wins(&records[0], &records[1]);
    return records[side].state == COMMAND_TXN_NONE ? NULL : combine(records[side], &records[!side]);
}

struct bytes *apply__union(const struct apply_union *merge, uint8_t kind, uint64_t kept_us,
                           struct bytes *left, struct bytes *right) {
    struct bytes *const values[] = {left, right};
    return kind == APPLY_LOCAL_OUTCOME ? bytes_ref(choose_outcome(merge, kept_us, values))
                                       : choose_record(merge, kept_us, values);
}
