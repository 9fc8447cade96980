// SPDX-License-Identifier: Apache-2.0
// Reads and writes rows as the documents of a collection. A reader leaves the document's own key in
// self->key, and rows__finish_document puts the collection's prefix before it.
#include "api/toolkit/base/document.h"
#include "api/toolkit/base/json_text.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/field_value.h"
#include "api/toolkit/formats/rows_internal.h"
#include "dataplane/codec/json_scan.h"

// --- JSON

// The members that show what kind of file an object is from. Empty = absent.
struct members {
    struct slice key;
    struct slice document;
    struct slice expires_at;
    struct slice other;  // the name of the first member that a collection's export lacks
    bool has_id;
    bool has_value;
    bool exceeds_put;  // it has a member that a row of a plain export lacks
};

static bool is_one_of(struct slice name, const char *first, const char *second) {
    return json_content_is(name, slice_from_string(first)) ||
           json_content_is(name, slice_from_string(second));
}

static struct members members_of(struct slice object) {
    struct members found = {0};
    for (struct slice name, value; json_next_member(&object, &name, &value);) {
        if (json_content_is(name, SLICE_LITERAL("key"))) {
            found.key = value;
        } else if (json_content_is(name, SLICE_LITERAL("document"))) {
            found.document = value;
        } else if (json_content_is(name, SLICE_LITERAL("expires_at"))) {
            found.expires_at = value;
        } else {
            const bool is_value = is_one_of(name, "value", "value_base64");
            found.has_id |= json_content_is(name, SLICE_LITERAL("id"));
            found.has_value |= is_value;
            found.exceeds_put |= !is_value && !is_one_of(name, "key_base64", "type");
            if (found.other.size == 0) { found.other = name; }
        }
    }
    return found;
}

// The first object decides whether the file is an export, or holds bare documents.
static enum status choose_layout(struct rows *self, struct slice object, struct err *err) {
    struct rows_options *options = &self->options;
    if (options->key_column != NULL || options->key.count > 0) { return STATUS_OK; }
    const struct members found = members_of(object);
    if (options->value_column == NULL && found.key.size > 0 && found.other.size == 0 &&
        json_kind_of(found.document) == JSON_KIND_OBJECT) {
        return STATUS_OK;
    }
    if (options->value_column == NULL && found.has_value && !found.exceeds_put) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "this looks like an export of raw keys; import it without --collection, or "
                       "take its values as documents with --value-column value");
    }
    if (found.key.size == 0 && !found.has_id) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "the object has no field \"key\" or \"id\"; select its key with "
                       "--key-column NAME or --key TEMPLATE");
    }
    options->key_column = found.key.size > 0 ? "key" : "id";
    return STATUS_OK;
}

static enum status read_exported(struct rows *self, struct slice object, struct rows_row *row,
                                 struct err *err) {
    const struct members found = members_of(object);
    if (found.key.size == 0 || found.document.size == 0 || found.other.size > 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "expected {\"key\": ..., \"document\": ...}, like the first row");
    }
    document_add_line(&self->value, found.document);
    const enum status st = rows__read_json_expiry(found.expires_at, row, err);
    return st == STATUS_OK ? document_key_of_json(found.key, &self->key, err) : st;
}

static enum status find_member(struct slice object, const char *wanted, struct slice *out,
                               struct err *err) {
    *out = SLICE_EMPTY;
    for (struct slice name, value; json_next_member(&object, &name, &value);) {
        if (json_content_is(name, slice_from_string(wanted))) { *out = value; }
    }
    return out->size > 0
               ? STATUS_OK
               : err_set(err, STATUS_INVALID_ARGUMENT, "the object has no field \"%.60s\"", wanted);
}

static enum status read_key_field(struct rows *self, struct slice object, struct err *err) {
    struct slice key;
    enum status st = find_member(object, self->options.key_column, &key, err);
    if (st != STATUS_OK) { return st; }
    if (slice_equal(key, SLICE_LITERAL("\"\""))) {
        st = err_set(err, STATUS_INVALID_ARGUMENT, "the key is empty");
    } else if (json_kind_of(key) == JSON_KIND_OBJECT) {
        st = err_set(err, STATUS_INVALID_ARGUMENT,
                     "the key is an object; --key '{NAME.FIELD}' reads nested fields");
    } else {
        st = document_key_of_json(key, &self->key, err);
    }
    if (st != STATUS_OK) { err_wrap(err, "field \"%.60s\"", self->options.key_column); }
    return st;
}

static enum status read_value_field(struct rows *self, struct slice object, struct err *err) {
    struct slice value;
    const enum status st = find_member(object, self->options.value_column, &value, err);
    if (st != STATUS_OK) { return st; }
    self->ends_left_out += members_of(object).expires_at.size > 0;
    if (!json_text_unquote(&self->value, value)) { document_add_compact(&self->value, value); }
    return STATUS_OK;
}

