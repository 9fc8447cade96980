// SPDX-License-Identifier: Apache-2.0
// The codec turns each group of eight bytes into a mask of the nonzero ones, followed by those.
#include "tests/sim/snapshots.h"

#include "dataplane/replica/replica_snapshot_internal.h"
#include "storage/snapshot/snapshot_compress.h"
#include "tests/sim/world.h"

enum { GROUP_SIZE = 8, PLAIN_CHUNK_VERSION = 1 };

static size_t compress(struct slice input, uint8_t *out, size_t capacity) {
    size_t size = 0;
    size_t mask_at = 0;
    for (size_t i = 0; i < input.size; i++) {
        if (size + 2 > capacity) { return 0; }
        if (i % GROUP_SIZE == 0) {
            mask_at = size++;
            out[mask_at] = 0;
        }
        if (input.data[i] == 0) { continue; }
        out[mask_at] |= (uint8_t)(1U << i % GROUP_SIZE);
        out[size++] = input.data[i];
    }
    return size;
}

static bool expand(struct slice input, uint8_t *out, size_t size) {
    size_t at = 0;
    uint8_t mask = 0;
    for (size_t i = 0; i < size; i++) {
        if (i % GROUP_SIZE == 0) {
            if (at == input.size) { return false; }
            mask = input.data[at++];
        }
        const bool is_stored = (mask >> i % GROUP_SIZE & 1) != 0;
        if (is_stored && at == input.size) { return false; }
        out[i] = is_stored ? input.data[at++] : 0;
    }
    return at == input.size;
}

void sim_snapshots_set_codec(void) {
    static const struct snapshot_codec codec = {compress, expand};
    snapshot_set_codec(&codec);
}

static bool is_new(enum peer_message_type type, struct slice body) {
    struct replica_snapshot_message message;
    struct replica_snapshot_reply reply;
    if (type == PEER_SNAPSHOT_REPLY) {
        return replica__snapshot_reply_decode(body, &reply) == STATUS_OK && reply.window != 0;
    }
    return type == PEER_SNAPSHOT && replica__snapshot_decode(body, &message) == STATUS_OK &&
           message.payload.size > 0 && message.payload.data[0] != PLAIN_CHUNK_VERSION;
}

void sim_snapshots_check_message(const struct sim_node *to, enum peer_message_type type,
                                 struct slice body) {
    if (to->spoken < CLUSTER_VERSION_SNAPSHOT_STREAMS && is_new(type, body)) {
        sim_fail(to->world, "node %u gets a snapshot message that its release cannot read",
                 to->id.v);
    }
}
