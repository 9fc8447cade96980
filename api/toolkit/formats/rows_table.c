// SPDX-License-Identifier: Apache-2.0
// Makes rows of the records of CSV and TSV. A first line counts as the header only when it names
// the key column: nothing else tells it from a row.
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/json_text.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/csv.h"
#include "api/toolkit/formats/csv_export.h"
#include "api/toolkit/formats/rows_columns.h"
#include "api/toolkit/formats/rows_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/plural.h"

#include <ctype.h>
#include <string.h>

#define NO_COLUMN SIZE_MAX

struct rows_table {
    struct csv_dialect dialect;
    struct csv_record names;  // empty for a column that a spreadsheet has left beside the table
    struct csv_record record;
    size_t keys[KEY_TEMPLATE_FIELDS_MAX];  // one column, or one for each field of the template
    size_t key_count;
    size_t value;  // NO_COLUMN = all other columns
    size_t other_count;
    bool is_export;
    bool is_not_copy;  // the file has a backslash that PostgreSQL would not write
    size_t export_columns[CSV_EXPORT_COUNT];
    struct rows_columns fields;  // of a document
};

void rows__free_table(struct rows_table *table) {
    if (table == NULL) { return; }
    buf_deinit(&table->names.text);
    buf_deinit(&table->record.text);
    rows__columns_deinit(&table->fields);
    mem_free(table);
}

bool rows__is_exported_table(const struct rows_table *table) {
    return table->is_export;
}

bool rows__has_field_columns(const struct rows_table *table) {
    return table != NULL && table->fields.items != NULL;
}

static struct slice name_of(const struct rows_table *table, size_t column) {
    return csv_trim(csv_field(&table->names, column));
}

bool rows__is_key_column(const struct rows_table *table, size_t column) {
    for (size_t i = 0; i < table->key_count; i++) {
        if (table->keys[i] == column) { return true; }
    }
    return false;
}

void rows__describe_table(const struct rows *self, struct buf *out) {
    const struct rows_table *table = self->table;
    if (table->names.count == 0) { return; }
    if (table->dialect.delimiter != '\t') {
        text_addf(out, ", delimiter '%c%s'", table->dialect.delimiter,
                  table->dialect.spaced ? " " : "");
    }
    if (table->dialect.padded) { text_add_string(out, ", aligned columns (spaces trimmed)"); }
    if (table->is_export) { text_add_string(out, ", written by `kv export`"); }
    if (table->dialect.copy) { text_add_string(out, ", with the escapes of PostgreSQL's COPY"); }
    text_add_string(out, "; key: ");
    if (self->options.key.count > 0) {
        text_add_string(out, self->options.key.text);
    } else {
        text_escape(out, name_of(table, table->keys[0]), TEXT_LINE);
    }
    if (self->options.collection != NULL && self->options.key.count == 0 && !table->is_export &&
        self->count > 0) {
        const char *type = self->is_string[0] ? "strings" : "integers";
        text_addf(out, " (%s)", self->has_uuid_keys ? "UUIDs" : type);
    }
    text_add_string(out, "; value: ");
    if (table->fields.items != NULL) {
        text_addf(out, "a document of %zu column%s", table->fields.count,
                  table->fields.count == 1 ? "" : "s");
    } else if (table->value != NO_COLUMN) {
        text_escape(out, name_of(table, table->value), TEXT_LINE);
    } else if (table->other_count > 0) {
        text_addf(out, "a JSON object of %zu column%s", table->other_count,
                  plural(table->other_count));
    } else {
        text_add_string(out, "empty");
    }
}

// COPY writes no blank rows, so empty fields and NULLs are data there.
static bool is_blank(const struct rows_table *table, const struct csv_record *record) {
    return table->dialect.copy ? record->count == 1 && record->text.size == 0 && !record->is_null[0]
                               : record->count > 0 && text_trim(buf_slice(&record->text)).size == 0;
}

// Reads the next record that is not blank.
static enum status read_record(struct rows *self, struct csv_record *out, struct rows_row *row,
                               struct err *err) {
    struct input *input = &self->lines.input;
    do {
        size_t size = 0;
        row->line = input->line;
        const enum status st = csv_read(input, &self->table->dialect, &size, out, err);
        if (st != STATUS_OK) { return st; }
        if (!utf8_is_valid(slice_make(input_view(input).data, size))) {
            return err_set(err, STATUS_INVALID_ARGUMENT, ROWS_NOT_UTF8);
        }
        input_take(input, size);
    } while (is_blank(self->table, out));
    if (out->count == 0) { row->line = 0; }
    return STATUS_OK;
}

