// SPDX-License-Identifier: Apache-2.0
// A set is the concatenation of its receipts, sorted by their bytes. It nearly always has one.
//
//   u8 flags | slice first | [slice last] | [outcome]
//   | [u64 ended | u32 tag | varints: ended - attempt number, ended - begin, ended - prepared]
//
// A receipt is left out only if another one outranks it, covers its keys and outlives it. No lookup
// could then return it, so replicas need not agree on whether they still store it.
#include "txn/apply/apply_receipt.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "txn/apply/apply_internal.h"

enum { HAS_OUTCOME = 1, HAS_LAST = 2, IS_ABORTED = 4, IS_COMMITTED = 8, FLAGS_END = 16 };
// Longer keys are cut, so their receipts may also cover neighbors.
enum { BOUND_SIZE_MAX = SHARD_KEYSPACE_PREFIX_SIZE + 64 };

// --- Encoding ---

static struct slice cut(struct slice key, size_t size_max) {
    return slice_make(key.data, min_u64(key.size, size_max));
}

static bool has_outcome(const struct apply_receipt *self) {
    return self->state != COMMAND_TXN_ABORTED;
}

static void encode(struct codec_writer *w, const struct apply_receipt *self) {
    const struct slice first = cut(self->first, BOUND_SIZE_MAX);
    const struct slice last = cut(self->last, BOUND_SIZE_MAX);
    const bool has_last = !slice_equal(first, last);
    codec_put_u8(w, (uint8_t)((has_outcome(self) ? HAS_OUTCOME : IS_ABORTED) |
                              (has_last ? HAS_LAST : 0) |
                              (self->state == COMMAND_TXN_COMMITTED ? IS_COMMITTED : 0)));
    codec_put_slice(w, first);
    if (has_last) { codec_put_slice(w, last); }
    if (has_outcome(self)) { command_outcome_encode(w, &self->outcome); }
    if (self->state == COMMAND_TXN_NONE) { return; }
    codec_put_u64(w, self->ended.v);
    codec_put_u32(w, self->attempt.tag);
    codec_put_varint(w, self->ended.v - self->attempt.number);
    codec_put_varint(w, self->ended.v - self->begin.v);
    codec_put_varint(w, self->ended.v - self->prepared.v);
}

bool apply__receipt_next(struct codec_reader *set, struct apply_receipt *out) {
    if (codec_remaining(set) == 0) { return false; }
    const uint8_t *start = set->at;
    const uint8_t flags = codec_get_u8(set);
    const bool is_aborted = (flags & IS_ABORTED) != 0;
    const bool is_committed = (flags & IS_COMMITTED) != 0;
    *out = (struct apply_receipt){0};
    out->first = codec_get_slice(set, BOUND_SIZE_MAX);
    out->last = (flags & HAS_LAST) != 0 ? codec_get_slice(set, BOUND_SIZE_MAX) : out->first;
    if (flags >= FLAGS_END || ((flags & HAS_OUTCOME) != 0) == is_aborted ||
        (is_aborted && is_committed) ||
        (!is_aborted && command_outcome_decode(set, &out->outcome) != STATUS_OK)) {
        codec_fail(set);
    }
    if (is_aborted || is_committed) {
        out->state = is_aborted ? COMMAND_TXN_ABORTED : COMMAND_TXN_COMMITTED;
        out->ended.v = codec_get_u64(set);
        out->attempt.tag = codec_get_u32(set);
        out->attempt.number = out->ended.v - codec_get_varint(set);
        out->begin.v = out->ended.v - codec_get_varint(set);
        out->prepared.v = out->ended.v - codec_get_varint(set);
    }
    out->encoded = slice_make(start, (size_t)(set->at - start));
    return set->status == STATUS_OK;
}

// --- What counts ---

