// SPDX-License-Identifier: Apache-2.0
// replica_tail.h - inspects the log entries that a replica has not applied yet.
// Invariants: an entry that is still in memory is found even if its sector is unreadable.
// Ownership:  arguments are borrowed.
// Thread:     confined to the shard loop.
// See:        tests/sim/missed_range_test.c
#pragma once

#include "dataplane/replica/replica_internal.h"

// Reads one entry from memory or else from the log store. The caller unrefs it.
NODISCARD enum status replica__read_entry(const struct replica *self, uint64_t index,
                                          struct log_entry *out);
// Returns whether an unapplied command matches, or may match because it is unreadable.
bool replica__has_ahead(const struct replica *self, bool (*matches)(struct slice payload));
