// SPDX-License-Identifier: Apache-2.0
// ledger_record.h - a record, which is a line of JSON, and the entry that represents it in the
// tree.
// Invariants: parsers accept any bytes, and return CORRUPT for malformed ones.
// Ownership:  the caller releases returned JSON, and deinits a record whatever the status.
// Thread:     any.
// See:        docs/how-to/ledger.md; tests/unit/api/cli/ledger_test.c
#pragma once

#include "api/cli/base/cli.h"
#include "api/cli/ledger/ledger_hash.h"

#define LEDGER_ERASED "null"

enum { LEDGER_ENTRY_SIZE = 96, LEDGER_CLUSTER_ID_SIZE = 33 };

enum ledger_kind { LEDGER_START, LEDGER_ROW, LEDGER_PUT, LEDGER_DELETE, LEDGER_SEAL, LEDGER_ERASE };

static inline bool ledger_kind_has_key(enum ledger_kind kind) {
    return kind == LEDGER_ROW || kind == LEDGER_PUT || kind == LEDGER_DELETE;
}

struct ledger_entry {
    enum ledger_kind kind;
    uint64_t timestamp;
};

// Returns the text of the entry for a record's line.
struct slice ledger_entry_format(struct ledger_entry self, struct slice line,
                                 char out[LEDGER_ENTRY_SIZE]);
NODISCARD enum status ledger_entry_parse(struct slice text, struct ledger_entry *out);

// What a ledger follows. Each seal repeats it, so that a restart reads only the last file.
struct ledger_source {
    char cluster_id[LEDGER_CLUSTER_ID_SIZE];
    uint32_t keyspace_id;
    uint64_t started_at;  // the timestamp of the latest snapshot
};

struct ledger_record {
    struct ledger_entry entry;
    json_t *json;
    struct buf key;               // of a row, put or delete
    struct ledger_source source;  // of a start or seal
};

NODISCARD enum status ledger_record_parse(struct slice line, struct ledger_record *out);
void ledger_record_deinit(struct ledger_record *self);
// Appends the line of a record with these members and a new salt, without a newline.
void ledger_record_format(struct ledger_entry entry, const json_t *members, struct buf *out);
// Appends the members as they appear in a line.
void ledger_members_format(const json_t *members, struct buf *out);
json_t *ledger_source_json(const struct ledger_source *self);