// --- The header

bool rows__is_similar(struct slice name, const char *wanted) {
    if (name.size != strlen(wanted)) { return false; }
    for (size_t i = 0; i < name.size; i++) {
        const bool is_gap = wanted[i] == '_' && (name.data[i] == ' ' || name.data[i] == '-');
        if (!is_gap && tolower(name.data[i]) != tolower((uint8_t)wanted[i])) { return false; }
    }
    return true;
}

// Prefers the exact name to a similar one.
static size_t find_column(const struct rows_table *table, const char *wanted) {
    size_t found = NO_COLUMN;
    for (size_t i = 0; i < table->names.count; i++) {
        const struct slice name = name_of(table, i);
        if (slice_equal(name, slice_from_string(wanted))) { return i; }
        if (found == NO_COLUMN && rows__is_similar(name, wanted)) { found = i; }
    }
    return found;
}

static enum status no_column(struct rows *self, const char *wanted, struct err *err) {
    struct buf *list = &self->scratch;
    buf_reset(list);
    for (size_t i = 0; i < self->table->names.count; i++) {
        text_add_string(list, i > 0 ? ", " : "");
        text_escape(list, name_of(self->table, i), TEXT_LINE);
    }
    if (wanted != NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "no column \"%.40s\" among: %.90s (use --skip-lines N to skip a title)",
                       wanted, text_string(list));
    }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "no column is named key or id (%.60s). Is this line the header "
                   "(--key-column NAME), a row (--no-header) or a title (--skip-lines N)?",
                   text_string(list));
}

static enum status choose_export_columns(struct rows *self, struct err *err) {
    struct rows_table *table = self->table;
    size_t *columns = table->export_columns;
    size_t found = 0;
    for (size_t i = 0; i < CSV_EXPORT_COUNT; i++) {
        columns[i] = find_column(table, csv_export_names[i]);
        found += columns[i] != NO_COLUMN;
        if (i <= CSV_EXPORT_VALUE && columns[i] == NO_COLUMN) {
            return no_column(self, csv_export_names[i], err);
        }
    }
    const bool picked = self->options.value_column != NULL;
    if (self->options.key.count > 0 || table->keys[0] != columns[CSV_EXPORT_KEY] ||
        (picked && table->value != columns[CSV_EXPORT_VALUE])) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "in a file from `kv export`, the key and value columns cannot be changed");
    }
    if (!picked && table->other_count + 1 > found) {
        return err_set(
            err, STATUS_INVALID_ARGUMENT,
            "columns were added to a file from `kv export`; use --value-column value to ignore "
            "them");
    }
    table->value = columns[CSV_EXPORT_VALUE];
    return STATUS_OK;
}

// Recognizes the header that `kv export --collection` writes.
static bool is_collection_export(const struct rows *self) {
    const struct rows_options *options = &self->options;
    bool matches = self->table->names.count == CSV_EXPORT_DOCUMENT_COUNT &&
                   options->key.count == 0 && options->key_column == NULL &&
                   options->value_column == NULL;
    for (size_t i = 0; matches && i < CSV_EXPORT_DOCUMENT_COUNT; i++) {
        matches =
            slice_equal(name_of(self->table, i), slice_from_string(csv_export_document_names[i]));
    }
    return matches;
}

static enum status choose_document_columns(struct rows *self, struct err *err) {
    struct rows_table *table = self->table;
    if (!table->is_export) {
        return self->options.value_column != NULL
                   ? STATUS_OK
                   : rows__columns_init(&table->fields, self, &table->names, err);
    }
    table->value = CSV_EXPORT_VALUE;
    return is_collection_export(self)
               ? STATUS_OK
               : err_set(err, STATUS_INVALID_ARGUMENT,
                         "this is an export of raw keys; import it without --collection");
}

static enum status choose_keys(struct rows *self, struct err *err) {
    ARENA_SCOPE;
    struct rows_table *table = self->table;
    const struct key_template *template = &self->options.key;
    do {
        const struct slice field = template->fields[table->key_count].name;
        const char *name = template->count == 0
                               ? self->options.key_column
                               : arena_format("%.*s", (int)field.size, (const char *)field.data);
        size_t column = find_column(table, name != NULL ? name : "key");
        if (name == NULL && column == NO_COLUMN) {
            column = self->options.no_header ? 0 : find_column(table, "id");
        }
        if (column == NO_COLUMN) { return no_column(self, name, err); }
        table->keys[table->key_count++] = column;
    } while (table->key_count < template->count);
    return STATUS_OK;
}

