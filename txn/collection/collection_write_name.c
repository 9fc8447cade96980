// SPDX-License-Identifier: Apache-2.0
// The name of a write. Outcomes store a hash of it, so it never changes.
#include "dataplane/base/checksum.h"
#include "txn/collection/collection.h"

static uint64_t hash_operands(uint64_t hash, const struct collection_operand *items,
                              uint32_t count) {
    hash = hash64_u64(hash + count);
    for (uint32_t i = 0; i < count; i++) {
        hash = hash64(items[i].json, hash64(items[i].path, hash) + items[i].path.size);
    }
    return hash;
}

struct command_mutation collection_write_name(const struct collection_write *write,
                                              uint32_t position,
                                              uint8_t space[COLLECTION_WRITE_NAME_SIZE]) {
    const bool expires = write->has_expiry && write->expiry.kind != COMMAND_EXPIRES_NEVER;
    const uint64_t numbers[] = {position,
                                write->action,
                                write->if_version.v,
                                write->has_expiry ? 1 + (uint64_t)write->expiry.kind : 0,
                                expires ? write->expiry.ttl_ms : 0,
                                write->is_missing_ok};
    uint64_t hash = 0;
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        hash = hash64_u64(hash + numbers[i] + 1);
    }
    hash = hash_operands(hash, write->adds, write->add_count);
    hash = hash_operands(hash, write->if_fields, write->if_field_count);
    codec_store_u64(space, hash64(write->json, hash));
    return (struct command_mutation){COMMAND_PUT, write->key,
                                     .value = slice_make(space, COLLECTION_WRITE_NAME_SIZE)};
}
