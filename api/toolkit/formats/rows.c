// SPDX-License-Identifier: Apache-2.0
// The limits are checked here, although the server checks them too, because here the line of the
// file is known.
#include "api/toolkit/formats/rows.h"

#include "api/toolkit/base/json_text.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/csv.h"
#include "api/toolkit/formats/rows_internal.h"
#include "dataplane/base/checksum.h"

#include <ctype.h>
#include <inttypes.h>
#include <string.h>

// A value in JSON may take six bytes a byte (\u0000), and its key stands beside it.
enum { ROWS_LINE_SIZE_MAX = 6 * (ROWS_RECORD_SIZE_MAX + ROWS_KEY_SIZE_MAX) + 256 };

static const char *const rows_names[ROWS_FORMAT_COUNT] = {"auto", "jsonl", "debian",
                                                          "json", "csv",   "tsv"};

const char *rows_format_name(enum rows_format format) {
    return rows_names[format];
}

enum status rows_parse_format(const char *text, enum rows_format *out_format) {
    for (int i = 0; i < ROWS_FORMAT_COUNT; i++) {
        if (strcmp(text, rows_names[i]) == 0) {
            *out_format = (enum rows_format)i;
            return STATUS_OK;
        }
    }
    return STATUS_INVALID_ARGUMENT;
}

void rows_init(struct rows *self, FILE *file, enum rows_format format) {
    *self = (struct rows){.format = format};
    lines_init(&self->lines, file, ROWS_LINE_SIZE_MAX);
    buf_init(&self->key, TEXT_BUF_MAX);
    buf_init(&self->value, TEXT_BUF_MAX);
    buf_init(&self->scratch, TEXT_BUF_MAX);
    keyset_init(&self->packages);
}

void rows_deinit(struct rows *self) {
    lines_deinit(&self->lines);
    buf_deinit(&self->key);
    buf_deinit(&self->value);
    buf_deinit(&self->scratch);
    keyset_deinit(&self->packages);
    rows__free_table(self->table);
}

// Returns whether the lines from `at` on are fields of Debian's, up to one named Package.
static bool is_debian(struct input *input, size_t at) {
    for (;; at++) {
        const size_t start = at;
        while (isalnum(input_byte(input, at)) || input_byte(input, at) == '-') {
            at++;
        }
        const int next = input_byte(input, at);
        if (at > start ? next != ':' : !isblank(next)) { return false; }
        if (text_is_named(slice_make(input_view(input).data + start, at - start), "Package")) {
            return true;
        }
        while (input_byte(input, at) != input->newline && input_byte(input, at) != EOF) {
            at++;
        }
    }
}

static bool implies_table(const struct rows_options *options) {
    return options->delimiter != 0 || options->no_header;
}

// Returns ROWS_AUTO for a file without content.
static enum rows_format detect(struct rows *self) {
    struct input *input = &self->lines.input;
    size_t at = 0;
    while (json_text_is_blank(input_byte(input, at))) {
        at++;
    }
    const int first = input_byte(input, at);
    if (first == EOF) { return ROWS_AUTO; }
    if (implies_table(&self->options)) { return ROWS_CSV; }
    if (first == '{' || first == '[') { return ROWS_JSONL; }
    const bool is_copy = self->options.backslashes == ROWS_BACKSLASHES_COPY;
    return !is_copy && is_debian(input, at) ? ROWS_DEBIAN : ROWS_CSV;
}

static enum status read_row(struct rows *self, struct rows_row *row, struct err *err) {
    const struct rows_options *options = &self->options;
    if (self->format == ROWS_AUTO) { self->format = detect(self); }
    if (self->format == ROWS_AUTO) { return STATUS_OK; }
    if (self->format == ROWS_CSV || self->format == ROWS_TSV) {
        return rows__next_table(self, row, err);
    }
    const bool picks =
        options->key_column != NULL || options->value_column != NULL || options->key.count > 0;
    if (implies_table(options) || options->quotes != ROWS_QUOTES_AUTO ||
        ((picks || options->backslashes == ROWS_BACKSLASHES_COPY) && self->format == ROWS_DEBIAN)) {
        row->line = self->lines.input.line;
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "CSV and TSV options cannot be used with the format %s",
                       rows_names[self->format]);
    }
    return self->format == ROWS_DEBIAN ? rows__next_debian(self, row, err)
                                       : rows__next_json(self, row, err);
}

