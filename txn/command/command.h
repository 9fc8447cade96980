// SPDX-License-Identifier: Apache-2.0
// command.h - what clients ask of one shard, and its answers, in the encoding that travels between
// nodes and lies in the log.
// Invariants: a commit's encoding is its raft payload, byte for byte, on every replica; decoding
//             checks every limit that admission checks, except that no key is named twice, which
//             needs memory (command_commit_check).
// Ownership:  decoded structs hold views into their input; arrays come from the caller's scratch.
// Thread:     pure; requests are encoded on the thread of the client's call, decoded on the shard
//             loop.
// See:        txn/command/README.md; docs/internals/protocols/transactions.md;
//             tests/unit/txn/command/command_commit_test.c
#pragma once

#include "dataplane/base/err.h"
#include "dataplane/codec/codec.h"
#include "dataplane/hlc/hlc.h"
#include "dataplane/shard/shard.h"
#include "txn/command/command_counters.h"
#include "txn/command/command_expiry.h"
#include "txn/command/command_kind.h"
#include "txn/command/command_meta.h"
#include "txn/command/command_origin.h"
#include "txn/command/command_wait.h"

enum {
    COMMAND_OPS_MAX = 10000,           // conditions + mutations of one commit, at least 1
    COMMAND_READ_KEYS_MAX = 1000,      // keys of one read
    COMMAND_READ_SIZE_MAX = 16 << 20,  // bytes of the rows that answer one read
    COMMAND_SCAN_ROWS_MAX = 10000,     // rows of one page
    // Bytes of one page, or one row of any size: gRPC's clients take messages of 4 MiB.
    COMMAND_SCAN_BYTES_MAX = 7 << 19,
    COMMAND_PAYLOAD_SIZE_MAX = 17 << 20,    // of a request or a response
    COMMAND_DESCRIPTORS_SIZE_MAX = 1 << 20  // of the descriptors in a response
};
#define COMMAND_STALENESS_US_MAX (UINT64_C(24) * 3600 * 1000 * 1000)  // of a bounded read

// --- Keys ---
// A full key is the big-endian id of a keyspace and 1 to SHARD_USER_KEY_SIZE_MAX user bytes. The
// bounds of ranges may have an empty user part (the start of the keyspace); an end may also be the
// prefix of the next keyspace.

// INVALID_ARGUMENT, with the limit in err.
NODISCARD enum status command_key_check(struct slice key, struct err *err);
// First key after the keyspace of a full key or bound; empty after the last keyspace.
struct slice command_keyspace_end(struct slice key, uint8_t out[SHARD_KEYSPACE_PREFIX_SIZE]);

// --- Commit ---
enum command_mutation_kind {
    COMMAND_PUT = 1,
    COMMAND_DELETE,
    COMMAND_DELETE_RANGE,
    COMMAND_MERGE,
    COMMAND_EMIT,
    COMMAND_CONSUME,
    COMMAND_MUTATION_KIND_COUNT
};

// Emits and consumes change the effects under a key, not its value.
static inline bool command_is_of_effect(enum command_mutation_kind kind) {
    return kind == COMMAND_EMIT || kind == COMMAND_CONSUME;
}

struct command_mutation {
    enum command_mutation_kind kind;
    struct slice key;
    // put: the value; delete_range: the end key (exclusive, not empty); merge: an encoded
    // command_merge; emit, consume: see command_effect.h.
    struct slice value;
    struct command_expiry expiry;  // put
    struct command_meta meta;      // put, in a record keyspace
};
bool command_mutation_equal(const struct command_mutation *a, const struct command_mutation *b);

enum command_condition_kind {
    COMMAND_EXISTS = 1,
    COMMAND_ABSENT,
    COMMAND_VALUE_EQUALS,
    COMMAND_VERSION_EQUALS,     // the newest version's timestamp; zero = never written
    COMMAND_TIMESTAMP_AT_MOST,  // same
    COMMAND_COMMIT_BEFORE,      // the commit timestamp
    COMMAND_CONDITION_KIND_COUNT
};

struct command_condition {
    enum command_condition_kind kind;
    struct slice key;
    struct slice value;  // VALUE_EQUALS
    struct hlc_ts ts;    // VERSION_EQUALS, TIMESTAMP_AT_MOST, COMMIT_BEFORE
};

// A key, or the keys of [start, end).
struct command_span {
    struct slice start;
    struct slice end;  // exclusive; empty = the key `start` alone
};

// One run of an in-place restore (command_fence.h).
struct command_restore {
    uint32_t id;   // of its staging keyspace; 0 = none
    uint64_t run;  // 0 while the staging keyspace is filled
};

