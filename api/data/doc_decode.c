// SPDX-License-Identifier: Apache-2.0
// The requests of the collection calls, except DocWrite. Repeated fields are counted before they
// cost memory. An error names its field from the inside out, so success formats no text.
#include "api/data/doc_decode_internal.h"
#include "api/proto/lightcone.fields.h"
#include "dataplane/base/utf8.h"
#include "dataplane/codec/json_scan.h"
#include "txn/collection/collection_entries.h"
#include "txn/collection/collection_key.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

// --- Errors

enum status data__refuse_within(struct data_refusal *refusal, const char *format, ...) {
    char path[2 * DATA_FIELD_SIZE];
    va_list args;
    va_start(args, format);
    const size_t size = (size_t)vsnprintf(path, DATA_FIELD_SIZE, format, args);
    va_end(args);
    if (refusal->field[0] != 0) {
        (void)snprintf(path + size, sizeof(path) - size, ".%s", refusal->field);
    }
    (void)snprintf(refusal->field, sizeof(refusal->field), "%.*s", DATA_FIELD_SIZE - 1, path);
    return refusal->status;
}

enum status data__doc_rejected(struct data_refusal *refusal, const char *field,
                               const struct collection_rejection *why) {
    struct slice text = slice_make(why->message, strnlen(why->message, ERR_MESSAGE_SIZE - 1));
    while (!utf8_is_valid(text)) {
        text.size--;
    }
    (void)data__refuse(refusal, STATUS_INVALID_ARGUMENT, field, 0, "%.*s", (int)text.size,
                       why->message);
    refusal->reason = why->reason[0] != 0 ? why->reason : NULL;
    return refusal->status;
}

// --- Parts

size_t data__doc_count(struct slice message, uint32_t number) {
    size_t count = 0;
    struct proto_reader r;
    proto_reader_init(&r, message);
    for (struct proto_field field; proto_next(&r, &field);) {
        count += field.number == number;
    }
    return count;
}

enum status data__doc_keyspace(struct doc_decoder *self, const struct data_common *common) {
    const uint32_t own = self->origin.keyspace;
    self->keyspace = own;
    self->doc->hlc = common->hlc;
    if (own == 0 || common->keyspace.size > 0 || common->keyspace_id != 0) {
        const enum status st = data__keyspace(self->scratch, common->keyspace, common->keyspace_id,
                                              &self->keyspace, self->refusal);
        if (st != STATUS_OK) { return st; }
    }
    if (own != 0 && self->keyspace != own) {
        return DOC_INVALID(self, "keyspace", 0, "a transaction cannot use a second keyspace");
    }
    if (!directory_is_staging(self->scratch->directory, self->keyspace)) { return STATUS_OK; }
    return data__refuse(self->refusal, STATUS_FAILED_PRECONDITION, "keyspace", 0,
                        "a restore is filling this keyspace; use its collections once that has "
                        "finished");
}

enum status data__doc_root(struct doc_decoder *self, struct slice name, enum access_use use,
                           struct slice *out_root) {
    struct buf *key = &self->scratch->merges;
    buf_reset(key);
    if (name.size == 0 || collection_key_root(key, self->keyspace, name) != STATUS_OK ||
        collection_key_end(key) != STATUS_OK) {
        return DOC_INVALID(self, "collection", 0,
                           "a collection needs a name in UTF-8 that leaves room in a key of %d "
                           "bytes; got %zu bytes",
                           SHARD_USER_KEY_SIZE_MAX, name.size);
    }
    *out_root = data__doc_keep(self->doc, slice_make(key->data, key->size - 1));
    const struct access_span span = access_span_of_range(*out_root, buf_slice(key));
    self->refusal->status =
        access_list_need_collection(&self->access, &span, name, use, &self->refusal->err);
    if (self->refusal->status == STATUS_OK) { return STATUS_OK; }
    return data__refuse_within(self->refusal, "collection");
}

static bool get_key(struct slice message, struct collection_doc_key *out) {
    bool has_form = false;
    struct proto_reader r;
    proto_reader_init(&r, message);
    for (struct proto_field field; proto_next(&r, &field);) {
        if (field.number == PB_DOC_KEY_INTEGER) {
            out->form = COLLECTION_FORM_INTEGER;
            out->integer = (int64_t)proto_get_uint(&r, &field);
        } else if (field.number == PB_DOC_KEY_TEXT || field.number == PB_DOC_KEY_TUPLE) {
            out->form =
                field.number == PB_DOC_KEY_TEXT ? COLLECTION_FORM_TEXT : COLLECTION_FORM_TUPLE;
            out->bytes = proto_get_bytes(&r, &field);
        }
        has_form |= field.number <= PB_DOC_KEY_TUPLE;
    }
    return has_form && r.status == STATUS_OK;
}

