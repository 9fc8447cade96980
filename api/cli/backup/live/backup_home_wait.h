// SPDX-License-Identifier: Apache-2.0
// backup_home_wait.h - waits for the homes of active-active keyspaces to replicate a timestamp.
// Invariants: a position that was reported is in every later snapshot of that home.
// Ownership:  arguments are borrowed.
// Thread:     one.
// See:        docs/internals/protocols/restore.md; tests/cluster/regions/homes_backup_test.py
#pragma once

#include "api/cli/backup/backup_home.h"

// Gives connected homes a few seconds to reach `timestamp`. `name` is a home, a bare name, or empty
// for all keyspaces. Returns {full name: {region: position}}, without the homes that did not
// respond.
json_t *backup_home_positions(const struct session *session, const char *name, uint64_t timestamp);

// Waits until each home has all that any has committed so far. UNAVAILABLE: a home has made no
// progress for a minute.
NODISCARD enum status backup_home_converge(const struct session *session,
                                           const struct backup_homes *homes, struct err *err);