// Compares the ends of two spans, each of which includes all keys that start with it.
static bool ends_before(struct slice last, struct slice other) {
    const int order = slice_compare(cut(last, other.size), cut(other, last.size));
    return order < 0 || (order == 0 && last.size > other.size);
}

static bool overlaps(const struct apply_receipt *self, const struct apply__age *age) {
    return age->start == NULL ||
           (slice_compare(cut(bytes_slice(age->start), self->last.size), self->last) <= 0 &&
            shard_before_end(self->first, bytes_slice(age->end)));
}

// Once `begin` is below the horizon, no prepare of the attempt is admitted any more.
static struct hlc_ts kept_from(const struct apply_receipt *self) {
    return self->state == COMMAND_TXN_NONE ? self->outcome.timestamp
                                           : hlc_larger(self->ended, self->begin);
}

// Another participant may still be prepared, and its recovery would ask for the commit.
static bool is_awaited(const struct apply_receipt *self, const struct apply__age *age) {
    return self->state == COMMAND_TXN_COMMITTED &&
           hlc_before(age->watermark, self->outcome.timestamp) && !MUTANT(WATERMARK_IGNORED);
}

static bool is_expired(const struct apply_receipt *self, const struct apply__age *age) {
    return apply__is_old(age->kept_us, kept_from(self), age->now) && !is_awaited(self, age);
}

static bool outranks(const struct apply_receipt *self, enum command_txn_state state,
                     struct txn_attempt attempt) {
    return self->state == state ? txn_attempt_compare(self->attempt, attempt) > 0
                                : self->state == COMMAND_TXN_COMMITTED;
}

static bool supersedes(const struct apply_receipt *self, const struct apply_receipt *old) {
    const bool covers =
        slice_compare(self->first, old->first) <= 0 && !ends_before(self->last, old->last);
    return old->state == COMMAND_TXN_ABORTED && outranks(self, old->state, old->attempt) &&
           (covers || MUTANT(SUPERSEDES_UNCOVERED)) && !hlc_before(kept_from(self), kept_from(old));
}

bool apply__receipts_are_expired(struct slice stored, const struct apply__age *age) {
    struct codec_reader r;
    codec_reader_init(&r, stored);
    for (struct apply_receipt it; apply__receipt_next(&r, &it);) {
        if (!is_expired(&it, age)) { return false; }
    }
    return r.status == STATUS_OK;
}

// --- Sets ---

static void append(struct buf *set, struct slice encoded) {
    if (buf_append(set, encoded) != STATUS_OK) { FATAL("out of memory for a transaction"); }
}

// The receipt must not view the set.
static void insert(struct buf *set, const struct apply_receipt *receipt) {
    struct buf before = *set;
    if (before.size > 0) { buf_init(set, before.size_max); }
    bool is_missing = true;
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&before));
    for (struct apply_receipt it; is_missing && apply__receipt_next(&r, &it);) {
        is_missing = !slice_equal(it.encoded, receipt->encoded) && !supersedes(&it, receipt);
    }
    codec_reader_init(&r, buf_slice(&before));
    for (struct apply_receipt it; apply__receipt_next(&r, &it);) {
        if (is_missing && slice_compare(receipt->encoded, it.encoded) < 0) {
            append(set, receipt->encoded);
            is_missing = false;
        }
        if (!supersedes(receipt, &it)) { append(set, it.encoded); }
    }
    ASSERT(r.status == STATUS_OK);
    if (is_missing) { append(set, receipt->encoded); }
    if (before.size > 0) { buf_deinit(&before); }
}

static void insert_widened(struct buf *set, struct apply_receipt receipt) {
    struct buf encoded;
    buf_init(&encoded, APPLY_RECEIPTS_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&encoded);
    receipt.first = receipt.last = SLICE_EMPTY;
    encode(&w, &receipt);
    if (w.status != STATUS_OK) { FATAL("out of memory for a transaction"); }
    receipt.encoded = buf_slice(&encoded);
    insert(set, &receipt);
    buf_deinit(&encoded);
}