enum status data__doc_key(struct doc_decoder *self, struct slice root, struct slice message,
                          struct slice *out_key, struct slice *out_primary) {
    struct buf *stored = &self->scratch->merges;
    struct collection_doc_key key = {0};
    buf_reset(stored);
    enum status st = collection_key_document(stored, root, SLICE_EMPTY);
    const size_t prefix_size = stored->size;
    if (st == STATUS_OK && !get_key(message, &key)) { st = STATUS_INVALID_ARGUMENT; }
    const bool is_long = key.bytes.size > SHARD_USER_KEY_SIZE_MAX;
    if (st == STATUS_OK && !is_long) { st = collection_primary_pack(stored, key); }
    if (st != STATUS_OK) {
        return DOC_INVALID(self, NULL, 0,
                           "a key must be UTF-8 text, an integer, or a packed tuple of one or more "
                           "elements");
    }
    if (is_long || stored->size > SHARD_KEY_SIZE_MAX) {
        return DOC_INVALID(self, NULL, SHARD_USER_KEY_SIZE_MAX,
                           "the key is too long: packed with its collection's name, it can have "
                           "at most %d bytes",
                           SHARD_USER_KEY_SIZE_MAX);
    }
    const struct slice primary = slice_make(stored->data + prefix_size, stored->size - prefix_size);
    if (out_key != NULL) { *out_key = data__doc_keep(self->doc, buf_slice(stored)); }
    if (out_primary != NULL) { *out_primary = data__doc_keep(self->doc, primary); }
    return STATUS_OK;
}

// An integer is recorded as its decimal text, so that it can be looked up like a text key.
enum status data__doc_audit_key(struct doc_decoder *self, struct slice message) {
    struct collection_doc_key key = {0};
    if (!access_list_wants_documents(&self->access) || !get_key(message, &key)) {
        return STATUS_OK;
    }
    char digits[sizeof("-9223372036854775808")];
    if (key.form == COLLECTION_FORM_INTEGER) {
        (void)snprintf(digits, sizeof(digits), "%" PRId64, key.integer);
        key.bytes = slice_from_string(digits);
    }
    self->refusal->status = access_list_add_document(&self->access, key.bytes, &self->refusal->err);
    return self->refusal->status;
}

enum status data__doc_value(struct slice *json, struct data_refusal *refusal) {
    struct json_scan scan = {.depth_max = COLLECTION_DEPTH_MAX};
    if (json_scan(&scan, *json) == STATUS_OK) {
        *json = scan.value;
        return STATUS_OK;
    }
    const bool is_deep = scan.cause == JSON_CAUSE_TOO_DEEP;
    (void)data__refuse(refusal, STATUS_INVALID_ARGUMENT, NULL, is_deep ? COLLECTION_DEPTH_MAX : 0,
                       "the value must be JSON text, such as \"Oslo\" with its quotes: %s at "
                       "byte %zu",
                       json_cause_text(scan.cause), scan.offset);
    refusal->reason = is_deep ? PROTO_REASON_TOO_DEEP : PROTO_REASON_INVALID_JSON;
    return refusal->status;
}

// --- What all five requests begin with

static_assert(PB_DOC_GET_REQUEST_COLLECTION == 3 && PB_DOC_FIND_REQUEST_COLLECTION == 3 &&
                  PB_INDEX_LIST_REQUEST_COLLECTION == 3 &&
                  PB_INDEX_CHANGE_REQUEST_COLLECTION == 3 &&
                  PB_INDEX_VERIFY_REQUEST_COLLECTION == 3 && PB_INDEX_CHANGE_REQUEST_HLC == 6 &&
                  PB_INDEX_VERIFY_REQUEST_HLC == 6,
              "decode_head serves them all");

