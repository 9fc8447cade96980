// SPDX-License-Identifier: Apache-2.0
// The document calls outside a transaction. Each is a request like a read or a commit, so request.c
// retries it, and moves it to another node.
#include "api/client/collection.h"

#include "api/client/bypass.h"
#include "api/client/homes.h"
#include "dataplane/base/mem.h"

// One of the three calls.
struct lc_doc_request {
    enum lc_kind kind;
    const struct lc_doc_get *get;
    const struct lc_doc_write *write;
    const struct lc_doc_find *find;
};

// --- Refusals ---

struct lc_refusal lc__doc_check_read(struct lc_client *self, uint32_t keyspace,
                                     const struct lc_snapshot *snapshot) {
    if (lc__read_bypasses(snapshot->consistency)) {
        return (struct lc_refusal){STATUS_FAILED_PRECONDITION, LC_BYPASS_TEXT};
    }
    if (lc__is_unix_time(snapshot->at) || lc__is_unix_time(snapshot->at_least)) {
        return (struct lc_refusal){STATUS_INVALID_ARGUMENT, LC_UNIX_TIME_TEXT};
    }
    if (lc__home_rejects_token(self, keyspace, snapshot->consistency, snapshot->at_least)) {
        return (struct lc_refusal){STATUS_INVALID_ARGUMENT, LC_TOKEN_NEEDS_HOME};
    }
    return (struct lc_refusal){STATUS_OK, ""};
}

static struct lc_refusal lc_check_write(struct lc_client *self, const struct lc_doc_write *write) {
    if (lc__bypasses()) { return (struct lc_refusal){STATUS_FAILED_PRECONDITION, LC_BYPASS_TEXT}; }
    if (write->txn != NULL && lc__home_is_implicit(self, write->keyspace)) {
        return (struct lc_refusal){STATUS_INVALID_ARGUMENT, LC_TXN_NEEDS_HOME};
    }
    if (write->settle && write->txn == NULL) {
        return (struct lc_refusal){STATUS_INVALID_ARGUMENT, "settle needs the write's txn"};
    }
    return (struct lc_refusal){STATUS_OK, ""};
}

static struct lc_refusal lc_check(struct lc_client *self, const struct lc_doc_request *doc) {
    if (doc->kind == LC_KIND_DOC_WRITE) { return lc_check_write(self, doc->write); }
    if (doc->kind == LC_KIND_DOC_GET) {
        return lc__doc_check_read(self, doc->get->keyspace, &doc->get->snapshot);
    }
    return lc__doc_check_read(self, doc->find->keyspace, &doc->find->snapshot);
}

enum status lc__reply_refusal(struct lc_reply *out, struct lc_refusal refusal) {
    lc__reply_fill(out, &(struct lc_result){LC_ABORTED, refusal.status,
                                            .message = slice_from_string(refusal.text)});
    return refusal.status;
}

// --- Encoding ---

// A key that is not valid is routed by its beginning, and refused by the node.
static enum status lc_route_to_row(struct lc_request *request, uint32_t keyspace,
                                   const char *collection, struct lc_doc_key key) {
    const struct lc_tuple row = lc_doc_row_key(collection, key);
    return lc__route(request, keyspace, slice_make(row.data, row.size));
}

static enum status lc_encode_get(struct lc_request *request, const struct lc_doc_get *get) {
    struct proto_writer w;
    proto_writer_init(&w, &request->body);
    lc__put_doc_snapshot(&w, request, get->keyspace, &get->snapshot);
    lc__put_doc_get(&w, get);
    if (w.status != STATUS_OK) { return w.status; }
    return lc_route_to_row(request, get->keyspace, get->collection,
                           get->key_count > 0 ? get->keys[0] : (struct lc_doc_key){0});
}

static enum status lc_encode_find(struct lc_request *request, const struct lc_doc_find *find) {
    struct proto_writer w;
    proto_writer_init(&w, &request->body);
    lc__put_doc_snapshot(&w, request, find->keyspace, &find->snapshot);
    lc__put_doc_find(&w, find);
    if (w.status != STATUS_OK) { return w.status; }
    if (find->index != NULL) {
        return lc__route_to_schema(request, find->keyspace, find->collection);
    }
    return lc_route_to_row(request, find->keyspace, find->collection, find->lower.key);
}

static enum status lc_encode_write(struct lc_request *request, const struct lc_doc_write *write) {
    struct proto_writer w;
    const bool settles = lc__set_txn(request, write->txn) || write->settle;
    request->by_unary = settles;
    proto_writer_init(&w, &request->body);
    proto_put_uint(&w, PB_DOC_WRITE_REQUEST_KEYSPACE_ID, write->keyspace);
    proto_put_bytes(&w, PB_DOC_WRITE_REQUEST_TXN_ID, slice_make(request->txn, LC_TXN_ID_SIZE));
    lc__put_doc_mutations(&w, write->mutations, write->mutation_count);
    proto_put_fixed64(&w, PB_DOC_WRITE_REQUEST_HLC, request->hlc);
    proto_put_uint(&w, PB_DOC_WRITE_REQUEST_SETTLE, settles);
    if (write->note != NULL) { proto_put_bytes(&w, PROTO_NOTE, slice_from_string(write->note)); }
    if (w.status != STATUS_OK) { return w.status; }
    if (write->mutation_count == 0) { return lc__route(request, write->keyspace, SLICE_EMPTY); }
    const struct lc_doc_mutation *first = &write->mutations[0];
    return lc_route_to_row(request, write->keyspace, first->collection, first->key);
}

