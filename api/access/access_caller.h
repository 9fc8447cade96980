// SPDX-License-Identifier: Apache-2.0
// access_caller.h - the user behind a call, and how it proved that.
// Invariants: the caller of a call does not change; a name comes from a verified certificate or
//             from a token of the catalogue, never from a request.
// Ownership:  a caller lives as long as its call.
// Thread:     any that holds a reference of the call.
// See:        api/access/README.md; tests/cluster/security/users_test.py
#pragma once

#include "api/rpc/rpc.h"
#include "dataplane/tls/tls_name.h"

enum access_proof {
    ACCESS_PLAIN,  // the node has no TLS: an admin without a name
    ACCESS_NONE,   // no valid proof; such a call passes only with auth=log
    ACCESS_USER_CERTIFICATE,
    ACCESS_NODE_CERTIFICATE,  // an operator
    ACCESS_TOKEN,
};

struct access_caller {
    enum access_proof proof;
    char name[TLS_WORD_SIZE];  // of the user or node; empty with ACCESS_PLAIN and ACCESS_NONE
    uint64_t token;            // its id, with ACCESS_TOKEN
};

const struct access_caller *access_caller_of(struct rpc_call *call);
// Tells whether the caller is root by its certificate.
bool access_caller_is_root(const struct access_caller *self);
// Returns the name to record with a change: the caller's, or `claimed` where the node has no TLS.
const char *access_by(struct rpc_call *call, const char *claimed);
// Returns whether the call is audited because it may change the cluster.
bool access_is_change(struct rpc_call *call);

#define ACCESS_REVOKED_TEXT "the certificate was revoked; issue a new one with `lightcone cert`"
// Returns whether the call's connection uses a revoked certificate. Once true, it stays true.
bool access_is_revoked(struct rpc_call *call);
