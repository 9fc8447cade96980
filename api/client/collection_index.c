// SPDX-License-Identifier: Apache-2.0
// The index calls. They are rare, so they use generated messages. All are safe to repeat, so
// request.c retries them like reads.
#include "api/client/bypass.h"
#include "api/client/collection.h"
#include "dataplane/base/mem.h"

// One request. `message` lacks the keyspace and the clock, which depend on the lc_request.
struct lc_index_step {
    enum lc_kind kind;
    const struct lc_collection *collection;
    const ProtobufCMessage *message;
    const struct lc_snapshot *snapshot;  // IndexList only
};

static enum status lc_encode(struct lc_request *request, const struct lc_index_step *step) {
    const struct lc_collection *collection = step->collection;
    const enum status st =
        buf_reserve(&request->body, protobuf_c_message_get_packed_size(step->message) + 1);
    if (st != STATUS_OK) { return st; }
    request->body.size = protobuf_c_message_pack(step->message, request->body.data);
    request->by_unary = true;
    struct proto_writer w;
    proto_writer_init(&w, &request->body);
    if (step->snapshot != NULL) {
        lc__put_doc_snapshot(&w, request, collection->keyspace, step->snapshot);
    } else {
        proto_put_uint(&w, PB_INDEX_CHANGE_REQUEST_KEYSPACE_ID, collection->keyspace);
        proto_put_fixed64(&w, PB_INDEX_CHANGE_REQUEST_HLC, request->hlc);
    }
    if (w.status != STATUS_OK) { return w.status; }
    return lc__route_to_schema(request, collection->keyspace, collection->name);
}

_Static_assert((int)PB_INDEX_VERIFY_REQUEST_KEYSPACE_ID == PB_INDEX_CHANGE_REQUEST_KEYSPACE_ID &&
                   (int)PB_INDEX_VERIFY_REQUEST_HLC == PB_INDEX_CHANGE_REQUEST_HLC,
               "lc_encode writes both requests");

static enum status lc_start(struct lc_client *self, const void *ctx, const struct lc_call *call) {
    const struct lc_index_step *step = ctx;
    struct lc_request *request = lc__request_new(self, step->kind, call);
    if (request == NULL) { return STATUS_OVERLOADED; }
    return lc__request_launch(request, lc_encode(request, step));
}

// Fills the reply in any case. Returns the response, or NULL after an error.
static void *lc_ask(struct lc_client *self, const struct lc_index_step *step,
                    const ProtobufCMessageDescriptor *type, struct lc_reply *out) {
    const struct lc_refusal refusal =
        lc__doc_check_read(self, step->collection->keyspace,
                           step->snapshot != NULL ? step->snapshot : &(struct lc_snapshot){0});
    if (refusal.status != STATUS_OK) {
        (void)lc__reply_refusal(out, refusal);
        return NULL;
    }
    const struct lc_start start = {lc_start, step, step->collection->timeout_ms};
    if (lc__wait(self, &start, out) != STATUS_OK) { return NULL; }
    const struct slice message = out->result.home;
    out->result.home = SLICE_EMPTY;
    void *response = protobuf_c_message_unpack(type, NULL, message.size, message.data);
    if (response == NULL) {
        lc_reply_free(out);
        (void)lc__reply_refusal(out,
                                (struct lc_refusal){STATUS_CORRUPT, "cannot decode the response"});
    }
    return response;
}

// --- Listing ---

static void lc_indexes_of(Lightcone__V1__IndexListResponse *response, struct lc_indexes *out) {
    size_t field_count = 0;
    for (size_t i = 0; i < response->n_indexes; i++) {
        field_count += response->indexes[i]->n_fields;
    }
    // One block: the indexes, then their fields.
    struct lc_index *items = mem_alloc(response->n_indexes * sizeof(*items) +
                                       (field_count + 1) * sizeof(struct lc_index_field));
    struct lc_index_field *fields = (void *)(items + response->n_indexes);
    for (size_t i = 0; i < response->n_indexes; i++) {
        const Lightcone__V1__IndexDefinition *index = response->indexes[i];
        items[i] = (struct lc_index){index->name, fields, (uint32_t)index->n_fields,
                                     index->unique != 0, index->ready != 0};
        for (size_t k = 0; k < index->n_fields; k++) {
            *fields++ = (struct lc_index_field){index->fields[k]->path, index->fields[k]->type};
        }
    }
    *out = (struct lc_indexes){items, (uint32_t)response->n_indexes, response->snapshot,
                               .memory = {response, items}};
}

enum status lc_index_list(struct lc_client *self, const struct lc_collection *collection,
                          const struct lc_snapshot *snapshot, struct lc_indexes *out,
                          struct err *err) {
    Lightcone__V1__IndexListRequest request = LIGHTCONE__V1__INDEX_LIST_REQUEST__INIT;
    request.collection = (char *)collection->name;
    const struct lc_snapshot strong = {LC_STRONG};
    const struct lc_index_step step = {LC_KIND_INDEX_LIST, collection, &request.base,
                                       snapshot != NULL ? snapshot : &strong};
    struct lc_reply reply;
    void *response = lc_ask(self, &step, &lightcone__v1__index_list_response__descriptor, &reply);
    *out = (struct lc_indexes){0};
    if (response != NULL) {
        lc_indexes_of(response, out);
        out->certificate = reply.result.certificate;
    }
    return lc__reply_to_err(&reply, err);
}

