// SPDX-License-Identifier: Apache-2.0
// From our statuses to gRPC's codes. The code tells generic clients how to behave (UNAVAILABLE: try
// elsewhere, ABORTED: start over); what exactly happened is in the ErrorDetail.
#include "api/rpc/rpc.h"
#include "dataplane/base/assert.h"

#include <grpc/status.h>

#include <string.h>

static grpc_status_code rpc_status_code(enum status st) {
    switch (st) {
    case STATUS_OK:
        return GRPC_STATUS_OK;
    case STATUS_INVALID_ARGUMENT:
        return GRPC_STATUS_INVALID_ARGUMENT;
    case STATUS_NOT_FOUND:
        return GRPC_STATUS_NOT_FOUND;
    case STATUS_ALREADY_EXISTS:
        return GRPC_STATUS_ALREADY_EXISTS;
    case STATUS_CONDITION_FAILED:
    case STATUS_FAILED_PRECONDITION:
    case STATUS_CLOCK_AHEAD:
        return GRPC_STATUS_FAILED_PRECONDITION;
    case STATUS_ABORTED_RETRY:
        return GRPC_STATUS_ABORTED;
    case STATUS_NOT_LEADER:
    case STATUS_STALE_SHARD_MAP:
    case STATUS_UNAVAILABLE:
        return GRPC_STATUS_UNAVAILABLE;
    case STATUS_OVERLOADED:
    case STATUS_RESOURCE_EXHAUSTED:
    case STATUS_NO_SPACE:
        return GRPC_STATUS_RESOURCE_EXHAUSTED;
    case STATUS_DEADLINE_EXCEEDED:
        return GRPC_STATUS_DEADLINE_EXCEEDED;
    case STATUS_UNKNOWN_OUTCOME:
        return GRPC_STATUS_UNKNOWN;
    case STATUS_SNAPSHOT_TOO_OLD:
        return GRPC_STATUS_OUT_OF_RANGE;
    case STATUS_NOT_SUPPORTED:
        return GRPC_STATUS_UNIMPLEMENTED;
    case STATUS_CORRUPT:
        return GRPC_STATUS_DATA_LOSS;
    case STATUS_CANCELLED:
        return GRPC_STATUS_CANCELLED;
    case STATUS_WRONG_CLUSTER:
    case STATUS_PERMISSION_DENIED:
        return GRPC_STATUS_PERMISSION_DENIED;
    case STATUS_UNAUTHENTICATED:
        return GRPC_STATUS_UNAUTHENTICATED;
    case STATUS_IO:
    case STATUS_NOT_CACHED:
    case STATUS_COUNT:
        return GRPC_STATUS_INTERNAL;
    }
    return GRPC_STATUS_INTERNAL;
}

int rpc_code(enum status st) {
    return (int)rpc_status_code(st);
}

static enum proto_action rpc_error_action(const struct rpc_error *error) {
    if (error->action != PROTO_ACTION_UNSPECIFIED) { return error->action; }
    return proto_action_of(error->status, error->txn_id.size > 0, error->homes.size > 0);
}

static void encode(struct proto_writer *w, const struct rpc_error *error) {
    ASSERT(error->status != STATUS_OK);
    struct slice text = error->message;
    if (text.size == 0) { text = slice_from_string(status_text(error->status)); }
    proto_put_bytes(w, 1, slice_from_string(status_name(error->status)));
    if (error->field != NULL) { proto_put_bytes(w, 2, slice_from_string(error->field)); }
    proto_put_uint(w, 3, error->limit);
    proto_put_bytes(w, 4, error->txn_id);
    proto_put_uint(w, 5, error->leader_node);
    if (error->leader_address != NULL) {
        proto_put_bytes(w, 6, slice_from_string(error->leader_address));
    }
    proto_put_uint(w, 7, error->retry_after_ms);
    proto_put_bytes(w, 8, text);
    proto_put_uint(w, 9, status_is_retryable(error->status) ? 1 : 0);
    proto_put_bytes(w, 10, error->key);
    proto_put_bytes(w, 11, error->holder);
    if (w->status == STATUS_OK) { w->status = buf_append(w->buf, error->homes); }
    proto_put_uint(w, 13, rpc_error_action(error));
    proto_put_bytes(w, 14, error->retry);
    const char *reason =
        error->reason != NULL ? error->reason : proto_reason_of(error->status, text);
    if (reason != NULL) { proto_put_bytes(w, 15, slice_from_string(reason)); }
}

// Nodes treat a quota like a full disk, but clients would retry NO_SPACE until their deadline.
void rpc_error_encode(struct proto_writer *w, const struct rpc_error *error) {
    struct rpc_error sent = *error;
    const char *reason = proto_reason_of(error->status, error->message);
    if (reason != NULL && strcmp(reason, PROTO_REASON_QUOTA_EXCEEDED) == 0) {
        sent.status = STATUS_RESOURCE_EXHAUSTED;
        sent.reason = reason;
    }
    encode(w, &sent);
}

void rpc_status_encode(struct proto_writer *w, enum status st, struct slice text,
                       struct slice detail) {
    proto_put_uint(w, 1, (uint64_t)rpc_code(st));
    proto_put_bytes(w, 2, text);
    const size_t any = proto_open(w, 3, detail.size);
    proto_put_bytes(w, 1, SLICE_LITERAL("type.googleapis.com/lightcone.v1.ErrorDetail"));
    proto_put_bytes(w, 2, detail);
    proto_close(w, any);
}
