// SPDX-License-Identifier: Apache-2.0
// The responses of the collection calls.
#include "api/data/doc.h"
#include "api/proto/lightcone.fields.h"
#include "txn/collection/collection_key.h"

#include <assert.h>

enum { KEY_OVERHEAD = 8, DOCUMENT_OVERHEAD = 32, SMALL_HINT = 60 };

static_assert(PB_DOC_GET_RESPONSE_HEADER == 1 && PB_DOC_WRITE_RESPONSE_HEADER == 1,
              "as data__put_header writes it");

static void put_text(struct proto_writer *w, uint32_t field, const char *text) {
    proto_put_bytes(w, field, slice_from_string(text));
}

static void put_key(struct proto_writer *w, uint32_t field, struct slice primary) {
    struct buf scratch;
    buf_init(&scratch, SHARD_KEY_SIZE_MAX);
    const struct collection_doc_key key = collection_primary_unpack(primary, &scratch);
    const size_t mark = proto_open(w, field, primary.size + KEY_OVERHEAD);
    if (key.form == COLLECTION_FORM_INTEGER) {
        proto_put_uint_always(w, PB_DOC_KEY_INTEGER, (uint64_t)key.integer);
    } else {
        proto_put_bytes_always(
            w, key.form == COLLECTION_FORM_TEXT ? PB_DOC_KEY_TEXT : PB_DOC_KEY_TUPLE, key.bytes);
    }
    proto_close(w, mark);
    buf_deinit(&scratch);
}

static void put_documents(struct proto_writer *w, uint32_t field,
                          const struct collection_result *result) {
    for (uint32_t i = 0; i < result->document_count && w->status == STATUS_OK; i++) {
        const struct collection_document *it = &result->documents[i];
        const size_t mark = proto_open(
            w, field, it->primary.size + it->json.size + 2 * it->entry.size + DOCUMENT_OVERHEAD);
        put_key(w, PB_DOCUMENT_KEY, it->primary);
        proto_put_bytes(w, PB_DOCUMENT_JSON, it->json);
        proto_put_fixed64(w, PB_DOCUMENT_VERSION, it->version.v);
        proto_put_fixed64(w, PB_DOCUMENT_EXPIRES_AT, it->expires.v);
        if (it->entry.size > 0) {
            const size_t cursor = proto_open(w, PB_DOCUMENT_CURSOR, 2 * it->entry.size);
            if (w->status == STATUS_OK) { w->status = collection_cursor_encode(w->buf, it->entry); }
            proto_close(w, cursor);
        }
        proto_close(w, mark);
    }
}

static void put_written(struct proto_writer *w, const struct data_doc *doc,
                        const struct collection_result *result) {
    struct command_outcome outcome = {.status = result->base.status};
    if (doc->call.txn == NULL) {
        struct codec_reader r;
        codec_reader_init(&r, result->base.payload);
        if (command_outcome_decode(&r, &outcome) != STATUS_OK) { w->status = STATUS_CORRUPT; }
        proto_put_bytes(w, PB_DOC_WRITE_RESPONSE_TXN_ID,
                        slice_make(doc->txn.v, sizeof(doc->txn.v)));
    }
    proto_put_uint(w, PB_DOC_WRITE_RESPONSE_RESULT, data__commit_result(outcome.status));
    proto_put_fixed64(w, PB_DOC_WRITE_RESPONSE_TIMESTAMP, outcome.timestamp.v);
    if (result->rejection != NULL) {
        const size_t mark = proto_open(w, PB_DOC_WRITE_RESPONSE_REJECTION, SMALL_HINT);
        proto_put_uint(w, PB_DOC_REJECTION_POSITION, result->position);
        put_text(w, PB_DOC_REJECTION_REASON, result->rejection->reason);
        put_text(w, PB_DOC_REJECTION_INDEX, result->rejection->index);
        put_text(w, PB_DOC_REJECTION_MESSAGE, result->rejection->message);
        proto_close(w, mark);
    }
    put_documents(w, PB_DOC_WRITE_RESPONSE_DOCUMENTS, result);
}

