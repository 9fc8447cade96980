// SPDX-License-Identifier: Apache-2.0
// Reads objects that follow each other or stand in an array, on any lines. An object is a put,
// {"key", "value"}, or with a key column a record that is stored whole.
//
// Bytes that are not UTF-8 travel in base64 under another name ("key_base64"), so text stays
// readable. A put with other members is refused: a misspelt "vaule" must not import empty values.
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/json_text.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/csv.h"
#include "api/toolkit/formats/rows_internal.h"
#include "dataplane/base/mem.h"

#include <ctype.h>
#include <string.h>

enum member { KEY, KEY_BASE64, VALUE, VALUE_BASE64, TYPE, EXPIRES_AT, MEMBER_COUNT };
static const char *const put_names[MEMBER_COUNT] = {"key",          "key_base64", "value",
                                                    "value_base64", "type",       "expires_at"};

// The members that make a row, as their text; empty = absent.
struct object {
    const char *const *names;
    struct slice members[MEMBER_COUNT];
    struct slice other;  // the name of the first other member
    struct slice list;   // the name of the first member that is an array of objects
    bool has_id;
    bool has_row_count;
    bool has_duplicate;
};

// --- One object

static struct slice cut(struct slice *rest, size_t size) {
    const struct slice front = slice_make(rest->data, size);
    while (size < rest->size && json_text_is_blank(rest->data[size])) {
        size++;
    }
    *rest = slice_make(rest->data + size, rest->size - size);
    return front;
}

static bool pass(struct slice *rest, uint8_t sign) {
    return rest->size > 0 && rest->data[0] == sign && cut(rest, 1).size == 1;
}

// Checks a member, and leaves the text of a key or value in its buffer. False for a second one.
static bool take_member(struct rows *self, struct slice name, struct slice text,
                        struct object *out) {
    struct buf *to = &self->scratch;
    buf_reset(to);
    if (text.size == 0 || !json_text_unquote(to, name)) { return false; }
    size_t i = 0;
    while (i < MEMBER_COUNT && (out->names[i] == NULL ||
                                !slice_equal(buf_slice(to), slice_from_string(out->names[i])))) {
        i++;
    }
    out->has_id |= slice_equal(buf_slice(to), SLICE_LITERAL("id"));
    out->has_row_count |= slice_equal(buf_slice(to), SLICE_LITERAL("row_count"));
    struct slice items = text;
    if (out->list.size == 0 && pass(&items, '[') && (pass(&items, '{') || pass(&items, ']'))) {
        out->list = name;
    }
    if (i < MEMBER_COUNT) {
        out->has_duplicate = out->members[i].size > 0;
        if (out->has_duplicate) { return false; }
        out->members[i] = text;
    } else if (out->other.size == 0) {
        out->other = name;
    }
    if (i < TYPE) { to = i < VALUE ? &self->key : &self->value; }
    buf_reset(to);
    if (text.data[0] == '"') { return json_text_unquote(to, text); }
    text_add(to, text);
    return json_text_check(text, NULL) == STATUS_OK;
}

static bool take_members(struct rows *self, struct slice rest, struct object *out) {
    if (!pass(&rest, '{')) { return false; }
    if (pass(&rest, '}')) { return true; }
    do {
        const struct slice name = cut(&rest, json_text_span(rest));
        if (!pass(&rest, ':') || !take_member(self, name, cut(&rest, json_text_span(rest)), out)) {
            return false;
        }
    } while (pass(&rest, ','));
    return pass(&rest, '}');
}

static enum status parse(struct rows *self, struct slice text, struct object *out,
                         struct err *err) {
    if (take_members(self, text, out)) { return STATUS_OK; }
    if (!utf8_is_valid(text)) { return err_set(err, STATUS_INVALID_ARGUMENT, ROWS_NOT_UTF8); }
    if (json_text_check(text, err) != STATUS_OK) { return STATUS_INVALID_ARGUMENT; }
    if (text.data[0] == '{' && !out->has_duplicate) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "invalid JSON: a string has half of a surrogate pair");
    }
    return err_set(err, STATUS_INVALID_ARGUMENT, "expected a JSON object%s",
                   text.data[0] == '{' ? " without duplicate fields" : "");
}

