// SPDX-License-Identifier: Apache-2.0
// The request of DocWrite. Its JSON is validated in a second pass, which a transaction on the loop
// can spread over several turns.
#include "api/data/doc_decode_internal.h"
#include "api/proto/lightcone.fields.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/utf8.h"
#include "txn/collection/collection_entries.h"

#include <assert.h>

static_assert(PB_DOC_MUTATION_INSERT + COLLECTION_PUT == PB_DOC_MUTATION_PUT &&
                  PB_DOC_MUTATION_INSERT + COLLECTION_UPDATE == PB_DOC_MUTATION_UPDATE &&
                  PB_DOC_MUTATION_INSERT + COLLECTION_DELETE == PB_DOC_MUTATION_DELETE,
              "the actions are in the order of their fields");

static const char *const JSON_FIELDS[] = {
    [COLLECTION_INSERT] = "insert", [COLLECTION_PUT] = "put", [COLLECTION_UPDATE] = "update.patch"};

// --- One write

// A repeated DocField of a message.
struct operand_list {
    const char *name;
    uint32_t number;
};
static const struct operand_list ADDS = {"update.add", PB_DOC_UPDATE_ADD};
static const struct operand_list IF_FIELDS = {"if_fields", PB_DOC_MUTATION_IF_FIELDS};

static enum status decode_operands(struct doc_decoder *self, struct slice message,
                                   struct operand_list list, const struct collection_operand **out,
                                   uint32_t *out_count) {
    const size_t count = data__doc_count(message, list.number);
    if (count == 0) { return STATUS_OK; }
    if (count > DATA_DOC_OPERANDS_MAX) {
        return data__too_many(self->refusal, list.name, DATA_DOC_OPERANDS_MAX);
    }
    struct collection_operand *operands = data__doc_alloc(self->doc, count * sizeof(*operands));
    *out = operands;
    struct proto_reader r;
    proto_reader_init(&r, message);
    for (struct proto_field field; proto_next(&r, &field);) {
        if (field.number != list.number) { continue; }
        struct proto_fields parts;
        if (!proto_fields_of(proto_get_bytes(&r, &field), &parts)) {
            return data__garbage(self->refusal);
        }
        const struct slice path = parts.bytes[PB_DOC_FIELD_PATH];
        if (path.size == 0 || path.size > COLLECTION_PATH_SIZE_MAX || !utf8_is_valid(path)) {
            (void)DOC_INVALID(self, "path", COLLECTION_PATH_SIZE_MAX,
                              "a path must be 1 to %d bytes of UTF-8", COLLECTION_PATH_SIZE_MAX);
            return data__refuse_within(self->refusal, "%s[%u]", list.name, *out_count);
        }
        operands[(*out_count)++] =
            (struct collection_operand){path, parts.bytes[PB_DOC_FIELD_JSON]};
    }
    return STATUS_OK;
}

// The fields of a DocMutation that need further decoding.
struct write_fields {
    struct slice collection;
    struct slice key;
    bool has_action;
    bool has_conditions;
};

static void get_write_field(struct proto_reader *r, const struct proto_field *field,
                            struct write_fields *fields, struct collection_write *out) {
    switch (field->number) {
    case PB_DOC_MUTATION_COLLECTION:
        fields->collection = proto_get_bytes(r, field);
        break;
    case PB_DOC_MUTATION_KEY:
        fields->key = proto_get_bytes(r, field);
        break;
    case PB_DOC_MUTATION_INSERT:
    case PB_DOC_MUTATION_PUT:
    case PB_DOC_MUTATION_UPDATE:
        out->action = (enum collection_action)(field->number - PB_DOC_MUTATION_INSERT);
        out->json = proto_get_bytes(r, field);
        fields->has_action = true;
        break;
    case PB_DOC_MUTATION_DELETE:
        out->action = COLLECTION_DELETE;
        out->json = SLICE_EMPTY;
        fields->has_action = proto_get_bool(r, field);
        break;
    case PB_DOC_MUTATION_TTL_MS:
        out->expiry = (struct command_expiry){.kind = COMMAND_EXPIRES_AFTER,
                                              .ttl_ms = proto_get_uint(r, field)};
        break;
    case PB_DOC_MUTATION_EXPIRES_AT:
        out->expiry = (struct command_expiry){.kind = COMMAND_EXPIRES_AT,
                                              .at.v = proto_get_fixed64(r, field)};
        break;
    case PB_DOC_MUTATION_IF_VERSION:
        out->if_version.v = proto_get_fixed64(r, field);
        break;
    case PB_DOC_MUTATION_IF_FIELDS:
        fields->has_conditions = true;
        break;
    case PB_DOC_MUTATION_RETURNS_DOCUMENT:
        out->returns_document = proto_get_bool(r, field);
        break;
    case PB_DOC_MUTATION_MISSING_OK:
        out->is_missing_ok = proto_get_bool(r, field);
        break;
    default:
        break;
    }
}

