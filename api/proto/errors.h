// SPDX-License-Identifier: Apache-2.0
// errors.h - the action and the reasons of an ErrorDetail, for nodes and clients.
// Invariants: the actions have the numbers of lightcone.v1.Action. A released reason never changes.
// Ownership:  values and string literals.
// Thread:     any.
// See:        docs/reference/errors.md; tests/unit/api/proto/errors_test.c
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/status.h"

enum proto_action {
    PROTO_ACTION_UNSPECIFIED,
    PROTO_ACTION_GIVE_UP,
    PROTO_ACTION_SAME_NODE,
    PROTO_ACTION_NEXT_NODE,
    PROTO_ACTION_RUN_AGAIN,
    PROTO_ACTION_RESOLVE,
    PROTO_ACTION_NEW_ID,
    PROTO_ACTION_CHOOSE_HOME,
    PROTO_ACTION_COUNT
};

// Returns what a client should do after an ErrorDetail with this status, which may also carry
// `txn_id` or `homes`. An error without a detail is always PROTO_ACTION_RESOLVE.
enum proto_action proto_action_of(enum status st, bool has_txn_id, bool has_homes);

// The values of ErrorDetail.reason. The manual explains each one.
#define PROTO_REASON_WRONG_CLUSTER       "WRONG_CLUSTER"
#define PROTO_REASON_NO_SUCH_KEYSPACE    "NO_SUCH_KEYSPACE"
#define PROTO_REASON_READ_AGE_EXCEEDED   "READ_AGE_EXCEEDED"
#define PROTO_REASON_NO_COMPLETE_REPLICA "NO_COMPLETE_REPLICA"
#define PROTO_REASON_UNKNOWN_MUTATION    "UNKNOWN_MUTATION"
#define PROTO_REASON_STREAM_STALLED      "STREAM_STALLED"
#define PROTO_REASON_WRONG_TYPE          "WRONG_TYPE"
#define PROTO_REASON_COUNTER_OVERFLOW    "COUNTER_OVERFLOW"
#define PROTO_REASON_OUTCOME_EXPIRED     "OUTCOME_EXPIRED"
#define PROTO_REASON_SET_FULL            "SET_FULL"
#define PROTO_REASON_QUOTA_EXCEEDED      "QUOTA_EXCEEDED"
#define PROTO_REASON_TOO_MANY_ENTRIES    "TOO_MANY_ENTRIES"
#define PROTO_REASON_INDEXED_COLLECTION  "INDEXED_COLLECTION"
#define PROTO_REASON_RATE_LIMITED        "RATE_LIMITED"
#define PROTO_REASON_INVALID_JSON        "INVALID_JSON"
#define PROTO_REASON_TOO_DEEP            "TOO_DEEP"
#define PROTO_REASON_TOO_LONG            "TOO_LONG"
#define PROTO_REASON_DUPLICATE           "DUPLICATE"
#define PROTO_REASON_UNREADABLE_DOCUMENT "UNREADABLE_DOCUMENT"

#define PROTO_BACKGROUND_KEY "lightcone-background"  // metadata of a bulk job's calls

// The metadata that carries an epoch, and the `field` of a refusal that is due to it.
#define PROTO_EPOCH_KEY "lightcone-epoch"
#define PROTO_RESET_MESSAGE                                                                    \
    "all nodes were reset to older copies of their files, which may have undone commits that " \
    "the client has seen; restart the client"

// Returns the reason that follows from a node's status and unmodified message, or NULL. Clients can
// use it for STREAM_STALLED, whose error has no detail.
const char *proto_reason_of(enum status st, struct slice message);