static enum status check_member(const struct object *object, enum member member, struct err *err) {
    const char *name = object->names[member];
    const struct slice text = object->members[member];
    if (text.size == 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "the object has no field \"%.60s\"", name);
    }
    const uint8_t first = text.data[0];
    if (member == VALUE && first == 'n') {
        return err_set(
            err, STATUS_INVALID_ARGUMENT,
            "\"%.60s\" is null, which is ambiguous; omit the row, or use the string \"null\"",
            name);
    }
    if (member == KEY && slice_equal(text, SLICE_LITERAL("\"\""))) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "the key is 0 bytes: field \"%.60s\" is empty",
                       name);
    }
    const bool fits = first == '"' || member == VALUE ||
                      (member == KEY && (isdigit(first) || first == '-' || first == '['));
    if (fits) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT, "\"%.60s\" is not a string%s", name,
                   member == KEY && first == '{' ? "; --key '{NAME.FIELD}' reads nested fields"
                                                 : "");
}

// Encodes a key that is an array, and inspects any other that may have been mangled.
static enum status finish_key(struct rows *self, struct slice member, bool inspect, uint64_t line,
                              struct err *err) {
    if (!tuple_text_opens(member)) {
        if (inspect) { warnings_check_key(&self->warnings, line, buf_slice(&self->key)); }
        return STATUS_OK;
    }
    buf_reset(&self->key);
    return tuple_text_parse(member, &self->key, NULL, err);
}

// Wants exactly one of a member and its form in base64.
static enum status finish_bytes(struct rows *self, const struct object *object, enum member plain,
                                struct err *err) {
    const enum member encoded = plain + 1;
    const bool is_plain = object->members[plain].size > 0;
    if (is_plain == (object->members[encoded].size > 0)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "expected either \"%s\" or \"%s\"",
                       put_names[plain], put_names[encoded]);
    }
    const enum status st = check_member(object, is_plain ? plain : encoded, err);
    if (st != STATUS_OK || is_plain) { return st; }
    struct buf *bytes = plain == KEY ? &self->key : &self->value;
    const struct buf digits = *bytes;
    *bytes = self->scratch;
    self->scratch = digits;
    buf_reset(bytes);
    if (text_unbase64(bytes, buf_slice(&digits)) == STATUS_OK) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT, "\"%s\" is not valid base64", put_names[encoded]);
}

// Takes a time that means the same whenever the file is read, so no age. Null is no end.
enum status rows__read_json_expiry(struct slice member, struct rows_row *row, struct err *err) {
    if (member.size == 0 || slice_equal(member, SLICE_LITERAL("null"))) { return STATUS_OK; }
    if (member.data[0] == '"') { member = slice_make(member.data + 1, member.size - 2); }
    return rows__parse_expiry(member, row, err);
}

// Explains a file that is one object without a key. Does not wait for more input to be sure.
static enum status check_shape(const struct rows *self, const struct object *object,
                               struct err *err) {
    if (self->count > 0 || self->in_array ||
        object->members[KEY].size + object->members[KEY_BASE64].size > 0 ||
        text_trim(input_view(&self->lines.input)).size > 0) {
        return STATUS_OK;
    }
    const struct slice list = object->list;
    if (object->has_row_count && slice_equal(list, SLICE_LITERAL("\"rows\""))) {
        return err_set(
            err, STATUS_INVALID_ARGUMENT,
            "this is the output of `kv scan`, an object that wraps the array \"rows\"; use `kv "
            "export` instead");
    }
    if (list.size > 0) {
        return err_set(
            err, STATUS_INVALID_ARGUMENT,
            "the file is one object that wraps an array; extract the rows with jq -c '.%.*s[]'",
            rows__shown(list), (const char *)list.data);
    }
    if (self->options.key_column != NULL || self->options.key.count > 0 ||
        object->members[VALUE].size > 0) {
        return STATUS_OK;
    }
    return err_set(
        err, STATUS_INVALID_ARGUMENT,
        "the file is one object without a \"key\" or \"id\" field. If it maps keys to values, "
        "convert it with jq -c 'to_entries[]'; if it is a single row, use --key-column NAME");
}

