// SPDX-License-Identifier: Apache-2.0
// relay_greeting.h - finds the wire that a connection comes from, in the hello of a node.
// Invariants: it decides within the largest frame that a hello may have, whatever the bytes are.
// Ownership:  a value, zeroed at first; bytes are copied.
// Thread:     confined to its owner.
// See:        api/relay/README.md; dataplane/transport/transport_frame.h
#pragma once

#include "api/relay/relay.h"
#include "dataplane/transport/transport_frame.h"

struct relay_greeting {
    size_t size;
    uint8_t data[TRANSPORT_FRAME_HEADER_SIZE + TRANSPORT_HELLO_PAYLOAD_SIZE_MAX];
};

enum relay_dialler {
    RELAY_DIALLER_UNDECIDED,  // more bytes are needed
    RELAY_DIALLER_NODE,       // it advertises the port of the wire *out_wire
    RELAY_DIALLER_STRANGER,   // it sends no hello, or advertises the port of no wire
};

// Takes the next bytes that the dialling side has sent.
enum relay_dialler relay_greeting_add(struct relay_greeting *self, struct slice bytes,
                                      const struct relay_config *config, uint32_t *out_wire);
