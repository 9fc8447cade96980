// SPDX-License-Identifier: Apache-2.0
// registration: u8 format | u64 user | slice ID key
#include "txn/command/command_id.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/minmax.h"
#include "txn/command/command_context.h"
#include "txn/command/command_internal.h"

#include <string.h>

enum { REGISTRATION_FORMAT = 0x2E };

static uint64_t hash_of(struct txn_id txn, uint64_t seed) {
    return hash64(slice_make(txn.v, sizeof(txn.v)), seed);
}

struct slice command_id_key(uint32_t keyspace, struct txn_id txn,
                            uint8_t out[COMMAND_ID_KEY_SIZE]) {
    shard_keyspace_prefix(keyspace, out);
    codec_store_u64(out + SHARD_KEYSPACE_PREFIX_SIZE, hash_of(txn, 0));
    return slice_make(out, COMMAND_ID_KEY_SIZE);
}

uint64_t command_id_user(struct slice name) {
    return name.size > 0 ? hash64(name, 0) | 1 : 0;
}

struct txn_id command_id_private(struct txn_id txn, uint64_t user) {
    ASSERT(user != 0);
    struct txn_id out;
    codec_store_u64(out.v, hash_of(txn, user) | 1);
    codec_store_u64(out.v + sizeof(uint64_t), hash_of(txn, ~user));
    return out;
}

// Users are odd, so no reservation is a private ID.
struct txn_id command_id_reservation(struct txn_id txn, struct slice key, bool is_prefix) {
    return command_id_private(txn, hash64(key, is_prefix) << 2 | 2);
}

// The range from "a/" to "a0" has the prefix "a/", although its end does not.
static size_t prefix_size_of(struct command_span range) {
    const struct slice start = range.start;
    size_t size = slice_common_prefix_size(start, range.end);
    if (size < start.size && range.end.size == size + 1 &&
        range.end.data[size] == start.data[size] + 1) {
        do {
            size++;
        } while (size < start.size && start.data[size] == UINT8_MAX);
    }
    return size;
}

struct txn_id command_id_span_reservation(struct txn_id txn, struct command_span span) {
    const struct slice key = shard_user_key(span.start);
    if (span.end.size == 0) { return command_id_reservation(txn, key, false); }
    const size_t size =
        max_u64(prefix_size_of(span), SHARD_KEYSPACE_PREFIX_SIZE) - SHARD_KEYSPACE_PREFIX_SIZE;
    return command_id_reservation(
        txn, slice_make(key.data, min_u64(size, COMMAND_ID_PREFIX_SIZE_MAX)), true);
}

void command__put_user(struct codec_writer *w, uint64_t user) {
    if (user == 0) { return; }
    codec_put_u8(w, COMMAND_WITH_USER);
    codec_put_u64(w, user);
}

uint64_t command__get_user(struct codec_reader *r) {
    struct codec_reader ahead = *r;
    if (codec_get_u8(&ahead) != COMMAND_WITH_USER) { return 0; }
    *r = ahead;
    const uint64_t user = codec_get_u64(r);
    if (user == 0) { codec_fail(r); }
    return user;
}

void command_registration_encode(struct codec_writer *w, const struct command_registration *self) {
    if (self->user == 0 && self->key.size == 0) { return; }
    codec_put_u8(w, REGISTRATION_FORMAT);
    codec_put_u64(w, self->user);
    codec_put_slice(w, self->key);
}

// An invalid registration counts as none, so the commit then fails to open.
size_t command__registration_decode(struct slice bytes, struct command_registration *out) {
    *out = (struct command_registration){0};
    if (bytes.size == 0 || bytes.data[0] != REGISTRATION_FORMAT) { return 0; }
    struct codec_reader r;
    codec_reader_init(&r, bytes);
    (void)codec_get_u8(&r);
    const uint64_t user = codec_get_u64(&r);
    const struct slice key = codec_get_slice(&r, COMMAND_ID_KEY_SIZE);
    if (r.status != STATUS_OK || (key.size != 0 && key.size != COMMAND_ID_KEY_SIZE)) { return 0; }
    *out = (struct command_registration){user, key};
    return bytes.size - codec_remaining(&r);
}

struct command_registration command_registration_of(struct slice commit) {
    struct command_registration registration = {0};
    if (command__may_have_prefix(commit)) {
        (void)command__registration_decode(command__after_stamp(commit), &registration);
    }
    return registration;
}

struct slice command_registration_remove(uint8_t *commit, size_t size) {
    const struct slice rest = command__after_stamp(slice_make(commit, size));
    const size_t removed = command__registration_decode(rest, &(struct command_registration){0});
    memmove(commit + removed, commit, size - rest.size);
    return slice_make(commit + removed, size - removed);
}

void command_commit_set_id(uint8_t *commit, size_t size, struct txn_id txn) {
    const struct slice bare = command_commit_bare(slice_make(commit, size));
    ASSERT(bare.size > sizeof(txn.v));
    ASSERT(command_commit_restore(bare).id == 0);
    memcpy(commit + (size - bare.size) + 1, txn.v, sizeof(txn.v));  // after the format
}