static enum status finish_put(struct rows *self, const struct object *object, struct rows_row *row,
                              struct err *err) {
    const struct slice type = object->members[TYPE];
    if (type.size > 2) { row->type = rows__parse_type(slice_make(type.data + 1, type.size - 2)); }
    const bool odd_type = type.size > 0 && row->type == 0;
    const struct slice unknown = odd_type ? type : object->other;
    if (slice_equal(unknown, SLICE_LITERAL("\"document\""))) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "this looks like the export of a collection; import it with --collection "
                       "NAME, or store whole objects with --key-column key");
    }
    if (unknown.size > 0) {
        return err_set(
            err, STATUS_INVALID_ARGUMENT,
            "unknown %s %.*s: expected {\"key\": ..., \"value\": ...}; to import the whole object "
            "as the value, select its key with --key-column NAME or --key TEMPLATE",
            odd_type ? "type" : "field", rows__shown(unknown), (const char *)unknown.data);
    }
    enum status st = rows__read_json_expiry(object->members[EXPIRES_AT], row, err);
    if (st == STATUS_OK) { st = finish_bytes(self, object, KEY, err); }
    const struct slice key = object->members[KEY];
    if (st == STATUS_OK && key.size > 0) {
        st = finish_key(self, key, key.data[0] != '"', row->line, err);
    }
    return st == STATUS_OK ? finish_bytes(self, object, VALUE, err) : st;
}

// --- Fields of a key template. The object has been validated.

// Returns the text of a member, or nothing. Of duplicates the last counts, as in most parsers.
static struct slice find_member(struct slice rest, struct slice name, struct buf *scratch) {
    struct slice found = SLICE_EMPTY;
    for (bool more = pass(&rest, '{'); more && rest.data[0] != '}'; more = pass(&rest, ',')) {
        buf_reset(scratch);
        (void)json_text_unquote(scratch, cut(&rest, json_text_span(rest)));
        (void)pass(&rest, ':');
        const struct slice text = cut(&rest, json_text_span(rest));
        if (slice_equal(buf_slice(scratch), name)) { found = text; }
    }
    return found;
}

// Follows a path like a.b. A name may itself contain dots. Sets *path to the last name.
static struct slice find_path(struct slice object, struct slice *path, struct buf *scratch) {
    for (;;) {
        const struct slice found = find_member(object, *path, scratch);
        const uint8_t *dot = memchr(path->data, '.', path->size);
        if (found.size > 0 || dot == NULL) { return found; }
        const size_t size = (size_t)(dot - path->data);
        object = find_member(object, slice_make(path->data, size), scratch);
        *path = slice_make(dot + 1, path->size - size - 1);
    }
}

// DynamoDB and MongoDB write a number as a string, in an object that names its type.
static bool is_number_tag(struct slice name) {
    return slice_equal(name, SLICE_LITERAL("N")) ||
           slice_has_prefix(name, SLICE_LITERAL("$number"));
}

static enum status find_value(struct rows *self, struct slice object, struct slice path,
                              struct key_template_value *out, struct err *err) {
    struct slice name = path;
    const struct slice text = find_path(object, &name, &self->scratch);
    const uint8_t first = text.size > 0 ? text.data[0] : 'n';
    if (first == '{' || first == '[') {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "--key: {%.*s} is an object or array; name a field in it, as in {a.b}",
                       rows__shown(path), (const char *)path.data);
    }
    *out = (struct key_template_value){first == 'n' ? SLICE_EMPTY : text, KEY_TEMPLATE_INTEGER};
    if (first != '"') { return STATUS_OK; }
    struct buf string;
    buf_init(&string, TEXT_BUF_MAX);
    (void)json_text_unquote(&string, text);
    (void)text_string(&string);
    out->text = slice_make(arena_own(string.data, mem_free), string.size);
    out->type =
        name.size < path.size && is_number_tag(name) ? KEY_TEMPLATE_INTEGER : KEY_TEMPLATE_STRING;
    return STATUS_OK;
}

