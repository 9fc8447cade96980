// SPDX-License-Identifier: Apache-2.0
// key_types.h - whether a collection has string, integer or UUID keys, which tells what text such
// as 7 means in a CSV file or a field.
// Invariants: a tuple counts as its first element.
// Ownership:  arguments are borrowed.
// Thread:     the command's.
#pragma once

#include "api/client/lightcone_collection.h"

struct key_types {
    struct lc_client *client;
    const struct lc_collection *collection;
    struct lc_snapshot snapshot;
};

// `form` is LC_DOC_KEY_TEXT or LC_DOC_KEY_INTEGER.
NODISCARD enum status key_types_has(const struct key_types *self, enum lc_doc_key_form form,
                                    bool *out, struct err *err);
NODISCARD enum status key_types_has_uuid(const struct key_types *self, bool *out, struct err *err);
