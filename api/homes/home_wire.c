// SPDX-License-Identifier: Apache-2.0
#include "api/homes/homes.h"
#include "api/proto/lightcone.fields.h"
#include "dataplane/base/assert.h"

#include <string.h>

enum { OTHER_OVERHEAD = 24 };

static enum status describe(const struct home_list *list, enum status st, const char *text,
                            struct err *err) {
    (void)err_set(err, st, "keyspace '%s' %s:", list->name, text);
    for (uint32_t i = 0; i < list->homes.count; i++) {
        (void)err_set(err, st, "%s%s %s", err->message, i > 0 ? "," : "", list->full_names[i]);
    }
    return st;
}

enum status home_wire_refuse(const struct home_list *list, struct home_refs *out, struct err *err) {
    struct buf encoded;
    struct proto_writer w;
    buf_init(&encoded, 2 * sizeof(out->bytes));
    proto_writer_init(&w, &encoded);
    for (uint32_t i = 0; i < list->homes.count; i++) {
        const size_t mark = proto_open(&w, PB_ERROR_DETAIL_HOMES, HOME_NAME_SIZE);
        proto_put_bytes(&w, PB_HOME_REF_KEYSPACE, slice_from_string(list->full_names[i]));
        proto_put_uint(&w, PB_HOME_REF_KEYSPACE_ID, list->homes.keyspaces[i]);
        proto_close(&w, mark);
    }
    ASSERT(encoded.size <= sizeof(out->bytes));
    out->size = w.status == STATUS_OK ? (uint32_t)encoded.size : 0;
    if (out->size > 0) { memcpy(out->bytes, encoded.data, out->size); }
    buf_deinit(&encoded);
    return describe(list, STATUS_INVALID_ARGUMENT, "is active-active; name one of its homes", err);
}

enum status home_wire_not_found(const struct home_list *list, struct err *err) {
    return describe(list, STATUS_NOT_FOUND, "has no such home; its homes are", err);
}

enum status home_wire_initializing(const char *name, struct err *err) {
    return err_set(err, STATUS_UNAVAILABLE,
                   "home %s is initializing, and lacks data until it has finished catching up; use "
                   "another home, or see `lightcone keyspace show`",
                   name);
}

enum status home_wire_check_open(const struct home_list *list, uint32_t keyspace, struct err *err) {
    if (list == NULL || (list->initializing >> shard_home_number(keyspace) & 1) == 0) {
        return STATUS_OK;
    }
    uint32_t at = 0;
    while (at + 1 < list->homes.count && list->homes.keyspaces[at] != keyspace) {
        at++;
    }
    return home_wire_initializing(list->full_names[at], err);
}

struct slice home_wire_bare_name(struct slice name) {
    const uint8_t *at = name.size > 0 ? memchr(name.data, '@', name.size) : NULL;
    return at != NULL ? slice_make(name.data, (size_t)(at - name.data)) : name;
}

void home_wire_put_other(struct proto_writer *w, const struct crdt_value *other,
                         const char *region) {
    const size_t mark = proto_open(w, PB_READ_ROW_OTHERS, other->value.size + OTHER_OVERHEAD);
    proto_put_bytes(w, PB_OTHER_VALUE_VALUE, other->value);
    proto_put_uint(w, PB_OTHER_VALUE_TYPE, other->type);
    proto_put_bytes(w, PB_OTHER_VALUE_HOME, slice_from_string(region));
    proto_put_fixed64(w, PB_OTHER_VALUE_TIMESTAMP, other->ts.v);
    proto_close(w, mark);
}
