// SPDX-License-Identifier: Apache-2.0
// A read of a range over several shards: a part is the piece of the range in one shard. While the
// snapshot is being chosen, a part is asked for one key: that waits for the locks of all of it.
//
// A page of a count is one thread's walk, so a count with few parts divides them as it goes. All
// parts have one snapshot, and so any key is a safe cut: a bad one only wastes a request.
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "txn/gateway/gateway_internal.h"
#include "txn/gateway/gateway_read_partial.h"

#include <string.h>

enum { PART_PAGES = 8, CUT_DIGITS = 7 };

static enum status set_piece(struct gateway_read_part *part, const struct command_scan *piece) {
    struct codec_writer w = codec_rewrite(&part->rows);
    command_scan_encode(&w, piece);
    return w.status;
}

static struct command_scan piece_of(const struct buf *encoded) {
    struct command_scan piece;
    const enum status st = command_scan_decode(buf_slice(encoded), &piece);
    ASSERT(st == STATUS_OK);
    return piece;
}

static struct slice hole_end(const struct gateway_read *read, struct slice key) {
    const struct shard_descriptor *next = shard_map_at_or_after(read->gateway->config.map, key);
    return next != NULL ? bytes_slice(next->start) : SLICE_EMPTY;
}

static enum status split(struct gateway_read *read) {
    struct command_scan piece;
    enum status st = command_scan_decode(read->call->payload, &piece);
    if (st != STATUS_OK) { return st; }
    uint8_t next[SHARD_KEYSPACE_PREFIX_SIZE];
    const struct slice end =
        piece.end.size > 0 ? piece.end : command_keyspace_end(piece.start, next);
    read->snapshot = piece.snapshot;
    read->sum = 0;
    piece.reverse = false;
    piece.keys_only = true;
    for (bool more = true; more && st == STATUS_OK; piece.start = piece.end) {
        const struct shard_descriptor *shard =
            shard_map_find(read->gateway->config.map, piece.start);
        struct gateway_read_part *part =
            shard != NULL ? gateway__read_add_part(read, shard) : gateway__read_add_hole(read);
        if (part == NULL) { return STATUS_UNAVAILABLE; }
        const struct slice border =
            shard != NULL ? bytes_slice(shard->end) : hole_end(read, piece.start);
        more = border.size > 0 && (end.size == 0 || slice_compare(border, end) < 0);
        piece.end = more ? border : end;
        st = command_scan_check(&piece, NULL);
        if (st == STATUS_OK) { st = set_piece(part, &piece); }
    }
    return st;
}

static void encode(struct gateway_read_part *part, const struct command_snapshot *snapshot,
                   struct codec_writer *w) {
    struct command_scan piece = piece_of(&part->rows);
    const bool reads =
        part->read->round == GATEWAY_READ_ROWS && part->read->call->kind != COMMAND_PIN;
    piece.snapshot = *snapshot;
    piece.row_limit = reads ? COMMAND_SCAN_ROWS_MAX : 1;
    command_scan_encode(w, &piece);
    part->call.kind = reads ? part->read->call->kind : COMMAND_SCAN;
    part->call.key = piece.start;
}

static enum status take(struct gateway_read_part *part, struct slice payload) {
    if (part->call.kind != COMMAND_COUNT_ROWS) { return STATUS_OK; }
    struct command_scan piece = piece_of(&part->request);
    const struct slice start = piece.start;
    struct codec_reader r;
    struct command_row row;
    bool more = false;
    codec_reader_init(&r, payload);
    part->read->sum += codec_get_varint(&r);
    if (command_scan_row_decode(&r, &row, &more, &piece.start) != STATUS_OK || row.found) {
        return STATUS_CORRUPT;
    }
    part->has_full_page = more;
    if (!more) { return STATUS_OK; }
    if (slice_compare(piece.start, start) <= 0 || command_scan_check(&piece, NULL) != STATUS_OK) {
        return STATUS_CORRUPT;
    }
    part->has_rows = false;
    return set_piece(part, &piece);
}

// Returns the bytes from that offset on as a number. A key is padded with zeros.
static uint64_t digits_of(struct slice key, size_t offset) {
    uint64_t number = 0;
    for (size_t i = offset; i < offset + CUT_DIGITS; i++) {
        number = number << 8 | (i < key.size ? key.data[i] : 0);
    }
    return number;
}