static enum status lc_encode(struct lc_request *request, const struct lc_doc_request *doc) {
    if (doc->kind == LC_KIND_DOC_WRITE) { return lc_encode_write(request, doc->write); }
    return doc->kind == LC_KIND_DOC_GET ? lc_encode_get(request, doc->get)
                                        : lc_encode_find(request, doc->find);
}

static enum status lc_start(struct lc_client *self, const void *ctx, const struct lc_call *call) {
    const struct lc_doc_request *doc = ctx;
    struct lc_request *request = lc__request_new(self, doc->kind, call);
    if (request == NULL) { return STATUS_OVERLOADED; }
    return lc__request_launch(request, lc_encode(request, doc));
}

// --- With a callback ---

struct lc_doc_caller {
    enum lc_kind kind;
    struct lc_doc_call call;
};

static void lc_on_done(void *ctx, const struct lc_result *result) {
    const struct lc_doc_caller caller = *(struct lc_doc_caller *)ctx;
    mem_free(ctx);
    struct lc_doc_result doc;
    void *documents = lc__doc_result_of(caller.kind, result, &doc);
    caller.call.done(caller.call.ctx, &doc);
    mem_free(documents);
}

static enum status lc_call_back(struct lc_client *self, const struct lc_doc_request *doc,
                                const struct lc_doc_call *call) {
    enum status st = lc_check(self, doc).status;
    if (st != STATUS_OK) { return st; }
    struct lc_doc_caller *caller = mem_alloc(sizeof(*caller));
    *caller = (struct lc_doc_caller){doc->kind, *call};
    st = lc_start(self, doc, &(struct lc_call){call->timeout_ms, lc_on_done, caller});
    if (st != STATUS_OK) { mem_free(caller); }
    return st;
}

enum status lc_doc_get(struct lc_client *self, const struct lc_doc_get *get,
                       const struct lc_doc_call *call) {
    return lc_call_back(self, &(struct lc_doc_request){LC_KIND_DOC_GET, .get = get}, call);
}

enum status lc_doc_write(struct lc_client *self, const struct lc_doc_write *write,
                         const struct lc_doc_call *call) {
    return lc_call_back(self, &(struct lc_doc_request){LC_KIND_DOC_WRITE, .write = write}, call);
}

enum status lc_doc_find(struct lc_client *self, const struct lc_doc_find *find,
                        const struct lc_doc_call *call) {
    return lc_call_back(self, &(struct lc_doc_request){LC_KIND_DOC_FIND, .find = find}, call);
}

// --- Waiting ---

static enum status lc_await(struct lc_client *self, const struct lc_doc_request *doc,
                            uint32_t timeout_ms, struct lc_doc_reply *out) {
    struct lc_reply reply;
    const struct lc_refusal refusal = lc_check(self, doc);
    if (refusal.status != STATUS_OK) {
        (void)lc__reply_refusal(&reply, refusal);
    } else {
        (void)lc__wait(self, &(struct lc_start){lc_start, doc, timeout_ms}, &reply);
    }
    return lc__doc_reply_take(doc->kind, &reply, out);
}

enum status lc_doc_get_wait(struct lc_client *self, const struct lc_doc_get *get,
                            uint32_t timeout_ms, struct lc_doc_reply *out) {
    return lc_await(self, &(struct lc_doc_request){LC_KIND_DOC_GET, .get = get}, timeout_ms, out);
}

enum status lc_doc_write_wait(struct lc_client *self, const struct lc_doc_write *write,
                              uint32_t timeout_ms, struct lc_doc_reply *out) {
    const struct lc_doc_request doc = {LC_KIND_DOC_WRITE, .write = write};
    return lc_await(self, &doc, timeout_ms, out);
}

enum status lc_doc_find_wait(struct lc_client *self, const struct lc_doc_find *find,
                             uint32_t timeout_ms, struct lc_doc_reply *out) {
    const struct lc_doc_request doc = {LC_KIND_DOC_FIND, .find = find};
    return lc_await(self, &doc, timeout_ms, out);
}

// --- All pages ---

enum status lc_doc_find_all(struct lc_client *self, const struct lc_doc_find *find,
                            const struct lc_doc_pages *pages, struct err *err) {
    struct lc_doc_find next = *find;
    struct lc_doc_reply previous = {0};  // holds next.after
    enum status st = STATUS_OK;
    for (bool continues = true; continues;) {
        struct lc_doc_reply page;
        st = lc_doc_find_wait(self, &next, pages->timeout_ms, &page);
        lc_doc_reply_free(&previous);
        previous = page;
        if (st != STATUS_OK) {
            st = lc__reply_to_err(&(struct lc_reply){.result = page.doc.result}, err);
            break;
        }
        continues = pages->visit(pages->ctx, &page.doc) && page.doc.resume.size > 0 &&
                    (find->limit == 0 || page.doc.count < next.limit);
        if (find->limit != 0 && continues) { next.limit -= (uint32_t)page.doc.count; }
        next.after = page.doc.resume;
        next.snapshot = (struct lc_snapshot){LC_AT, .at = page.doc.snapshot};
    }
    lc_doc_reply_free(&previous);
    return st;
}

static bool lc_add_count(void *ctx, const struct lc_doc_result *page) {
    *(uint64_t *)ctx += page->count;
    return true;
}

enum status lc_doc_count(struct lc_client *self, const struct lc_doc_find *find,
                         uint32_t timeout_ms, uint64_t *out_count, struct err *err) {
    struct lc_doc_find counting = *find;
    counting.count_only = true;
    uint64_t count = 0;
    const struct lc_doc_pages pages = {timeout_ms, lc_add_count, &count};
    const enum status st = lc_doc_find_all(self, &counting, &pages, err);
    if (st == STATUS_OK) { *out_count = count; }
    return st;
}
