// SPDX-License-Identifier: Apache-2.0
// RFC 4180, except that a field cannot span lines: no log line does.
#include "api/cli/report/report_csv.h"

// Removes the field's quoting in place, and moves `at` to the comma or the end.
static bool take_field(uint8_t *data, size_t size, size_t *at, struct slice *out) {
    const size_t start = *at;
    const bool quoted = start < size && data[start] == '"';
    size_t end = start;
    size_t i = start + quoted;
    for (; i < size && (quoted || data[i] != ','); i++) {
        if (data[i] == '"' && !quoted) { return false; }
        if (data[i] == '"' && (i + 1 == size || data[i + 1] != '"')) { break; }
        i += data[i] == '"';
        data[end++] = data[i];
    }
    if (quoted && i == size) { return false; }
    *at = i + quoted;
    *out = slice_make(data + start, end - start);
    return *at == size || data[*at] == ',';
}

bool report_csv_split(struct report_csv *self, struct slice line) {
    if (line.size > 0 && line.data[line.size - 1] == '\r') { line.size--; }
    buf_reset(&self->text);
    self->count = 0;
    if (line.size == 0 || buf_append(&self->text, line) != STATUS_OK) { return false; }
    for (size_t at = 0; at <= line.size; at++) {
        if (self->count == REPORT_CSV_FIELDS_MAX ||
            !take_field(self->text.data, line.size, &at, &self->fields[self->count++])) {
            return false;
        }
    }
    return true;
}
