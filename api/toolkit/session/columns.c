// SPDX-License-Identifier: Apache-2.0
// A description is code rather than a constant array, because most commands compute some cells or
// skip some members. The layout is separate because the released orders of columns and of members
// differ, and because a table without rows still has headings.
#include "api/toolkit/session/columns.h"

#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

enum { HEADING_SIZE = 24, HEADINGS_MAX = 16, FORMATTED_SIZE = 1024 };

struct columns_cell {
    size_t row;
    char heading[HEADING_SIZE];
    char *text;  // escaped
};

static void destroy(void *object) {
    struct columns *self = object;
    for (size_t i = 0; i < self->cell_count; i++) {
        mem_free(self->cells[i].text);
    }
    mem_free(self->cells);
    json_decref(self->rows);
    mem_free(self);
}

struct columns *columns_create(struct cli *cli) {
    struct columns *self = mem_alloc(sizeof(*self));
    *self = (struct columns){.missing = "-", .cli = cli, .rows = json_array()};
    return arena_own(self, destroy);
}

static bool wants_table(const struct columns *self) {
    return self->cli != NULL && self->cli->format == CLI_TABLE;
}

struct columns *columns_row(struct columns *self) {
    if (wants_table(self)) { (void)json_array_clear(self->rows); }  // saves memory in a long list
    self->json = json_object();
    (void)json_array_append_new(self->rows, self->json);
    self->row_count++;
    return self;
}

// --- Cells

static void copy_heading(char out[HEADING_SIZE], const char *heading, size_t size) {
    ASSERT(size < HEADING_SIZE);
    (void)snprintf(out, HEADING_SIZE, "%.*s", (int)size, heading);
}

void columns_cell_escaped(struct columns *self, const char *heading, struct slice text) {
    if (!wants_table(self)) { return; }
    ASSERT(self->row_count > 0);
    ARRAY_RESERVE(self->cells, self->cell_count, self->cell_capacity, 64);
    struct columns_cell *cell = &self->cells[self->cell_count++];
    *cell = (struct columns_cell){.row = self->row_count - 1, .text = mem_alloc(text.size + 1)};
    (void)snprintf(cell->heading, HEADING_SIZE, "%s", heading);
    if (text.size > 0) { memcpy(cell->text, text.data, text.size); }
}

static const char *format_of(const char *column) {
    const char *end = column + strcspn(column, ":|");
    return *end == ':' ? end + 1 : "";
}

static bool is(const char *format, const char *name) {
    return strcspn(format, "|") == strlen(name) && strncmp(format, name, strlen(name)) == 0;
}

static const char *format_number(const char *format, uint64_t number, char out[TEXT_SIZE]) {
    if (is(format, "ns")) { return units_format_duration(number, out); }
    if (is(format, "us")) { return units_format_duration(number * 1000, out); }
    if (is(format, "ms")) { return units_format_duration(number * 1000000, out); }
    if (is(format, "offset")) { return text_format_offset((int64_t)number, out); }
    if (is(format, "size")) { return units_format_size(number, out); }
    if (is(format, "mib")) { return text_format_mib(number, out); }
    if (is(format, "count")) { return text_format_count(number, out); }
    if (is(format, "time")) { return text_format_timestamp(number, out); }
    ASSERT(is(format, "hex") || is(format, ""));
    (void)snprintf(out, TEXT_SIZE, is(format, "hex") ? "%016" PRIx64 : "%" PRIu64, number);
    return out;
}

static void add_value(void *columns, const char *column, const struct json_fields_value *value) {
    struct columns *self = columns;
    if (!wants_table(self)) { return; }
    const char *format = value->format != NULL ? value->format : format_of(column);
    const char *fallback = strchr(column, '|');
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    if (fallback != NULL && (value->is_text ? value->text.size : value->number) == 0) {
        text_add_string(&text, fallback + 1);
    } else if (!value->is_text) {
        text_add_string(&text, format_number(format, value->number, (char[TEXT_SIZE]){0}));
    } else if (is(format, "key")) {
        key_add_escaped(self->cli, &text, value->text);
    } else {
        text_escape(&text, value->text, TEXT_LINE);
    }
    char heading[HEADING_SIZE];
    copy_heading(heading, column, strcspn(column, ":|"));
    columns_cell_escaped(self, heading, buf_slice(&text));
    buf_deinit(&text);
}

void columns_fields(struct columns *self, const void *message, const char *list) {
    json_fields_visit(self->json, message, list, &(struct json_fields_visitor){add_value, self});
}

