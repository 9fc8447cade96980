// SPDX-License-Identifier: Apache-2.0
// access_stamp.h - stamps a commit with the user of its call.
// Invariants: the user is the one in the audit log, and never comes from the request.
// Ownership:  inputs are copied.
// Thread:     any that holds a reference of the call.
// See:        docs/internals/protocols/transactions.md; tests/cluster/etcd/writers_test.py
#pragma once

#include "api/rpc/rpc.h"
#include "dataplane/base/err.h"
#include "txn/command/command_context.h"

// A commit with a note gets a stamp even without `provenance`. `call` may be NULL, for no user.
// INVALID_ARGUMENT for a bad note.
NODISCARD enum status access_stamp(struct rpc_call *call, bool provenance, struct slice note,
                                   struct command_stamp *out, struct err *err);
