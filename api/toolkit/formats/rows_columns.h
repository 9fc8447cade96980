// SPDX-License-Identifier: Apache-2.0
// rows_columns.h - turns the columns of CSV or TSV into the fields of a document.
// Invariants: a key column becomes a field only if an index declares it.
// Ownership:  borrows the header and the collection's fields.
// Thread:     as of rows.h.
// See:        docs/how-to/import-export.md "Collections"
#pragma once

#include "api/toolkit/formats/csv.h"

struct rows_columns {
    struct rows_column *items;  // NULL before rows__columns_init
    size_t count;
};

// Sets rows->lacking_field and rows->key_field. INVALID_ARGUMENT; call rows__columns_deinit in any
// case.
NODISCARD enum status rows__columns_init(struct rows_columns *self, struct rows *rows,
                                         const struct csv_record *names, struct err *err);
void rows__columns_deinit(struct rows_columns *self);
// Appends the document. INVALID_ARGUMENT names the column.
NODISCARD enum status rows__columns_write(const struct rows_columns *self,
                                          const struct csv_record *record,
                                          const struct csv_dialect *dialect, struct buf *out,
                                          struct err *err);