static bool is_widened(const struct apply_receipt *self, const struct apply__age *age) {
    const struct hlc_ts written =
        self->state == COMMAND_TXN_NONE ? self->outcome.timestamp : self->ended;
    return age->widened.v != 0 && !hlc_before(age->widened, written);
}

enum status apply__receipts_merge(struct buf *set, struct slice stored,
                                  const struct apply__age *age) {
    struct codec_reader r;
    codec_reader_init(&r, stored);
    for (struct apply_receipt it; apply__receipt_next(&r, &it);) {
        const bool is_wide = is_widened(&it, age);
        if ((!is_wide && !overlaps(&it, age)) || is_expired(&it, age)) { continue; }
        if (is_wide || age->widens_all) {
            insert_widened(set, it);
        } else {
            insert(set, &it);
        }
    }
    return r.status;
}

void apply__receipts_add(struct buf *set, struct apply_receipt receipt, struct buf *scratch) {
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(set));
    for (struct apply_receipt it; apply__receipt_next(&r, &it);) {
        if (it.state != COMMAND_TXN_ABORTED || receipt.state == COMMAND_TXN_NONE) { continue; }
        if (slice_compare(it.first, receipt.first) < 0) { receipt.first = it.first; }
        if (ends_before(receipt.last, it.last)) { receipt.last = it.last; }
    }
    struct codec_writer w = codec_rewrite(set->size == 0 ? set : scratch);
    encode(&w, &receipt);
    if (w.status != STATUS_OK) { FATAL("out of memory for a transaction"); }
    if (w.buf == set) { return; }
    codec_reader_init(&r, buf_slice(scratch));
    const bool is_valid = apply__receipt_next(&r, &receipt);
    ASSERT(is_valid);
    insert(set, &receipt);
}

// --- Lookups ---
// There is a choice only if a client has reused the id, or an attempt has followed an aborted one.

bool apply__receipts_outcome(struct slice set, const struct apply__age *age, bool found,
                             struct command_outcome *best) {
    struct codec_reader r;
    codec_reader_init(&r, set);
    for (struct apply_receipt it; apply__receipt_next(&r, &it);) {
        if (!has_outcome(&it) || apply__is_old(age->kept_us, it.outcome.timestamp, age->now)) {
            continue;
        }
        // A commit wins over a rejection, or a retry would commit again.
        const int by_status =
            found ? (it.outcome.status == STATUS_OK) - (best->status == STATUS_OK) : 1;
        if (by_status > 0 ||
            (by_status == 0 && hlc_before(best->timestamp, it.outcome.timestamp))) {
            *best = it.outcome;
        }
        found = true;
    }
    return found;
}

bool apply__receipts_commit_covers(struct slice set, struct slice key) {
    struct codec_reader r;
    codec_reader_init(&r, set);
    for (struct apply_receipt it; apply__receipt_next(&r, &it);) {
        if (has_outcome(&it) && it.outcome.status == STATUS_OK &&
            slice_compare(it.first, key) <= 0 &&
            slice_compare(cut(key, it.last.size), it.last) <= 0) {
            return true;
        }
    }
    return false;
}

bool apply__receipts_record(struct slice set, const struct apply__age *age, bool found,
                            struct apply_record *best) {
    struct codec_reader r;
    codec_reader_init(&r, set);
    for (struct apply_receipt it; apply__receipt_next(&r, &it);) {
        if (it.state == COMMAND_TXN_NONE || (found && !outranks(&it, best->state, best->attempt))) {
            continue;
        }
        *best = (struct apply_record){it.state,
                                      it.attempt,
                                      it.begin,
                                      it.prepared,
                                      .commit = it.outcome.timestamp,
                                      .ended = it.ended,
                                      .forgotten = has_outcome(&it) && !is_awaited(&it, age)};
        found = true;
    }
    return found;
}
