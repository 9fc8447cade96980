// SPDX-License-Identifier: Apache-2.0
// The retry policy of all clients. The switch has no default, so a new status needs a decision.
#include "api/proto/errors.h"

#define READ_AGE_PREFIX "the replica may be older than the keyspace's maximum read age"

enum proto_action proto_action_of(enum status st, bool has_txn_id, bool has_homes) {
    switch (st) {
    case STATUS_UNKNOWN_OUTCOME:
        return PROTO_ACTION_RESOLVE;
    case STATUS_CANCELLED:
        // Only a shard that has aborted the transaction names it.
        return has_txn_id ? PROTO_ACTION_NEW_ID : PROTO_ACTION_RESOLVE;
    case STATUS_UNAVAILABLE:
    case STATUS_DEADLINE_EXCEEDED:
    case STATUS_NOT_LEADER:
    case STATUS_STALE_SHARD_MAP:
    case STATUS_CLOCK_AHEAD:
    case STATUS_NO_SPACE:
        return PROTO_ACTION_NEXT_NODE;
    case STATUS_OVERLOADED:
        return PROTO_ACTION_SAME_NODE;
    case STATUS_ABORTED_RETRY:
        return PROTO_ACTION_RUN_AGAIN;
    case STATUS_INVALID_ARGUMENT:
        return has_homes ? PROTO_ACTION_CHOOSE_HOME : PROTO_ACTION_GIVE_UP;
    case STATUS_OK:
    case STATUS_NOT_FOUND:
    case STATUS_ALREADY_EXISTS:
    case STATUS_CONDITION_FAILED:
    case STATUS_RESOURCE_EXHAUSTED:
    case STATUS_SNAPSHOT_TOO_OLD:
    case STATUS_NOT_SUPPORTED:
    case STATUS_FAILED_PRECONDITION:
    case STATUS_CORRUPT:
    case STATUS_IO:
    case STATUS_WRONG_CLUSTER:
    case STATUS_UNAUTHENTICATED:
    case STATUS_PERMISSION_DENIED:
    case STATUS_NOT_CACHED:
    case STATUS_COUNT:
        break;
    }
    return PROTO_ACTION_GIVE_UP;
}

// These errors reach a node from its peers as a status and a message only. This is the one place
// that recognizes messages, and a test provokes each error.
static const struct {
    enum status status;
    const char *prefix;
    const char *reason;
} REASONS[] = {
    {STATUS_NOT_FOUND, "no such keyspace", PROTO_REASON_NO_SUCH_KEYSPACE},
    {STATUS_NOT_FOUND, "there is no keyspace", PROTO_REASON_NO_SUCH_KEYSPACE},
    {STATUS_NOT_FOUND, "the keyspace was deleted", PROTO_REASON_NO_SUCH_KEYSPACE},
    {STATUS_UNAVAILABLE, READ_AGE_PREFIX, PROTO_REASON_READ_AGE_EXCEEDED},
    {STATUS_DEADLINE_EXCEEDED, READ_AGE_PREFIX, PROTO_REASON_READ_AGE_EXCEEDED},
    {STATUS_FAILED_PRECONDITION, "no live node has a complete replica",
     PROTO_REASON_NO_COMPLETE_REPLICA},
    {STATUS_INVALID_ARGUMENT, "a mutation must be one of", PROTO_REASON_UNKNOWN_MUTATION},
    {STATUS_DEADLINE_EXCEEDED, PROTO_REASON_STREAM_STALLED ":", PROTO_REASON_STREAM_STALLED},
    {STATUS_RESOURCE_EXHAUSTED, "storage quota exceeded", PROTO_REASON_QUOTA_EXCEEDED},
    {STATUS_NO_SPACE, "storage quota exceeded", PROTO_REASON_QUOTA_EXCEEDED},
    {STATUS_OVERLOADED, "rate limit reached", PROTO_REASON_RATE_LIMITED},
};

const char *proto_reason_of(enum status st, struct slice message) {
    for (size_t i = 0; i < sizeof(REASONS) / sizeof(REASONS[0]); i++) {
        if (REASONS[i].status == st &&
            slice_has_prefix(message, slice_from_string(REASONS[i].prefix))) {
            return REASONS[i].reason;
        }
    }
    return NULL;
}
