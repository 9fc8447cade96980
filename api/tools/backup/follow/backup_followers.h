// SPDX-License-Identifier: Apache-2.0
// backup_followers.h - runs a follower for each keyspace that `backup follow` is to save.
// Invariants: each follower has its own thread, so an unavailable keyspace stops no other.
// Ownership:  it closes the client, and borrows the store, which is the one of --to.
// Thread:     the main thread.
// See:        docs/how-to/backup.md; tests/cluster/backup/backup_catalog_test.py
#pragma once

#include "api/toolkit/session/session.h"
#include "api/toolkit/store/store.h"

// Follows whichever keyspace has the name, or all of them for NULL, until an interrupt or a fatal
// error. Reports the result. It ends the process if a follower is still busy by then.
enum cli_exit backup_followers_run(struct cli *cli, struct lc_client *client, struct store *store,
                                   const char *name);
