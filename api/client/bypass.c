// SPDX-License-Identifier: Apache-2.0
// A write beside a transaction is repeated by each retry and survives a rollback. A read beside it
// is not validated, so an update can be lost.
#include "api/client/bypass.h"

#include "api/client/client_internal.h"

static _Thread_local bool is_in_body;

enum status lc__bypass_run_body(lc_txn_fn body, struct lc_txn *txn, void *ctx) {
    is_in_body = true;
    const enum status st = body(txn, ctx);
    is_in_body = false;
    return st;
}

enum status lc_outside_transaction(lc_outside_fn function, void *ctx) {
    const bool was_in_body = is_in_body;
    is_in_body = false;
    const enum status st = function(ctx);
    is_in_body = was_in_body;
    return st;
}

bool lc__bypasses(void) {
    return is_in_body;
}

bool lc__read_bypasses(enum lc_consistency consistency) {
    return is_in_body && consistency != LC_AT && consistency != LC_BOUNDED && consistency != LC_ANY;
}

enum status lc__bypass_reply(struct lc_reply *out) {
    const struct lc_result result = lc__result_of(&(struct lc_error){
        STATUS_FAILED_PRECONDITION, .reason = SLICE_LITERAL("OUTSIDE_TRANSACTION"),
        .message = SLICE_LITERAL(LC_BYPASS_TEXT)});
    lc__reply_fill(out, &result);
    return result.status;
}

enum status lc__bypass_err(struct err *err) {
    return err_set(err, STATUS_FAILED_PRECONDITION, LC_BYPASS_TEXT);
}
