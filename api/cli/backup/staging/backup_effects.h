// SPDX-License-Identifier: Apache-2.0
// backup_effects.h - what an in-place restore does to the outbox.
// Invariants: both functions may be repeated. They expect fenced keyspaces.
// Ownership:  everything is borrowed.
// Thread:     one.
// See:        docs/internals/protocols/restore.md; tests/cluster/backup/replace_test.py
#pragma once

#include "api/cli/session/session.h"

// The pending effects of all topics that were committed in (after, until]. With AMENDMENT_BACK,
// those that a restore after `until` has made dead letters.
struct backup_effects {
    const char *keyspace;
    uint64_t after;
    uint64_t until;
    Lightcone__V1__Amendment amendment;
    size_t topic_count;        // read-only
    _Atomic uint64_t amended;  // read-only
};
NODISCARD enum status backup_effects_amend(const struct session *session,
                                           struct backup_effects *effects, struct err *err);

// Adds the topics, effects and outcomes that one keyspace had at a timestamp to another.
NODISCARD enum status backup_effects_copy(struct cli *cli, const struct session *from, uint64_t at,
                                          const struct session *to, struct err *err);
