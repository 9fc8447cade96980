// SPDX-License-Identifier: Apache-2.0
// The document calls are hot, so their messages are encoded and decoded by hand.
#include "api/client/collection.h"
#include "dataplane/base/mem.h"

#include <string.h>

enum { LC_DOC_OVERHEAD = 32 };

// --- Keys ---

struct lc_doc_key lc_doc_key_text(struct slice text) {
    return (struct lc_doc_key){LC_DOC_KEY_TEXT, .bytes = text};
}

struct lc_doc_key lc_doc_key_integer(int64_t integer) {
    return (struct lc_doc_key){LC_DOC_KEY_INTEGER, .integer = integer};
}

struct lc_doc_key lc_doc_key_tuple(struct slice packed) {
    return (struct lc_doc_key){LC_DOC_KEY_TUPLE, .bytes = packed};
}

void lc_tuple_add_doc_key(struct lc_tuple *self, struct lc_doc_key key) {
    if (key.form == LC_DOC_KEY_TEXT) { lc_tuple_add_string(self, key.bytes); }
    if (key.form == LC_DOC_KEY_INTEGER) { lc_tuple_add_integer(self, key.integer); }
    if (key.form != LC_DOC_KEY_TUPLE || key.bytes.size == 0 || self->status != STATUS_OK) {
        return;
    }
    if (key.bytes.size > LC_TUPLE_SIZE_MAX - self->size) {
        self->status = STATUS_RESOURCE_EXHAUSTED;
        return;
    }
    memcpy(self->data + self->size, key.bytes.data, key.bytes.size);
    self->size += key.bytes.size;
}

static struct slice lc_text(const char *text) {
    return text != NULL ? slice_from_string(text) : SLICE_EMPTY;
}

struct lc_tuple lc_doc_row_key(const char *collection, struct lc_doc_key key) {
    struct lc_tuple tuple = {0};
    lc_tuple_add_string(&tuple, lc_text(collection));
    lc_tuple_add_string(&tuple, SLICE_LITERAL("doc"));
    lc_tuple_add_doc_key(&tuple, key);
    return tuple;
}

enum status lc__route_to_schema(struct lc_request *request, uint32_t keyspace,
                                const char *collection) {
    struct lc_tuple tuple = {0};
    lc_tuple_add_string(&tuple, lc_text(collection));
    lc_tuple_add_string(&tuple, SLICE_LITERAL("schema"));
    return lc__route(request, keyspace, slice_make(tuple.data, tuple.size));
}

// --- Requests ---

static void lc_put_key(struct proto_writer *w, uint32_t field, struct lc_doc_key key) {
    const size_t mark = proto_open(w, field, key.bytes.size + 2);
    switch (key.form) {
    case LC_DOC_KEY_TEXT:
        proto_put_bytes_always(w, PB_DOC_KEY_TEXT, key.bytes);
        break;
    case LC_DOC_KEY_INTEGER:
        proto_put_uint_always(w, PB_DOC_KEY_INTEGER, (uint64_t)key.integer);
        break;
    case LC_DOC_KEY_TUPLE:
        proto_put_bytes_always(w, PB_DOC_KEY_TUPLE, key.bytes);
        break;
    }
    proto_close(w, mark);
}

void lc__put_doc_snapshot(struct proto_writer *w, struct lc_request *request, uint32_t keyspace,
                          const struct lc_snapshot *snapshot) {
    struct lc_snapshot level = *snapshot;
    if (level.consistency == LC_SESSION && level.at_least == 0) {
        level.at_least = request->session;
    }
    proto_put_uint(w, PB_DOC_GET_REQUEST_KEYSPACE_ID, keyspace);
    lc__put_snapshot(w, PROTO_SNAPSHOT_OF_RANGE, &level, request->hlc);
    request->any_replica = !lc__is_strong(level.consistency);
}

void lc__put_doc_get(struct proto_writer *w, const struct lc_doc_get *get) {
    proto_put_bytes(w, PB_DOC_GET_REQUEST_COLLECTION, lc_text(get->collection));
    for (uint32_t i = 0; i < get->key_count; i++) {
        lc_put_key(w, PB_DOC_GET_REQUEST_KEYS, get->keys[i]);
    }
}

