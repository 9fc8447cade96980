// SPDX-License-Identifier: Apache-2.0
// apply_export.h - views of a whole shard, which jobs may read: for snapshots and digests.
// Invariants: a view shows the moment at which the loop took it.
// Ownership:  the caller owns the cursors; the port's export_close ends an export.
// Thread:     the shard loop.
// See:        txn/apply/README.md; tests/unit/txn/apply/apply_job_test.c
#pragma once

#include "txn/apply/apply_internal.h"

// Makes a cursor for each span, for a walk over all of it. Together they show this moment.
void apply__span_cursors(struct apply *self, const struct apply_shard *shard,
                         const struct apply__spans *spans, struct engine_cursor **out);
// Takes over a view of storage/snapshot, and returns what the port gives out.
struct state_export *apply__export_of(struct state_export *view);
void apply__export_port(struct state_machine *port);
