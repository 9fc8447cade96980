// SPDX-License-Identifier: Apache-2.0
//   0x28 | be64 shard                                            -> u8 format | 6 x u64 coverage
//   0x29 | be32 keyspace | be32 bucket | key of a version | u8 expires -> empty
//
// Entries belong to a keyspace and not to a shard, so splits and merges move none. Within a bucket
// they sort by key, so a reader skips the rest of the keyspace with one seek per bucket.
//
// An entry is in the batch of its version. A crash keeps a prefix of the batches, so the stored
// coverage is always true, and a replay writes the lost entries again.
#include "txn/apply/apply_index.h"

#include "dataplane/base/assert.h"
#include "txn/apply/apply_internal.h"

#include <inttypes.h>
#include <string.h>

// --- Entries ---

static struct slice prefix_of(uint32_t keyspace, uint32_t bucket, uint8_t *out) {
    out[0] = APPLY_LOCAL_INDEX;
    codec_store_u64(out + 1, __builtin_bswap64((uint64_t)keyspace << 32 | bucket));
    return slice_make(out, APPLY_INDEX_PREFIX_SIZE);
}

struct slice apply_index_key(const struct apply_index_entry *entry,
                             uint8_t out[APPLY_INDEX_KEY_SIZE_MAX]) {
    size_t size = prefix_of(entry->keyspace, apply_index_bucket(entry->place.ts), out).size;
    size += mvcc_key_encode(entry->place.key, entry->place.ts, out + size);
    out[size] = entry->expires;
    return slice_make(out, size + 1);
}

struct slice apply_index_bound(uint32_t keyspace, uint32_t bucket, struct slice key,
                               uint8_t out[APPLY_INDEX_KEY_SIZE_MAX]) {
    const size_t size = prefix_of(keyspace, bucket, out).size;
    return slice_make(out, size + mvcc_key_encode(key, HLC_MAX, out + size));
}

enum status apply_index_decode(struct slice encoded, uint8_t key_out[SHARD_KEY_SIZE_MAX],
                               struct apply_index_entry *out) {
    if (encoded.size <= APPLY_INDEX_PREFIX_SIZE) { return STATUS_CORRUPT; }
    *out =
        (struct apply_index_entry){.keyspace = __builtin_bswap32(codec_load_u32(encoded.data + 1)),
                                   .place.key.data = key_out,
                                   .expires = encoded.data[encoded.size - 1] != 0};
    const struct slice version = slice_make(encoded.data + APPLY_INDEX_PREFIX_SIZE,
                                            encoded.size - APPLY_INDEX_PREFIX_SIZE - 1);
    return mvcc_key_decode(version, key_out, &out->place.key.size, &out->place.ts);
}

void apply__index_add(struct apply *self, const struct apply_shard *shard,
                      struct command_place written, struct hlc_ts expires) {
    const struct apply_coverage *coverage = &shard->coverage;
    if (coverage->watched.v == 0) { return; }
    uint8_t key[APPLY_INDEX_KEY_SIZE_MAX];
    struct apply_index_entry entry = {(uint32_t)coverage->keyspace, written, false};
    engine_put(self->batch, ENGINE_LOCAL, apply_index_key(&entry, key), SLICE_EMPTY);
    if (expires.v == 0 || hlc_before(coverage->ceiling, expires)) { return; }
    entry.place.ts = expires;
    entry.expires = true;
    engine_put(self->batch, ENGINE_LOCAL, apply_index_key(&entry, key), SLICE_EMPTY);
}

// Unlike the effects of a log entry, these writes may fail.
static enum status try_write_batch(struct apply *self) {
    const enum status st = engine_write(self->engine, self->batch, false);
    engine_batch_clear(self->batch);
    return st;
}

enum status apply_index_write(struct apply *self, struct slice keys, bool removes) {
    ASSERT(apply__is_written(self));
    if (keys.size == 0) { return STATUS_OK; }
    struct codec_reader r;
    codec_reader_init(&r, keys);
    while (codec_remaining(&r) > 0) {
        const struct slice key = codec_get_slice(&r, APPLY_INDEX_KEY_SIZE_MAX);
        ASSERT(key.size > 0 && key.data[0] == APPLY_LOCAL_INDEX);
        if (removes) {
            engine_remove(self->batch, ENGINE_LOCAL, key);
        } else {
            engine_put(self->batch, ENGINE_LOCAL, key, SLICE_EMPTY);
        }
    }
    return try_write_batch(self);
}