static void lc_put_bound(struct proto_writer *w, uint32_t field, const struct lc_doc_bound *bound) {
    if (bound->json.size == 0 && bound->key.form == 0) { return; }
    const size_t mark = proto_open(w, field, bound->json.size + bound->key.bytes.size);
    proto_put_bytes(w, PB_DOC_BOUND_JSON, bound->json);
    if (bound->key.form != 0) { lc_put_key(w, PB_DOC_BOUND_KEY, bound->key); }
    proto_put_uint(w, PB_DOC_BOUND_EXCLUSIVE, bound->exclusive);
    proto_close(w, mark);
}

void lc__put_doc_find(struct proto_writer *w, const struct lc_doc_find *find) {
    proto_put_bytes(w, PB_DOC_FIND_REQUEST_COLLECTION, lc_text(find->collection));
    proto_put_bytes(w, PB_DOC_FIND_REQUEST_INDEX, lc_text(find->index));
    for (uint32_t i = 0; i < find->value_count; i++) {
        proto_put_bytes_always(w, PB_DOC_FIND_REQUEST_VALUES, find->values[i]);
    }
    lc_put_bound(w, PB_DOC_FIND_REQUEST_LOWER, &find->lower);
    lc_put_bound(w, PB_DOC_FIND_REQUEST_UPPER, &find->upper);
    proto_put_uint(w, PB_DOC_FIND_REQUEST_REVERSE, find->reverse);
    proto_put_uint(w, PB_DOC_FIND_REQUEST_LIMIT, find->limit);
    proto_put_bytes(w, PB_DOC_FIND_REQUEST_AFTER, find->after);
    proto_put_uint(w, PB_DOC_FIND_REQUEST_COUNT_ONLY, find->count_only);
}

static void lc_put_fields(struct proto_writer *w, uint32_t field, const struct lc_doc_field *fields,
                          uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        const size_t mark = proto_open(w, field, fields[i].json.size);
        proto_put_bytes(w, PB_DOC_FIELD_PATH, lc_text(fields[i].path));
        proto_put_bytes(w, PB_DOC_FIELD_JSON, fields[i].json);
        proto_close(w, mark);
    }
}

static void lc_put_action(struct proto_writer *w, const struct lc_doc_mutation *mutation) {
    switch (mutation->action) {
    case LC_DOC_INSERT:
        proto_put_bytes_always(w, PB_DOC_MUTATION_INSERT, mutation->json);
        break;
    case LC_DOC_PUT:
        proto_put_bytes_always(w, PB_DOC_MUTATION_PUT, mutation->json);
        break;
    case LC_DOC_UPDATE: {
        const size_t mark = proto_open(w, PB_DOC_MUTATION_UPDATE, mutation->json.size);
        proto_put_bytes(w, PB_DOC_UPDATE_PATCH, mutation->json);
        lc_put_fields(w, PB_DOC_UPDATE_ADD, mutation->adds, mutation->add_count);
        proto_close(w, mark);
        break;
    }
    case LC_DOC_DELETE:
        proto_put_uint(w, PB_DOC_MUTATION_DELETE, 1);
        break;
    }
}

void lc__put_doc_mutations(struct proto_writer *w, const struct lc_doc_mutation *mutations,
                           uint32_t count) {
    for (const struct lc_doc_mutation *it = mutations; count > 0; it++, count--) {
        const size_t mark = proto_open(w, PB_DOC_WRITE_REQUEST_WRITES,
                                       it->json.size + it->key.bytes.size + LC_DOC_OVERHEAD);
        proto_put_bytes(w, PB_DOC_MUTATION_COLLECTION, lc_text(it->collection));
        lc_put_key(w, PB_DOC_MUTATION_KEY, it->key);
        lc_put_action(w, it);
        if (it->expiry == LC_DOC_TTL_MS) {
            proto_put_uint_always(w, PB_DOC_MUTATION_TTL_MS, it->expiry_value);
        } else if (it->expiry == LC_DOC_EXPIRES_AT) {
            proto_put_fixed64_always(w, PB_DOC_MUTATION_EXPIRES_AT, it->expiry_value);
        }
        proto_put_fixed64(w, PB_DOC_MUTATION_IF_VERSION, it->if_version);
        lc_put_fields(w, PB_DOC_MUTATION_IF_FIELDS, it->if_fields, it->if_field_count);
        proto_put_uint(w, PB_DOC_MUTATION_RETURNS_DOCUMENT, it->returns_document);
        proto_put_uint(w, PB_DOC_MUTATION_MISSING_OK, it->missing_ok);
        proto_close(w, mark);
    }
}

