// SPDX-License-Identifier: Apache-2.0
// relay_link.h - the connections through a relay, each with the bytes in flight.
// Invariants: a direction holds a bounded amount; its end is delivered behind its last byte.
// Ownership:  a link frees itself once both of its sockets are closed.
// Thread:     the loop's.
// See:        api/tools/relay/README.md
#pragma once

#include "api/tools/relay/relay.h"

#include <uv.h>

enum { RELAY_READ_SIZE = 1 << 16 };

struct relay_link;

struct relay_links {
    const struct relay_config *config;
    // Asks for relay_links_deliver at this time of uv_hrtime, or earlier.
    void (*wake_at)(void *ctx, uint64_t due_ns);
    void *ctx;
    struct relay_link *list;            // private
    char read_buffer[RELAY_READ_SIZE];  // private
};

// Accepts a connection and dials the wire's target. A target that refuses ends the connection.
void relay_links_accept(struct relay_links *self, uv_stream_t *listener,
                        const struct relay_wire *wire);
// Sends what is due, and asks to be woken for the rest.
void relay_links_deliver(struct relay_links *self);
// Drops all links with their bytes in flight; the loop must run once more.
void relay_links_close(struct relay_links *self);
