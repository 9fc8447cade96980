// SPDX-License-Identifier: Apache-2.0
// records.h - how native clients see a record keyspace.
// Invariants: only a raw request reads or writes reserved keys and metadata. A whole record is its
//             encoded metadata, followed by its value.
// Ownership:  views into the request.
// Thread:     any.
// See:        docs/internals/protocols/strict-keyspaces.md; tests/cluster/data/records_test.py
#pragma once

#include "api/proto/wire.h"
#include "txn/command/command.h"
#include "txn/command/command_meta.h"

enum { DATA_TYPE_RECORD = 6 };

#define DATA_RESERVED_TEXT \
    "keys that begin with the bytes FF FF are reserved in this keyspace; use another key"

// These two take user keys of a record keyspace. An empty end is unbounded.
static inline bool data_is_reserved(struct slice key) {
    return slice_compare(key, COMMAND_RESERVED_PREFIX) >= 0;
}

static inline bool data_reaches_reserved(struct slice end) {
    return end.size == 0 || slice_compare(end, COMMAND_RESERVED_PREFIX) > 0;
}

// Marks a row for a raw request.
static inline void data_show_record(struct command_row *row) {
    if (row->found) { row->type = DATA_TYPE_RECORD; }
}

void data_put_record(struct proto_writer *w, uint32_t field, const struct command_row *row);

// Writes the value of a row, or the whole record if it is marked.
static inline void data_put_value(struct proto_writer *w, uint32_t field,
                                  const struct command_row *row) {
    if (row->type == DATA_TYPE_RECORD) {
        data_put_record(w, field, row);
    } else {
        proto_put_bytes(w, field, row->value);
    }
}

// --- Private to api/data. The checks apply only to record keyspaces. ---

struct data_scratch;
struct data_refusal;

// Sets the value and metadata of `put` from a whole record. Returns false if it is malformed.
bool data__split_record(struct slice record, struct command_mutation *put);
// Reserved keys reveal and affect other keys, so they need a grant on the whole keyspace.
NODISCARD enum status data__permit_raw(struct data_scratch *scratch, uint32_t keyspace, bool writes,
                                       struct data_refusal *refusal);
// Checks the first `count` of scratch->keys, which are full keys.
NODISCARD enum status data__guard_keys(struct data_scratch *scratch, uint32_t count, bool is_raw,
                                       struct data_refusal *refusal);
// Lowers the end of a range of user keys, and refuses one that has only reserved keys.
NODISCARD enum status data__guard_range(struct slice start, struct slice *end,
                                        struct data_refusal *refusal);
// The same for the operations in `scratch`, which have full keys and the counts of `commit`.
NODISCARD enum status data__guard_commit(struct data_scratch *scratch,
                                         const struct command_commit *commit,
                                         struct data_refusal *refusal);