void lc_indexes_free(struct lc_indexes *self) {
    protobuf_c_message_free_unpacked(self->memory[0], NULL);
    mem_free(self->memory[1]);
    *self = (struct lc_indexes){0};
}

// --- Creating and dropping ---

static enum status lc_change(struct lc_client *self, const struct lc_collection *collection,
                             Lightcone__V1__IndexChangeRequest *request,
                             struct lc_index_progress *progress, struct lc_reply *out) {
    struct lc_index_progress unwatched = {0};
    if (progress == NULL) { progress = &unwatched; }
    request->collection = (char *)collection->name;
    const struct lc_index_step step = {LC_KIND_INDEX_CHANGE, collection, &request->base, NULL};
    for (;;) {
        Lightcone__V1__IndexChangeResponse *response =
            lc_ask(self, &step, &lightcone__v1__index_change_response__descriptor, out);
        if (response == NULL) { return out->result.status; }
        const bool done = response->done != 0;
        request->index_id = response->index_id;
        progress->indexed += response->indexed;
        progress->changed = progress->changed || response->changed != 0;
        protobuf_c_message_free_unpacked(&response->base, NULL);
        if (done) { return STATUS_OK; }
        lc_reply_free(out);
        if (progress->continues != NULL && !progress->continues(progress->ctx, progress)) {
            return lc__reply_refusal(
                out, (struct lc_refusal){STATUS_CANCELLED,
                                         "the change was stopped; repeat it to resume"});
        }
    }
}

enum status lc_index_create(struct lc_client *self, const struct lc_collection *collection,
                            const struct lc_index *index, struct lc_index_progress *progress,
                            struct lc_reply *out) {
    Lightcone__V1__IndexField *fields = mem_alloc_array(index->field_count + 1, sizeof(*fields));
    Lightcone__V1__IndexField **list =
        mem_alloc_array(index->field_count + 1, sizeof(Lightcone__V1__IndexField *));
    for (uint32_t i = 0; i < index->field_count; i++) {
        lightcone__v1__index_field__init(&fields[i]);
        fields[i].path = (char *)index->fields[i].path;
        fields[i].type = (char *)index->fields[i].type;
        list[i] = &fields[i];
    }
    Lightcone__V1__IndexDefinition definition = LIGHTCONE__V1__INDEX_DEFINITION__INIT;
    definition.name = (char *)index->name;
    definition.n_fields = index->field_count;
    definition.fields = list;
    definition.unique = index->unique;
    Lightcone__V1__IndexChangeRequest request = LIGHTCONE__V1__INDEX_CHANGE_REQUEST__INIT;
    request.change_case = LIGHTCONE__V1__INDEX_CHANGE_REQUEST__CHANGE_CREATE;
    request.create = &definition;
    const enum status st = lc_change(self, collection, &request, progress, out);
    mem_free(list);
    mem_free(fields);
    return st;
}

enum status lc_index_drop(struct lc_client *self, const struct lc_collection *collection,
                          const char *name, struct lc_index_progress *progress,
                          struct lc_reply *out) {
    Lightcone__V1__IndexChangeRequest request = LIGHTCONE__V1__INDEX_CHANGE_REQUEST__INIT;
    request.change_case = LIGHTCONE__V1__INDEX_CHANGE_REQUEST__CHANGE_DROP;
    request.drop = (char *)name;
    return lc_change(self, collection, &request, progress, out);
}

// --- Verifying ---

static struct lc_doc_key lc_key_of(const Lightcone__V1__DocKey *key) {
    if (key == NULL) { return (struct lc_doc_key){0}; }
    if (key->form_case == LIGHTCONE__V1__DOC_KEY__FORM_TEXT) {
        return lc_doc_key_text(slice_from_string(key->text));
    }
    if (key->form_case == LIGHTCONE__V1__DOC_KEY__FORM_INTEGER) {
        return lc_doc_key_integer(key->integer);
    }
    return lc_doc_key_tuple(slice_make(key->tuple.data, key->tuple.len));
}

enum status lc_index_verify(struct lc_client *self, const struct lc_collection *collection,
                            const struct lc_index_verify *verify, struct err *err) {
    Lightcone__V1__IndexVerifyRequest request = LIGHTCONE__V1__INDEX_VERIFY_REQUEST__INIT;
    request.collection = (char *)collection->name;
    request.repair = verify->repair;
    const struct lc_index_step step = {LC_KIND_INDEX_VERIFY, collection, &request.base, NULL};
    Lightcone__V1__IndexVerifyResponse *previous = NULL;  // holds request.after
    for (;;) {
        struct lc_reply reply;
        Lightcone__V1__IndexVerifyResponse *page =
            lc_ask(self, &step, &lightcone__v1__index_verify_response__descriptor, &reply);
        lightcone__v1__index_verify_response__free_unpacked(previous, NULL);
        const enum status st = lc__reply_to_err(&reply, err);
        if (page == NULL) { return st; }
        bool continues = true;
        for (size_t i = 0; continues && i < page->n_problems; i++) {
            const Lightcone__V1__IndexProblem *it = page->problems[i];
            const struct lc_index_problem problem = {it->kind, it->index, lc_key_of(it->key),
                                                     it->repaired != 0};
            continues = verify->visit(verify->ctx, &problem);
        }
        if (!continues || page->resume[0] == '\0') {
            lightcone__v1__index_verify_response__free_unpacked(page, NULL);
            return STATUS_OK;
        }
        request.after = page->resume;
        previous = page;
    }
}