static enum status choose_columns(struct rows *self, struct err *err) {
    struct rows_table *table = self->table;
    const char *value = self->options.value_column;
    const enum status st = choose_keys(self, err);
    if (st != STATUS_OK) { return st; }
    const size_t picked = value != NULL ? find_column(table, value) : NO_COLUMN;
    if (value != NULL && picked == NO_COLUMN) { return no_column(self, value, err); }
    for (size_t i = 0; i < table->names.count; i++) {
        const struct slice name = name_of(table, i);
        const bool used =
            name.size > 0 && (value == NULL || i == picked || rows__is_key_column(table, i));
        for (size_t k = i + 1; used && k < table->names.count; k++) {
            if (!slice_equal(name, name_of(table, k))) { continue; }
            return err_set(err, STATUS_INVALID_ARGUMENT, "columns %zu and %zu have the same name",
                           i + 1, k + 1);
        }
        if (used && !rows__is_key_column(table, i)) {
            table->value = table->other_count++ == 0 ? i : NO_COLUMN;
        }
    }
    if (value != NULL) { table->value = picked; }
    if (self->options.collection != NULL) { return choose_document_columns(self, err); }
    if (is_collection_export(self)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "this looks like the export of a collection; import it with --collection "
                       "NAME, or store its columns as they are with --key-column key");
    }
    return table->is_export ? choose_export_columns(self, err) : STATUS_OK;
}

// Names by its number each column without a name that is filled in the first row, as the index of
// pandas is; without a header, all.
static void number_columns(struct rows *self) {
    struct rows_table *table = self->table;
    struct csv_record *names = mem_alloc(sizeof(*names));
    const bool all = self->options.no_header;
    buf_init(&names->text, TEXT_BUF_MAX);
    for (size_t i = 0; i < (all ? table->record.count : table->names.count); i++) {
        const struct slice name = all ? SLICE_EMPTY : name_of(table, i);
        const bool filled =
            i < table->record.count && text_trim(csv_field(&table->record, i)).size > 0;
        text_add(&names->text, name);
        if (all || (name.size == 0 && filled)) { text_addf(&names->text, "%zu", i + 1); }
        names->ends[names->count++] = (uint32_t)names->text.size;
    }
    buf_deinit(&table->names.text);
    table->names = *names;
    mem_free(names);
}

// Takes Excel's first line "sep=;", and returns its sign; 0 without that line.
static char take_announced(struct input *input) {
    for (size_t i = 0; i < strlen("sep="); i++) {
        if (input_byte(input, i) != "sep="[i]) { return 0; }
    }
    const int sign = input_byte(input, 4);
    if (sign >= 0x80 || (input_byte(input, 5) != '\r' && input_byte(input, 5) != '\n')) {
        return 0;
    }
    input_take(input, 5);
    return (char)sign;
}

// A single space after a delimiter is not padding.
static bool is_padded(const struct csv_record *header) {
    for (size_t i = 0; i < header->count; i++) {
        const struct slice name = csv_field(header, i);
        if (name.size < 2 ||
            (name.data[0] == '"' && memchr(name.data + 1, '"', name.size - 1) == NULL)) {
            continue;
        }
        if (slice_has_prefix(name, SLICE_LITERAL("  ")) ||
            (i + 1 < header->count && name.data[name.size - 1] == ' ')) {
            return true;
        }
    }
    return false;
}

