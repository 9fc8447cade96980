// SPDX-License-Identifier: Apache-2.0
// ledger_pin.h - the pin that retains a ledger's unsealed changes, and remembers its checkpoint.
// Invariants: the pin names only a durable checkpoint, so the ledger always extends it.
// Ownership:  arguments are borrowed.
// Thread:     one.
// See:        api/cli/ledger/README.md; tests/cluster/ledger/ledger_test.py
#pragma once

#include "api/cli/ledger/ledger_cluster.h"
#include "api/cli/ledger/ledger_writer.h"

uint64_t ledger_pin_id(const struct ledger_key *key);
// FAILED_PRECONDITION: the directory is an old copy, a fork, or a second ledger with the same key.
// SNAPSHOT_TOO_OLD, unless it `starts` from a snapshot: the cluster may have lost sealed changes.
// Without a pin it cannot tell, and sets *out_is_gone, or returns UNAVAILABLE if that is NULL.
NODISCARD enum status ledger_pin_check(struct cli *cli, const struct ledger_writer *writer,
                                       bool starts, bool *out_is_gone, struct err *err);
// Pins all shards at `at`, or where their history begins for 0. Unless out_present is NULL, it is
// raised above all acknowledged commits. SNAPSHOT_TOO_OLD: that history is gone.
NODISCARD enum status ledger_pin_set(const struct session *session,
                                     const struct ledger_writer *writer, uint64_t at,
                                     uint64_t *out_present, struct err *err);
// Pins all shards, and returns a current timestamp outside any in-place restore.
NODISCARD enum status ledger_pin_snapshot(const struct session *session,
                                          const struct ledger_writer *writer, uint64_t *out_at,
                                          struct err *err);
