// SPDX-License-Identifier: Apache-2.0
// command_completion.h - commits that a gateway derives from a client's request.
// The attempts of one request may differ in their operations and shards. All carry the request's
// ID, hashes and home, so at most one has an outcome, and every retry gets that outcome.
// Invariants: a completion is not part of the request, and does not count toward its size limit.
//             It is sent from CLUSTER_VERSION_COLLECTIONS on.
// Ownership:  inputs are borrowed.
// Thread:     pure.
// See:        docs/internals/protocols/transactions.md "Completed commits";
//             docs/internals/protocols/schema-changes.md; txn/gateway/gateway_cutoff.h;
//             tests/unit/txn/command/command_completion_test.c
#pragma once

#include "txn/command/command.h"

// As `schema_at`, it passes every cutoff. The commit itself validates each schema that it relies
// on, or it relies on none.
#define COMMAND_SCHEMA_CHECKED HLC_MAX
// Set in a `failed_condition` that is a code of command_reject instead of a position.
#define COMMAND_REJECTION_CODE (UINT32_C(1) << 31)

// --- Encoding ---
// `request` is a verified commit without a completion. Its trace, stamp, registration, ID and
// restore are copied.

struct command_attempt {
    // The operations to run, or NULL for those of the request. `txn` and `restore` are ignored.
    // Outcomes name conditions, bounds and consumes by position. So keep the request's conditions,
    // and leave its merges and consumes in their places.
    const struct command_commit *commit;
    // Conditions whose failure leaves no outcome. On each shard they are checked after the others.
    const struct command_condition *assumptions;
    uint32_t assumption_count;
    // The oldest snapshot at which a cached schema was read, or COMMAND_SCHEMA_CHECKED. A commit
    // that changes a collection must have one of these. Otherwise it may be zero.
    struct hlc_ts schema_at;
    // Assumes that the commit timestamp is lower; zero = no limit. It has the position
    // `assumption_count`.
    struct hlc_ts commit_before;
};

// Checks the attempt as command_commit_check does, and appends it. INVALID_ARGUMENT: err names the
// limit. RESOURCE_EXHAUSTED: the writer has failed.
NODISCARD enum status command_complete(struct codec_writer *w, struct slice request,
                                       const struct command_attempt *attempt, struct err *err);
// Appends a commit that writes nothing. Unless the ID already has an outcome, it ends with
// CONDITION_FAILED and this `failed_condition`, which is the position of one of the request's
// conditions, or any value with COMMAND_REJECTION_CODE.
void command_reject(struct codec_writer *w, struct slice request, uint32_t failed_condition);

// --- Decoding ---

// What precedes a completed commit, or one of its parts.
struct command_completion {
    bool has_hashes;        // otherwise the operations are the request's own
    uint64_t request_hash;  // command_commit_name of the request
    uint64_t sent_hash;     // what an outcome has if the request ran as it was sent
    struct hlc_ts schema_at;
    uint32_t assumption_count;  // the last conditions
    bool moves_home;            // to the key of the last condition
    bool rejects;               // its condition fails, and is reported as `rejection`
    uint32_t rejection;
};

// Writes nothing if all fields are zero. It follows the registration, and precedes the commit.
void command_completion_encode(struct codec_writer *w, const struct command_completion *self);
// Returns zeros for a commit without one.
struct command_completion command_completion_of(struct slice commit);
bool command_has_completion(struct slice commit);
// Turns the position of a failed condition, bound or consume into what the outcome stores.
uint32_t command_completion_position(const struct command_completion *self,
                                     uint32_t condition_count, uint32_t position);

static inline bool command_is_valid_failure(uint64_t failed_condition) {
    return failed_condition < COMMAND_OPS_MAX ||
           (failed_condition >= COMMAND_REJECTION_CODE && failed_condition <= UINT32_MAX);
}