static enum status take_level(struct doc_decoder *self, struct command_snapshot level) {
    self->doc->call.level = level;
    if (self->origin.keyspace == 0) {
        return data__check_snapshot(&self->doc->call.level, self->refusal);
    }
    if (level.consistency == COMMAND_STRONG &&
        (level.at.v | level.at_least.v | level.staleness_us) == 0) {
        return STATUS_OK;
    }
    return DOC_INVALID(self, level.at.v != 0 ? "at" : "consistency", 0,
                       "a transaction reads at its own snapshot; leave the read level unset");
}

static enum status decode_head(struct doc_decoder *self, struct slice request,
                               enum access_use use) {
    const bool has_level =
        self->origin.kind != COLLECTION_CALL_CHANGE && self->origin.kind != COLLECTION_CALL_VERIFY;
    struct data_common common = {.snapshot.consistency = COMMAND_STRONG};
    struct slice name = SLICE_EMPTY;
    enum status st = STATUS_OK;
    struct proto_reader r;
    proto_reader_init(&r, request);
    for (struct proto_field field; st == STATUS_OK && proto_next(&r, &field);) {
        const bool is_level = field.number >= PB_DOC_GET_REQUEST_CONSISTENCY &&
                              field.number <= PB_DOC_GET_REQUEST_MAX_STALENESS_US;
        if (field.number == PB_DOC_GET_REQUEST_COLLECTION) {
            name = proto_get_bytes(&r, &field);
        } else if (field.number < PB_DOC_GET_REQUEST_COLLECTION || (has_level && is_level)) {
            st = data__get_common(&r, &field, PROTO_SNAPSHOT_OF_RANGE, &common, self->refusal);
        } else if (!has_level && field.number == PB_INDEX_CHANGE_REQUEST_HLC) {
            common.hlc.v = proto_get_fixed64(&r, &field);
        }
    }
    if (st == STATUS_OK && r.status != STATUS_OK) { st = data__garbage(self->refusal); }
    if (st == STATUS_OK) { st = data__doc_keyspace(self, &common); }
    if (st == STATUS_OK) { st = data__doc_root(self, name, use, &self->doc->call.root); }
    return st == STATUS_OK ? take_level(self, common.snapshot) : st;
}

// --- DocGet

static enum status decode_get(struct doc_decoder *self, struct slice request) {
    const enum status st = decode_head(self, request, ACCESS_READ);
    if (st != STATUS_OK) { return st; }
    const size_t count = data__doc_count(request, PB_DOC_GET_REQUEST_KEYS);
    if (count == 0 || count > COLLECTION_KEYS_MAX) {
        return DOC_INVALID(self, "keys", COLLECTION_KEYS_MAX, "expected 1 to %d keys, got %zu",
                           COLLECTION_KEYS_MAX, count);
    }
    struct collection_get *get = &self->doc->call.get;
    struct slice *primaries = data__doc_alloc(self->doc, count * sizeof(*primaries));
    get->primaries = primaries;
    struct proto_reader r;
    proto_reader_init(&r, request);
    for (struct proto_field field; proto_next(&r, &field);) {
        if (field.number != PB_DOC_GET_REQUEST_KEYS) { continue; }
        if (data__doc_key(self, self->doc->call.root, proto_get_bytes(&r, &field), NULL,
                          &primaries[get->count]) != STATUS_OK) {
            return data__refuse_within(self->refusal, "keys[%u]", get->count);
        }
        if (data__doc_audit_key(self, field.bytes) != STATUS_OK) { return self->refusal->status; }
        get->count++;
    }
    return STATUS_OK;
}

// --- DocFind

static enum status check_find_value(struct doc_decoder *self, struct slice *json) {
    if (json->size <= DATA_DOC_VALUE_SIZE_MAX) { return data__doc_value(json, self->refusal); }
    (void)DOC_INVALID(self, NULL, DATA_DOC_VALUE_SIZE_MAX,
                      "the value has %zu bytes, which no index entry can hold", json->size);
    self->refusal->reason = PROTO_REASON_TOO_LONG;
    return STATUS_INVALID_ARGUMENT;
}

