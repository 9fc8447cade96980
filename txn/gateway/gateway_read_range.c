// SPDX-License-Identifier: Apache-2.0
// A read of a range over several shards: a part is the piece of the range in one shard. While the
// snapshot is being chosen, a part is asked for one key: that waits for the locks of all of it.
#include "dataplane/base/assert.h"
#include "txn/gateway/gateway_internal.h"
#include "txn/gateway/gateway_read_partial.h"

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
    if (!more) { return STATUS_OK; }
    if (slice_compare(piece.start, start) <= 0 || command_scan_check(&piece, NULL) != STATUS_OK) {
        return STATUS_CORRUPT;
    }
    part->has_rows = false;
    return set_piece(part, &piece);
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
