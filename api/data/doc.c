// SPDX-License-Identifier: Apache-2.0
// Runs a collection call. A write outside a transaction goes through settle.c as a commit of its
// envelope, and reaches txn/collection wherever a commit would reach the gateway.
#include "api/data/doc.h"

#include "dataplane/base/cluster_version.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <stdalign.h>
#include <stddef.h>
#include <string.h>

enum { BLOCK_SIZE = 512, ITEM_OVERHEAD = 64 };

// --- Memory

struct data_doc_block {
    struct data_doc_block *next;
    max_align_t data[];
};

// A small request needs only this one allocation.
struct data_doc *data__doc_create(struct slice request, struct slice *out_request) {
    struct data_doc *self = mem_try_alloc(sizeof(*self) + BLOCK_SIZE + request.size);
    if (self == NULL) { return NULL; }
    *self = (struct data_doc){.free_at = (uint8_t *)(self + 1), .free_size = BLOCK_SIZE};
    uint8_t *copy = self->free_at + BLOCK_SIZE;
    if (request.size > 0) { memcpy(copy, request.data, request.size); }
    *out_request = slice_make(copy, request.size);
    return self;
}

void data__doc_destroy(struct data_doc *self) {
    while (self != NULL && self->blocks != NULL) {
        struct data_doc_block *block = self->blocks;
        self->blocks = block->next;
        mem_free(block);
    }
    mem_free(self);
}

void *data__doc_alloc(struct data_doc *self, size_t size) {
    size += -size % alignof(uint64_t);
    if (size > self->free_size) {
        self->free_size = max_u64(size, BLOCK_SIZE);
        struct data_doc_block *block = mem_alloc(sizeof(*block) + self->free_size);
        block->next = self->blocks;
        self->blocks = block;
        self->free_at = (uint8_t *)block->data;
    }
    self->free_size -= size;
    self->free_at += size;
    return memset(self->free_at - size, 0, size);
}

struct slice data__doc_keep(struct data_doc *self, struct slice bytes) {
    if (bytes.size == 0) { return SLICE_EMPTY; }
    return slice_make(memcpy(data__doc_alloc(self, bytes.size), bytes.data, bytes.size),
                      bytes.size);
}

// --- Ending

static bool has_envelope(const struct data_doc *self) {
    return self->call.kind == COLLECTION_CALL_WRITE && self->call.txn == NULL;
}

static struct data_answer answer_of(const struct data_doc *self,
                                    const struct router_result *result) {
    if (!has_envelope(self)) { return (struct data_answer){COMMAND_READ, .result = result}; }
    return (struct data_answer){COMMAND_COMMIT, self->txn, result,
                                .commit = self->call.writes.envelope};
}

static void fail(struct data_doc *self, const struct router_result *result) {
    const struct data_answer answer = answer_of(self, result);
    struct rpc_error error = data__result_error(&answer);
    if (!has_envelope(self)) { error.txn_id = SLICE_EMPTY; }
    self->done(self->ctx, &(struct data_doc_reply){self, .error = &error});
}

static size_t size_of(const struct collection_result *result) {
    size_t size = result->schema != NULL ? result->schema->text.size : 0;
    for (uint32_t i = 0; i < result->document_count; i++) {
        const struct collection_document *it = &result->documents[i];
        size += ITEM_OVERHEAD + it->primary.size + it->json.size + 2 * it->entry.size;
    }
    for (uint32_t i = 0; i < result->problem_count; i++) {
        size += ITEM_OVERHEAD + result->problems[i].primary.size + result->problems[i].index.size;
    }
    return size;
}

// A tiny write can ask for large documents, so even its response needs room. The report of a
// repair cannot be asked for again.
static void respond(struct data_doc *self, const struct collection_result *result) {
    const size_t size = size_of(result);
    const bool must_go = (has_envelope(self) && size <= RPC_SMALL_SIZE) ||
                         (self->call.kind == COLLECTION_CALL_VERIFY && self->call.verify.repairs);
    self->done(self->ctx,
               &(struct data_doc_reply){self, .result = result, .read_size = must_go ? 0 : size});
}

void data__doc_amend_overload(const struct data_doc *self, struct rpc_error *error) {
    if (!has_envelope(self)) { return; }
    error->status = STATUS_UNKNOWN_OUTCOME;
    error->txn_id = slice_make(self->txn.v, sizeof(self->txn.v));
    error->message = SLICE_LITERAL("the node has no room for the documents to return; resend the "
                                   "request with the same transaction ID");
}

