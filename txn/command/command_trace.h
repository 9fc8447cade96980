// SPDX-License-Identifier: Apache-2.0
// command_trace.h - the W3C trace context of a call, as it travels in front of an encoded commit.
// Invariants: a trace is no part of the request: neither hash of a commit depends on it, and it
//             makes no commit fail. It is logged from cluster version 5 on.
// Ownership:  plain values; views point into their input.
// Thread:     pure.
// See:        docs/internals/protocols/outbox.md "Traces";
//             tests/unit/txn/command/command_trace_test.c
#pragma once

#include "txn/command/command_effect.h"

#define COMMAND_TRACE_HEADER "traceparent"

enum {
    COMMAND_TRACE_FORMAT = 0x26,  // apart from those of command_txn.c and command_act.c
    COMMAND_TRACE_ID_SIZE = 16,
    COMMAND_TRACE_PARENT_SIZE = 8,
    COMMAND_TRACE_TEXT_SIZE = 55,  // without a NUL
};

struct command_trace {
    bool present;
    uint8_t id[COMMAND_TRACE_ID_SIZE];
    uint8_t parent[COMMAND_TRACE_PARENT_SIZE];
    uint8_t flags;
};

// Reads the value of a traceparent. It is not present when the text has any other form.
struct command_trace command_trace_parse(struct slice text);
// Writes the trace in front of the commit, if there is one and the commit emits.
void command_trace_encode(struct codec_writer *w, const struct command_trace *self,
                          const struct command_commit *commit);
// Returns the trace in front of an encoded commit.
struct command_trace command_trace_of(struct slice commit);
// Returns the commit without it.
struct slice command_trace_skip(struct slice commit);
// Hashes the bytes of a commit, without its trace and stamp.
uint64_t command_commit_sent_hash(struct slice commit);
// The same without any default TTL: the hash that cluster version 1 stored for this request. It
// copies a commit that has such TTLs; without memory for that, they count. The commit is verified.
uint64_t command_commit_plain_hash(struct slice commit);
// Adds the header, whose value lies in `text`. Returns false when there is no trace, and for an
// effect that has one of its own or no room for it.
bool command_emit_set_trace(struct command_emit *emit, const struct command_trace *trace,
                            char text[COMMAND_TRACE_TEXT_SIZE]);
