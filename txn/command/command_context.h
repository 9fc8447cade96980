// SPDX-License-Identifier: Apache-2.0
// command_context.h - the caller identity and trace context that precede an encoded commit.
// Thread:     pure.
// See:        docs/internals/protocols/transactions.md; tests/unit/txn/apply/apply_writers_test.c;
//             docs/internals/protocols/outbox.md "Traces";
//             tests/unit/txn/command/command_trace_test.c
#pragma once

#include "dataplane/codec/codec.h"
#include "dataplane/shard/shard.h"
#include "txn/command/command_effect.h"

// --- Provenance ---
// Who made a commit: the stamp in front of it, and the writers of its versions.
// Invariants: a stamp is not part of the request: it affects neither the hashes of a commit nor its
//             size limit. A list of writers is complete, or ends with the unknown writer.
// Ownership:  views point into their input.

enum {
    COMMAND_STAMP_USER_SIZE_MAX = 80,
    COMMAND_STAMP_NOTE_SIZE_MAX = 128,
    COMMAND_STAMP_SIZE_MAX = 3 + COMMAND_STAMP_USER_SIZE_MAX + COMMAND_STAMP_NOTE_SIZE_MAX,
    COMMAND_WRITER_SIZE_MAX = sizeof(struct txn_id) + COMMAND_STAMP_SIZE_MAX - 1,
    COMMAND_WRITERS_SIZE_MAX = 4096,  // of one version
};

// --- Stamps ---

// An encoded stamp.
struct command_stamp {
    uint8_t size;  // 0 = none
    uint8_t bytes[COMMAND_STAMP_SIZE_MAX];
};

// Both texts are within their limits, and may be empty.
void command_stamp_init(struct command_stamp *self, struct slice user, struct slice note);
// Writes the stamp, if there is one. It follows the trace, and precedes the commit.
static inline void command_stamp_encode(struct codec_writer *w, const struct command_stamp *self) {
    if (self->size > 0) { codec_put_raw(w, slice_make(self->bytes, self->size)); }
}
// Returns the bytes of a commit's stamp; empty = none.
struct slice command_stamp_of(struct slice commit);
// Returns the commit without its trace, stamp, registration and completion.
struct slice command_commit_bare(struct slice commit);
// Returns the size of its stamp, registration and completion, which count toward no limit.
size_t command_commit_extra_size(struct slice commit);
// Whether the commit, with its trace, exceeds SHARD_COMMIT_SIZE_MAX.
static inline bool command_commit_is_too_large(struct slice commit) {
    return commit.size > SHARD_COMMIT_SIZE_MAX &&
           commit.size - command_commit_extra_size(commit) > SHARD_COMMIT_SIZE_MAX;
}

// --- Writers ---

struct command_writer {
    struct txn_id txn;  // zero = one or more writers that were not recorded
    struct slice user;
    struct slice note;
};

// Returns the list that names one commit; empty if it has no stamp.
struct slice command_writers_of(struct slice commit, const struct txn_id *txn,
                                uint8_t out[COMMAND_WRITER_SIZE_MAX]);
// Returns the writers of a version after another commit has merged into it.
struct slice command_writers_add(struct slice writers, struct slice added,
                                 uint8_t out[COMMAND_WRITERS_SIZE_MAX]);
// Takes the next writer of a list. Returns false after the last, and when the reader has failed.
bool command_writers_next(struct codec_reader *writers, struct command_writer *out);
// Takes a slice with a valid list that is not empty; otherwise the reader fails.
struct slice command_writers_get(struct codec_reader *r);

// --- Tracing ---
// The W3C trace context of a call, as it travels in front of an encoded commit.
// Invariants: a trace is not part of the request: neither hash of a commit depends on it, and it
//             makes no commit fail.
// Ownership:  plain values; views point into their input.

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