static enum status find_dialect(struct rows *self, struct err *err) {
    struct input *input = &self->lines.input;
    struct csv_dialect *dialect = &self->table->dialect;
    struct csv_record *first = &self->table->record;
    if (self->options.backslashes == ROWS_BACKSLASHES_COPY) {
        *dialect = (struct csv_dialect){'\t', ROWS_QUOTES_NONE, .copy = true};
        if (self->options.delimiter != 0) { dialect->delimiter = self->options.delimiter; }
        self->format = dialect->delimiter == '\t' ? ROWS_TSV : ROWS_CSV;
        return STATUS_OK;
    }
    *dialect = (struct csv_dialect){.delimiter = take_announced(input), .quotes = ROWS_QUOTES_NONE};
    while (input_byte(input, 0) == '\r' || input_byte(input, 0) == '\n') {
        input_take(input, 1);
    }
    if (self->format == ROWS_TSV) { dialect->delimiter = '\t'; }
    if (self->options.delimiter != 0) { dialect->delimiter = self->options.delimiter; }
    enum status st = dialect->delimiter != 0
                         ? STATUS_OK
                         : csv_find_delimiter(input, first, &dialect->delimiter, err);
    size_t at = 0;
    if (st == STATUS_OK) { st = csv_read(input, dialect, &at, first, err); }
    if (st != STATUS_OK) { return st; }
    // The header shows how the rows are written.
    const bool has_header = !self->options.no_header && first->text.size > 0;
    const bool quoted = has_header && memchr(first->text.data, '"', first->text.size) != NULL;
    dialect->spaced = has_header && first->count > 1;
    for (size_t i = 1; i < first->count; i++) {
        dialect->spaced &= slice_has_prefix(csv_field(first, i), SLICE_LITERAL(" "));
    }
    dialect->padded = has_header && !self->options.keep_spaces && is_padded(first);
    self->format = dialect->delimiter == '\t' ? ROWS_TSV : ROWS_CSV;
    dialect->quotes = self->options.quotes;
    if (dialect->quotes == ROWS_QUOTES_AUTO && (self->format == ROWS_CSV || quoted)) {
        dialect->quotes = ROWS_QUOTES_CSV;
    }
    return STATUS_OK;
}

// A key column named by a number suggests that the line is a row, and --no-header was forgotten.
static bool has_numeric_name(const struct rows_table *table, struct slice name) {
    ARENA_SCOPE;
    const char *text = arena_escape(name);
    return name.size > 0 && text[strspn(text, "0123456789")] == '\0' &&
           find_column(table, text) != NO_COLUMN;
}

static enum status check_header(struct rows *self, struct err *err) {
    const struct rows_options *options = &self->options;
    const size_t count = options->key_column != NULL ? 1 : options->key.count;
    for (size_t i = 0; i < count; i++) {
        const struct slice name = options->key_column != NULL
                                      ? slice_from_string(options->key_column)
                                      : options->key.fields[i].name;
        if (!has_numeric_name(self->table, name)) { continue; }
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "the key column %.*s matches a field of this line. If it is a row, add "
                       "--no-header; if it is the header, add --no-header --skip-lines 1 and "
                       "name columns by position",
                       rows__shown(name), (const char *)name.data);
    }
    return STATUS_OK;
}

static enum status read_header(struct rows *self, struct rows_row *row, struct err *err) {
    struct rows_table *table = self->table;
    const enum status st = read_record(self, &table->names, row, err);
    table->is_export = find_column(table, csv_export_names[CSV_EXPORT_BASE64]) != NO_COLUMN ||
                       (self->options.collection != NULL && is_collection_export(self));
    if (table->is_export) {
        table->dialect.quotes = ROWS_QUOTES_CSV;
    } else if (self->options.collection == NULL && find_column(table, "expires_at") != NO_COLUMN &&
               find_column(table, "value") != NO_COLUMN) {
        warnings_add(&self->warnings, WARNINGS_EXPIRY_COLUMN, row->line,
                     SLICE_LITERAL("expires_at"));
    }
    return st == STATUS_OK ? check_header(self, err) : st;
}

// Recognizes the line under the header of a Markdown table, or of an SQL shell's output.
static bool is_ruler(const struct rows_table *table) {
    const struct csv_record *record = &table->record;
    const struct slice ruler =
        table->dialect.delimiter == '|' ? SLICE_LITERAL("-") : SLICE_LITERAL("--");
    for (size_t i = 0; i < record->text.size; i++) {
        if (strchr("-:+ ", record->text.data[i]) == NULL) { return false; }
    }
    for (size_t i = 0; i < record->count && i < table->names.count; i++) {
        const struct slice field = csv_field(record, i);
        const bool underlined =
            field.size > 0 && memmem(field.data, field.size, ruler.data, ruler.size) != NULL;
        if (record->quoted[i] || (!underlined && name_of(table, i).size > 0)) { return false; }
    }
    return record->count > 0 && table->names.count > 1;
}

