// SPDX-License-Identifier: Apache-2.0
// rows_internal.h - the readers behind rows_next.
// Invariants: a reader leaves the row in self->key and self->value, unchecked against the limits.
//             It sets row->line, also for an error; 0 = the file has ended.
// Ownership:  as of rows.h.
// Thread:     as of rows.h.
// See:        api/toolkit/formats/rows.h
#pragma once

#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/rows.h"

#define ROWS_NOT_UTF8 "is not UTF-8; specify its encoding, for example --encoding windows-1252"

enum status rows__next_json(struct rows *self, struct rows_row *row, struct err *err);
enum status rows__next_debian(struct rows *self, struct rows_row *row, struct err *err);
enum status rows__next_table(struct rows *self, struct rows_row *row, struct err *err);
void rows__describe_table(const struct rows *self, struct buf *out);
bool rows__is_exported_table(const struct rows_table *table);
// Whether the documents are made of the columns.
bool rows__has_field_columns(const struct rows_table *table);
bool rows__is_key_column(const struct rows_table *table, size_t column);
// Matches "Expires At" with "expires_at".
bool rows__is_similar(struct slice name, const char *wanted);
// NULL is allowed.
void rows__free_table(struct rows_table *table);

// Builds self->key from the template, and inspects the values for warnings.
enum status rows__build_key(struct rows *self, const struct key_template_value *values,
                            uint64_t line, struct err *err);

// Likewise, with the fields of a valid object.
enum status rows__build_json_key(struct rows *self, struct slice object, uint64_t line,
                                 struct err *err);
// Takes the text of the member "expires_at", which may be absent.
enum status rows__read_json_expiry(struct slice member, struct rows_row *row, struct err *err);

// With a collection. The first two leave the document's own key in self->key.
enum status rows__read_document(struct rows *self, struct slice text, struct rows_row *row,
                                struct err *err);
enum status rows__take_document_key(struct rows *self, struct slice cell, uint64_t line,
                                    struct err *err);
// Makes the stored key, and checks the document.
enum status rows__finish_document(struct rows *self, struct err *err);
// Appends an object with the key and the document, and leaves it open.
void rows__write_document(struct buf *out, const struct rows_row *row);

// Returns 0 for an unknown name.
uint8_t rows__parse_type(struct slice name);
// Accepts only absolute times and "never". Call it after setting row->type.
enum status rows__parse_expiry(struct slice field, struct rows_row *row, struct err *err);

// Returns the row's "expires_at" field, or NULL if it has none.
const char *rows__format_expiry(const struct rows_row *row, char out[TEXT_SIZE]);

// Returns how many bytes of a name an error message shows.
static inline int rows__shown(struct slice name) {
    return name.size < 40 ? (int)name.size : 40;
}
