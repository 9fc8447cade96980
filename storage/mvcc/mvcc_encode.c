// SPDX-License-Identifier: Apache-2.0
// Keys and values of versions. Byte 0 of a user key becomes 0 255, and 0 1 ends the key: the end
// sorts below every continuation (0 255 or a byte >= 1), so encoded keys sort as user keys do, and
// no encoded key is a prefix of another's. A length in front would not keep the order, and bare
// keys with a timestamp behind would let the timestamp of "a" compare with the letters of "ab".
//
// Runs without a zero byte are found by memchr and copied whole: most keys have only the zeros of
// their keyspace id.
//
// Value: one byte, up to two varints, up to two slices, then the user's bytes.
//   bits 0-2  kind
//   bit 7     a varint follows: timestamp - prepare timestamp. Left out when they are equal.
//   bit 6     a varint follows that: expiry - timestamp, above zero. Left out for "never".
//   bit 5     the metadata follows. With bit 4, the version is a retained delete.
//   bit 3     the writers follow.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/codec/codec.h"
#include "storage/mvcc/mvcc.h"
#include "storage/mvcc/mvcc_internal.h"

#include <assert.h>
#include <string.h>

enum {
    ESCAPE = 0x00,
    ESCAPED_ZERO = 0xff,
    TERMINATOR = 0x01,
    VALUE_KIND_MASK = 0x07,
    VALUE_HAS_WRITERS = 0x08,
    VALUE_RETAINED = 0x10,
    VALUE_HAS_META = 0x20,  // a slice before the value
    VALUE_EXPIRES = 0x40,
    VALUE_HAS_DELTA = 0x80,
    VARINT_SIZE_MAX = 10,
};

static_assert(ENGINE_VERSION_SUFFIX_SIZE == sizeof(uint64_t), "a timestamp ends the key");
static_assert(MVCC_KIND_COUNT <= VALUE_KIND_MASK + 1, "the next bit is a flag");

// Bytes before the first zero, or all.
static size_t run_size(const uint8_t *at, size_t left) {
    if (left == 0 || *at == ESCAPE) { return 0; }  // a keyspace id begins with zeros
    const uint8_t *zero = memchr(at, ESCAPE, left);
    return zero == NULL ? left : (size_t)(zero - at);
}

size_t mvcc__prefix_encode(struct slice key, uint8_t *out) {
    ASSERT(key.size <= SHARD_KEY_SIZE_MAX);
    size_t from = 0;
    size_t to = 0;
    while (from < key.size) {
        const size_t run = run_size(key.data + from, key.size - from);
        if (run > 0) { memcpy(out + to, key.data + from, run); }
        from += run;
        to += run;
        if (from < key.size) {
            out[to++] = ESCAPE;
            out[to++] = ESCAPED_ZERO;
            from++;
        }
    }
    out[to++] = ESCAPE;
    out[to++] = TERMINATOR;
    ASSERT(to <= MVCC_KEY_SIZE_MAX - ENGINE_VERSION_SUFFIX_SIZE);
    return to;
}

enum status mvcc__prefix_decode(struct slice prefix, uint8_t *key_out, size_t *out_key_size) {
    size_t from = 0;
    size_t to = 0;
    for (;;) {
        const size_t run = run_size(prefix.data + from, prefix.size - from);
        if (run > SHARD_KEY_SIZE_MAX - to) { return STATUS_CORRUPT; }
        if (run > 0) { memcpy(key_out + to, prefix.data + from, run); }
        from += run;
        to += run;
        if (prefix.size - from < 2) { return STATUS_CORRUPT; }
        const uint8_t after = prefix.data[from + 1];
        from += 2;
        if (after == TERMINATOR) { break; }
        if (after != ESCAPED_ZERO || to == SHARD_KEY_SIZE_MAX) { return STATUS_CORRUPT; }
        key_out[to++] = 0;
    }
    if (from != prefix.size) { return STATUS_CORRUPT; }
    *out_key_size = to;
    return STATUS_OK;
}

