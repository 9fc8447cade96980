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
// NULL is allowed.
void rows__free_table(struct rows_table *table);

// Builds self->key from the template, and inspects the values for warnings.
enum status rows__build_key(struct rows *self, const struct key_template_value *values,
                            uint64_t line, struct err *err);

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