void columns_number(struct columns *self, const char *column, const char *member, uint64_t number) {
    add_value(self, column, &(struct json_fields_value){.number = number});
    if (member == NULL) { return; }
    (is(format_of(column), "time") ? cli_json_timestamp : cli_json_u64)(self->json, member, number);
}

void columns_text(struct columns *self, const char *column, const char *member, const char *text) {
    if (text != NULL) { columns_bytes(self, column, NULL, slice_from_string(text)); }
    if (member != NULL) { cli_json_string(self->json, member, text); }
}

void columns_bytes(struct columns *self, const char *column, const char *member,
                   struct slice bytes) {
    add_value(self, column, &(struct json_fields_value){.is_text = true, .text = bytes});
    if (member == NULL) { return; }
    if (self->cli != NULL && is(format_of(column), "key")) {
        key_add_json(self->cli, self->json, member, bytes);
    } else {
        cli_json_bytes(self->json, member, bytes);
    }
}

void columns_cell(struct columns *self, const char *heading, const char *format, ...) {
    char formatted[FORMATTED_SIZE];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(formatted, sizeof(formatted), format, arguments);
    va_end(arguments);
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    text_escape(&text, slice_from_string(formatted), TEXT_LINE);
    columns_cell_escaped(self, heading, buf_slice(&text));
    buf_deinit(&text);
}

// --- Printing

// Looks at the cells from `first` up to `end`.
static const char *find(const struct columns *self, size_t first, size_t end, const char *heading) {
    for (size_t i = first; i < end; i++) {
        if (strcmp(self->cells[i].heading, heading) == 0) { return self->cells[i].text; }
    }
    return NULL;
}

struct layout {
    char headings[HEADINGS_MAX][HEADING_SIZE];
    struct table_column columns[HEADINGS_MAX];
    uint32_t count;
};

static void parse_layout(const struct columns *self, const char *text, struct layout *out) {
    out->count = 0;
    while (*text != '\0') {
        ASSERT(out->count < HEADINGS_MAX);
        const size_t flags = strspn(text, ">~?");
        const size_t size = strcspn(text, ",");
        char *heading = out->headings[out->count];
        copy_heading(heading, text + flags, size - flags);
        if (memchr(text, '?', flags) == NULL || find(self, 0, self->cell_count, heading) != NULL) {
            out->columns[out->count++] =
                (struct table_column){.title = heading,
                                      .right = memchr(text, '>', flags) != NULL,
                                      .elastic = memchr(text, '~', flags) != NULL};
        }
        text += size + strspn(text + size, ", ");
    }
}

void columns_print(const struct columns *self, const char *layout) {
    if (!wants_table(self)) { return; }
    struct layout parsed;
    struct table table;
    parse_layout(self, layout, &parsed);
    table_init(&table, parsed.columns, parsed.count);
    for (size_t row = 0, end = 0; row < self->row_count; row++) {
        const size_t first = end;
        while (end < self->cell_count && self->cells[end].row == row) {
            end++;
        }
        for (uint32_t i = 0; i < parsed.count; i++) {
            const char *text = find(self, first, end, parsed.headings[i]);
            table_cell_escaped(&table, slice_from_string(text != NULL ? text : self->missing));
        }
    }
    table_print(&table, self->cli->out, cli_style(self->cli));
    table_deinit(&table);
}

void columns_print_below(const struct columns *self, const char *layout) {
    if (wants_table(self)) { (void)fputc('\n', self->cli->out); }
    columns_print(self, layout);
}

json_t *columns_json(struct columns *self) {
    return json_incref(self->rows);
}

void columns_end(struct cli *cli, json_t *object) {
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, object);
    } else {
        json_decref(object);
    }
}

void columns_show(struct columns *self, const char *name, json_t *more, const char *layout) {
    json_t *object = json_pack("{s:O}", name, self->rows);
    if (more != NULL) { (void)json_object_update_new(object, more); }
    columns_print(self, layout);
    columns_end(self->cli, object);
}

void columns_show_record(struct columns *self) {
    ASSERT(self->row_count == 1);
    if (!wants_table(self)) {
        cli_print_json(self->cli, json_incref(self->json));
        return;
    }
    const struct table_column columns[] = {{.title = ""}, {.title = "", .elastic = self->elastic}};
    struct table table;
    table_init(&table, columns, 2);
    for (size_t i = 0; i < self->cell_count; i++) {
        table_cell_bytes(&table, slice_from_string(self->cells[i].heading));
        table_cell_escaped(&table, slice_from_string(self->cells[i].text));
    }
    table_print_fields(&table, self->cli->out, cli_style(self->cli));
    table_deinit(&table);
}
