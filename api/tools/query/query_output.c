// SPDX-License-Identifier: Apache-2.0
// Unlike table.h, a table here streams: its first rows choose the widths. No cell is ever cut.
#include "api/tools/query/query_output.h"

#include "api/toolkit/base/key.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/csv_export.h"
#include "dataplane/base/mem.h"
#include "dataplane/codec/json_number.h"
#include "dataplane/codec/json_scan.h"

#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <string.h>

enum { HELD_ROWS_MAX = 1000, HELD_SIZE_MAX = 1 << 20, HELD_NS_MAX = 1000000000 };
enum { WIDTH_MAX = 120, GAP = 2 };

struct query_output_column {
    enum query_shape shape;
    char *member;  // JSON: the name in quotes
    size_t width;
    bool has_numbers, has_text;
};

static void put(struct query_output *self, struct slice text) {
    if (text.size > 0 && fwrite(text.data, 1, text.size, self->file) != text.size &&
        self->write_error == 0) {
        self->write_error = errno;
    }
}

static void put_string(struct query_output *self, const char *text) {
    put(self, slice_from_string(text));
}

// --- Cells

static void add_real(struct buf *out, double real) {
    if (isinf(real)) {
        text_add_string(out, real > 0 ? "9e999" : "-9e999");
        return;
    }
    char digits[JSON_NUMBER_TEXT_SIZE];
    const struct slice text = json_number_print(real, digits);
    text_add(out, text);
    if (memchr(text.data, '.', text.size) == NULL && memchr(text.data, 'e', text.size) == NULL) {
        text_add_string(out, ".0");
    }
}

// In valid JSON, a control character can only be a blank between tokens.
static void add_json_line(struct buf *out, struct slice json) {
    size_t start = 0;
    for (size_t at = 0; at <= json.size; at++) {
        if (at < json.size && json.data[at] >= ' ') { continue; }
        text_add_json(out, slice_make(json.data + start, at - start));
        start = at + 1;
    }
}

static bool is_json(enum query_shape shape, struct slice text) {
    const bool is_tuple = shape == QUERY_SHAPE_KEY && tuple_text_is_valid(text);
    return (shape == QUERY_SHAPE_JSON || is_tuple) && json_scan_value(text).size > 0;
}

static void add_text(struct query_output *self, enum query_shape shape, struct slice text) {
    if (self->format == QUERY_CSV) {
        csv_export_text(&self->cell, text);
    } else if (is_json(shape, text)) {
        add_json_line(&self->cell, text);
    } else if (self->format == QUERY_TABLE) {
        text_escape(&self->cell, text, TEXT_LINE);
    } else {
        text_quote(&self->cell, text);
    }
}

static struct slice format_cell(struct query_output *self, enum query_shape shape,
                                const struct query_value *value) {
    static const char *const nulls[] = {
        [QUERY_TABLE] = "NULL", [QUERY_CSV] = "", [QUERY_JSON] = "null", [QUERY_JSONL] = "null"};
    struct buf *out = &self->cell;
    buf_reset(out);
    if (value->kind == QUERY_NULL) {
        text_add_string(out, nulls[self->format]);
    } else if (value->kind == QUERY_REAL) {
        add_real(out, value->real);
    } else if (value->kind == QUERY_INTEGER && shape == QUERY_SHAPE_BOOLEAN &&
               (uint64_t)value->integer <= 1) {
        text_add_string(out, value->integer != 0 ? "true" : "false");
    } else if (value->kind == QUERY_INTEGER) {
        text_addf(out, "%" PRId64, value->integer);
    } else if (value->kind == QUERY_TEXT && utf8_is_valid(value->bytes)) {
        add_text(self, shape, value->bytes);
    } else {
        buf_reset(&self->scratch);
        text_add_string(&self->scratch, "x'");
        text_hex(&self->scratch, value->bytes);
        text_add_string(&self->scratch, "'");
        add_text(self, QUERY_SHAPE_PLAIN, buf_slice(&self->scratch));
    }
    return buf_slice(out);
}

// --- Tables

static void put_table_cell(struct query_output *self, size_t index, struct slice text) {
    const struct query_output_column *column = &self->columns[index];
    const size_t width = text_columns(text);
    const size_t padding = width < column->width ? column->width - width : 0;
    const bool is_right = column->has_numbers && !column->has_text;
    self->spaces = (index > 0 ? self->spaces + GAP : 0) + (is_right ? padding : 0);
    for (; text.size > 0 && self->spaces > 0; self->spaces--) {
        put_string(self, " ");
    }
    put(self, text);
    self->spaces += is_right ? 0 : padding;
    if (index + 1 == self->column_count) { put_string(self, "\n"); }
}

static void hold_cell(struct query_output *self, size_t index, struct slice text) {
    struct query_output_column *column = &self->columns[index];
    const size_t width = text_columns(text);
    if (width > column->width) { column->width = width < WIDTH_MAX ? width : WIDTH_MAX; }
    text_add(&self->held, text);
    text_add(&self->held, slice_make("", 1));
}

