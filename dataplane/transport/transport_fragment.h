// SPDX-License-Identifier: Apache-2.0
// transport_fragment.h - splits a large payload, so that liveness messages can pass between parts.
// Invariants: a connection reassembles one payload at a time, which holds at most one message of
//             the maximum size.
// Ownership:  a reassembly owns its payload until it is complete; then the caller does.
// Thread:     confined to the loop.
// See:        dataplane/transport/README.md; tests/unit/dataplane/transport/transport_input_test.c
#pragma once

#include "dataplane/transport/transport_frame.h"

// A fragment is the only item of its frame. Its body is: u32 size of the whole payload | bytes.
enum {
    TRANSPORT_ITEM_FRAGMENT = 242,
    TRANSPORT_FRAGMENT_SIZE = 64 << 10,
};

// All zero between payloads.
struct transport_reassembly {
    struct bytes *payload;
    size_t filled;
};

// Appends the fragment of `payload` that starts at `offset`. Returns the offset of the next one.
size_t transport_fragment_put(struct buf *out, struct slice payload, size_t offset);

// Adds one fragment item. Sets *out_payload to the payload if that completes it, else to NULL.
// Returns STATUS_CORRUPT if the item is malformed or does not continue the payload.
NODISCARD enum status transport_reassembly_add(struct transport_reassembly *self, struct slice item,
                                               struct bytes **out_payload);
void transport_reassembly_deinit(struct transport_reassembly *self);