enum status rows__build_json_key(struct rows *self, struct slice object, uint64_t line,
                                 struct err *err) {
    ARENA_SCOPE;
    const struct key_template *template = &self->options.key;
    struct key_template_value values[KEY_TEMPLATE_FIELDS_MAX];
    enum status st = STATUS_OK;
    for (size_t i = 0; i < template->count && st == STATUS_OK; i++) {
        st = find_value(self, object, template->fields[i].name, &values[i], err);
    }
    return st == STATUS_OK ? rows__build_key(self, values, line, err) : st;
}

// --- Records

static enum status read_record(struct rows *self, struct slice text, uint64_t line,
                               struct err *err) {
    const char *const names[MEMBER_COUNT] = {
        [KEY] = self->options.key_column,
        [VALUE] = self->options.value_column,
        [EXPIRES_AT] = self->options.value_column != NULL ? put_names[EXPIRES_AT] : NULL};
    struct object object = {.names = names};
    enum status st = parse(self, text, &object, err);
    if (st != STATUS_OK) { return st; }
    const bool has_template = names[KEY] == NULL;
    st = has_template ? rows__build_json_key(self, text, line, err)
                      : check_member(&object, KEY, err);
    if (st != STATUS_OK) {
        (void)check_shape(self, &object, err);  // which may explain it better
        return st;
    }
    self->ends_left_out += object.members[EXPIRES_AT].size > 0;
    if (names[VALUE] != NULL && (has_template || strcmp(names[VALUE], names[KEY]) != 0)) {
        st = check_member(&object, VALUE, err);
    } else {
        buf_reset(&self->value);
        text_add(&self->value, names[VALUE] == NULL ? text : buf_slice(&self->key));
    }
    return st == STATUS_OK && !has_template ? finish_key(self, object.members[KEY], true, line, err)
                                            : st;
}

static bool is_put(struct rows *self, struct slice text) {
    struct object object = {.names = put_names};
    const bool parsed = take_members(self, text, &object);
    buf_reset(&self->key);
    return parsed && object.other.size == 0 &&
           object.members[VALUE].size + object.members[VALUE_BASE64].size > 0 &&
           object.members[KEY].size + object.members[KEY_BASE64].size > 0;
}

// The first object decides whether the file holds puts or records.
static enum status read_object(struct rows *self, struct slice text, struct rows_row *row,
                               struct err *err) {
    if (self->options.collection != NULL) { return rows__read_document(self, text, row, err); }
    if (self->count == 0 && self->options.key.count > 0 && self->options.value_column == NULL &&
        is_put(self, text)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "--key would store this whole line of `kv export` as the value; "
                       "add --value-column value, which ignores types and expiry times");
    }
    if (self->options.key_column != NULL || self->options.key.count > 0) {
        return read_record(self, text, row->line, err);
    }
    struct object object = {.names = put_names};
    enum status st = parse(self, text, &object, err);
    if (st != STATUS_OK) { return st; }
    const bool by_id = self->count == 0 && object.has_id &&
                       object.members[KEY].size + object.members[KEY_BASE64].size == 0;
    if (!by_id && self->options.value_column == NULL) {
        st = check_shape(self, &object, err);
        return st == STATUS_OK ? finish_put(self, &object, row, err) : st;
    }
    self->options.key_column = by_id ? "id" : "key";
    return read_record(self, text, row->line, err);
}

// --- Between objects

// Skips whitespace, and the byte order marks of files that were joined. Returns the next byte.
static int next_sign(struct input *input) {
    for (;;) {
        const int c = input_byte(input, 0);
        const bool is_mark =
            c == 0xEF && input_byte(input, 1) == 0xBB && input_byte(input, 2) == 0xBF;
        if (!is_mark && !json_text_is_blank(c)) { return c; }
        input_take(input, is_mark ? 3 : 1);
    }
}

