// SPDX-License-Identifier: Apache-2.0
// `waiting` also counts the sender until it closes the round, because answers may come at once.
#include "api/admin/admin_round.h"

#include "api/rpc/admission.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"

#include <string.h>

void admin__round_begin(struct admin_round *self, enum gateway_rate_mode rate_mode) {
    ASSERT(self->waiting == 0);
    self->failure = (struct router_result){.status = STATUS_OK};
    self->rate_mode = rate_mode;
    self->waiting = 1;
}

void admin__round_close(struct admin_round *self) {
    ASSERT(self->waiting > 0);
    if (--self->waiting == 0) { self->on_end(self); }
}

static void on_done(struct router_call *router, const struct router_result *result) {
    struct admin_request *request = (struct admin_request *)router;
    request->round->on_answer(request->round, request, result);
    bytes_unref(request->payload);
    admin__round_close(request->round);
}

void admin__round_send(struct admin_round *self, struct admin_request *request,
                       const struct codec_writer *payload) {
    ASSERT(self->waiting > 0);
    ASSERT(self->waiting <= ADMIN_ROUND_MAX);
    if (payload->status != STATUS_OK) {
        const struct slice detail = SLICE_LITERAL("out of memory for the request");
        admin__round_fail(self, &(struct router_result){payload->status, .detail = detail});
        return;
    }
    const enum gateway_rate_mode mode = self->rate_mode;
    if (mode == GATEWAY_RATE_NEW) { self->rate_mode = GATEWAY_RATE_ONGOING; }
    self->waiting++;
    request->round = self;
    request->payload = bytes_copy(buf_slice(payload->buf));
    request->router.payload = bytes_slice(request->payload);
    request->router.privileged = rpc_call_is_privileged(self->call->call);
    request->router.done = on_done;
    gateway_admit(node_core_gateway(admin__core(self->call)), &request->router, mode);
}

void admin__round_fail(struct admin_round *self, const struct router_result *result) {
    ASSERT(result->status != STATUS_OK);
    if (self->failure.status != STATUS_OK) { return; }
    const size_t size = min_u64(result->detail.size, sizeof(self->detail));
    if (size > 0) { memcpy(self->detail, result->detail.data, size); }
    self->failure = (struct router_result){result->status, .detail = slice_make(self->detail, size),
                                           .retry_after_ms = result->retry_after_ms};
}

void admin__round_fail_corrupt(struct admin_round *self) {
    const struct slice detail = SLICE_LITERAL("cannot decode the leader's response");
    admin__round_fail(self, &(struct router_result){STATUS_CORRUPT, .detail = detail});
}

bool admin__round_report(const struct admin_round *self) {
    if (self->failure.status == STATUS_OK) { return false; }
    admin__fail_with(self->call, (struct rpc_error){.status = self->failure.status,
                                                    .retry_after_ms = self->failure.retry_after_ms,
                                                    .message = self->failure.detail});
    return true;
}

struct slice admin__shard_end(const struct admin_call *call, struct slice key, struct slice end) {
    const struct shard_descriptor *shard =
        gateway_shard_of(node_core_gateway(admin__core(call)), key);
    const struct slice border = shard != NULL ? bytes_slice(shard->end) : SLICE_EMPTY;
    return border.size > 0 && slice_compare(border, end) < 0 ? border : end;
}