// `reads` were made at `snapshot`: the commit stands only while none of them has a newer version
// (ABORTED_RETRY otherwise; nothing is kept of it).
struct command_commit {
    struct txn_id txn;
    struct hlc_ts snapshot;  // zero when there are no reads
    uint32_t read_count;
    uint32_t condition_count;
    uint32_t mutation_count;
    const struct command_span *reads;
    const struct command_condition *conditions;
    const struct command_mutation *mutations;
    struct command_restore restore;
};

// Checks every limit and names the field and the limit in err: zero id, empty or oversized
// keys, oversized values, counts, total size, range start >= end, a range that leaves its
// keyspace. Mutations must be disjoint: the same key twice, and a key or range inside a
// delete_range of the same commit, are refused, and so is an effect that is consumed twice.
// INVALID_ARGUMENT; RESOURCE_EXHAUSTED without memory.
NODISCARD enum status command_commit_check(const struct command_commit *self, struct err *err);
// The same, but allows several additions to one counter, which must be joined before encoding.
NODISCARD enum status command_commit_check_unjoined(const struct command_commit *self,
                                                    struct err *err);
// Checks one mutation on its own; err does not give its position. INVALID_ARGUMENT.
NODISCARD enum status command_mutation_check(const struct command_mutation *self, struct err *err);
void command_commit_encode(struct codec_writer *w, const struct command_commit *self);

// Decoding without allocation: counts and id first, then one operation after the other.
struct command_commit_reader {
    struct codec_reader reader;
    struct txn_id txn;
    struct hlc_ts snapshot;
    uint32_t read_count;
    uint32_t condition_count;
    uint32_t mutation_count;
    struct command_restore restore;
    uint32_t reads_left;       // private
    uint32_t conditions_left;  // private
    uint32_t mutations_left;   // private
};
NODISCARD enum status command_commit_open(struct command_commit_reader *self, struct slice encoded);
// Returns the commit's cost (shard_cost.h), or 0 if it does not open.
uint64_t command_commit_cost(struct slice encoded);
// Reads must be taken first, exactly read_count of them, then the conditions, then the mutations.
// The last operation is STATUS_CORRUPT when bytes follow it. Nothing may be taken after an error.
NODISCARD enum status command_commit_next_read(struct command_commit_reader *self,
                                               struct command_span *out);
NODISCARD enum status command_commit_next_condition(struct command_commit_reader *self,
                                                    struct command_condition *out);
NODISCARD enum status command_commit_next_mutation(struct command_commit_reader *self,
                                                   struct command_mutation *out);
// Opens a verified commit behind its reads and conditions.
struct command_commit_reader command_commit_mutations(struct slice encoded);
// Takes the next mutation of such a reader; false behind the last.
bool command_commit_each(struct command_commit_reader *self, struct command_mutation *out);
// Returns the restore that an encoded commit belongs to; zero for any other.
struct command_restore command_commit_restore(struct slice encoded);
// Whether a commit validates reads; false for those of a restore. Cheaper than opening it.
bool command_commit_has_reads(struct slice encoded);
// Walks everything: STATUS_OK, or STATUS_CORRUPT when opening or taking any operation would be.
NODISCARD enum status command_commit_verify(struct slice encoded);
// Smallest and largest key that the commit touches (delete_range: its end counts), for routing.
// Views into encoded.
NODISCARD enum status command_commit_span(struct slice encoded, struct slice *out_low,
                                          struct slice *out_high);

// Names what a commit asks for: the same for its reads and mutations in whatever order, since a
// client may keep them in a map. Conditions count in their order, for answers name them by their
// place. A keyspace's default expiry does not count. The commit is verified.
uint64_t command_commit_name(struct slice encoded);

// The outcome, kept by transaction id and returned again to a repeat.
// In the first response with FAILED_PRECONDITION, the rejected merge's key follows it as a slice.
struct command_outcome {
    enum status status;  // OK = committed, CONDITION_FAILED = nothing was written,
                         // RESOURCE_EXHAUSTED = a delete_range met too many keys, nothing
                         // written; FAILED_PRECONDITION = a merge met a value of another type, or
                         // one that cannot grow; CANCELLED = settled as aborted
    struct hlc_ts timestamp;    // commit timestamp; of the evaluation when a condition failed
    uint32_t failed_condition;  // index of the first condition that does not hold; behind the
                                // conditions: that of the bound or consume that does not
    uint64_t request_hash;      // a repeat with another body is refused: command_commit_name; of
                                // the encoded commit, when that had one operation or the entry was
                                // of cluster version 1
    struct command_counters counters;  // OK: of the whole commit, on every shard
    struct command_origin origin;      // OK: under whose ids `request_hash` was computed
    uint64_t user;  // who supplied or settled the id (command_id.h); 0 = it is every user's
};
void command_outcome_encode(struct codec_writer *w, const struct command_outcome *self);
// More may follow in r; STATUS_CORRUPT.
NODISCARD enum status command_outcome_decode(struct codec_reader *r, struct command_outcome *out);

