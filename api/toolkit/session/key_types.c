// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/session/key_types.h"

enum status key_types_has(const struct key_types *self, enum lc_doc_key_form form, bool *out,
                          struct err *err) {
    // Strings sort before integers.
    const bool is_text = form == LC_DOC_KEY_TEXT;
    const struct lc_doc_find find = {
        .keyspace = self->collection->keyspace,
        .collection = self->collection->name,
        .lower.key = is_text ? lc_doc_key_text(SLICE_LITERAL("")) : lc_doc_key_integer(INT64_MIN),
        .upper = {.key = lc_doc_key_integer(is_text ? INT64_MIN : INT64_MAX), .exclusive = is_text},
        .limit = 1,
        .snapshot = self->snapshot};
    uint64_t count = 0;
    const enum status st =
        lc_doc_count(self->client, &find, self->collection->timeout_ms, &count, err);
    *out = count > 0;
    return st;
}
