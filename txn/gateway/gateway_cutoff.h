// SPDX-License-Identifier: Apache-2.0
// gateway_cutoff.h - raises the cutoffs of shards, and interprets the results of completed commits.
// Ownership:  as in gateway.h.
// Thread:     the shard loop.
// See:        docs/internals/protocols/schema-changes.md; txn/command/command_completion.h;
//             tests/unit/txn/gateway/gateway_cutoff_test.c
#pragma once

#include "txn/command/command_completion.h"
#include "txn/gateway/gateway.h"

// --- Cutoffs ---
// Of `call`, these use the keys, deadline_ns, privileged, story and done, and set the kind. `done`
// may run before they return, and gets only a status and a detail. gateway_cancel ends the call.

// Returns a cutoff for a schema change that begins now: ten seconds ahead.
struct hlc_ts gateway_next_cutoff(struct gateway *self);
// Replaces the ten seconds, for simulations.
void gateway_set_cutoff_lead(struct gateway *self, uint64_t lead_us);
// Raises the cutoff of every shard in [key, key_high), and waits for the prepares that it would
// have refused. After OK, this gateway's commits follow all those. Commit the change with
// `commit_before` = cutoff.
void gateway_raise_cutoff(struct gateway *self, struct router_call *call, struct hlc_ts cutoff);
// Makes the shard of `key` refuse schema changes that have raised no cutoff. A schema may be cached
// only if it comes from a strong read that began after OK. The gateway remembers the shard for a
// minute, so this usually sends nothing.
void gateway_guard_schema(struct gateway *self, struct router_call *call);

// --- Results ---

enum gateway_attempt_end {
    GATEWAY_ATTEMPT_FINAL,  // anything that another attempt would not change
    // The others leave no outcome, so another attempt may follow at once.
    GATEWAY_ATTEMPT_ASSUMPTION,
    GATEWAY_ATTEMPT_CUTOFF,
    GATEWAY_ATTEMPT_STALE_READ,
};

struct gateway_attempt_result {
    enum gateway_attempt_end end;
    struct router_result result;  // for the client, if no attempt follows
    struct slice key;             // ASSUMPTION and STALE_READ; valid during `done`
    struct hlc_ts cutoff;         // CUTOFF: the shard admits a `schema_at` from here on
    // An unanswered copy of the attempt may still commit. Set `maybe_applied` in the later calls to
    // gateway_attempt_result, which then turns a result without an outcome into UNKNOWN_OUTCOME.
    bool maybe_applied;
};

// Call it in `done`, for a commit that was made from `request`. It also rejects a restored outcome
// of another request, which shards cannot recognize.
struct gateway_attempt_result gateway_attempt_result(const struct router_call *call,
                                                     const struct router_result *result,
                                                     struct slice request, bool maybe_applied);