enum status rows__build_key(struct rows *self, const struct key_template_value *values,
                            uint64_t line, struct err *err) {
    const struct key_template *key = &self->options.key;
    const enum status st = key_template_build(key, values, &self->key, err);
    self->fields_hash = 0;
    for (size_t i = 0; i < key->count && st == STATUS_OK; i++) {
        const struct key_template_field *field = &key->fields[i];
        const bool is_string = values[i].type == KEY_TEMPLATE_STRING;
        if (self->count == 0) { self->is_string[i] = is_string; }
        if (key->is_tuple && !field->quoted && is_string != self->is_string[i]) {
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "--key: {%.*s} mixes strings and numbers; quote it in the template "
                           "for strings, or write {\"int\": \"{NAME}\"} for integers",
                           rows__shown(field->name), (const char *)field->name.data);
        }
        const struct slice text = values[i].text;
        self->fields_hash = hash64(text, self->fields_hash);
        warnings_check_key(&self->warnings, line,
                           self->options.keep_spaces ? csv_trim(text) : text);
    }
    if (key->count > 1) { self->warnings.numeric_count = 0; }  // text beside integers is normal
    return st;
}

static enum status check(const struct rows *self, struct err *err) {
    if (self->key.size == 0 || self->key.size > ROWS_KEY_SIZE_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "the key is %zu bytes; keys must be 1 to %d bytes", self->key.size,
                       ROWS_KEY_SIZE_MAX);
    }
    const int size_max = self->options.records ? ROWS_RECORD_SIZE_MAX : ROWS_VALUE_SIZE_MAX;
    if (self->value.size > (size_t)size_max) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "the value is %zu bytes; the limit is %d bytes", self->value.size, size_max);
    }
    return STATUS_OK;
}

enum status rows_next(struct rows *self, struct rows_row *out_row, bool *out_end, struct err *err) {
    struct rows_row row = {0};
    enum status st = STATUS_OK;
    for (bool end = false;
         st == STATUS_OK && !end && self->lines.input.line <= self->options.skip_lines;) {
        struct slice skipped;
        st = lines_next(&self->lines, &skipped, &end, err);
    }
    buf_reset(&self->key);
    buf_reset(&self->value);
    if (st == STATUS_OK) { st = read_row(self, &row, err); }
    // A reader takes a failure of the input for its end: the row may be cut short.
    if (self->lines.input.failure.status != STATUS_OK) {
        return input_status(&self->lines.input, err);
    }
    if (st == STATUS_OK && row.line != 0 && self->options.collection != NULL) {
        st = rows__finish_document(self, err);
    }
    if (st == STATUS_OK && row.line != 0) { st = check(self, err); }
    if (st != STATUS_OK) {
        err_wrap(err, "line %" PRIu64, row.line);
        return st;
    }
    row.key = buf_slice(&self->key);
    row.value = buf_slice(&self->value);
    self->count += row.line != 0;
    *out_end = row.line == 0;
    *out_row = row;
    return STATUS_OK;
}

bool rows_are_puts(const struct rows *self) {
    return self->format == ROWS_JSONL && self->options.key_column == NULL &&
           self->options.key.count == 0;
}

bool rows_may_be_export(const struct rows *self) {
    if (self->table != NULL) { return rows__is_exported_table(self->table); }
    return self->format != ROWS_DEBIAN && self->options.key_column == NULL &&
           self->options.key.count == 0;
}

void rows_describe(const struct rows *self, struct buf *out) {
    static const char *const kinds[ROWS_FORMAT_COUNT] = {
        "an empty file", "JSON lines", "a Debian package index", "a JSON array", "CSV", "TSV"};
    const struct input *input = &self->lines.input;
    text_addf(out, "%s (%s%s%s)", kinds[self->format], input->gzip != NULL ? "gzip, " : "",
              input->encoding != NULL ? input->encoding : "UTF-8",
              input->has_mark ? " with a byte order mark" : "");
    const char *key =
        self->options.key.count > 0 ? self->options.key.text : self->options.key_column;
    if (self->table != NULL) {
        rows__describe_table(self, out);
    } else if (key != NULL) {
        text_addf(out, "; key: %.400s; value: %.400s", key,
                  self->options.value_column != NULL ? self->options.value_column
                                                     : "the whole object");
    }
}