static enum status decode_bound(struct doc_decoder *self, struct slice message,
                                struct collection_bound *out) {
    uint32_t form = 0;
    struct proto_reader r;
    proto_reader_init(&r, message);
    for (struct proto_field field; proto_next(&r, &field);) {
        if (field.number == PB_DOC_BOUND_EXCLUSIVE) {
            out->is_exclusive = proto_get_bool(&r, &field);
        } else if (field.number == PB_DOC_BOUND_JSON || field.number == PB_DOC_BOUND_KEY) {
            form = field.number;
            out->value = proto_get_bytes(&r, &field);
        }
    }
    if (r.status != STATUS_OK) { return data__garbage(self->refusal); }
    if (form == 0) { return STATUS_OK; }
    if ((form == PB_DOC_BOUND_JSON) != (self->doc->call.find.index.size > 0)) {
        return DOC_INVALID(self, NULL, 0, "a bound needs `json` with an index, and `key` without");
    }
    return form == PB_DOC_BOUND_JSON
               ? check_find_value(self, &out->value)
               : data__doc_key(self, self->doc->call.root, out->value, NULL, &out->value);
}

// Leaves the encoded bounds in `out_bounds`.
static bool get_find_fields(struct slice request, struct collection_find *find,
                            struct slice *values, struct slice out_bounds[2]) {
    struct proto_reader r;
    proto_reader_init(&r, request);
    for (struct proto_field field; proto_next(&r, &field);) {
        switch (field.number) {
        case PB_DOC_FIND_REQUEST_INDEX:
            find->index = proto_get_bytes(&r, &field);
            break;
        case PB_DOC_FIND_REQUEST_VALUES:
            values[find->query.value_count++] = proto_get_bytes(&r, &field);
            break;
        case PB_DOC_FIND_REQUEST_LOWER:
        case PB_DOC_FIND_REQUEST_UPPER:
            out_bounds[field.number == PB_DOC_FIND_REQUEST_UPPER] = proto_get_bytes(&r, &field);
            break;
        case PB_DOC_FIND_REQUEST_REVERSE:
            find->query.is_reverse = proto_get_bool(&r, &field);
            break;
        case PB_DOC_FIND_REQUEST_LIMIT:
            find->limit = proto_get_uint32(&r, &field);
            break;
        case PB_DOC_FIND_REQUEST_AFTER:
            find->query.after = proto_get_bytes(&r, &field);
            break;
        case PB_DOC_FIND_REQUEST_COUNT_ONLY:
            find->is_count_only = proto_get_bool(&r, &field);
            break;
        default:
            break;
        }
    }
    return r.status == STATUS_OK;
}

static enum status decode_find(struct doc_decoder *self, struct slice request) {
    const enum status st = decode_head(self, request, ACCESS_READ);
    if (st != STATUS_OK) { return st; }
    const size_t count = data__doc_count(request, PB_DOC_FIND_REQUEST_VALUES);
    if (count > DATA_DOC_VALUES_MAX) {
        return data__too_many(self->refusal, "values", DATA_DOC_VALUES_MAX);
    }
    struct collection_find *find = &self->doc->call.find;
    struct slice *values = data__doc_alloc(self->doc, count * sizeof(*values));
    struct slice bounds[2] = {0};
    find->query.values = values;
    if (!get_find_fields(request, find, values, bounds)) { return data__garbage(self->refusal); }
    size_t size = 0;
    for (uint32_t i = 0; i < find->query.value_count; i++) {
        if (check_find_value(self, &values[i]) != STATUS_OK) {
            return data__refuse_within(self->refusal, "values[%u]", i);
        }
        size += values[i].size;
        if (size > DATA_DOC_VALUE_SIZE_MAX) {
            return DOC_INVALID(self, "values", DATA_DOC_VALUE_SIZE_MAX,
                               "the values are longer than any index entry");
        }
    }
    if (decode_bound(self, bounds[0], &find->query.lower) != STATUS_OK) {
        return data__refuse_within(self->refusal, "lower");
    }
    if (decode_bound(self, bounds[1], &find->query.upper) != STATUS_OK) {
        return data__refuse_within(self->refusal, "upper");
    }
    return STATUS_OK;
}

// --- IndexChange and IndexVerify