// --- Responses ---

static bool lc_decode_key(struct slice message, struct lc_doc_key *out) {
    struct proto_reader r;
    *out = (struct lc_doc_key){0};
    proto_reader_init(&r, message);
    for (struct proto_field field; proto_next(&r, &field);) {
        if (field.number == PB_DOC_KEY_TEXT) {
            *out = lc_doc_key_text(proto_get_bytes(&r, &field));
        } else if (field.number == PB_DOC_KEY_INTEGER) {
            *out = lc_doc_key_integer((int64_t)proto_get_uint(&r, &field));
        } else if (field.number == PB_DOC_KEY_TUPLE) {
            *out = lc_doc_key_tuple(proto_get_bytes(&r, &field));
        }
    }
    return r.status == STATUS_OK;
}

static bool lc_decode_document(struct slice message, struct lc_document *out) {
    struct proto_fields fields;
    if (!proto_fields_of(message, &fields)) { return false; }
    *out = (struct lc_document){.json = fields.bytes[PB_DOCUMENT_JSON],
                                .version = fields.values[PB_DOCUMENT_VERSION],
                                .expires_at = fields.values[PB_DOCUMENT_EXPIRES_AT],
                                .cursor = fields.bytes[PB_DOCUMENT_CURSOR]};
    return lc_decode_key(fields.bytes[PB_DOCUMENT_KEY], &out->key);
}

static uint32_t lc_count_fields(struct slice message, uint32_t number) {
    struct proto_reader r;
    uint32_t count = 0;
    proto_reader_init(&r, message);
    for (struct proto_field field; proto_next(&r, &field);) {
        count += field.number == number;
    }
    return count;
}

static void lc_decode_page_field(struct proto_reader *r, const struct proto_field *field,
                                 struct lc_doc_result *out) {
    if (field->number == PB_DOC_FIND_RESPONSE_COUNT) { out->count = proto_get_uint(r, field); }
    if (field->number == PB_DOC_FIND_RESPONSE_RESUME) { out->resume = proto_get_bytes(r, field); }
    if (field->number == PB_DOC_FIND_RESPONSE_SNAPSHOT) {
        out->snapshot = proto_get_fixed64(r, field);
    }
}

void *lc__doc_result_of(enum lc_kind kind, const struct lc_result *result,
                        struct lc_doc_result *out) {
    *out = (struct lc_doc_result){.result = *result};
    out->result.home = SLICE_EMPTY;
    const uint32_t number =
        kind == LC_KIND_DOC_WRITE ? PB_DOC_WRITE_RESPONSE_DOCUMENTS : PB_DOC_GET_RESPONSE_DOCUMENTS;
    const uint32_t count = lc_count_fields(result->home, number);
    struct lc_document *documents = count > 0 ? mem_alloc_array(count, sizeof(*documents)) : NULL;
    struct proto_reader r;
    bool valid = true;
    proto_reader_init(&r, result->home);
    for (struct proto_field field; valid && proto_next(&r, &field);) {
        if (field.number == number && out->document_count < count) {
            valid =
                lc_decode_document(proto_get_bytes(&r, &field), &documents[out->document_count++]);
        } else if (kind == LC_KIND_DOC_FIND) {
            lc_decode_page_field(&r, &field, out);
        }
    }
    out->documents = documents;
    if (!valid || r.status != STATUS_OK) {
        // The outcome of a write was decoded, and still holds.
        *out = (struct lc_doc_result){.result = out->result};
        out->result.status = STATUS_CORRUPT;
        out->result.message = SLICE_LITERAL("cannot decode the response");
        if (kind != LC_KIND_DOC_WRITE) { out->result.outcome = LC_ABORTED; }
    }
    return documents;
}

enum status lc__doc_reply_take(enum lc_kind kind, struct lc_reply *reply,
                               struct lc_doc_reply *out) {
    out->memory[0] = reply->memory;
    out->memory[1] = lc__doc_result_of(kind, &reply->result, &out->doc);
    *reply = (struct lc_reply){.memory = NULL};
    return out->doc.result.status;
}

void lc_doc_reply_free(struct lc_doc_reply *self) {
    mem_free(self->memory[0]);
    mem_free(self->memory[1]);
    *self = (struct lc_doc_reply){0};
}