static enum status take_expiry(struct doc_decoder *self, struct collection_write *write) {
    write->has_expiry = write->expiry.kind != COMMAND_EXPIRES_NEVER;
    if (!write->has_expiry) { return STATUS_OK; }
    const bool is_ttl = write->expiry.kind == COMMAND_EXPIRES_AFTER;
    const enum status st = write->action == COLLECTION_DELETE
                               ? DOC_INVALID(self, NULL, 0, "a delete cannot set an expiry time")
                               : data__check_end(write->expiry, self->refusal);
    if (st != STATUS_OK) {
        return data__refuse_within(self->refusal, is_ttl ? "ttl_ms" : "expires_at");
    }
    if (!is_ttl && write->expiry.at.v == 0) { write->expiry.kind = COMMAND_EXPIRES_NEVER; }
    return STATUS_OK;
}

// The write's `json` is still its DocUpdate.
static enum status decode_update(struct doc_decoder *self, struct collection_write *write) {
    const struct slice update = write->json;
    struct proto_reader r;
    write->json = SLICE_EMPTY;
    proto_reader_init(&r, update);
    for (struct proto_field field; proto_next(&r, &field);) {
        if (field.number == PB_DOC_UPDATE_PATCH) { write->json = proto_get_bytes(&r, &field); }
    }
    if (r.status != STATUS_OK) { return data__garbage(self->refusal); }
    return decode_operands(self, update, ADDS, &write->adds, &write->add_count);
}

// The collection of the previous write, which most writes share.
struct last_collection {
    struct slice name;
    struct slice root;
};

static enum status decode_write(struct doc_decoder *self, struct slice message,
                                struct last_collection *last, struct collection_write *out) {
    struct write_fields fields = {0};
    struct proto_reader r;
    proto_reader_init(&r, message);
    for (struct proto_field field; proto_next(&r, &field);) {
        get_write_field(&r, &field, &fields, out);
    }
    if (r.status != STATUS_OK) { return data__garbage(self->refusal); }
    if (!fields.has_action) {
        return DOC_INVALID(self, out->action == COLLECTION_DELETE ? "delete" : NULL, 0,
                           "a write must set insert, put or update, or set delete to true");
    }
    enum status st = STATUS_OK;
    if (last->root.size == 0 || !slice_equal(fields.collection, last->name)) {
        last->name = fields.collection;
        st = data__doc_root(self, fields.collection, ACCESS_WRITE, &last->root);
    }
    if (st == STATUS_OK &&
        data__doc_key(self, last->root, fields.key, &out->key, NULL) != STATUS_OK) {
        st = data__refuse_within(self->refusal, "key");
    }
    if (st == STATUS_OK) { st = data__doc_audit_key(self, fields.key); }
    if (st == STATUS_OK) { st = take_expiry(self, out); }
    if (st == STATUS_OK && out->action == COLLECTION_UPDATE) { st = decode_update(self, out); }
    if (st == STATUS_OK && fields.has_conditions) {
        st = decode_operands(self, message, IF_FIELDS, &out->if_fields, &out->if_field_count);
    }
    return st;
}

// --- Validating JSON

