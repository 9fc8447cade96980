// SPDX-License-Identifier: Apache-2.0
// A quote counts only at the start of a field. TSV has two dialects: spreadsheets quote as in CSV,
// other programs never do. "a" may be either, so it is refused until the file has shown its
// dialect.
#include "api/toolkit/formats/csv.h"

#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/rows_internal.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

enum { RECORDS_SAMPLED = 50, SAMPLE_SIZE_MAX = 64 << 10 };

struct slice csv_field(const struct csv_record *self, size_t i) {
    const size_t start = i == 0 ? 0 : self->ends[i - 1];
    return self->ends[i] == start ? SLICE_EMPTY
                                  : slice_make(self->text.data + start, self->ends[i] - start);
}

size_t csv_space_size(struct slice text) {
    static const char *const spaces[] = {"\u00A0", "\u2002", "\u2003", "\u2007",
                                         "\u2009", "\u200B", "\u200E", "\u200F",
                                         "\u202F", "\u2060", "\u3000", "\uFEFF"};
    if (text.size == 0) { return 0; }
    if (text.data[0] < 0x80) { return isspace(text.data[0]) != 0; }
    for (size_t i = 0; i < sizeof(spaces) / sizeof(spaces[0]); i++) {
        if (slice_has_prefix(text, slice_from_string(spaces[i]))) { return strlen(spaces[i]); }
    }
    return 0;
}

struct slice csv_trim(struct slice text) {
    for (size_t size; (size = csv_space_size(text)) > 0;) {
        text = slice_make(text.data + size, text.size - size);
    }
    while (text.size > 0) {
        size_t last = text.size - 1;
        while (last > 0 && (text.data[last] & 0xC0) == 0x80) {
            last--;
        }
        if (csv_space_size(slice_make(text.data + last, text.size - last)) == 0) { break; }
        text.size = last;
    }
    return text;
}

static size_t skip_padding(struct input *input, const struct csv_dialect *dialect, size_t at) {
    while (dialect->padded && input_byte(input, at) == ' ') {
        at++;
    }
    return at;
}

static bool ends_field(const struct csv_dialect *dialect, int c) {
    return c == dialect->delimiter || c == '\n' || c == '\r' || c == EOF;
}

static void copy(const struct input *input, size_t start, size_t end, struct buf *out) {
    text_add(out, slice_make(input_view(input).data + start, end - start));
}

// Returns the place behind the quote that closes the field at `at`; 0 when none does.
static size_t read_quoted(struct input *input, size_t at, struct buf *out) {
    for (size_t start = ++at; at < input->size_max / 2 && input_byte(input, at) != EOF; at++) {
        if (input_byte(input, at) != '"') { continue; }
        copy(input, start, at, out);
        start = ++at;
        if (input_byte(input, at) != '"') { return at; }
    }
    return 0;
}

static bool holds(const struct buf *text, size_t from, char c) {
    return text->size > from && memchr(text->data + from, c, text->size - from) != NULL;
}

// Returns the byte that an escape stands for. *at follows the backslash, and moves past the escape.
static int read_escape(struct input *input, size_t *at) {
    static const char letters[] = "bfnrtv";
    const int first = input_byte(input, (*at)++);
    const char *letter = first > 0 ? strchr(letters, first) : NULL;
    if (letter != NULL) { return "\b\f\n\r\t\v"[letter - letters]; }
    const bool is_hex = first == 'x' && isxdigit(input_byte(input, *at));
    if (!is_hex && (first < '0' || first > '7')) { return first; }
    char digits[4] = {(char)(is_hex ? '0' : first)};
    for (size_t i = 1; i < 3; i++) {
        const int c = input_byte(input, *at);
        if (is_hex ? !isxdigit(c) : (c < '0' || c > '7')) { break; }
        digits[i] = (char)c;
        ++*at;
    }
    return (uint8_t)strtoul(digits, NULL, is_hex ? 16 : 8);
}

static enum status read_copy_field(struct input *input, const struct csv_dialect *dialect,
                                   size_t *at, struct csv_record *record, struct err *err) {
    struct buf *out = &record->text;
    const size_t before = out->size;
    const bool is_null = input_byte(input, *at) == '\\' && input_byte(input, *at + 1) == 'N' &&
                         ends_field(dialect, input_byte(input, *at + 2));
    record->is_null[record->count] = is_null;
    size_t start = *at += is_null ? 2 : 0;
    while (!ends_field(dialect, input_byte(input, *at))) {
        if (input_byte(input, (*at)++) != '\\') { continue; }
        copy(input, start, *at - 1, out);
        const int byte = read_escape(input, at);
        if (byte == EOF) {
            return err_set(err, STATUS_INVALID_ARGUMENT, "the file ends in a backslash");
        }
        text_add(out, slice_make(&(uint8_t){(uint8_t)byte}, 1));
        start = *at;
    }
    copy(input, start, *at, out);
    return out->size == before || utf8_is_valid(slice_make(out->data + before, out->size - before))
               ? STATUS_OK
               : err_set(err, STATUS_INVALID_ARGUMENT, ROWS_NOT_UTF8);
}

