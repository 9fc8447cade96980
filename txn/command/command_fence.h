// SPDX-License-Identifier: Apache-2.0
// command_fence.h - the fence of a shard, and the orders that change it.
// Invariants: an order's encoding is its log entry. It travels as a COMMAND_RETAIN, and may be
//             repeated. A shard that never had a fence encodes as before cluster version 11.
// Ownership:  values.
// Thread:     pure.
// See:        docs/internals/protocols/restore.md; tests/sim/fence_test.c
#pragma once

#include "txn/command/command.h"

enum { COMMAND_GAPS_MAX = 16, COMMAND_NOTE_SIZE_MAX = 64, COMMAND_FENCE_ORDER_SIZE_MAX = 128 };
// How far a schema change sets the cutoff ahead of its clock.
#define COMMAND_CUTOFF_LEAD_US UINT64_C(10000000)

// Both enums are stored by value: append only.
enum command_fence_action {
    COMMAND_FENCE_RAISE,
    COMMAND_FENCE_FREEZE,  // `at` is `frozen`
    COMMAND_FENCE_DECIDE,  // `at` is `reopened`
    COMMAND_FENCE_LIFT,    // likewise
    COMMAND_FENCE_SEAL,
    COMMAND_FENCE_UNSEAL,
    COMMAND_FENCE_CREATED,  // `at` is `created`
    COMMAND_FENCE_TOPICS,   // `version` is `topics_version`
    COMMAND_FENCE_CUTOFF,   // `at` is `cutoff`; zero only makes sure that there is one
    COMMAND_FENCE_ACTION_COUNT
};

enum command_fence_decision {
    COMMAND_FENCE_UNDECIDED,
    COMMAND_FENCE_FINISH,
    COMMAND_FENCE_ABORT,
    COMMAND_FENCE_DECISION_COUNT
};

// The one-byte payload of an UNAVAILABLE whose cause changes how the call is retried.
// Released gateways ignore it.
enum command_barrier {
    COMMAND_BARRIER_NONE,
    COMMAND_BARRIER_RESTORE,
    COMMAND_BARRIER_SEAL,
    COMMAND_BARRIER_CLOCK,
    COMMAND_BARRIER_TOPIC,  // a gateway waits as it does for a restore
    COMMAND_BARRIER_FLOOR   // the leader ran out of time for a floor, so the gateway must take it
};

struct command_note {
    uint8_t size;
    uint8_t data[COMMAND_NOTE_SIZE_MAX];
};

struct command_fence_order {
    enum command_fence_action action;
    struct command_restore restore;
    struct hlc_ts at;
    enum command_fence_decision decision;
    uint64_t version;  // SEAL, UNSEAL: of the keyspace in the catalog
    struct command_note note;
};
bool command_is_fence_order(struct slice encoded);
void command_fence_order_encode(struct codec_writer *w, const struct command_fence_order *self);
NODISCARD enum status command_fence_order_decode(struct slice encoded,
                                                 struct command_fence_order *out);

// No snapshot exists strictly between these timestamps.
struct command_gap {
    struct hlc_ts after;
    struct hlc_ts before;
};
bool command_gap_contains(struct command_gap gap, struct hlc_ts at);

struct command_fence {
    struct command_restore restore;  // the latest, with its highest run; outlives the fence
    bool raised;
    struct hlc_ts since;
    struct hlc_ts frozen;    // between all earlier commits and the restore's; zero = not chosen
    struct hlc_ts reopened;  // above the restore's commits; set with the decision
    enum command_fence_decision decision;
    struct command_note note;

    bool sealed;  // the keyspace is deleted, or about to be replaced
    uint64_t seal_version;
    struct hlc_ts created;  // only for a reused name; or the floor of a restored keyspace

    uint64_t topics_version;  // a leader with an older catalog adds no outbox messages
    struct hlc_ts cutoff;     // a lower `schema_at` is refused; zero = none yet

    uint32_t gap_count;
    struct command_gap gaps[COMMAND_GAPS_MAX];  // oldest first
};
bool command_fence_is_used(const struct command_fence *self);
// Writes nothing for an unused fence. What follows it must not begin with the byte 0x7f.
void command_fence_encode(struct codec_writer *w, const struct command_fence *self);
void command_fence_decode(struct codec_reader *r, struct command_fence *out);

// Checks a new commit or prepare. UNAVAILABLE: it has to wait. PERMISSION_DENIED: it belongs to a
// run that may not write.
NODISCARD enum status command_fence_admit(const struct command_fence *self,
                                          struct command_restore writer);
// Returns the highest timestamp that a raised fence lets clients read; HLC_MAX without one.
struct hlc_ts command_fence_read_limit(const struct command_fence *self);
// Timestamp 1 stands for "the beginning", and predates nothing.
bool command_fence_predates_creation(const struct command_fence *self, struct hlc_ts at);
// Returns the end of the gap that contains `at`, or zero.
struct hlc_ts command_fence_gap_end(const struct command_fence *self, struct hlc_ts at);
// Returns one gap that spans all those that touch [from, to], or zeros. A raised fence counts as a
// gap without an end.
struct command_gap command_fence_gap_span(const struct command_fence *self, struct hlc_ts from,
                                          struct hlc_ts to);
// Returns the end of the latest gap, or zero.
struct hlc_ts command_fence_last_gap_end(const struct command_fence *self);
