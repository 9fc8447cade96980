// SPDX-License-Identifier: Apache-2.0
// metadata.h - what a client sent in the headers of its call.
// Invariants: the metadata of a call does not change.
// Ownership:  views live as long as the call.
// Thread:     any that holds a reference of the call.
// See:        api/rpc/README.md; tests/cluster/streams/trace_test.py
#pragma once

#include "api/rpc/rpc.h"

// Returns the value of a lower-case name. It is empty when there is none, or more than one.
struct slice rpc_call_metadata(const struct rpc_call *call, struct slice name);
// Returns how many values were sent for a lower-case name.
size_t rpc_call_metadata_count(const struct rpc_call *call, struct slice name);