void apply_index_drop(struct apply *self, uint32_t first, uint32_t end) {
    for (struct apply_shard *it = NULL; (it = apply__next(self, it)) != NULL;) {
        const struct apply_coverage *coverage = &it->coverage;
        if (coverage->watched.v != 0 && first <= coverage->keyspace && coverage->keyspace < end) {
            apply__index_cover(self, it, (struct apply_coverage){0});
            if (self->observer.reset != NULL) { self->observer.reset(self->observer.ctx, it->id); }
        }
    }
    if (self->observer.index_dropped != NULL) { self->observer.index_dropped(self->observer.ctx); }
    uint8_t low[APPLY_INDEX_PREFIX_SIZE];
    uint8_t high[APPLY_INDEX_PREFIX_SIZE];
    engine_clear(self->engine, self->batch, ENGINE_LOCAL, prefix_of(first, 0, low),
                 prefix_of(end, 0, high));
    apply__write_batch(self);
}

bool apply_disk_is_full(const struct apply *self) {
    return self->disk_is_full;
}

// --- Coverage ---

void apply__index_load(struct apply *self, struct apply_shard *shard) {
    uint8_t key[APPLY_SHARD_KEY_SIZE];
    enum status st =
        engine_get(self->engine, ENGINE_LOCAL,
                   apply__shard_key(APPLY_LOCAL_COVERAGE, shard->id, key), &self->scratch);
    if (st == STATUS_NOT_FOUND) { return; }
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&self->scratch));
    if (codec_get_u8(&r) != APPLY_LOCAL_FORMAT) { codec_fail(&r); }
    struct apply_coverage *coverage = &shard->coverage;
    coverage->watched.v = codec_get_u64(&r);
    coverage->writes_after.v = codec_get_u64(&r);
    coverage->expiries_after.v = codec_get_u64(&r);
    coverage->expiries_until.v = codec_get_u64(&r);
    coverage->ceiling.v = codec_get_u64(&r);
    coverage->keyspace = codec_get_u64(&r);
    if (st == STATUS_OK) { st = codec_finish(&r); }
    if (st != STATUS_OK) {
        FATAL("shard %" PRIu64 ": cannot read what its change index covers: %s", shard->id.v,
              status_text(st));
    }
}

void apply__index_cover(struct apply *self, struct apply_shard *shard,
                        struct apply_coverage coverage) {
    ASSERT(!hlc_before(coverage.ceiling, coverage.expiries_until));
    if (memcmp(&shard->coverage, &coverage, sizeof(coverage)) == 0) { return; }
    shard->coverage = coverage;
    uint8_t space[APPLY_SHARD_KEY_SIZE];
    const struct slice key = apply__shard_key(APPLY_LOCAL_COVERAGE, shard->id, space);
    if (coverage.watched.v == 0) {
        engine_remove(self->batch, ENGINE_LOCAL, key);
        return;
    }
    const uint64_t fields[] = {coverage.watched.v,        coverage.writes_after.v,
                               coverage.expiries_after.v, coverage.expiries_until.v,
                               coverage.ceiling.v,        coverage.keyspace};
    uint8_t value[1 + sizeof(fields)] = {APPLY_LOCAL_FORMAT};
    for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++) {
        codec_store_u64(value + 1 + i * sizeof(fields[0]), fields[i]);
    }
    engine_put(self->batch, ENGINE_LOCAL, key, slice_make(value, sizeof(value)));
}

void apply__index_absorb(struct apply *self, struct apply_shard *left,
                         const struct apply_shard *right) {
    const struct apply_coverage a = left->coverage;
    const struct apply_coverage b = right->coverage;
    const struct apply_coverage both = {hlc_larger(a.watched, b.watched),
                                        hlc_larger(a.writes_after, b.writes_after),
                                        hlc_larger(a.expiries_after, b.expiries_after),
                                        hlc_smaller(a.expiries_until, b.expiries_until),
                                        hlc_smaller(a.ceiling, b.ceiling),
                                        a.keyspace};
    apply__index_cover(self, left,
                       a.watched.v != 0 && b.watched.v != 0 ? both : (struct apply_coverage){0});
}

struct apply_coverage apply_coverage(struct apply *self, struct shard_id id) {
    return apply__shard(self, id)->coverage;
}

bool apply_set_coverage(struct apply *self, struct shard_id id, struct apply_coverage coverage) {
    ASSERT(apply__is_written(self));
    struct apply_shard *shard = apply__shard(self, id);
    const struct apply_coverage before = shard->coverage;
    if (shard->hollow || shard->applied == 0) { return false; }
    apply__index_cover(self, shard, coverage);
    if (engine_batch_count(self->batch) == 0 || try_write_batch(self) == STATUS_OK) { return true; }
    shard->coverage = before;
    return false;
}

struct shard_id apply_next_indexed(const struct apply *self, struct shard_id previous) {
    const struct apply_shard *it = previous.v != 0 ? apply__find(self, previous) : NULL;
    while ((it = apply__next(self, it)) != NULL && it->coverage.watched.v == 0) {}
    return it != NULL ? it->id : (struct shard_id){0};
}