// --- Reads ---
// docs/internals/protocols/snapshot-reads.md. By value on the wire: append only.
enum command_consistency {
    COMMAND_STRONG,
    COMMAND_STRONG_READ_INDEX,
    COMMAND_STRICT,   // as strong, and all values are the newest at one instant
    COMMAND_SESSION,  // any replica that has closed `at_least`
    COMMAND_BOUNDED,  // any replica whose closed timestamp is at most `staleness_us` old
    COMMAND_AT,       // any replica that has closed `at`: the state at exactly that timestamp
    COMMAND_ANY,      // the nearest replica: what it has applied and closed
    COMMAND_CONSISTENCY_COUNT
};

// The snapshot that a read asks for, the same for keys and scans.
struct command_snapshot {
    enum command_consistency consistency;
    struct hlc_ts at_least;  // session token: the snapshot is at or above it; zero = none
    // The snapshot itself (AT, and reads over several shards); zero = the replica chooses.
    struct hlc_ts at;
    // Reads over several shards: the leader's clock when this shard was first asked; zero = now.
    struct hlc_ts contact;
    uint64_t staleness_us;  // BOUNDED: 1 to COMMAND_STALENESS_US_MAX; else zero
    bool ignores_fence;
};
// As `contact`: the caller has chosen `at`, and no version above it makes the snapshot uncertain.
#define COMMAND_CONTACT_EXACT ((struct hlc_ts){1})
// Names the field and its limit: `at` missing for AT or below at_least, `contact` without an `at`
// or where nothing is uncertain, `staleness_us` out of its range. INVALID_ARGUMENT.
NODISCARD enum status command_snapshot_check(const struct command_snapshot *self, struct err *err);
// Answered by the leader alone: STRONG, STRONG_READ_INDEX, STRICT.
bool command_consistency_is_strong(enum command_consistency consistency);

struct command_read {
    struct command_snapshot snapshot;
    uint32_t key_count;
    const struct slice *keys;
};
NODISCARD enum status command_read_check(const struct command_read *self, struct err *err);
void command_read_encode(struct codec_writer *w, const struct command_read *self);
struct command_read_reader {
    struct codec_reader reader;
    struct command_snapshot snapshot;
    uint32_t key_count;
    uint32_t keys_left;  // private
};
NODISCARD enum status command_read_open(struct command_read_reader *self, struct slice encoded);
// At most key_count times; the last is STATUS_CORRUPT when bytes follow it.
NODISCARD enum status command_read_next(struct command_read_reader *self, struct slice *out_key);

struct command_scan {
    struct command_snapshot snapshot;
    struct slice start;  // inclusive; a bound
    struct slice end;    // exclusive; a bound in the same keyspace; empty = end of the keyspace
    uint32_t row_limit;  // rows of this page, 1 to COMMAND_SCAN_ROWS_MAX
    bool reverse;
    bool keys_only;
    bool types;       // rows carry their type
    bool tombstones;  // in a home: retained deletes are rows too, with an empty value
    bool writers;     // rows carry their writers
};
NODISCARD enum status command_scan_check(const struct command_scan *self, struct err *err);
void command_scan_encode(struct codec_writer *w, const struct command_scan *self);
NODISCARD enum status command_scan_decode(struct slice encoded, struct command_scan *out);

// The snapshot of an encoded read or scan. STATUS_CORRUPT when that part of it does not decode.
NODISCARD enum status command_snapshot_peek(struct slice encoded, struct command_snapshot *out);

// Results of reads: rows in the order of the request's keys (read) or of the scan. Encoded as it
// goes:
//   read: per key u8 found, u64 version timestamp, slice value. Of a key that is not found the
//         version is that of its delete, or zero when it was never written: what VERSION_EQUALS
//         compares with. A key that has expired was deleted at its expiry.
//   scan: the count is unknown in advance: per row u8 1 + type, slice key, u64 version timestamp,
//         slice value; then u8 0, u8 more, and when more: slice resume key (inclusive start of the
//         next page, or exclusive end when reverse).
// A row that expires has bit 7 set in its first byte, and u64 expiry behind its version. A row
// with metadata has bit 6 set, and that slice after its value. With bit 5, its writers follow.
// A page also ends at the border of the shard: then more is true and the next page is asked of the
// neighbour.
struct command_row {
    bool found;
    struct slice key;  // scans only
    struct slice value;
    struct hlc_ts version;
    uint8_t type;           // scans with `types`: a command_merge_type, or 0 for a plain value
    struct hlc_ts expires;  // of a row that is found: above its version; zero = never
    struct slice meta;      // as in mvcc_version; in a home, also if the row is not found
    struct slice writers;   // as in mvcc_version, for a change and a scan with `writers`
};
void command_read_row_encode(struct codec_writer *w, const struct command_row *row);
NODISCARD enum status command_read_row_decode(struct codec_reader *r, struct command_row *out);
void command_scan_row_encode(struct codec_writer *w, const struct command_row *row);
void command_scan_end_encode(struct codec_writer *w, bool more, struct slice resume);
// out_row->found is false at the end; then out_more and out_resume hold, and bytes that follow are
// corrupt.
NODISCARD enum status command_scan_row_decode(struct codec_reader *r, struct command_row *out_row,
                                              bool *out_more, struct slice *out_resume);