void mvcc__ts_encode(struct hlc_ts ts, uint8_t *out) {
    const uint64_t big_endian = __builtin_bswap64(~ts.v);
    memcpy(out, &big_endian, sizeof(big_endian));
}

struct hlc_ts mvcc__ts_decode(const uint8_t *encoded) {
    uint64_t big_endian = 0;
    memcpy(&big_endian, encoded, sizeof(big_endian));
    return (struct hlc_ts){~__builtin_bswap64(big_endian)};
}

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "the swaps above assume it");

size_t mvcc_key_encode(struct slice key, struct hlc_ts ts, uint8_t *out) {
    const size_t size = mvcc__prefix_encode(key, out);
    mvcc__ts_encode(ts, out + size);
    return size + ENGINE_VERSION_SUFFIX_SIZE;
}

struct hlc_ts mvcc_key_ts(struct slice encoded) {
    ASSERT(encoded.size >= ENGINE_VERSION_SUFFIX_SIZE);
    return mvcc__ts_decode(encoded.data + encoded.size - ENGINE_VERSION_SUFFIX_SIZE);
}

enum status mvcc_key_decode(struct slice encoded, uint8_t *key_out, size_t *out_key_size,
                            struct hlc_ts *out_ts) {
    if (encoded.size < ENGINE_VERSION_SUFFIX_SIZE) { return STATUS_CORRUPT; }
    const size_t prefix_size = encoded.size - ENGINE_VERSION_SUFFIX_SIZE;
    const enum status st =
        mvcc__prefix_decode(slice_make(encoded.data, prefix_size), key_out, out_key_size);
    if (st == STATUS_OK) { *out_ts = mvcc__ts_decode(encoded.data + prefix_size); }
    return st;
}

// The bytes before the user's; returns their number.
static size_t value_head(const struct mvcc_version *version, uint8_t *out) {
    ASSERT(version->prepared.v <= version->ts.v);
    const uint64_t delta = version->ts.v - version->prepared.v;
    const bool expires = version->expires.v != 0;
    size_t size = 0;
    out[size++] = (uint8_t)(version->kind | (delta > 0 ? VALUE_HAS_DELTA : 0) |
                            (expires ? VALUE_EXPIRES : 0));
    if (delta > 0) { size += codec_store_varint(out + size, delta); }
    if (expires) { size += codec_store_varint(out + size, version->expires.v - version->ts.v); }
    return size;
}

static size_t store_slice(uint8_t *out, struct slice bytes) {
    const size_t start = codec_store_varint(out, bytes.size);
    memcpy(out + start, bytes.data, bytes.size);
    return start + bytes.size;
}

// Extends the head with the metadata and the writers.
static void add_extended(struct engine_batch *batch, struct slice key, struct slice head,
                         const struct mvcc_version *version) {
    uint8_t *longer = mem_alloc(head.size + VARINT_SIZE_MAX + version->meta.size + VARINT_SIZE_MAX +
                                version->writers.size);
    memcpy(longer, head.data, head.size);
    size_t size = head.size;
    if (version->meta.size > 0) {
        longer[0] |= VALUE_HAS_META | (version->retained ? VALUE_RETAINED : 0);
        size += store_slice(longer + size, version->meta);
    }
    if (version->writers.size > 0) {
        longer[0] |= VALUE_HAS_WRITERS;
        size += store_slice(longer + size, version->writers);
    }
    engine_put_parts(batch, ENGINE_VERSION, key, slice_make(longer, size), version->value);
    mem_free(longer);
}

