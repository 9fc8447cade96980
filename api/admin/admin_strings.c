// SPDX-License-Identifier: Apache-2.0
// protobuf-c ends a string at its first NUL byte, so "orders\0x" would name the keyspace "orders".
// Only the encoded request still shows such a byte.
#include "api/admin/admin_internal.h"
#include "api/proto/wire.h"

#include <string.h>

enum { DEPTH_MAX = 8 };  // more than any request has

const char *admin__field_with_nul(const ProtobufCMessageDescriptor *type, struct slice encoded) {
    struct {
        const ProtobufCMessageDescriptor *type;
        struct proto_reader reader;
    } stack[DEPTH_MAX] = {{.type = type}};
    proto_reader_init(&stack[0].reader, encoded);
    for (uint32_t depth = 1; depth > 0;) {
        struct proto_field field;
        if (!proto_next(&stack[depth - 1].reader, &field)) {
            depth--;
            continue;
        }
        const ProtobufCFieldDescriptor *known =
            protobuf_c_message_descriptor_get_field(stack[depth - 1].type, field.number);
        if (known == NULL || field.type != PROTO_BYTES || field.bytes.size == 0) { continue; }
        if (known->type == PROTOBUF_C_TYPE_STRING &&
            memchr(field.bytes.data, 0, field.bytes.size) != NULL) {
            return known->name;
        }
        if (known->type == PROTOBUF_C_TYPE_MESSAGE && depth < DEPTH_MAX) {
            stack[depth].type = known->descriptor;
            proto_reader_init(&stack[depth++].reader, field.bytes);
        }
    }
    return NULL;
}
