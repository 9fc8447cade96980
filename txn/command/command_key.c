// SPDX-License-Identifier: Apache-2.0
// The limits of keys and ranges, in one place, because admission, decoding and the state machine
// must agree on them to the byte.
#include "dataplane/base/assert.h"
#include "dataplane/shard/shard_home.h"
#include "txn/command/command_internal.h"

#include <string.h>

struct slice command_keyspace_end(struct slice key, uint8_t out[SHARD_KEYSPACE_PREFIX_SIZE]) {
    ASSERT(key.size >= SHARD_KEYSPACE_PREFIX_SIZE);
    memcpy(out, key.data, SHARD_KEYSPACE_PREFIX_SIZE);
    for (int i = SHARD_KEYSPACE_PREFIX_SIZE - 1; i >= 0; i--) {
        out[i] = (uint8_t)(out[i] + 1);
        if (out[i] != 0) { return slice_make(out, SHARD_KEYSPACE_PREFIX_SIZE); }
    }
    return SLICE_EMPTY;
}

// Checks what keys and bounds have in common: the prefix and the largest size.
static enum status bound_check(struct slice key, struct err *err) {
    if (key.size < SHARD_KEYSPACE_PREFIX_SIZE) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "key has no keyspace prefix of %d bytes",
                       SHARD_KEYSPACE_PREFIX_SIZE);
    }
    if (key.size > SHARD_KEY_SIZE_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "key has %zu bytes; the limit is %d",
                       shard_user_key(key).size, SHARD_USER_KEY_SIZE_MAX);
    }
    return STATUS_OK;
}

enum status command_key_check(struct slice key, struct err *err) {
    const enum status st = bound_check(key, err);
    if (st != STATUS_OK) { return st; }
    if (shard_user_key(key).size == 0 && !shard_key_is_progress(key)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "key is empty; it must be 1 to %d bytes",
                       SHARD_USER_KEY_SIZE_MAX);
    }
    return STATUS_OK;
}

static enum status range_end_check(struct slice start, struct slice end, struct err *err) {
    uint8_t next[SHARD_KEYSPACE_PREFIX_SIZE];
    const struct slice keyspace_end = command_keyspace_end(start, next);
    if (keyspace_end.size > 0 && slice_equal(end, keyspace_end)) { return STATUS_OK; }
    if (end.size < SHARD_KEYSPACE_PREFIX_SIZE || end.size > SHARD_KEY_SIZE_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "end key has %zu bytes; the limit is %d",
                       end.size, SHARD_KEY_SIZE_MAX);
    }
    if (memcmp(start.data, end.data, SHARD_KEYSPACE_PREFIX_SIZE) != 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "the range extends beyond its keyspace");
    }
    return STATUS_OK;
}

enum status command__range_check(struct slice start, struct slice end, struct err *err) {
    enum status st = bound_check(start, err);
    if (st == STATUS_OK) { st = range_end_check(start, end, err); }
    if (st != STATUS_OK) { return st; }
    if (slice_compare(start, end) >= 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "the start of the range must be before its end");
    }
    return STATUS_OK;
}

struct slice command__get_key(struct codec_reader *r) {
    const struct slice key = codec_get_slice(r, SHARD_KEY_SIZE_MAX);
    if (r->status == STATUS_OK && command_key_check(key, NULL) != STATUS_OK) {
        codec_fail(r);
        return SLICE_EMPTY;
    }
    return key;
}

uint8_t command__get_enum(struct codec_reader *r, uint8_t first, uint8_t count) {
    ASSERT(first < count);
    const uint8_t v = codec_get_u8(r);
    if (v < first || v >= count) {
        codec_fail(r);
        return first;
    }
    return v;
}

bool command__get_bool(struct codec_reader *r) {
    return command__get_enum(r, 0, 2) == 1;
}