// Guesses where PART_PAGES more pages like [from, to) end.
// Returns an empty key if that is beyond the keyspace.
static struct slice guess_cut(struct slice from, struct slice to, uint8_t out[SHARD_KEY_SIZE_MAX]) {
    size_t offset = SHARD_KEYSPACE_PREFIX_SIZE;
    while (offset + 1 < min_u64(from.size, to.size) &&
           memcmp(from.data + offset, to.data + offset, 2) == 0) {
        offset++;  // but stays before the last common byte, which takes a carry
    }
    const uint64_t start = digits_of(to, offset);
    const uint64_t cut = start + PART_PAGES * (start - digits_of(from, offset));
    if (cut >> (8 * CUT_DIGITS) != 0 || offset + CUT_DIGITS > SHARD_KEY_SIZE_MAX) {
        return SLICE_EMPTY;
    }
    memcpy(out, to.data, offset);
    for (size_t i = 0; i < CUT_DIGITS; i++) {
        out[offset + i] = (uint8_t)(cut >> (8 * (CUT_DIGITS - 1 - i)));
    }
    return slice_make(out, offset + CUT_DIGITS);
}

// Returns another part in that shard, in place of a finished one if possible. The parts may move.
static struct gateway_read_part *add_sibling(struct gateway_read *read, uint32_t of) {
    uint32_t place = 0;
    while (place < read->part_count && !read->parts[place].has_rows) {
        place++;
    }
    if (place == read->part_count) {
        const struct shard_descriptor shard = {.id = read->parts[of].shard};
        (void)gateway__read_add_part(read, &shard);
    }
    read->parts[place].has_rows = read->parts[place].has_full_page = false;
    return &read->parts[place];
}

static enum status divide(struct gateway_read *read, uint32_t place, uint32_t *count) {
    struct gateway_read_part *part = &read->parts[place];
    struct command_scan piece = piece_of(&part->rows);
    uint8_t key[SHARD_KEY_SIZE_MAX];
    const struct slice cut = guess_cut(piece_of(&part->request).start, piece.start, key);
    if (slice_compare(cut, piece.start) <= 0 ||
        (piece.end.size > 0 && slice_compare(cut, piece.end) >= 0)) {
        return STATUS_OK;
    }
    struct command_scan rest = piece;
    rest.start = piece.end = cut;
    const enum status st = set_piece(add_sibling(read, place), &rest);
    ++*count;
    if (st != STATUS_OK) { return st; }
    // The piece points into `rows`, so it gets there by way of the spent request.
    part = &read->parts[place];
    struct codec_writer w = codec_rewrite(&part->request);
    command_scan_encode(&w, &piece);
    if (w.status != STATUS_OK) { return w.status; }
    piece = piece_of(&part->request);
    return set_piece(part, &piece);
}

enum status gateway__read_divide(struct gateway_read *read, uint32_t count_max) {
    ASSERT(read->calling == 0);
    uint32_t count = 0;
    for (uint32_t i = 0; i < read->part_count && count < count_max; i++) {
        count += !read->parts[i].has_rows;
    }
    enum status st = STATUS_OK;
    for (uint32_t i = 0; st == STATUS_OK && i < read->part_count && count < count_max; i++) {
        if (read->parts[i].has_full_page) { st = divide(read, i, &count); }
    }
    return st;
}

static enum status join(struct gateway_read *read, struct codec_writer *w) {
    codec_put_varint(w, read->sum);
    return w->status;
}

// The rows are not known while the snapshot is being chosen. After a restart or a snapshot, neither
// are a replica's expiry times. Most shards have none, so that rarely sends a read to the leader.
static bool may_expire_by(const struct gateway_read_part *part, struct hlc_ts time) {
    enum { UNKNOWN_GRACE_US = 60000000 };
    const struct hlc_ts r = part->read->r;
    return hlc_equal(part->bounds.expiry, HLC_MAX)
               ? hlc_before(hlc_add_us(r, UNKNOWN_GRACE_US), time)
               : hlc_before(r, hlc_smaller(part->bounds.expiry, time));
}

static void put_gap(const struct gateway_read_part *part, struct codec_writer *w) {
    const struct command_scan piece = piece_of(&part->rows);
    gateway__part_put_gap(part, piece.start, piece.end, w);
}

const struct gateway_read_shape gateway__read_range = {.pins = true,
                                                       .split = split,
                                                       .encode = encode,
                                                       .take = take,
                                                       .join = join,
                                                       .may_expire_by = may_expire_by,
                                                       .put_gap = put_gap};
