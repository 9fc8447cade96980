// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/session/key_types.h"

static enum status has_any(const struct key_types *self, struct lc_doc_find find, bool *out,
                           struct err *err) {
    find.keyspace = self->collection->keyspace;
    find.collection = self->collection->name;
    find.limit = 1;
    find.snapshot = self->snapshot;
    uint64_t count = 0;
    const enum status st =
        lc_doc_count(self->client, &find, self->collection->timeout_ms, &count, err);
    *out = count > 0;
    return st;
}

enum status key_types_has(const struct key_types *self, enum lc_doc_key_form form, bool *out,
                          struct err *err) {
    // Strings sort before integers.
    const bool is_text = form == LC_DOC_KEY_TEXT;
    const struct lc_doc_find find = {
        .lower.key = is_text ? lc_doc_key_text(SLICE_LITERAL("")) : lc_doc_key_integer(INT64_MIN),
        .upper = {.key = lc_doc_key_integer(is_text ? INT64_MIN : INT64_MAX),
                  .exclusive = is_text}};
    return has_any(self, find, out, err);
}

enum status key_types_has_uuid(const struct key_types *self, bool *out, struct err *err) {
    // UUIDs sort after all other types. This is the packed nil UUID.
    static const uint8_t first[17] = {0x30};
    const struct lc_doc_find find = {.lower.key =
                                         lc_doc_key_tuple(slice_make(first, sizeof(first)))};
    return has_any(self, find, out, err);
}
