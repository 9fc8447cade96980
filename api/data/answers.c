// SPDX-License-Identifier: Apache-2.0
#include "api/data/answers.h"

#include "api/data/data_internal.h"
#include "dataplane/base/minmax.h"

void data_put_header(struct data *self, struct proto_writer *w,
                     const struct command_certificate *certificate) {
    data__put_header(self, w, certificate);
}

struct rpc_error data_call_error(const struct router_call *call, const struct txn_id *txn,
                                 const struct router_result *result) {
    const struct data_answer answer = {
        .kind = call->kind, .txn = *txn, .result = result, .commit = call->payload};
    struct rpc_error error = data__result_error(&answer);
    if (error.txn_id.size > 0) { error.txn_id.data = txn->v; }  // `answer` does not outlive this
    return error;
}

uint64_t data_step_deadline_ns(uint64_t now_ns, const struct rpc_call *call) {
    return min_u64(data__deadline(now_ns, UINT64_MAX),
                   data__answer_deadline(now_ns, rpc_call_deadline_ns(call)));
}
