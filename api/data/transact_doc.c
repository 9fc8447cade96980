// SPDX-License-Identifier: Apache-2.0
// DocGet, DocWrite and DocFind within an interactive transaction. txn/collection borrows its
// buffer, and transact_snapshot.c chooses the snapshot of each read, as for a get or a scan.
#include "api/data/transact_internal.h"
#include "api/proto/lightcone.fields.h"

#include <assert.h>

// Of JSON, in one turn of the loop.
enum { CHECK_SIZE = 256 << 10 };

static_assert(PB_TRANSACT_RESPONSE_DOC_GET == (int)DATA_TRANSACT_DOC_GET &&
                  PB_TRANSACT_RESPONSE_DOC_WRITE == (int)DATA_TRANSACT_DOC_WRITE &&
                  PB_TRANSACT_RESPONSE_DOC_FIND == (int)DATA_TRANSACT_DOC_FIND,
              "a response has the field number of its request");

bool data__transact_check_doc(struct data_transact *state, bool is_on_loop) {
    struct data_doc *doc = state->request.doc;
    if (doc == NULL || state->refusal.status != STATUS_OK) { return true; }
    if (data__doc_check(doc, is_on_loop ? CHECK_SIZE : SIZE_MAX, &state->refusal) == STATUS_OK) {
        return data__doc_is_checked(doc);
    }
    (void)data__refuse_within(&state->refusal, "doc_write");
    return true;
}

static struct command_snapshot before_read(void *ctx, struct router_call *call) {
    struct data_transact *state = ctx;
    call->begin = state->begin;
    call->floor = state->call.floor;
    call->publishes = state->call.publishes;
    call->holds_claims = gateway_claim_holds_keys(&state->hold);
    return data__transact_snapshot(state, call->key,
                                   call->key_high.size > 0 ? call->key_high : call->key);
}

static struct hlc_ts after_read(void *ctx, const struct router_call *call,
                                const struct router_result *result) {
    struct data_transact *state = ctx;
    (void)call;
    return data__transact_adopt_snapshot(state, result) ? state->snapshot : HLC_ZERO;
}

static void on_done(void *ctx, const struct data_doc_reply *reply) {
    struct data_transact *state = ctx;
    state->is_in_doc = false;
    if (!data__transact_resume(state)) { return; }
    if (reply->error != NULL) {
        data__transact_fail(state, reply->error);
        return;
    }
    data__transact_writer(state);
    const size_t mark =
        proto_open(&state->reply, state->request.kind, DATA_TRANSACT_HINT + reply->read_size);
    (void)!data__doc_encode(&state->reply, reply);
    proto_close(&state->reply, mark);
    if (state->reply.status != STATUS_OK) {
        const struct rpc_error error = data__doc_encode_error(reply->doc);
        data__transact_fail(state, &error);
    } else if (!data__transact_charge(state)) {
        data__transact_refuse(state);
    } else {
        data__transact_send(state, false);
    }
}

void data__transact_doc(struct data_transact *state) {
    struct data_doc *doc = state->request.doc;
    state->lent = (struct collection_txn){&state->buffer,
                                          before_read,
                                          after_read,
                                          state,
                                          .snapshot = state->snapshot,
                                          .has_raw_writes = state->lent.has_raw_writes};
    doc->data = state->data;
    doc->done = on_done;
    doc->ctx = state;
    doc->call.txn = &state->lent;
    doc->call.deadline_ns = data__transact_deadline(state);
    doc->call.story = state->call.story;
    doc->call.privileged = state->call.privileged;
    doc->call.is_background = state->call.is_background;
    doc->call.rate_mode = data__transact_rate_mode(state, false);
    state->running = state->is_in_doc = true;
    data__doc_start(doc);
}
