// SPDX-License-Identifier: Apache-2.0
// migration.h - `lightconed migrate`, and the refusal to start without it.
// Thread:     the main thread, before others start. Both functions print their outcome.
// See:        api/node/migrate/README.md; tests/upgrade/migrate_test.py
#pragma once

// The systemd units do not restart the node after this exit status.
enum { EXIT_NEEDS_MIGRATION = 3 };

// Returns 0 if a node may start in the directory, and otherwise an exit status.
int migration_check(const char *data_dir);

// Runs the command, and returns its exit status. Root first becomes the owner of the node's files.
int migration_run(const char *data_dir);
