// SPDX-License-Identifier: Apache-2.0
// command_kind.h - the kinds of requests to a shard, and the one table of how each is handled.
// Invariants: kinds travel by value: append only. Each kind has a row, or the build fails.
// Ownership:  constants.
// Thread:     any.
// See:        docs/internals/request-paths.md "Adding a read RPC"
#pragma once

#include <stdbool.h>

enum command_kind {
    COMMAND_COMMIT = 1,
    COMMAND_READ,
    COMMAND_SCAN,
    // Asks for an outcome. Payload: the 16 bytes of a transaction id. With
    // CLUSTER_VERSION_REQUEST_IDS a key may follow; a commit that covers it then names no user.
    COMMAND_TXN_STATUS,
    COMMAND_CATALOG,   // payload: a catalogue command, for SHARD_CATALOG only
    COMMAND_PREPARE,   // payload: command_prepare; answered by a command_txn_answer
    COMMAND_RESOLVE,   // payload: resolutions; answered by one command_txn_answer each
    COMMAND_VERSIONS,  // payload: command_versions; answered by rows of versions
    COMMAND_CLAIM,     // payload: command_claim; changes no shard, and is never certified
    // COMMAND_PREPARE of an attempt that is nowhere else yet: it holds nothing, so it may wait for
    // whoever is in the way.
    COMMAND_PREPARE_ALONE,
    COMMAND_PIN,  // payload: command_scan; a gateway answers with one snapshot for the range
    // Payload: command_scan. A shard answers with a varint and the end of a page, a gateway with
    // the varint alone: the number of rows.
    COMMAND_COUNT_ROWS,
    COMMAND_OUTBOX,  // payload: command_outbox; answered by a page of effects
    COMMAND_ACTS,    // payload: acts on effects; answered by a status byte for each that was logged
    COMMAND_TALLY,   // payload: command_outbox; answered by a command_tally
    COMMAND_RENEW,   // no payload; has an idle shard close up to the sender's clock
    COMMAND_SPLIT,   // payload and answer: command_split; a repeat changes nothing
    COMMAND_RETAIN,  // payload: command_retain, answer: command_space; a repeat does no harm
    COMMAND_EXPORT,  // payload: command_export; answered by a command_export_page
    COMMAND_IMPORT,  // payload: command_import; a repeat does no harm
    COMMAND_CEDE,    // payload: u8, the number of drains that timed out; a retry changes nothing
    COMMAND_TICK,    // payload: command_tick; the certificate's timestamp is the mark
    COMMAND_KIND_COUNT
};

// What a read looks at. All but an outcome are read at the snapshot that begins the payload.
enum command_subject {
    COMMAND_NO_READ,
    COMMAND_OF_OUTCOME,
    COMMAND_OF_KEYS,
    COMMAND_OF_RANGE,  // the payload is a command_scan, which also says where it is routed
    COMMAND_OF_HISTORY,
    COMMAND_OF_EFFECTS,
};

// Which shards a call needs.
enum command_reach {
    COMMAND_ONE_SHARD,
    COMMAND_KEY_SHARDS,    // those of its keys, which lie from `key` to `key_high`
    COMMAND_RANGE_SHARDS,  // all that hold a part of its range
};

struct command_traits {
    enum command_subject subject;
    enum command_reach reach;
    bool mutates;   // a lost answer leaves unknown whether the shard has changed
    bool anywhere;  // goes to a near replica, unless its snapshot is a strong one
};

static inline struct command_traits command_traits(enum command_kind kind) {
    switch (kind) {
    case COMMAND_COMMIT:
        return (struct command_traits){.reach = COMMAND_KEY_SHARDS, .mutates = true};
    case COMMAND_READ:
        return (struct command_traits){COMMAND_OF_KEYS, COMMAND_KEY_SHARDS, .anywhere = true};
    case COMMAND_SCAN:
        return (struct command_traits){COMMAND_OF_RANGE, .anywhere = true};
    case COMMAND_PIN:
        return (struct command_traits){COMMAND_OF_RANGE, .reach = COMMAND_RANGE_SHARDS};
    case COMMAND_COUNT_ROWS:
        return (struct command_traits){COMMAND_OF_RANGE, COMMAND_RANGE_SHARDS, .anywhere = true};
    case COMMAND_TXN_STATUS:
        return (struct command_traits){.subject = COMMAND_OF_OUTCOME};
    case COMMAND_VERSIONS:
        return (struct command_traits){.subject = COMMAND_OF_HISTORY};
    case COMMAND_OUTBOX:
    case COMMAND_TALLY:
    case COMMAND_EXPORT:
        return (struct command_traits){.subject = COMMAND_OF_EFFECTS};
    case COMMAND_ACTS:
    case COMMAND_CATALOG:
    case COMMAND_PREPARE:
    case COMMAND_PREPARE_ALONE:
    case COMMAND_RESOLVE:
        return (struct command_traits){.mutates = true};
    case COMMAND_IMPORT:
    case COMMAND_RENEW:
    case COMMAND_SPLIT:
    case COMMAND_CEDE:
    case COMMAND_TICK:
    case COMMAND_RETAIN:
    case COMMAND_CLAIM:
    case COMMAND_KIND_COUNT:
        break;
    }
    return (struct command_traits){0};
}

static inline bool command_only_reads(enum command_kind kind) {
    return command_traits(kind).subject != COMMAND_NO_READ;
}

static inline bool command_has_snapshot(enum command_kind kind) {
    return command_traits(kind).subject > COMMAND_OF_OUTCOME;
}
