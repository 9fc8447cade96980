// SPDX-License-Identifier: Apache-2.0
// etcd's clients decide by an error's exact text whether to log in again or to retry.
#include "api/access/access.h"
#include "api/etcd/etcd_server_internal.h"
#include "api/rpc/admission.h"

struct rpc_error etcd__rpc_error(const struct etcd_error *error) {
    struct rpc_error result = {STATUS_IO, .message = slice_from_string(error->text)};
    for (enum status st = STATUS_OK + 1; st < STATUS_COUNT; st++) {
        // etcd__translate would replace the text of these two.
        if (st == STATUS_OVERLOADED || st == STATUS_PERMISSION_DENIED) { continue; }
        if (rpc_code(st) == error->code) { result.status = st; }
    }
    return result;
}

static void translate_unauthenticated(const struct rpc_call *call, struct rpc_error *error) {
    struct tls_name name;
    if (rpc_call_metadata(call, SLICE_LITERAL(ETCD_TOKEN_HEADER)).size > 0 ||
        rpc_call_metadata(call, SLICE_LITERAL("authorization")).size > 0) {
        *error = etcd__rpc_error(&etcd_error_invalid_token);
    } else if (rpc_call_peer(call, &name) == RPC_ANONYMOUS) {
        *error = etcd__rpc_error(&etcd_error_user_empty);
    }
}

void etcd__translate(struct rpc_call *call, struct rpc_error *error) {
    if (error->status == STATUS_UNAUTHENTICATED && !access_is_revoked(call)) {
        translate_unauthenticated(call, error);
    } else if (error->status == STATUS_PERMISSION_DENIED) {
        error->message = slice_from_string(etcd_error_permission_denied.text);
    } else if (error->status == STATUS_OVERLOADED) {
        // Clients retry reads and resume watches only after UNAVAILABLE. The text names the limit.
        error->status = STATUS_UNAVAILABLE;
    }
}
