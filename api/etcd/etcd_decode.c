// SPDX-License-Identifier: Apache-2.0
// Walks the wire format with an explicit stack.
#include "api/etcd/etcd_codec.h"
#include "api/proto/wire.h"

enum {
    // protobuf-c indexes the fields of a message in 32-byte entries, whose slabs double in size. A
    // field may also take a slot in an array, and padding.
    FIELD_COST = 128,
};

struct level {
    const ProtobufCMessageDescriptor *type;
    struct proto_reader reader;
};

const char *etcd_decode_check(const ProtobufCMessageDescriptor *type, struct slice message,
                              uint64_t *out_size) {
    struct level stack[ETCD_MESSAGE_DEPTH_MAX];
    uint32_t depth = 1;
    uint64_t field_count = 0;
    uint64_t size = message.size + type->sizeof_message;
    stack[0].type = type;
    proto_reader_init(&stack[0].reader, message);
    while (depth > 0 && field_count <= ETCD_MESSAGE_FIELDS_MAX) {
        struct level *level = &stack[depth - 1];
        struct proto_field field;
        if (!proto_next(&level->reader, &field)) {
            if (level->reader.status != STATUS_OK) { return ETCD_MALFORMED; }
            depth--;
            continue;
        }
        field_count++;
        if (field.type != PROTO_BYTES) { continue; }
        const ProtobufCFieldDescriptor *known =
            protobuf_c_message_descriptor_get_field(level->type, field.number);
        if (known == NULL) { continue; }
        if (known->type == PROTOBUF_C_TYPE_ENUM) { field_count += field.bytes.size; }  // packed
        if (known->type != PROTOBUF_C_TYPE_MESSAGE) { continue; }
        if (depth == ETCD_MESSAGE_DEPTH_MAX) { return ETCD_TOO_DEEP; }
        level = &stack[depth++];
        level->type = known->descriptor;
        proto_reader_init(&level->reader, field.bytes);
        size += level->type->sizeof_message;
    }
    if (field_count > ETCD_MESSAGE_FIELDS_MAX) { return ETCD_TOO_MANY_FIELDS; }
    *out_size = size + field_count * FIELD_COST;
    return NULL;
}