static void put_index(struct proto_writer *w, const struct collection_index *index) {
    const size_t mark = proto_open(w, PB_INDEX_LIST_RESPONSE_INDEXES, SMALL_HINT);
    proto_put_bytes(w, PB_INDEX_DEFINITION_NAME, index->name);
    for (uint32_t i = 0; i < index->field_count; i++) {
        const struct collection_field *it = &index->fields[i];
        const size_t field = proto_open(w, PB_INDEX_DEFINITION_FIELDS, SMALL_HINT);
        proto_put_bytes(w, PB_INDEX_FIELD_PATH, it->path);
        put_text(w, PB_INDEX_FIELD_TYPE, collection_type_name(it->type, it->is_array));
        proto_close(w, field);
    }
    proto_put_uint(w, PB_INDEX_DEFINITION_UNIQUE, index->is_unique);
    proto_put_uint(w, PB_INDEX_DEFINITION_READY, index->is_ready);
    proto_close(w, mark);
}

static void put_problem(struct proto_writer *w, const struct collection_problem *problem) {
    const size_t mark = proto_open(w, PB_INDEX_VERIFY_RESPONSE_PROBLEMS, SMALL_HINT);
    put_text(w, PB_INDEX_PROBLEM_KIND, problem->kind);
    proto_put_bytes(w, PB_INDEX_PROBLEM_INDEX, problem->index);
    put_key(w, PB_INDEX_PROBLEM_KEY, problem->primary);
    proto_put_uint(w, PB_INDEX_PROBLEM_REPAIRED, problem->is_repaired);
    proto_close(w, mark);
}

enum status data__doc_encode(struct proto_writer *w, const struct data_doc_reply *reply) {
    const struct collection_result *result = reply->result;
    data__put_header(reply->doc->data, w, &result->base.certificate);
    switch (reply->doc->call.kind) {
    case COLLECTION_CALL_GET:
        put_documents(w, PB_DOC_GET_RESPONSE_DOCUMENTS, result);
        break;
    case COLLECTION_CALL_WRITE:
        put_written(w, reply->doc, result);
        break;
    case COLLECTION_CALL_FIND:
        put_documents(w, PB_DOC_FIND_RESPONSE_DOCUMENTS, result);
        proto_put_uint(w, PB_DOC_FIND_RESPONSE_COUNT, result->count);
        proto_put_bytes(w, PB_DOC_FIND_RESPONSE_RESUME, result->resume);
        proto_put_fixed64(w, PB_DOC_FIND_RESPONSE_SNAPSHOT, result->timestamp.v);
        break;
    case COLLECTION_CALL_LIST:
        for (uint32_t i = 0; i < result->schema->index_count; i++) {
            put_index(w, &result->schema->indexes[i]);
        }
        proto_put_fixed64(w, PB_INDEX_LIST_RESPONSE_SNAPSHOT, result->timestamp.v);
        break;
    case COLLECTION_CALL_CHANGE:
        proto_put_uint(w, PB_INDEX_CHANGE_RESPONSE_DONE, result->is_done);
        proto_put_uint(w, PB_INDEX_CHANGE_RESPONSE_CHANGED, result->has_changed);
        proto_put_uint(w, PB_INDEX_CHANGE_RESPONSE_INDEX_ID, result->index_id);
        proto_put_uint(w, PB_INDEX_CHANGE_RESPONSE_INDEXED, result->count);
        break;
    case COLLECTION_CALL_VERIFY:
        for (uint32_t i = 0; i < result->problem_count; i++) {
            put_problem(w, &result->problems[i]);
        }
        proto_put_bytes(w, PB_INDEX_VERIFY_RESPONSE_RESUME, result->resume);
        break;
    }
    return w->status;
}

struct rpc_error data__doc_encode_error(const struct data_doc *self) {
    if (txn_id_is_zero(self->txn)) {
        return (struct rpc_error){
            STATUS_RESOURCE_EXHAUSTED,
            .message = SLICE_LITERAL("the response exceeds 16 MiB; ask for fewer documents")};
    }
    return (struct rpc_error){
        STATUS_UNKNOWN_OUTCOME, .txn_id = slice_make(self->txn.v, sizeof(self->txn.v)),
        .message = SLICE_LITERAL("cannot encode the response; TxnStatus returns the outcome")};
}