enum status rows__read_document(struct rows *self, struct slice text, struct rows_row *row,
                                struct err *err) {
    const struct rows_options *options = &self->options;
    const struct slice object = json_scan_value(text);
    if (json_kind_of(object) != JSON_KIND_OBJECT) {
        return utf8_is_valid(text) ? document_check(text, err)
                                   : err_set(err, STATUS_INVALID_ARGUMENT, ROWS_NOT_UTF8);
    }
    enum status st = self->count == 0 ? choose_layout(self, object, err) : STATUS_OK;
    if (st != STATUS_OK) { return st; }
    if (options->key.count > 0) {
        st = rows__build_json_key(self, object, row->line, err);
    } else if (options->key_column != NULL) {
        st = read_key_field(self, object, err);
    } else {
        return read_exported(self, object, row, err);
    }
    if (st != STATUS_OK) { return st; }
    if (options->value_column != NULL) { return read_value_field(self, object, err); }
    document_add_compact(&self->value, object);
    return STATUS_OK;
}

void rows__write_document(struct buf *out, const struct rows_row *row) {
    text_add_string(out, "{");
    document_add_key_member(out, row->key);
    text_add_string(out, ",\"document\":");
    document_add_line(out, row->value);
}

// --- CSV and TSV

static enum status take_declared_key(struct rows *self, struct slice cell, struct err *err) {
    self->is_string[0] = self->key_field->type == COLLECTION_TYPE_STRING;
    if (self->is_string[0]) { return document_key_of_string(cell, &self->key, err); }
    buf_reset(&self->scratch);
    if (field_value_convert(self->key_field->type, cell, &self->scratch, err) != STATUS_OK) {
        err_wrap(err, "the key");
        return STATUS_INVALID_ARGUMENT;
    }
    const struct slice digits = buf_slice(&self->scratch);
    return document_key_of_json(
        slice_equal(digits, SLICE_LITERAL("-0")) ? SLICE_LITERAL("0") : digits, &self->key, err);
}

// For a collection with UUID keys. NOT_FOUND if the cell is a key of one of its other types.
static enum status take_uuid_key(struct rows *self, struct slice cell, struct err *err) {
    const struct rows_collection *collection = self->options.collection;
    if (self->count > 0 && !self->has_uuid_keys && !collection->has_text_keys) {
        return STATUS_NOT_FOUND;
    }
    if (document_key_of_uuid(cell, &self->key)) {
        self->has_uuid_keys = true;
        return !collection->has_text_keys
                   ? STATUS_OK
                   : err_set(err, STATUS_INVALID_ARGUMENT,
                             "the collection has both string and UUID keys; choose with "
                             "--types COLUMN:string or --key '[{\"uuid\": \"{COLUMN}\"}]'");
    }
    if (!self->has_uuid_keys && (collection->has_text_keys || collection->has_integer_keys)) {
        return STATUS_NOT_FOUND;
    }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "the key \"%.*s\" is not a UUID, unlike the collection's keys; "
                   "to import all keys as strings, use --types COLUMN:string",
                   rows__shown(cell), (const char *)cell.data);
}

// A column has one type. That of the collection's keys comes first, because 7 beside "7" would be a
// second document. Otherwise the first row decides.
enum status rows__take_document_key(struct rows *self, struct slice cell, uint64_t line,
                                    struct err *err) {
    if (self->key_field != NULL) { return take_declared_key(self, cell, err); }
    const struct rows_collection *collection = self->options.collection;
    const enum status st =
        collection->has_uuid_keys ? take_uuid_key(self, cell, err) : STATUS_NOT_FOUND;
    if (st != STATUS_NOT_FOUND) { return st; }
    const bool is_integer = document_key_is_integer(cell);
    const bool is_known = collection->has_text_keys != collection->has_integer_keys;
    if (self->count == 0) {
        self->is_string[0] = is_known ? collection->has_text_keys : !is_integer;
    }
    if (!self->is_string[0] && !is_integer) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "the key \"%.*s\" is not a plain integer, unlike %s; to import "
                       "all keys as strings, use --key '{COLUMN}'",
                       rows__shown(cell), (const char *)cell.data,
                       is_known ? "the collection's keys" : "the first row's");
    }
    warnings_check_key(&self->warnings, line, cell);
    return self->is_string[0] ? document_key_of_string(cell, &self->key, err)
                              : document_key_of_json(cell, &self->key, err);
}

// --- All formats

enum status rows__finish_document(struct rows *self, struct err *err) {
    const struct rows_options *options = &self->options;
    const struct slice prefix = options->collection->prefix;
    if (self->format == ROWS_DEBIAN) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "--collection needs JSON, CSV or TSV");
    }
    if (options->collection->field_count > 0 && options->collection->fields[0].is_from_user &&
        !rows__has_field_columns(self->table)) {
        return err_set(
            err, STATUS_INVALID_ARGUMENT,
            "--types applies only to columns of CSV or TSV, but these documents are JSON");
    }
    if (options->key.is_tuple && slice_has_prefix(buf_slice(&self->key), prefix)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "with --collection, --key is only the document's own key: omit the "
                       "collection's name and \"doc\"");
    }
    const struct buf own = self->key;
    self->key = self->scratch;
    self->scratch = own;
    buf_reset(&self->key);
    text_add(&self->key, prefix);
    enum status st = STATUS_OK;
    if (options->key.count > 0 && !options->key.is_tuple) {
        st = document_key_of_string(buf_slice(&own), &self->key, err);
    } else {
        text_add(&self->key, buf_slice(&own));
    }
    if (st == STATUS_OK && (st = document_check(buf_slice(&self->value), err)) != STATUS_OK) {
        err_wrap(err, "the document");
    }
    return st;
}
