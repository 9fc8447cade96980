// SPDX-License-Identifier: Apache-2.0
// bulk.h - a pipeline into the keyspace of a session, and deletions that no one commit can hold.
// Invariants: an exit code other than CLI_OK has been reported, with how many rows were changed.
// Ownership:  the caller owns the pipeline.
// Thread:     one.
// See:        api/toolkit/bulk/README.md; tests/cluster/cli/basic_commands_test.py
#pragma once

#include "api/toolkit/bulk/pipeline.h"
#include "api/toolkit/session/range.h"

// Fills in client, keyspace, cuts, look and time-out of the options.
NODISCARD enum cli_exit bulk_open(struct cli *cli, const struct session *session,
                                  struct pipeline_options options, struct pipeline **out);
// The same, but for a restore, which has no rate limit. Leaves the report to the caller.
NODISCARD enum status bulk_create(const struct cli *cli, const struct session *session,
                                  struct pipeline_options options, struct pipeline **out,
                                  struct err *err);
// Returns a snapshot at which the range had no keys, for `vacant_at`. Returns 0 if it has some, or
// if that is not known within a second: a pipeline needs no shard but those that it writes to.
uint64_t bulk_find_vacancy(const struct session *session, struct slice start, struct slice end);
// Finishes and destroys the pipeline.
NODISCARD enum cli_exit bulk_close(struct cli *cli, struct pipeline *pipeline,
                                   struct pipeline_stats *out);
// Deletes the keys that a scan of the range finds, in many commits.
NODISCARD enum cli_exit bulk_delete(struct cli *cli, const struct session *session,
                                    const struct range *range, uint64_t *out_count);