static void add(struct engine_batch *batch, struct slice key, const struct mvcc_version *version) {
    uint8_t encoded[MVCC_KEY_SIZE_MAX];
    uint8_t head[1 + 2 * VARINT_SIZE_MAX];
    const size_t size = mvcc_key_encode(key, version->ts, encoded);
    const size_t head_size = value_head(version, head);
    if (version->meta.size > 0 || version->writers.size > 0) {
        add_extended(batch, slice_make(encoded, size), slice_make(head, head_size), version);
        return;
    }
    engine_put_parts(batch, ENGINE_VERSION, slice_make(encoded, size), slice_make(head, head_size),
                     version->value);
}

void mvcc_put(struct engine_batch *batch, struct slice key, struct hlc_ts ts,
              struct hlc_ts prepared, struct slice value) {
    add(batch, key, &(struct mvcc_version){value, ts, prepared, .kind = MVCC_PUT});
}

void mvcc_put_version(struct engine_batch *batch, struct slice key,
                      const struct mvcc_version *version) {
    ASSERT(version->kind >= MVCC_PUT && version->kind < MVCC_KIND_COUNT);
    ASSERT(version->kind != MVCC_DELETE || version->value.size == 0);
    ASSERT_IF(version->expires.v != 0,
              version->kind != MVCC_DELETE && hlc_before(version->ts, version->expires));
    add(batch, key, version);
}

void mvcc_delete(struct engine_batch *batch, struct slice key, struct hlc_ts ts,
                 struct hlc_ts prepared) {
    add(batch, key, &(struct mvcc_version){SLICE_EMPTY, ts, prepared, .kind = MVCC_DELETE});
}

enum status mvcc_version_decode(struct slice stored, struct hlc_ts ts,
                                struct mvcc_version *out_version) {
    struct codec_reader r;
    if (stored.size == 0) { return STATUS_CORRUPT; }
    const uint8_t first = stored.data[0];
    const struct slice rest = slice_make(stored.data + 1, stored.size - 1);
    if (first == MVCC_PUT) {  // the most common version, and so most of the rows of a scan
        *out_version = (struct mvcc_version){rest, ts, ts, .kind = MVCC_PUT};
        return STATUS_OK;
    }
    codec_reader_init(&r, rest);
    const uint8_t kind = first & VALUE_KIND_MASK;
    const uint64_t delta = (first & VALUE_HAS_DELTA) != 0 ? codec_get_varint(&r) : 0;
    const bool expires = (first & VALUE_EXPIRES) != 0;
    const uint64_t life = expires ? codec_get_varint(&r) : 0;
    if (expires && (life == 0 || life > UINT64_MAX - ts.v || kind == MVCC_DELETE)) {
        codec_fail(&r);
    }
    const bool retained = (first & VALUE_RETAINED) != 0;
    struct slice meta = SLICE_EMPTY;
    if ((first & (VALUE_HAS_META | VALUE_RETAINED)) != 0) {
        meta = codec_get_slice(&r, SHARD_VALUE_SIZE_MAX);
        if ((first & VALUE_HAS_META) == 0 || meta.size == 0 || (retained && kind != MVCC_DELETE)) {
            codec_fail(&r);
        }
    }
    struct slice writers = SLICE_EMPTY;
    if ((first & VALUE_HAS_WRITERS) != 0) {
        writers = codec_get_slice(&r, SHARD_VALUE_SIZE_MAX);
        if (writers.size == 0) { codec_fail(&r); }
    }
    const size_t size = codec_remaining(&r);
    const struct slice value = slice_make(stored.data + stored.size - size, size);
    if (r.status != STATUS_OK || delta > ts.v || kind < MVCC_PUT || kind >= MVCC_KIND_COUNT ||
        (kind == MVCC_DELETE && value.size > 0)) {
        return STATUS_CORRUPT;
    }
    *out_version = (struct mvcc_version){
        .value = value,
        .ts = ts,
        .prepared = {ts.v - delta},
        .kind = (enum mvcc_kind)kind,
        .expires = {expires ? ts.v + life : 0},
        .meta = meta,
        .retained = retained,
        .writers = writers,
    };
    return STATUS_OK;
}