// Returns why a cluster of that version must not log the payload: its older replicas would not
// decode it. NULL when they would, and for a payload that is corrupt anyway.
const char *command_too_new(enum command_kind kind, struct slice payload, uint32_t version);

// --- The envelope between gateway and replica ---
enum command_method {
    COMMAND_METHOD_NONE,
    COMMAND_METHOD_LEASE,
    COMMAND_METHOD_READ_INDEX,
    COMMAND_METHOD_LOG,
    COMMAND_METHOD_CLOSED,   // any replica: nothing more commits at or below the snapshot
    COMMAND_METHOD_APPLIED,  // as CLOSED, for a snapshot of any age (ANY)
    COMMAND_METHOD_COUNT
};

// The evidence behind an answer. Method NONE backs nothing: the answer was
// given before the shard's history was asked.
struct command_certificate {
    enum command_method method;
    struct shard_id shard;
    uint64_t config_epoch;
    uint64_t term;
    uint64_t index;  // method NONE of a lost proposal: where it was put; 0 = it entered no log
    struct hlc_ts timestamp;  // snapshot or commit timestamp
    struct hlc_ts closed;
};
void command_certificate_encode(struct codec_writer *w, const struct command_certificate *self);
NODISCARD enum status command_certificate_decode(struct codec_reader *r,
                                                 struct command_certificate *out);

// What a request asks of a leader in a strict keyspace; needs CLUSTER_VERSION_LEADER_ORDER
// (docs/internals/protocols/strict-keyspaces.md).
struct command_order {
    bool takes_floor;  // the gateway has taken none for this commit, prepare or strong read
    bool publishes;    // publish what the response reveals, and report the watermark
};

// What a response says about the timestamps around its own. Each is zero if it is not known.
struct command_bounds {
    struct hlc_ts watermark;  // with `publishes`: this timestamp is published
    // With `publishes`, for a strong read of keys: the rows are the same at every snapshot up to
    // this one. For a completed commit: its timestamp, if this attempt's reads were validated.
    struct hlc_ts unchanged_until;
    struct hlc_ts expiry;  // for a follower read of a range: no key of the shard expires later
};

struct command_request {
    uint64_t id;        // of the gateway, echoed
    uint64_t boot;      // random name of the gateway's boot, not zero
    uint64_t sequence;  // grows with every request of that boot: each copy is processed once
    enum command_kind kind;
    struct shard_id shard;
    uint64_t epoch;      // of the descriptor used
    struct hlc_ts hlc;   // of the sender
    uint64_t budget_us;  // what is left until the caller's deadline
    struct slice payload;
    bool privileged;  // as in router_call
    struct command_order order;
    bool is_background;  // as in router_call; sent from CLUSTER_VERSION_BACKGROUND on
};
void command_request_encode(struct codec_writer *w, const struct command_request *self);
NODISCARD enum status command_request_decode(struct slice encoded, struct command_request *out);

struct command_response {
    uint64_t id;
    enum status status;
    struct hlc_ts hlc;
    struct command_certificate certificate;
    struct node_id leader;  // NOT_LEADER: hint, 0 = unknown
    uint64_t leader_term;
    struct slice descriptors;  // STALE_SHARD_MAP: a shard_map delta; else empty
    struct slice detail;       // text for a human when status is not OK
    struct slice payload;      // outcome, rows; OVERLOADED: empty, or u32 ms until the next try
    // Reads over several shards (command_snapshot): the leader's clock at first contact; and when
    // not zero, the snapshot has to be raised to this (docs/internals/protocols/snapshot-reads.md),
    // and payload is empty.
    struct hlc_ts contact;
    struct hlc_ts uncertain;
    struct command_bounds bounds;
    struct command_waits waits;  // at the replica, if that was long
};
void command_response_encode(struct codec_writer *w, const struct command_response *self);
NODISCARD enum status command_response_decode(struct slice encoded, struct command_response *out);