static enum status check_size(struct slice json, const char *field, struct data_refusal *refusal) {
    if (json.size <= SHARD_VALUE_SIZE_MAX) { return STATUS_OK; }
    return data__refuse(refusal, STATUS_INVALID_ARGUMENT, field, SHARD_VALUE_SIZE_MAX,
                        "the JSON text has %zu bytes; at most %d are allowed", json.size,
                        SHARD_VALUE_SIZE_MAX);
}

static enum status check_operands(struct operand_list list, const struct collection_operand *items,
                                  uint32_t count, size_t *size, struct data_refusal *refusal) {
    for (uint32_t i = 0; i < count; i++) {
        struct slice *json = (struct slice *)&items[i].json;  // the call's own memory
        *size += json->size;
        if (*size > 2 * (size_t)SHARD_VALUE_SIZE_MAX) {
            return data__refuse(refusal, STATUS_INVALID_ARGUMENT, list.name,
                                2 * (size_t)SHARD_VALUE_SIZE_MAX,
                                "one write can have at most 2 MiB of JSON text");
        }
        if (data__doc_value(json, refusal) != STATUS_OK) {
            return data__refuse_within(refusal, "%s[%u].json", list.name, i);
        }
    }
    return STATUS_OK;
}

static enum status check_write(struct collection_write *write, size_t *out_size,
                               struct data_refusal *refusal) {
    enum status st = STATUS_OK;
    *out_size = write->json.size;
    if (write->json.size > 0 || write->action < COLLECTION_UPDATE) {
        struct collection_rejection why;
        st = check_size(write->json, JSON_FIELDS[write->action], refusal);
        if (st == STATUS_OK &&
            collection_document_check(write->json, &write->json, &why) != STATUS_OK) {
            st = data__doc_rejected(refusal, JSON_FIELDS[write->action], &why);
        }
    }
    if (st == STATUS_OK) {
        st = check_operands(ADDS, write->adds, write->add_count, out_size, refusal);
    }
    if (st != STATUS_OK) { return st; }
    return check_operands(IF_FIELDS, write->if_fields, write->if_field_count, out_size, refusal);
}

enum status data__doc_check(struct data_doc *self, size_t size_max, struct data_refusal *refusal) {
    for (size_t total = 0; !data__doc_is_checked(self) && total < size_max; self->checked_count++) {
        size_t size = 0;
        if (check_write(&self->writes[self->checked_count], &size, refusal) != STATUS_OK) {
            return data__refuse_within(refusal, "writes[%u]", self->checked_count);
        }
        total += size;
    }
    return STATUS_OK;
}

// --- The request

struct request_fields {
    struct data_common common;
    struct slice txn;
    struct slice note;
    bool settles;
    size_t write_count;
};

static bool get_request_fields(struct slice request, struct request_fields *out) {
    struct proto_reader r;
    proto_reader_init(&r, request);
    for (struct proto_field field; proto_next(&r, &field);) {
        switch (field.number) {
        case PB_DOC_WRITE_REQUEST_KEYSPACE:
            out->common.keyspace = proto_get_bytes(&r, &field);
            break;
        case PB_DOC_WRITE_REQUEST_KEYSPACE_ID:
            out->common.keyspace_id = proto_get_uint32(&r, &field);
            break;
        case PB_DOC_WRITE_REQUEST_TXN_ID:
            out->txn = proto_get_bytes(&r, &field);
            break;
        case PB_DOC_WRITE_REQUEST_WRITES:
            (void)proto_get_bytes(&r, &field);
            out->write_count++;
            break;
        case PB_DOC_WRITE_REQUEST_HLC:
            out->common.hlc.v = proto_get_fixed64(&r, &field);
            break;
        case PB_DOC_WRITE_REQUEST_SETTLE:
            out->settles = proto_get_bool(&r, &field);
            break;
        case PB_DOC_WRITE_REQUEST_NOTE:
            out->note = proto_get_bytes(&r, &field);
            break;
        default:
            break;
        }
    }
    return r.status == STATUS_OK;
}

