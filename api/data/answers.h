// SPDX-License-Identifier: Apache-2.0
// answers.h - the parts of a response that api/stream shares with the other Data methods.
// Invariants: a gateway result becomes the same error in every method.
// Ownership:  an error has views into the arguments.
// Thread:     the loop.
// See:        api/data/README.md
#pragma once

#include "api/data/data.h"

// Writes the ResponseHeader. A certificate without a method is omitted.
void data_put_header(struct data *self, struct proto_writer *w,
                     const struct command_certificate *certificate);
// Returns the error of a failed gateway call. `txn` is the id of a commit.
struct rpc_error data_call_error(const struct router_call *call, const struct txn_id *txn,
                                 const struct router_result *result);
// Returns the deadline for one gateway call of a long RPC.
uint64_t data_step_deadline_ns(uint64_t now_ns, const struct rpc_call *call);