// --- Steps

static struct data_doc *doc_of(struct router_call *step) {
    return (struct data_doc *)(void *)((uint8_t *)step - offsetof(struct data_doc, step));
}

static void start_collection(struct data_doc *self) {
    self->is_in_collection = true;
    collection_start(self->data->config.collections, &self->call);
}

static void start_write(struct router_call *step) {
    struct data_doc *self = doc_of(step);
    self->call.writes.envelope = step->payload;
    start_collection(self);
}

// Settling yields only the stored outcome, which txn/collection then has to explain.
static void on_step(struct router_call *step, const struct router_result *result) {
    struct data_doc *self = doc_of(step);
    if (self->settle.is_active) {
        data__settle_step(&self->settle, self->data, step, result);
        return;
    }
    const struct data_answer answer = answer_of(self, result);
    if (!data__is_success(&answer)) {
        fail(self, result);
    } else if (self->result != NULL) {
        respond(self, self->result);
    } else if (data__is_aborted(result)) {
        respond(self, &(struct collection_result){.base = *result});
    } else {
        self->call.writes.settled = result;
        start_write(step);
    }
}

static void on_collection(struct collection_call *call, const struct collection_result *result) {
    struct data_doc *self = (struct data_doc *)(void *)call;
    const enum status st = result->base.status;
    const bool has_response = st == STATUS_OK || st == STATUS_CONDITION_FAILED;
    self->is_in_collection = false;
    if (self->settle.is_active) {
        // An outcome is final, so settle.c takes no step that would outlive `result`.
        self->result = has_response ? result : NULL;
        on_step(&self->step, &result->base);
    } else if (has_response) {
        respond(self, result);
    } else {
        fail(self, &result->base);
    }
}

static enum command_kind counted_as(const struct data_doc *self) {
    if (self->asker.settles) { return COMMAND_TXN_STATUS; }
    if (has_envelope(self)) { return COMMAND_COMMIT; }
    return self->call.kind == COLLECTION_CALL_FIND ? COMMAND_SCAN : COMMAND_READ;
}

void data__doc_start(struct data_doc *self) {
    struct data *data = self->data;
    const enum status st = data__observe(data, self->hlc);
    if (st != STATUS_OK) {
        const struct rpc_error error = {.status = st, .field = "hlc"};
        self->done(self->ctx, &(struct data_doc_reply){self, .error = &error});
        return;
    }
    data__count(data, counted_as(self));
    self->call.done = on_collection;
    if (!has_envelope(self) || !env_has_version(data->config.env, CLUSTER_VERSION_COLLECTIONS)) {
        start_collection(self);
        return;
    }
    self->step.deadline_ns = self->call.deadline_ns;
    self->step.story = self->call.story;
    self->step.privileged = self->call.privileged;
    self->step.done = on_step;
    self->asker.start_commit = start_write;
    data__settle_begin(&self->settle, data, &self->step, self->txn, self->asker);
    data__admit(data, &self->step, &self->asker);
}

void data__doc_cancel(struct data_doc *self) {
    if (self->is_in_collection) {
        collection_cancel(self->data->config.collections, &self->call);
    } else {
        gateway_cancel(self->data->config.gateway, &self->step);
    }
}

// --- Reporting

const char *data__doc_method(enum collection_kind kind) {
    static const char *const names[DATA_DOC_KIND_COUNT] = {
        [COLLECTION_CALL_GET] = "DocGet",         [COLLECTION_CALL_WRITE] = "DocWrite",
        [COLLECTION_CALL_FIND] = "DocFind",       [COLLECTION_CALL_LIST] = "IndexList",
        [COLLECTION_CALL_CHANGE] = "IndexChange", [COLLECTION_CALL_VERIFY] = "IndexVerify"};
    return names[kind];
}

void data__doc_log_slow(const struct data_doc_reply *reply, struct data_timer *timer,
                        const char *stream, const struct rpc_call *call) {
    const struct data_doc *self = reply->doc;
    if (!data__is_slow(self->data, timer)) { return; }
    const struct data_slow slow = {.stream = stream,
                                   .method = data__doc_method(self->call.kind),
                                   .keyspace = shard_keyspace_of(self->call.root),
                                   .status = reply->error != NULL ? reply->error->status
                                                                  : reply->result->base.status,
                                   .txn = self->txn,
                                   .trace = data__trace(call)};
    data__tell_slow(self->data, timer, &slow);
}
