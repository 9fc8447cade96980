// SPDX-License-Identifier: Apache-2.0
// participant_pause.h - holds back new prepares while a shard drains for a split or a merge.
// Invariants: a shard has at most one pause. It ends by its time if its request goes away.
// Ownership:  the participant owns the pauses.
// Thread:     the shard loop.
// See:        docs/internals/protocols/splits.md
#pragma once

#include "txn/participant/participant_internal.h"

struct participant_pause {
    struct participant_pause *next;
    struct shard_id shard;
    struct shard_id right;  // of a split; 0 for a merge
    struct bytes *key;      // of a split
    uint64_t since_ns;
    uint64_t until_ns;
};

// Returns the shard's pause, which may have timed out, or NULL.
struct participant_pause *participant__pause(struct participant *self, struct shard_id shard);
struct participant_pause *participant__begin_pause(struct participant *self, struct shard_id shard,
                                                   uint64_t duration_ns);
// Ends the pause, and describes the failure.
void participant__pause_timed_out(struct participant *self, const struct participant_pause *pause,
                                  struct err *err);
// Whether a transaction is prepared in the request's shard, or on its way through the log.
bool participant__has_prepared(const struct participant_exec *self);

// Both return whether the request has been answered. One that cannot wait is told to retry.
bool participant__wait_a_moment(struct participant_exec *self, const char *why,
                                struct command_response *out);
bool participant__refuse_with(struct participant_exec *self, const struct err *err,
                              struct command_response *out);