static enum status decode_writes(struct doc_decoder *self, struct slice request, size_t count) {
    struct data_doc *doc = self->doc;
    struct collection_writes *writes = &doc->call.writes;
    struct last_collection last = {0};
    writes->items = doc->writes = data__doc_alloc(doc, count * sizeof(*doc->writes));
    writes->default_ttl_ms = directory_ttl_ms(self->scratch->directory, self->keyspace);
    struct proto_reader r;
    proto_reader_init(&r, request);
    for (struct proto_field field; proto_next(&r, &field);) {
        if (field.number != PB_DOC_WRITE_REQUEST_WRITES) { continue; }
        if (decode_write(self, field.bytes, &last, &doc->writes[writes->count]) != STATUS_OK) {
            return data__refuse_within(self->refusal, "writes[%u]", writes->count);
        }
        if (writes->count++ == 0) { doc->call.root = last.root; }
    }
    return STATUS_OK;
}

static enum status encode_envelope(struct doc_decoder *self) {
    struct data_doc *doc = self->doc;
    struct data_scratch *scratch = self->scratch;
    const uint32_t count = doc->call.writes.count;
    struct command_mutation *names = data__doc_alloc(doc, count * sizeof(*names));
    uint8_t *space = data__doc_alloc(doc, (size_t)count * COLLECTION_WRITE_NAME_SIZE);
    for (uint32_t i = 0; i < count; i++) {
        names[i] = collection_write_name(&doc->writes[i], i,
                                         space + (size_t)i * COLLECTION_WRITE_NAME_SIZE);
    }
    const struct command_commit commit = {doc->txn, .mutation_count = count, .mutations = names};
    struct codec_writer w = codec_rewrite(&scratch->merges);
    command_stamp_encode(&w, &scratch->stamp);
    data__register_id(&w, scratch, &commit);
    command_commit_encode(&w, &commit);
    if (w.status != STATUS_OK) {
        return data__refuse(self->refusal, w.status, NULL, 0, "out of memory");
    }
    struct router_call *step = &doc->step;
    step->kind = COMMAND_COMMIT;
    step->payload = doc->call.writes.envelope = data__doc_keep(doc, buf_slice(&scratch->merges));
    const enum status st = command_commit_span(step->payload, &step->key, &step->key_high);
    ASSERT(st == STATUS_OK);
    return STATUS_OK;
}

static enum status name_request(struct doc_decoder *self, const struct request_fields *fields) {
    struct data_doc *doc = self->doc;
    enum status st = data__commit_id(fields->txn, self->origin.needs_id || fields->settles,
                                     &doc->txn, self->refusal);
    if (st == STATUS_OK) {
        st = data__commit_stamp(self->scratch, self->keyspace, fields->note, self->refusal);
    }
    if (st == STATUS_OK) { st = data__doc_check(doc, SIZE_MAX, self->refusal); }
    if (st != STATUS_OK) { return st; }
    doc->call.writes.is_only_copy = fields->txn.size == 0;
    doc->asker.settles = fields->settles;
    doc->asker.user = data__user(self->scratch, doc->txn);
    return encode_envelope(self);
}

enum status data__doc_decode_write(struct doc_decoder *self, struct slice request) {
    struct request_fields fields = {0};
    if (!get_request_fields(request, &fields)) { return data__garbage(self->refusal); }
    enum status st = data__doc_keyspace(self, &fields.common);
    if (st != STATUS_OK) { return st; }
    if (fields.write_count == 0 || fields.write_count > COLLECTION_WRITES_MAX) {
        return DOC_INVALID(self, "writes", COLLECTION_WRITES_MAX,
                           "expected 1 to %d writes, got %zu", COLLECTION_WRITES_MAX,
                           fields.write_count);
    }
    st = decode_writes(self, request, fields.write_count);
    if (st != STATUS_OK) { return st; }
    if (self->origin.keyspace == 0) { return name_request(self, &fields); }
    if (fields.txn.size == 0 && fields.note.size == 0 && !fields.settles) { return STATUS_OK; }
    return DOC_INVALID(
        self, fields.note.size > 0 ? "note" : "txn_id", 0,
        "a transaction has its own ID and note; leave txn_id, settle and note unset");
}
