// SPDX-License-Identifier: Apache-2.0
// Compares the keys of encoded requests with the range of a shard.
#include "txn/command/command_reach.h"

#include "dataplane/base/assert.h"
#include "txn/command/command_id.h"
#include "txn/command/command_merge.h"
#include "txn/command/command_meta.h"

#include <string.h>

static bool span_fits(const struct command_span *span, const struct shard_descriptor *descriptor) {
    return span->end.size == 0 ? shard_descriptor_contains(descriptor, span->start)
                               : shard_descriptor_covers(descriptor, span->start, span->end);
}

static bool mutation_fits(const struct command_mutation *mutation,
                          const struct shard_descriptor *descriptor) {
    return mutation->kind == COMMAND_DELETE_RANGE
               ? shard_descriptor_covers(descriptor, mutation->key, mutation->value)
               : shard_descriptor_contains(descriptor, mutation->key);
}

bool command_id_key_fits(struct slice payload, const struct shard_descriptor *descriptor) {
    const struct slice key = command_registration_of(payload).key;
    return key.size == 0 || shard_descriptor_contains(descriptor, key);
}

bool command_commit_fits(struct slice payload, const struct shard_descriptor *descriptor) {
    if (!command_id_key_fits(payload, descriptor)) { return false; }
    struct command_commit_reader reader;
    enum status st = command_commit_open(&reader, payload);
    for (uint32_t i = 0; st == STATUS_OK && i < reader.read_count; i++) {
        struct command_span span;
        st = command_commit_next_read(&reader, &span);
        if (st == STATUS_OK && !span_fits(&span, descriptor)) { return false; }
    }
    for (uint32_t i = 0; st == STATUS_OK && i < reader.condition_count; i++) {
        struct command_condition condition;
        st = command_commit_next_condition(&reader, &condition);
        if (st == STATUS_OK && !shard_descriptor_contains(descriptor, condition.key)) {
            return false;
        }
    }
    for (uint32_t i = 0; st == STATUS_OK && i < reader.mutation_count; i++) {
        struct command_mutation mutation;
        st = command_commit_next_mutation(&reader, &mutation);
        if (st == STATUS_OK && !mutation_fits(&mutation, descriptor)) { return false; }
    }
    return st == STATUS_OK;
}

bool command_commit_adds_data(struct slice payload) {
    struct command_commit_reader reader = command_commit_mutations(payload);
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        const uint8_t reserved = command_reserved_kind(mutation.key);
        if (reserved == COMMAND_RESERVED_COMPACTED || reserved == COMMAND_RESERVED_HISTORY) {
            continue;
        }
        if (!command_is_delete(&mutation) && mutation.kind != COMMAND_DELETE_RANGE &&
            mutation.kind != COMMAND_CONSUME) {
            return true;
        }
    }
    return false;
}

struct slice command_scan_key(const struct command_scan *scan, uint8_t out[SHARD_KEY_SIZE_MAX]) {
    if (!scan->reverse) { return scan->start; }
    uint8_t next[SHARD_KEYSPACE_PREFIX_SIZE];
    const struct slice end =
        scan->end.size > 0 ? scan->end : command_keyspace_end(scan->start, next);
    // The largest key below `end`, as keys have at most SHARD_KEY_SIZE_MAX bytes: without a last
    // byte 0; else with its last byte one less and filled up with 0xFF.
    memset(out, 0xFF, SHARD_KEY_SIZE_MAX);
    if (end.size == 0) { return slice_make(out, SHARD_KEY_SIZE_MAX); }
    ASSERT(end.size <= SHARD_KEY_SIZE_MAX);
    memcpy(out, end.data, end.size);
    if (out[end.size - 1] == 0) { return slice_make(out, end.size - 1); }
    out[end.size - 1]--;
    return slice_make(out, SHARD_KEY_SIZE_MAX);
}