static enum status decode_definition(struct doc_decoder *self, struct slice message,
                                     struct collection_definition *out) {
    const size_t count = data__doc_count(message, PB_INDEX_DEFINITION_FIELDS);
    if (count > COLLECTION_FIELDS_MAX) {
        return data__too_many(self->refusal, "create.fields", COLLECTION_FIELDS_MAX);
    }
    struct collection_field_text *fields = data__doc_alloc(self->doc, count * sizeof(*fields));
    bool is_valid = true;
    struct proto_reader r;
    proto_reader_init(&r, message);
    for (struct proto_field field; proto_next(&r, &field);) {
        if (field.number == PB_INDEX_DEFINITION_NAME) { out->name = proto_get_bytes(&r, &field); }
        if (field.number == PB_INDEX_DEFINITION_UNIQUE) {
            out->is_unique = proto_get_bool(&r, &field);
        }
        if (field.number != PB_INDEX_DEFINITION_FIELDS) { continue; }
        struct proto_fields parts;
        is_valid &= proto_fields_of(proto_get_bytes(&r, &field), &parts);
        fields[out->field_count++] = (struct collection_field_text){
            parts.bytes[PB_INDEX_FIELD_PATH], parts.bytes[PB_INDEX_FIELD_TYPE]};
    }
    if (!is_valid || r.status != STATUS_OK) { return data__garbage(self->refusal); }
    out->fields = fields;
    struct collection_rejection why;
    if (collection_definition_check(out, &why) == STATUS_OK) { return STATUS_OK; }
    return data__doc_rejected(self->refusal, "create", &why);
}

static enum status decode_change(struct doc_decoder *self, struct slice request) {
    const enum status st = decode_head(self, request, ACCESS_WRITE);
    if (st != STATUS_OK) { return st; }
    struct collection_change *change = &self->doc->call.change;
    struct slice body = SLICE_EMPTY;
    struct proto_reader r;
    proto_reader_init(&r, request);
    for (struct proto_field field; proto_next(&r, &field);) {
        if (field.number == PB_INDEX_CHANGE_REQUEST_INDEX_ID) {
            change->index_id = proto_get_uint(&r, &field);
        } else if (field.number == PB_INDEX_CHANGE_REQUEST_CREATE ||
                   field.number == PB_INDEX_CHANGE_REQUEST_DROP) {
            change->is_drop = field.number == PB_INDEX_CHANGE_REQUEST_DROP;
            body = proto_get_bytes(&r, &field);
        }
    }
    if (r.status != STATUS_OK) { return data__garbage(self->refusal); }
    if (body.size == 0) {
        return DOC_INVALID(self, "change", 0, "name an index to `create` or to `drop`");
    }
    if (!change->is_drop) { return decode_definition(self, body, &change->definition); }
    change->definition.name = body;
    return STATUS_OK;
}

static enum status decode_verify(struct doc_decoder *self, struct slice request) {
    struct collection_verify *verify = &self->doc->call.verify;
    struct proto_reader r;
    proto_reader_init(&r, request);
    for (struct proto_field field; proto_next(&r, &field);) {
        if (field.number == PB_INDEX_VERIFY_REQUEST_AFTER) {
            verify->after = proto_get_bytes(&r, &field);
        } else if (field.number == PB_INDEX_VERIFY_REQUEST_REPAIR) {
            verify->repairs = proto_get_bool(&r, &field);
        }
    }
    if (r.status != STATUS_OK) { return data__garbage(self->refusal); }
    return decode_head(self, request, verify->repairs ? ACCESS_WRITE : ACCESS_READ);
}

// --- All of them

static enum status decode(struct doc_decoder *self, struct slice request) {
    switch (self->origin.kind) {
    case COLLECTION_CALL_GET:
        return decode_get(self, request);
    case COLLECTION_CALL_WRITE:
        return data__doc_decode_write(self, request);
    case COLLECTION_CALL_FIND:
        return decode_find(self, request);
    case COLLECTION_CALL_LIST:
        break;
    case COLLECTION_CALL_CHANGE:
        return decode_change(self, request);
    case COLLECTION_CALL_VERIFY:
        return decode_verify(self, request);
    }
    return decode_head(self, request, ACCESS_READ);
}

enum status data__doc_decode(struct data_scratch *scratch, struct data_doc_origin origin,
                             struct slice request, struct data_doc **out,
                             struct data_refusal *refusal) {
    struct data_doc *doc = data__doc_create(request, &request);
    if (doc == NULL) {
        return data__refuse(refusal, STATUS_RESOURCE_EXHAUSTED, NULL, 0, "out of memory");
    }
    doc->call.kind = origin.kind;
    struct doc_decoder decoder = {scratch, doc, origin, .refusal = refusal};
    access_list_init(&decoder.access, &scratch->access);
    enum status st = decode(&decoder, request);
    if (st == STATUS_OK) { st = refusal->status = access_list_end(&decoder.access, &refusal->err); }
    if (st == STATUS_OK) {
        *out = doc;
    } else {
        data__doc_destroy(doc);
    }
    return st;
}