static enum status read_first_row(struct rows *self, struct rows_row *row, struct err *err) {
    struct rows_table *table = self->table;
    const enum status st = read_record(self, &table->record, row, err);
    if (st != STATUS_OK || table->dialect.copy || !is_ruler(table)) { return st; }
    warnings_add(&self->warnings, WARNINGS_RULER, row->line, buf_slice(&table->record.text));
    if (table->dialect.delimiter == '|') {
        table->dialect.padded = !self->options.keep_spaces;
        // SQL shells, which escape nothing, join the columns of the underline with +.
        table->dialect.markdown =
            memchr(table->record.text.data, '+', table->record.text.size) == NULL;
        if (self->options.quotes == ROWS_QUOTES_AUTO) { table->dialect.quotes = ROWS_QUOTES_NONE; }
    }
    return read_record(self, &table->record, row, err);
}

// Reads the header and the first row.
static enum status open_table(struct rows *self, struct rows_row *row, struct err *err) {
    struct rows_table *table = self->table = mem_alloc(sizeof(*table));
    table->value = NO_COLUMN;
    buf_init(&table->names.text, TEXT_BUF_MAX);
    buf_init(&table->record.text, TEXT_BUF_MAX);
    row->line = self->lines.input.line;
    enum status st = find_dialect(self, err);
    if (st == STATUS_OK && !self->options.no_header) { st = read_header(self, row, err); }
    if (st != STATUS_OK) { return st; }
    const uint64_t header_line = row->line;
    st = read_first_row(self, row, err);
    if (st == STATUS_OK) { number_columns(self); }
    // A fault of the header comes first: it may be the cause of the row's.
    if (table->names.count == 0 || choose_columns(self, err) == STATUS_OK) { return st; }
    row->line = header_line;
    return STATUS_INVALID_ARGUMENT;
}

// --- Rows

static enum status check_fields(const struct rows *self, struct err *err) {
    const struct rows_table *table = self->table;
    const struct csv_record *record = &table->record;
    bool repeats = !self->options.no_header && table->other_count > 0;
    for (size_t i = 0; i < table->names.count || i < record->count; i++) {
        const struct slice name =
            i < table->names.count ? csv_field(&table->names, i) : SLICE_EMPTY;
        struct slice field = i < record->count ? text_trim(csv_field(record, i)) : SLICE_EMPTY;
        // An empty field too many may be the last one of a row that a stray delimiter has shifted.
        if (i >= table->names.count ||
            (i >= record->count &&
             (name.size > 0 || rows__is_key_column(table, i) || i == table->value))) {
            return err_set(
                err, STATUS_INVALID_ARGUMENT, "found %zu field%s, but the first line has %zu%s",
                record->count, plural(record->count), table->names.count,
                i >= table->names.count ? "; quote fields that contain the delimiter" : "");
        }
        if (name.size == 0 && field.size > 0 && self->options.value_column == NULL) {
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "column %zu contains data but has no name in the header", i + 1);
        }
        if (slice_has_prefix(field, SLICE_LITERAL("\xEF\xBB\xBF"))) {
            field = slice_make(field.data + 3, field.size - 3);
        }
        repeats = repeats && slice_equal(field, name);
    }
    return repeats ? err_set(err, STATUS_INVALID_ARGUMENT,
                             "repeats the header; import concatenated files separately")
                   : STATUS_OK;
}

static void write_object(const struct rows_table *table, struct buf *out) {
    for (size_t i = 0; i < table->names.count; i++) {
        const struct slice name = csv_field(&table->names, i);
        if (rows__is_key_column(table, i) || name.size == 0) { continue; }
        text_add_string(out, out->size == 0 ? "{" : ",");
        json_text_quote(out, name);
        text_add_string(out, ":");
        if (table->record.is_null[i]) {
            text_add_string(out, "null");
        } else {
            json_text_quote(out, csv_field(&table->record, i));
        }
    }
    text_add_string(out, "}");
}

static enum status read_exported(struct rows *self, struct rows_row *row, struct err *err) {
    if (self->options.collection != NULL) {
        return csv_export_read_document(self, &self->table->record, row, err);
    }
    struct slice cells[CSV_EXPORT_COUNT];
    for (size_t i = 0; i < CSV_EXPORT_COUNT; i++) {
        const size_t column = self->table->export_columns[i];
        cells[i] = column == NO_COLUMN ? SLICE_EMPTY : csv_field(&self->table->record, column);
    }
    return csv_export_read(self, cells, row, err);
}

