// SPDX-License-Identifier: Apache-2.0
// key as mvcc escapes it | be32 topic | be64 timestamp | be16 ordinal -> transaction id | emit
#include "txn/outbox/outbox.h"

struct slice outbox_key_encode(const struct command_effect *name,
                               uint8_t out[OUTBOX_KEY_SIZE_MAX]) {
    const size_t size = mvcc_key_encode(name->key, HLC_MAX, out) - ENGINE_VERSION_SUFFIX_SIZE;
    codec_store_u32(out + size, __builtin_bswap32(name->topic));
    command_position_store(name->position, out + size + sizeof(name->topic));
    return slice_make(out, size + OUTBOX_SUFFIX_SIZE);
}

enum status outbox_key_decode(struct slice encoded, uint8_t space[SHARD_KEY_SIZE_MAX],
                              struct command_effect *out) {
    if (encoded.size < OUTBOX_SUFFIX_SIZE) { return STATUS_CORRUPT; }
    const size_t size = encoded.size - OUTBOX_SUFFIX_SIZE;
    struct hlc_ts unused;
    out->topic = __builtin_bswap32(codec_load_u32(encoded.data + size));
    out->position = command_position_load(encoded.data + size + sizeof(out->topic));
    out->key.data = space;
    return mvcc_key_decode(slice_make(encoded.data, size + ENGINE_VERSION_SUFFIX_SIZE), space,
                           &out->key.size, &unused);
}

enum status outbox_record_check(struct slice key, struct slice value, struct hlc_ts latest) {
    uint8_t space[SHARD_KEY_SIZE_MAX];
    struct command_effect name;
    struct command_outbox_row row;
    if (outbox_key_decode(key, space, &name) != STATUS_OK ||
        hlc_before(latest, name.position.commit)) {
        return STATUS_CORRUPT;
    }
    return command_outbox_record_decode(value, name.topic >= COMMAND_TOPIC_DEAD, &row);
}
