// SPDX-License-Identifier: Apache-2.0
#include "api/homes/home_wire.h"

#include "dataplane/base/assert.h"

#include <stdio.h>
#include <string.h>

enum { FIELD_OTHERS = 9, FIELD_HOMES = 12, OTHER_OVERHEAD = 24 };

enum status home_wire_refuse(const struct home_list *list, struct home_refs *out, struct err *err) {
    struct buf encoded;
    struct proto_writer w;
    buf_init(&encoded, 2 * sizeof(out->bytes));
    proto_writer_init(&w, &encoded);
    (void)err_set(err, STATUS_INVALID_ARGUMENT,
                  "keyspace '%s' is active-active; name one of its homes:", list->name);
    for (uint32_t i = 0; i < list->homes.count; i++) {
        const uint32_t id = list->homes.keyspaces[i];
        char name[2 * HOME_NAME_SIZE];
        (void)snprintf(name, sizeof(name), "%s@%s", list->name,
                       list->regions[shard_home_number(id)]);
        const size_t mark = proto_open(&w, FIELD_HOMES, HOME_NAME_SIZE);
        proto_put_bytes(&w, 1, slice_from_string(name));
        proto_put_uint(&w, 2, id);
        proto_close(&w, mark);
        (void)err_set(err, err->status, "%s%s %s", err->message, i > 0 ? "," : "", name);
    }
    ASSERT(encoded.size <= sizeof(out->bytes));
    out->size = w.status == STATUS_OK ? (uint32_t)encoded.size : 0;
    if (out->size > 0) { memcpy(out->bytes, encoded.data, out->size); }
    buf_deinit(&encoded);
    return STATUS_INVALID_ARGUMENT;
}

void home_wire_put_other(struct proto_writer *w, const struct crdt_value *other,
                         const char *region) {
    const size_t mark = proto_open(w, FIELD_OTHERS, other->value.size + OTHER_OVERHEAD);
    proto_put_bytes(w, 1, other->value);
    proto_put_uint(w, 2, other->type);
    proto_put_bytes(w, 3, slice_from_string(region));
    proto_put_fixed64(w, 4, other->ts.v);
    proto_close(w, mark);
}