// Moves to the next object, or to the end of the file. Lines may end with a comma, as in an array.
static enum status seek(struct rows *self, struct err *err) {
    struct input *input = &self->lines.input;
    for (bool behind_object = self->in_array;; behind_object = false) {
        const int c = next_sign(input);
        if (c == (self->in_array ? ']' : '[')) {
            self->in_array = !self->in_array;
            self->format = ROWS_JSON;
        } else if (c == EOF && self->in_array) {
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "the file is truncated: the array has no closing ]");
        } else if (!behind_object) {
            if (c != ',' || self->in_array || self->count == 0) { return STATUS_OK; }
        } else if (c != ',') {
            return err_set(err, STATUS_INVALID_ARGUMENT, "invalid JSON: expected a comma or ]");
        }
        input_take(input, 1);
    }
}

// Reads a line that PostgreSQL's COPY has escaped.
static enum status read_copied(struct rows *self, struct rows_row *row, struct err *err) {
    struct csv_dialect dialect = {'\t', ROWS_QUOTES_NONE, .copy = true};
    struct csv_record *record = mem_alloc(sizeof(*record));
    buf_init(&record->text, TEXT_BUF_MAX);
    size_t size = 0;
    enum status st = csv_read(&self->lines.input, &dialect, &size, record, err);
    input_take(&self->lines.input, st == STATUS_OK ? size : 0);
    const struct slice text = text_trim(buf_slice(&record->text));
    if (st == STATUS_OK && record->count == 0) {
        row->line = 0;
    } else if (st == STATUS_OK) {
        st = record->count == 1 && text.size > 0 && json_text_span(text) == text.size
                 ? read_object(self, text, row, err)
                 : err_set(err, STATUS_INVALID_ARGUMENT,
                           "expected one JSON object per line; for a table, add --no-header");
    }
    buf_deinit(&record->text);
    mem_free(record);
    return st;
}

enum status rows__next_json(struct rows *self, struct rows_row *row, struct err *err) {
    struct input *input = &self->lines.input;
    const enum status st = seek(self, err);
    if (st == STATUS_OK && input_byte(input, 0) == EOF) { return STATUS_OK; }
    row->line = input->line;
    if (st != STATUS_OK) { return st; }
    if (self->options.backslashes == ROWS_BACKSLASHES_COPY) { return read_copied(self, row, err); }
    size_t size = 0;
    while ((size = json_text_span(input_view(input))) == 0 && input_more(input)) {}
    if (input->failure.status == STATUS_RESOURCE_EXHAUSTED && self->count == 0 && !self->in_array) {
        const struct err cause = input->failure;
        return err_set(&input->failure, cause.status,
                       "%s; if one object wraps all rows, extract them with jq", cause.message);
    }
    struct slice text = input_view(input);
    if (size > 0) { text.size = size; }
    input_take(input, text.size);
    return read_object(self, text, row, err);
}

// --- Writing

static void write_member(struct buf *out, const char *lead, struct slice bytes) {
    text_add_string(out, lead);
    if (utf8_is_valid(bytes)) {
        text_add_string(out, "\":");
        json_text_quote(out, bytes);
        return;
    }
    text_add_string(out, "_base64\":\"");
    text_base64(out, bytes);
    text_add_string(out, "\"");
}

static void write_put(struct buf *out, const struct rows_row *row) {
    const size_t start = out->size;
    text_add_string(out, "{\"key\":");
    if (!row->as_tuple || !tuple_text_format(row->key, out)) {
        out->size = start;
        write_member(out, "{\"key", row->key);
    }
    write_member(out, ",\"value", row->value);
    if (rows_type_name(row->type) != NULL) {
        text_addf(out, ",\"type\":\"%s\"", rows_type_name(row->type));
    }
}

void rows_write_jsonl(struct buf *out, const struct rows_row *row) {
    (row->is_document ? rows__write_document : write_put)(out, row);
    char text[TEXT_SIZE];
    const char *expiry = rows__format_expiry(row, text);
    if (expiry != NULL) { text_addf(out, ",\"expires_at\":\"%s\"", expiry); }
    text_add_string(out, "}");
}