// COPY's data ends at a line with \. alone, as in the output of pg_dump.
static enum status skip_copy_end(struct input *input, size_t *at, struct err *err) {
    if (input_byte(input, *at) != '\\' || input_byte(input, *at + 1) != '.') { return STATUS_OK; }
    for (*at += 2; isspace(input_byte(input, *at));) {
        ++*at;
    }
    return input_byte(input, *at) == EOF
               ? STATUS_OK
               : err_set(err, STATUS_INVALID_ARGUMENT,
                         "text follows the end marker \\. of COPY; import one table at a time");
}

static enum status read_field(struct input *input, struct csv_dialect *dialect, size_t *at,
                              struct csv_record *record, struct err *err) {
    struct buf *out = &record->text;
    const size_t before = out->size;
    *at = skip_padding(input, dialect, *at);
    const bool quoted = dialect->quotes != ROWS_QUOTES_NONE && input_byte(input, *at) == '"';
    record->quoted[record->count] = quoted;
    if (quoted) {
        size_t end = read_quoted(input, *at, out);
        if (end != 0) { end = skip_padding(input, dialect, end); }
        const bool whole = end != 0 && ends_field(dialect, input_byte(input, end));
        // A newline beside a tab may also be two rows, each with a stray quote.
        if (dialect->quotes == ROWS_QUOTES_AUTO &&
            (!whole ||
             !(holds(out, before, '"') || holds(out, before, '\t') != holds(out, before, '\n')))) {
            return err_set(
                err, STATUS_INVALID_ARGUMENT,
                "a field starts with a quote: use --quotes csv if quotes enclose fields, as in "
                "spreadsheets, or --quotes none if they are part of the text");
        }
        if (!whole) {
            return err_set(
                err, STATUS_INVALID_ARGUMENT,
                "%s; write a quote inside a quoted field as \"\", or use --quotes none to treat "
                "quotes as text",
                end == 0 ? "unterminated quote" : "unexpected text after a closing quote");
        }
        dialect->quotes = ROWS_QUOTES_CSV;
        *at = end;
        return STATUS_OK;
    }
    size_t start = *at;
    size_t end = start;
    while (!ends_field(dialect, input_byte(input, end))) {
        if (dialect->markdown && input_byte(input, end) == '\\' &&
            input_byte(input, end + 1) == '|') {
            copy(input, start, end, out);
            start = ++end;
        }
        end++;
    }
    *at = end;
    while (dialect->padded && end > start && input_byte(input, end - 1) == ' ') {
        end--;
    }
    copy(input, start, end, out);
    if (dialect->quotes == ROWS_QUOTES_AUTO && holds(out, before, '"')) {
        dialect->quotes = ROWS_QUOTES_NONE;
    }
    return STATUS_OK;
}

enum status csv_read(struct input *input, struct csv_dialect *dialect, size_t *at,
                     struct csv_record *out, struct err *err) {
    buf_reset(&out->text);
    out->count = 0;
    enum status st = dialect->copy ? skip_copy_end(input, at, err) : STATUS_OK;
    if (st != STATUS_OK || input_byte(input, *at) == EOF) { return st; }
    for (;;) {
        if (out->count == CSV_FIELDS_MAX) {
            return err_set(err, STATUS_INVALID_ARGUMENT, "more than %d fields", CSV_FIELDS_MAX);
        }
        st = dialect->copy ? read_copy_field(input, dialect, at, out, err)
                           : read_field(input, dialect, at, out, err);
        if (st != STATUS_OK) { return st; }
        out->ends[out->count++] = (uint32_t)out->text.size;
        const int end = input_byte(input, *at);
        *at += end != EOF;
        *at += end == '\r' && input_byte(input, *at) == '\n';
        if (end != dialect->delimiter) { return STATUS_OK; }
        *at += dialect->spaced && input_byte(input, *at) == ' ';
    }
}

// Returns how many records in a row, up to `wanted`, have the same number of two or more fields.
static size_t count_even(struct input *input, char delimiter, struct csv_record *record,
                         size_t wanted) {
    struct csv_dialect dialect = {delimiter, ROWS_QUOTES_CSV, .padded = true};
    size_t even = 0;
    size_t fields = 0;
    for (size_t at = 0; even < wanted && at < SAMPLE_SIZE_MAX;) {
        if (csv_read(input, &dialect, &at, record, NULL) != STATUS_OK || record->count == 0) {
            break;
        }
        if (record->text.size == 0) { continue; }
        if (record->count < 2 || (even > 0 && record->count != fields)) { break; }
        fields = record->count;
        even++;
    }
    return even;
}

// Looks beyond the first record only when that holds two candidates, so a live feed is not held up.
enum status csv_find_delimiter(struct input *input, struct csv_record *scratch, char *out,
                               struct err *err) {
    static const char signs[] = ",;\t|";
    static const char *const names[] = {"','", "';'", "tab", "'|'"};
    size_t best = 0;
    size_t rival = 0;
    for (size_t wanted = 1; wanted <= RECORDS_SAMPLED; wanted *= RECORDS_SAMPLED) {
        size_t most = 0;
        for (size_t i = 0; signs[i] != '\0'; i++) {
            const size_t even = count_even(input, signs[i], scratch, wanted);
            if (even > 0 && even >= most) { rival = i; }
            if (even > most) {
                best = i;
                most = even;
            }
        }
        *out = signs[best];
        if (rival == best) { return STATUS_OK; }
    }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "the delimiter is ambiguous: use --delimiter %s or --delimiter %s", names[best],
                   names[rival]);
}
