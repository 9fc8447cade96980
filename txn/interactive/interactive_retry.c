// SPDX-License-Identifier: Apache-2.0
//   u64 begin | varint conflicts | varint count | slice user key ... | [varint stale count] |
//   later additions | u32 crc32c
//
// Locks are exclusive, whereas readers share their turn in the commit queue. So a key that the
// transaction only reads is locked late, and a quiet one last: all transactions may share it.
#include "txn/interactive/interactive_retry.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "txn/interactive/interactive_internal.h"

enum {
    LOCKING_AFTER = 4,   // conflicts
    STARVING_AFTER = 8,  // conflicts
    CONFLICTS_MAX = 12,
    SLOW_NS = 100000000,
    CHECKSUM_SIZE = 4,
};

void interactive_retry_deinit(struct interactive_retry *self) {
    for (uint32_t i = 0; i < self->key_count; i++) {
        bytes_unref(self->keys[i]);
    }
    mem_free((void *)self->keys);
    *self = (struct interactive_retry){0};
}

// Returns false if there is no room.
static bool add_key(void *ctx, struct slice key) {
    struct interactive_retry *self = ctx;
    // The progress of a home is a row that no client can name.
    if (key.size <= SHARD_KEYSPACE_PREFIX_SIZE) { return true; }
    for (uint32_t i = 0; i < self->key_count; i++) {
        if (slice_equal(bytes_slice(self->keys[i]), key)) { return true; }
    }
    if (self->key_count == INTERACTIVE_RETRY_KEYS_MAX ||
        self->keys_size + key.size > INTERACTIVE_RETRY_KEYS_SIZE_MAX) {
        return false;
    }
    if (self->keys == NULL) {
        self->keys = mem_alloc_array(INTERACTIVE_RETRY_KEYS_MAX, sizeof(struct bytes *));
    }
    self->keys[self->key_count++] = bytes_copy(key);
    self->keys_size += key.size;
    return true;
}

static struct slice full_key(uint32_t keyspace, struct slice key, uint8_t out[SHARD_KEY_SIZE_MAX]) {
    ASSERT(key.size <= SHARD_USER_KEY_SIZE_MAX);
    return shard_full_key(keyspace, key, out);
}

void interactive_retry_note(struct interactive_retry *self, const struct interactive *attempt,
                            const struct interactive_conflict *conflict) {
    uint8_t space[SHARD_KEY_SIZE_MAX];
    const struct slice key = full_key(conflict->keyspace, conflict->user_key, space);
    // A slow attempt would miss its turn in the commit queue.
    const uint32_t conflicts =
        self->conflicts + (conflict->elapsed_ns > SLOW_NS ? LOCKING_AFTER : 1);
    struct interactive_retry next = {
        .begin = self->begin,
        .stale_count = self->stale_count + (conflict->is_stale ? 1 : 0),
        .conflicts = conflicts < CONFLICTS_MAX ? conflicts : CONFLICTS_MAX};
    if (conflicts >= LOCKING_AFTER || interactive__entry_of(attempt, key) != NULL) {
        (void)add_key(&next, key);
    }
    for (uint32_t i = 0; i < self->key_count; i++) {
        (void)add_key(&next, bytes_slice(self->keys[i]));
    }
    if (conflicts >= STARVING_AFTER) {
        interactive__each_key(attempt, conflicts < CONFLICTS_MAX, add_key, &next);
    }
    interactive_retry_deinit(self);
    *self = next;
}

void interactive_retry_encode(struct codec_writer *w, const struct interactive_retry *self) {
    const size_t at = w->buf->size;
    codec_put_u64(w, self->begin.v);
    codec_put_varint(w, self->conflicts);
    codec_put_varint(w, self->key_count);
    for (uint32_t i = 0; i < self->key_count; i++) {
        codec_put_slice(w, shard_user_key(bytes_slice(self->keys[i])));
    }
    if (self->stale_count > 0) { codec_put_varint(w, self->stale_count); }
    if (w->status != STATUS_OK) { return; }
    codec_put_u32(w, crc32c_extend(0, slice_make(w->buf->data + at, w->buf->size - at)));
}

enum status interactive_retry_decode(struct slice token, uint32_t keyspace,
                                     struct interactive_retry *out) {
    if (token.size <= CHECKSUM_SIZE || token.size > INTERACTIVE_RETRY_SIZE_MAX) {
        return STATUS_CORRUPT;
    }
    const struct slice body = slice_make(token.data, token.size - CHECKSUM_SIZE);
    struct codec_reader r;
    codec_reader_init(&r, body);
    struct interactive_retry retry = {.begin = {codec_get_u64(&r)}};
    const uint64_t conflicts = codec_get_varint(&r);
    const uint64_t count = codec_get_varint(&r);
    retry.conflicts = conflicts < CONFLICTS_MAX ? (uint32_t)conflicts : CONFLICTS_MAX;
    if (count > INTERACTIVE_RETRY_KEYS_MAX || retry.begin.v == 0 ||
        crc32c_extend(0, body) != codec_load_u32(body.data + body.size)) {
        codec_fail(&r);
    }
    for (uint64_t i = 0; i < count && r.status == STATUS_OK; i++) {
        uint8_t space[SHARD_KEY_SIZE_MAX];
        const struct slice key = codec_get_slice(&r, SHARD_USER_KEY_SIZE_MAX);
        if (key.size == 0 || !add_key(&retry, full_key(keyspace, key, space))) { codec_fail(&r); }
    }
    const uint64_t stale_count = codec_remaining(&r) > 0 ? codec_get_varint(&r) : 0;
    retry.stale_count = stale_count < CONFLICTS_MAX ? (uint32_t)stale_count : CONFLICTS_MAX;
    if (r.status != STATUS_OK) {
        interactive_retry_deinit(&retry);
        return STATUS_CORRUPT;
    }
    *out = retry;
    return STATUS_OK;
}
