// SPDX-License-Identifier: Apache-2.0
// methods.h - who may call each method of the client port, what is audited, and what may be resent.
// Invariants: each method of method_list.h has an entry, and so do gRPC's standard services.
// Ownership:  entries are constants.
// Thread:     any.
// See:        api/proto/README.md "Adding a method"; tests/unit/api/proto/methods_test.c
#pragma once

#include "api/proto/method_list.h"

#include <protobuf-c/protobuf-c.h>

#include <stdbool.h>

enum proto_access {
    PROTO_ACCESS_PUBLIC = 1,  // any client
    PROTO_ACCESS_USER,  // a valid certificate or token; the handler shows only what is granted
    PROTO_ACCESS_DATA,  // a reader or writer of something; the handler checks each key
    PROTO_ACCESS_OPERATOR,
    PROTO_ACCESS_ADMIN,
};

enum proto_effect {
    PROTO_READS,       // may be resent
    PROTO_COMMITS,     // writes data, and is retried by the rules for commits
    PROTO_CHANGES,     // audited; never resent, because it has no ID
    PROTO_IDEMPOTENT,  // audited; may be resent
};

struct proto_method {
    const char *path;  // "/lightcone.v1.Admin/NodeList"
    enum proto_access access;
    enum proto_effect effect;
    bool holds_keys;  // the call ends when a key that it has used is no longer granted
};

// Returns NULL for an unknown path.
const struct proto_method *proto_method_find(const char *path);
// Returns the request and response types of a method of lightcone.proto.
const ProtobufCMethodDescriptor *proto_method_types(const struct proto_method *self);

static inline bool proto_method_is_audited(const struct proto_method *self) {
    return self->effect == PROTO_CHANGES || self->effect == PROTO_IDEMPOTENT;
}
// Returns whether this request of an audited method only lists or plans. Then it is not audited, it
// may be resent, and an operator may send it.
bool proto_request_only_reads(const ProtobufCMessage *request);
// Returns whether it only reports the progress of a backup, ledger or feed. Then it is not audited.
bool proto_request_only_reports(const ProtobufCMessage *request);
// Returns whether a request states how things should be, and so may find nothing to change.
// Applications send these whenever they start.
bool proto_request_is_declarative(const ProtobufCMessage *request);
// Returns whether a request may be sent to another node although it may have taken effect.
// `request` may be NULL if it is unknown.
bool proto_method_may_resend(const struct proto_method *self, const ProtobufCMessage *request);
