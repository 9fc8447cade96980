// SPDX-License-Identifier: Apache-2.0
// Fragments need no offsets or ids: a connection keeps them in order, and both ends discard an
// unfinished payload when it closes. The first fragment allocates the whole payload, so each byte
// is copied once. Only identified peers get this far.
#include "dataplane/transport/transport_fragment.h"

#include "dataplane/base/assert.h"

#include <string.h>

size_t transport_fragment_put(struct buf *out, struct slice payload, size_t offset) {
    ASSERT(offset < payload.size);
    ASSERT(payload.size <= transport_item_size(TRANSPORT_MESSAGE_SIZE_MAX));
    size_t size = payload.size - offset;
    if (size > TRANSPORT_FRAGMENT_SIZE) { size = TRANSPORT_FRAGMENT_SIZE; }
    struct codec_writer writer;
    codec_writer_init(&writer, out);
    codec_put_u8(&writer, TRANSPORT_ITEM_FRAGMENT);
    codec_put_varint(&writer, sizeof(uint32_t) + size);
    codec_put_u32(&writer, (uint32_t)payload.size);
    codec_put_raw(&writer, slice_make(payload.data + offset, size));
    if (writer.status != STATUS_OK) { FATAL("out of memory for a fragment"); }
    return offset + size;
}

enum status transport_reassembly_add(struct transport_reassembly *self, struct slice item,
                                     struct bytes **out_payload) {
    struct codec_reader reader;
    codec_reader_init(&reader, item);
    const struct slice body = transport_item_get(&reader).body;
    if (codec_finish(&reader) != STATUS_OK || body.size <= sizeof(uint32_t)) {
        return STATUS_CORRUPT;
    }
    const uint32_t total = codec_load_u32(body.data);
    const size_t size = body.size - sizeof(uint32_t);
    if (total > transport_item_size(TRANSPORT_MESSAGE_SIZE_MAX) || self->filled + size > total) {
        return STATUS_CORRUPT;
    }
    if (self->payload == NULL) { self->payload = bytes_create(total); }
    if (self->payload->size != total) { return STATUS_CORRUPT; }
    memcpy(self->payload->data + self->filled, body.data + sizeof(uint32_t), size);
    self->filled += size;
    *out_payload = NULL;
    if (self->filled == total) {
        *out_payload = self->payload;
        *self = (struct transport_reassembly){0};
    }
    return STATUS_OK;
}

void transport_reassembly_deinit(struct transport_reassembly *self) {
    bytes_unref(self->payload);
    *self = (struct transport_reassembly){0};
}
