// SPDX-License-Identifier: Apache-2.0
// The checksum is left to the node behind the relay: a damaged hello can only get a wrong delay.
// LIMIT: it reads hellos in plain text only.
#include "api/relay/relay_greeting.h"

#include "dataplane/transport/transport_address.h"

#include <string.h>

// Returns the port of 127.0.0.1 that the hello in a payload advertises; 0 when there is none.
static uint16_t advertised_port(struct slice payload) {
    struct codec_reader reader;
    struct transport_hello hello;
    struct transport_address address;
    codec_reader_init(&reader, payload);
    const struct transport_item item = transport_item_get(&reader);
    const bool good = reader.status == STATUS_OK && item.type == TRANSPORT_ITEM_HELLO &&
                      transport_hello_get(item.body, &hello) == STATUS_OK &&
                      transport_address_parse(hello.address, &address) == STATUS_OK &&
                      strcmp(address.host, "127.0.0.1") == 0;
    return good ? address.port : 0;
}

enum relay_dialler relay_greeting_add(struct relay_greeting *self, struct slice bytes,
                                      const struct relay_config *config, uint32_t *out_wire) {
    const size_t room = sizeof(self->data) - self->size;
    const size_t taken = bytes.size < room ? bytes.size : room;
    memcpy(self->data + self->size, bytes.data, taken);
    self->size += taken;
    if (self->size < TRANSPORT_FRAME_HEADER_SIZE) { return RELAY_DIALLER_UNDECIDED; }
    uint32_t size = 0;
    if (transport_frame_size(self->data, TRANSPORT_HELLO_PAYLOAD_SIZE_MAX, &size) != STATUS_OK) {
        return RELAY_DIALLER_STRANGER;
    }
    if (self->size - TRANSPORT_FRAME_HEADER_SIZE < size) { return RELAY_DIALLER_UNDECIDED; }
    const uint16_t port =
        advertised_port(slice_make(self->data + TRANSPORT_FRAME_HEADER_SIZE, size));
    for (uint32_t i = 0; i < config->wire_count; i++) {
        if (config->wires[i].port == port) {
            *out_wire = i;
            return RELAY_DIALLER_NODE;
        }
    }
    return RELAY_DIALLER_STRANGER;
}