static void release_held(struct query_output *self) {
    self->is_holding = false;
    if (self->bold) { put_string(self, "\033[1m"); }
    bool is_bold = self->bold;
    for (size_t at = 0, i = 0; at < self->held.size;) {
        const struct slice text = slice_from_string((const char *)self->held.data + at);
        put_table_cell(self, i, text);
        at += text.size + 1;
        if (++i < self->column_count) { continue; }
        if (is_bold) { put_string(self, "\033[0m"); }
        is_bold = false;
        i = 0;
    }
    buf_reset(&self->held);
}

static void put_table_row(struct query_output *self, const struct query_value *values) {
    for (size_t i = 0; i < self->column_count; i++) {
        struct query_output_column *column = &self->columns[i];
        const struct slice text = format_cell(self, column->shape, &values[i]);
        if (!self->is_holding) {
            put_table_cell(self, i, text);
            continue;
        }
        const bool is_number = column->shape != QUERY_SHAPE_BOOLEAN &&
                               (values[i].kind == QUERY_INTEGER || values[i].kind == QUERY_REAL);
        column->has_numbers |= is_number;
        column->has_text |= !is_number && values[i].kind != QUERY_NULL;
        hold_cell(self, i, text);
        if (self->held.size > HELD_SIZE_MAX) { release_held(self); }
    }
    if (self->row_count == 0) { self->held_since_ns = progress_now_ns(); }
    if (self->is_holding && self->row_count + 1 == HELD_ROWS_MAX) { release_held(self); }
}

// --- CSV and JSON

static void put_csv_cell(struct query_output *self, size_t index, struct slice text) {
    put(self, text);
    put_string(self, index + 1 == self->column_count ? "\n" : ",");
}

static void put_json_row(struct query_output *self, const struct query_value *values) {
    if (self->format == QUERY_JSON) { put_string(self, self->row_count == 0 ? "[\n" : ",\n"); }
    for (size_t i = 0; i < self->column_count; i++) {
        put_string(self, i == 0 ? "{" : ",");
        put_string(self, self->columns[i].member);
        put_string(self, ":");
        put(self, format_cell(self, self->columns[i].shape, &values[i]));
    }
    put_string(self, self->format == QUERY_JSON ? "}" : "}\n");
}

static bool has_member(const struct query_output *self, size_t count, const char *member) {
    for (size_t i = 0; i < count; i++) {
        if (strcmp(self->columns[i].member, member) == 0) { return true; }
    }
    return false;
}

// JSON parsers keep only one member of a name, so a repeated one gets its column's number.
static void name_member(struct query_output *self, size_t index) {
    while (has_member(self, index, text_string(&self->cell))) {
        self->cell.size--;
        text_addf(&self->cell, ":%zu\"", index + 1);
    }
    self->columns[index].member = mem_strdup(text_string(&self->cell));
}

// --- Rows

void query_output_begin(struct query_output *self, const struct query_heading *headings,
                        size_t count) {
    buf_init(&self->cell, TEXT_BUF_MAX);
    buf_init(&self->scratch, TEXT_BUF_MAX);
    buf_init(&self->held, TEXT_BUF_MAX);
    self->columns = mem_alloc_array(count, sizeof(*self->columns));
    self->column_count = count;
    self->is_holding = self->format == QUERY_TABLE;
    for (size_t i = 0; i < count; i++) {
        const struct query_value name = {QUERY_TEXT, .bytes = slice_from_string(headings[i].name)};
        const struct slice text = format_cell(self, QUERY_SHAPE_PLAIN, &name);
        self->columns[i].shape = headings[i].shape;
        if (self->format == QUERY_TABLE) {
            hold_cell(self, i, text);
        } else if (self->format == QUERY_CSV) {
            put_csv_cell(self, i, text);
        } else {
            name_member(self, i);
        }
    }
}

void query_output_row(struct query_output *self, const struct query_value *values) {
    if (self->format == QUERY_TABLE) {
        put_table_row(self, values);
    } else if (self->format == QUERY_CSV) {
        for (size_t i = 0; i < self->column_count; i++) {
            put_csv_cell(self, i, format_cell(self, self->columns[i].shape, &values[i]));
        }
    } else {
        put_json_row(self, values);
    }
    self->row_count++;
}

void query_output_flush(struct query_output *self) {
    if (self->is_holding && self->row_count > 0 &&
        progress_now_ns() - self->held_since_ns > HELD_NS_MAX) {
        release_held(self);
    }
    if (fflush(self->file) != 0 && self->write_error == 0) { self->write_error = errno; }
}

void query_output_end(struct query_output *self, bool is_complete) {
    if (self->columns == NULL) { return; }
    if (self->is_holding && (is_complete || self->row_count > 0)) { release_held(self); }
    if (self->format == QUERY_JSON && self->row_count > 0) { put_string(self, "\n"); }
    if (self->format == QUERY_JSON && is_complete) {
        put_string(self, self->row_count > 0 ? "]\n" : "[]\n");
    }
    query_output_flush(self);
    for (size_t i = 0; i < self->column_count; i++) {
        mem_free(self->columns[i].member);
    }
    mem_free(self->columns);
    self->columns = NULL;
    buf_deinit(&self->cell);
    buf_deinit(&self->scratch);
    buf_deinit(&self->held);
}
