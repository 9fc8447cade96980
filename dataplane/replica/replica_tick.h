// SPDX-License-Identifier: Apache-2.0
// replica_tick.h - the mark of a strict keyspace: its highest published timestamp, which the leader
// of its first shard keeps in memory.
// Invariants: a mark that is returned is at most the committed ceiling, and a new leader's mark is
//             at least the ceiling in its log. So the mark never decreases across leaders.
// Ownership:  as replica.h.
// Thread:     the shard loop.
// See:        docs/internals/protocols/strict-keyspaces.md
#pragma once

#include "dataplane/replica/replica.h"

// Raises the mark to read->at_least, which the clock has reached, and returns it as the read's
// timestamp. A mark below `oldest` is raised to the present. Fails like replica_read_begin, but
// waits for no write. Call replica_read_confirm next.
NODISCARD enum status replica_tick(struct replica *self, struct replica_read *read,
                                   struct hlc_ts oldest);
