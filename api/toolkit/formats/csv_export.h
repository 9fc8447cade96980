// SPDX-License-Identifier: Apache-2.0
// csv_export.h - the CSV and TSV dialect of `kv export`, written and read back.
// Invariants: no cell is a spreadsheet formula, and every row reads back to the same bytes. Only a
//             file with the column CSV_EXPORT_BASE64, or a collection's header, is in this dialect.
// Ownership:  results are appended to the caller's buffers.
// Thread:     pure.
// See:        docs/how-to/import-export.md "CSV and TSV"; tests/cluster/cli/import_export_test.py
#pragma once

#include "api/toolkit/formats/csv.h"

enum csv_export_column {
    CSV_EXPORT_KEY,
    CSV_EXPORT_VALUE,
    CSV_EXPORT_TYPE,
    CSV_EXPORT_EXPIRES_AT,
    CSV_EXPORT_BASE64,
    CSV_EXPORT_COUNT
};

extern const char *const csv_export_names[CSV_EXPORT_COUNT];

// The whole header of a collection's export.
enum { CSV_EXPORT_DOCUMENT_COUNT = 3 };
extern const char *const csv_export_document_names[CSV_EXPORT_DOCUMENT_COUNT];

// Both append one record without its newline.
void csv_export_header(struct buf *out, char delimiter, bool of_documents);
void csv_export_row(struct buf *out, char delimiter, const struct rows_row *row);

// Appends UTF-8 text as one cell. Empty text gets quotes, so that it differs from an empty cell.
void csv_export_text(struct buf *out, struct slice text);

// Decodes the cells of one record, as a reader of rows_internal.h does. INVALID_ARGUMENT.
NODISCARD enum status csv_export_read(struct rows *rows, const struct slice cells[CSV_EXPORT_COUNT],
                                      struct rows_row *row, struct err *err);
NODISCARD enum status csv_export_read_document(struct rows *rows, const struct csv_record *record,
                                               struct rows_row *row, struct err *err);