static struct slice key_field(struct rows *self, size_t column, uint64_t line) {
    const struct rows_table *table = self->table;
    const struct slice cell = csv_field(&table->record, column);
    if (self->options.keep_spaces || table->record.quoted[column] || table->dialect.copy) {
        return cell;
    }
    const struct slice key = csv_trim(cell);
    const bool is_tuple = self->options.tuples && tuple_text_opens(key);
    if (key.size != cell.size && key.size > 0 && !table->is_export && !is_tuple) {
        warnings_add(&self->warnings, WARNINGS_TRIMMED, line, cell);
    }
    return key;
}

static enum status take_key(struct rows *self, uint64_t line, struct err *err) {
    const struct rows_table *table = self->table;
    struct key_template_value values[KEY_TEMPLATE_FIELDS_MAX] = {0};
    for (size_t i = 0; i < table->key_count; i++) {
        values[i].text = key_field(self, table->keys[i], line);
    }
    if (self->options.key.count > 0) { return rows__build_key(self, values, line, err); }
    const struct slice key = values[0].text;
    if (key.size == 0) {
        const struct slice name = name_of(table, table->keys[0]);
        return err_set(
            err, STATUS_INVALID_ARGUMENT,
            "the key is 0 bytes: column \"%.*s\" is empty; remove the row, or choose another "
            "--key-column",
            rows__shown(name), name.size > 0 ? (const char *)name.data : "");
    }
    if (table->is_export) { return STATUS_OK; }
    if (self->options.tuples && self->key_field == NULL && tuple_text_opens(text_trim(key))) {
        return tuple_text_parse(key, &self->key, NULL, err);
    }
    if (tuple_text_is_valid(key) && self->key_field == NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "the key %.*s looks like a tuple; add --tuples to import it as one, or "
                       "--key '{COLUMN}' to import the text",
                       rows__shown(key), (const char *)key.data);
    }
    if (self->options.collection != NULL) { return rows__take_document_key(self, key, line, err); }
    warnings_check_key(&self->warnings, line, self->options.keep_spaces ? csv_trim(key) : key);
    text_add(&self->key, key);
    return STATUS_OK;
}

// Returns whether the field may have an escape, and notes a backslash that COPY would not write.
// With another delimiter than COPY's default, only its NULL counts: C:\temp is more likely a path.
static bool inspect_backslashes(struct rows_table *table, struct slice field) {
    if (field.size == 0 || memchr(field.data, '\\', field.size) == NULL) { return false; }
    if (slice_equal(field, SLICE_LITERAL("\\N"))) { return true; }
    for (size_t i = 0; i < field.size; i++) {
        if (field.data[i] != '\\') { continue; }
        table->is_not_copy |= ++i == field.size || strchr("\\bfnrtv", field.data[i]) == NULL;
    }
    return table->dialect.delimiter == '\t';
}

static enum status check_escapes(struct rows_table *table, struct err *err) {
    const struct csv_record *record = &table->record;
    bool found = false;
    for (size_t i = 0; i < record->count; i++) {
        found |= !record->quoted[i] && inspect_backslashes(table, csv_field(record, i));
    }
    if (!found || table->is_not_copy) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "the backslashes may be escapes; if PostgreSQL's COPY wrote the file, add "
                   "--backslashes copy, and otherwise --backslashes literal");
}

enum status rows__next_table(struct rows *self, struct rows_row *row, struct err *err) {
    enum status st = self->table == NULL ? open_table(self, row, err)
                                         : read_record(self, &self->table->record, row, err);
    if (st == STATUS_OK && row->line != 0) { st = check_fields(self, err); }
    if (st == STATUS_OK && row->line != 0) { st = take_key(self, row->line, err); }
    if (st != STATUS_OK || row->line == 0) { return st; }
    const struct rows_table *table = self->table;
    if (table->is_export) { return read_exported(self, row, err); }
    if (table->dialect.delimiter != ',' && !table->dialect.padded &&
        self->options.backslashes == ROWS_BACKSLASHES_AUTO) {
        st = check_escapes(self->table, err);
        if (st != STATUS_OK) { return st; }
    }
    if (table->fields.items != NULL) {
        return rows__columns_write(&table->fields, &table->record, &table->dialect, &self->value,
                                   err);
    }
    if (table->value != NO_COLUMN) {
        text_add(&self->value, csv_field(&table->record, table->value));
        if (table->record.is_null[table->value]) {
            warnings_add(&self->warnings, WARNINGS_NULL, row->line, name_of(table, table->value));
        }
    } else if (table->other_count > 0) {
        write_object(table, &self->value);
    }
    return STATUS_OK;
}
