// SPDX-License-Identifier: Apache-2.0
// command_records.h - effects and committed outcomes as backups hold them, and the requests that
// export and import them.
// Invariants: records hold user keys, so they fit any keyspace. Backups store them as they are, so
//             their encoding never changes.
// Ownership:  decoded structs hold views into their input.
// Thread:     pure.
// See:        docs/internals/protocols/backup.md; tests/unit/txn/apply/apply_journal_test.c
#pragma once

#include "txn/command/command_topic.h"

enum {
    COMMAND_RECORD_KEY_SIZE_MAX = SHARD_USER_KEY_SIZE_MAX + 32,
    COMMAND_FACT_VALUE_SIZE_MAX =
        COMMAND_RECORD_KEY_SIZE_MAX + COMMAND_COUNTERS_SIZE_MAX + COMMAND_ORIGIN_SIZE_MAX,
    COMMAND_RECORDS_MAX = 4096,        // that a page examines, or an import holds
    COMMAND_RECORDS_SIZE = 512 << 10,  // the record that reaches it is the last
};

struct command_record {
    struct slice key;
    struct slice value;  // empty = it was removed
    struct hlc_ts version;
};
void command_record_encode(struct codec_writer *w, const struct command_record *self);
// Returns false at the end of the input, and when the reader has failed.
bool command_record_next(struct codec_reader *r, struct command_record *out);

// The request hash of a restored commit whose writes may be missing. No retry matches it.
#define COMMAND_HASH_DOUBTFUL UINT64_MAX

// What a record says.
struct command_fact {
    struct slice start;     // the key of an effect, or the range of the shard that had an outcome
    struct slice end;       // of that range; empty = unbounded
    struct hlc_ts created;  // the commit, or when the effect was retried or dead-lettered
    uint32_t topic;         // 0 = an outcome
    struct command_position position;
    struct txn_id txn;
    uint64_t request_hash;
    struct command_counters counters;
    struct command_origin origin;
    struct slice periods;  // the part of a requeued message's value that encodes them
};
// CORRUPT, also for a removed record.
NODISCARD enum status command_fact_decode(const struct command_record *record,
                                          struct command_fact *out);
struct slice command_fact_key(const struct command_fact *self,
                              uint8_t out[COMMAND_RECORD_KEY_SIZE_MAX]);
// Returns the value of an outcome. That of an effect is its record in the outbox.
struct slice command_fact_value(const struct command_fact *self,
                                uint8_t out[COMMAND_FACT_VALUE_SIZE_MAX]);
// Encodes the record from which the fact was decoded, as it would be without its periods.
void command_record_encode_without_periods(struct codec_writer *w,
                                           const struct command_record *self,
                                           const struct command_fact *fact);
// Returns whether a shard with these user keys needs it. An empty end is unbounded.
bool command_fact_overlaps(const struct command_fact *self, struct slice start, struct slice end);

// --- Export

// A state is read in these three passes over all shards. An interval needs only the journal.
enum command_pass {
    COMMAND_PASS_EFFECTS,
    COMMAND_PASS_JOURNAL,
    COMMAND_PASS_OUTCOMES,
    COMMAND_PASS_COUNT
};

struct command_export_place {
    enum command_pass pass;
    struct slice shard;       // its first user key
    struct slice from;        // a key of the store; empty = the first
    struct hlc_ts merged;     // the shard's latest ABSORB when `from` was reached
    struct hlc_ts restarted;  // the ABSORB for which the pass was last restarted
};
void command_export_place_encode(struct codec_writer *w, const struct command_export_place *self);
// An empty input is the first place. CORRUPT.
NODISCARD enum status command_export_place_decode(struct slice encoded,
                                                  struct command_export_place *out);

// Read at the leader, once nothing can commit at or below `at` any more.
struct command_export {
    struct hlc_ts after;  // zero = the state at `at`
    struct hlc_ts at;
    struct hlc_ts outcomes_after;  // a state may omit the outcomes that the shard had then
    struct command_export_place place;
};
// Returns the timestamp up to which every page of the pass has seen all merges.
static inline struct hlc_ts command_export_min_snapshot(const struct command_export *self) {
    return hlc_larger(self->at, self->place.restarted);
}
void command_export_encode(struct codec_writer *w, const struct command_export *self);
NODISCARD enum status command_export_decode(struct slice encoded, struct command_export *out);

struct command_export_page {
    struct slice records;
    struct slice next;  // an encoded place; empty = this is the last page
    bool inexact;       // no pin has kept the state
};
void command_export_page_encode(struct codec_writer *w, const struct command_export_page *self);
NODISCARD enum status command_export_page_decode(struct slice encoded,
                                                 struct command_export_page *out);

// --- Import

// A request and its log entry. The answer is the first user key of the next shard.
struct command_import {
    struct hlc_ts at;  // of the backup; no record was created later
    struct slice records;
};
bool command_is_import(struct slice encoded);
void command_import_encode(struct codec_writer *w, const struct command_import *self);
// Verifies every record. CORRUPT.
NODISCARD enum status command_import_decode(struct slice encoded, struct command_import *out);
