// SPDX-License-Identifier: Apache-2.0
//   TXN_STATUS --- no outcome ---> RESOLVE (settle) --- prepared meanwhile ---> TXN_STATUS
//
// The steps reuse the caller's call, so gateway_cancel works throughout. Any shard of the
// transaction will do: the gateway first asks all others, and this one then rejects the id.
#include "api/data/answers.h"
#include "api/data/data_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "txn/command/command_records.h"
#include "txn/command/command_text.h"

enum { ENCODED_SIZE_MAX = 1 << 10 };

static void ask(struct data_settle *self, struct router_call *call) {
    call->kind = COMMAND_TXN_STATUS;
    call->payload = slice_make(self->txn.v, sizeof(self->txn.v));
}

void data__settle_begin(struct data_settle *self, struct router_call *call, struct txn_id txn) {
    ASSERT(call->kind == COMMAND_COMMIT || call->kind == COMMAND_TXN_STATUS);
    *self = (struct data_settle){.is_active = true, .txn = txn};
    if (call->kind != COMMAND_COMMIT) { return; }
    self->commit = call->payload;
    // The first mutation's shard also has rejections, which saves asking the others.
    struct command_commit_reader reader = command_commit_mutations(self->commit);
    struct command_mutation first;
    if (command_commit_each(&reader, &first)) { call->key = first.key; }
    call->key_high = SLICE_EMPTY;
    ask(self, call);
}

static void resolve(struct data_settle *self, struct router_call *call) {
    const struct command_resolution item = {.txn = self->txn, .decision = COMMAND_DECIDE_SETTLE};
    buf_init(&self->resolution, ENCODED_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&self->resolution);
    command_resolve_begin(&w, 1);
    command_resolution_encode(&w, &item);
    ASSERT(w.status == STATUS_OK);
    call->kind = COMMAND_RESOLVE;
    call->payload = buf_slice(&self->resolution);
}

// The stored hash is of the commit that the shard received, which a home's gateway rewrites. The
// comparison at an origin allows for that.
static bool is_of_request(const struct command_outcome *outcome, const struct router_call *commit) {
    struct command_origin origin = outcome->origin;
    if (origin.keyspace == 0) { origin.keyspace = shard_keyspace_of(commit->key); }
    return command_origin_matches(&origin, commit->payload, outcome->request_hash);
}

// Turns the result of TXN_STATUS into what a retry of the commit would get.
static void as_commit(struct router_result *result, const struct router_call *commit) {
    struct codec_reader r;
    struct command_outcome outcome;
    codec_reader_init(&r, result->payload);
    // With a status that says "not applied", the client would stop asking.
    if (result->status != STATUS_OK || command_outcome_decode(&r, &outcome) != STATUS_OK) {
        const bool is_pending = result->status == STATUS_NOT_FOUND && result->payload.size > 0;
        *result = (struct router_result){
            .status = STATUS_UNKNOWN_OUTCOME,
            .detail = is_pending ? SLICE_LITERAL("the transaction is prepared but not decided yet")
                                 : result->detail};
    } else if (outcome.status == STATUS_CANCELLED) {
        result->status = STATUS_OK;  // the response says ABORTED
    } else if (outcome.request_hash == COMMAND_HASH_DOUBTFUL) {
        *result = (struct router_result){.status = STATUS_FAILED_PRECONDITION,
                                         .detail = SLICE_LITERAL(DATA_DOUBTFUL_TEXT)};
    } else if (!is_of_request(&outcome, commit)) {
        result->status = STATUS_INVALID_ARGUMENT;
        result->detail = slice_from_string(command_outcome_text(result->status));
    } else {
        result->status = outcome.status;
        result->detail = slice_from_string(command_outcome_text(result->status));
    }
}

// `done` may free this struct.
static void finish(struct data_settle *self, struct router_call *call,
                   struct router_result result) {
    self->is_active = false;
    ask(self, call);
    if (self->commit.size > 0) {
        call->kind = COMMAND_COMMIT;
        call->payload = self->commit;
        as_commit(&result, call);
    }
    call->done(call, &result);
}

static void resolved(struct data_settle *self, struct data *data, struct router_call *call,
                     struct router_result result) {
    struct codec_reader r;
    struct command_txn_answer told = {0};
    codec_reader_init(&r, result.payload);
    if (result.status == STATUS_OK && command_txn_answer_decode(&r, &told) != STATUS_OK) {
        result.status = STATUS_CORRUPT;
    }
    buf_deinit(&self->resolution);
    if (result.status == STATUS_OK && !told.has_outcome) {
        MARK("data.settle.prepared_meanwhile");
        ask(self, call);
        gateway_start(data->config.gateway, call);
        return;
    }
    struct buf outcome;
    buf_init(&outcome, ENCODED_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&outcome);
    if (result.status == STATUS_OK) { command_outcome_encode(&w, &told.outcome); }
    result.payload = buf_slice(&outcome);
    finish(self, call, result);
    buf_deinit(&outcome);
}

void data__settle_step(struct data_settle *self, struct data *data, struct router_call *call,
                       const struct router_result *result) {
    ASSERT(self->is_active);
    if (call->kind == COMMAND_RESOLVE) {
        resolved(self, data, call, *result);
    } else if (result->status == STATUS_NOT_FOUND && result->payload.size == 0 &&
               result->certificate.method != COMMAND_METHOD_NONE) {
        resolve(self, call);
        gateway_start(data->config.gateway, call);
    } else {
        finish(self, call, *result);
    }
}
