// SPDX-License-Identifier: Apache-2.0
// apply_warm.h - brings the keys that entries will read into the cache, while those are replicated.
// Invariants: it decides nothing, and no entry waits for it; one job at a time.
// Ownership:  apply owns it; a job under way frees it after apply_warm_destroy.
// Thread:     the shard loop.
// See:        docs/internals/protocols/reads.md; tests/unit/txn/apply/apply_job_test.c
#pragma once

#include "dataplane/port/job.h"
#include "dataplane/port/log_entry.h"
#include "storage/engine/engine.h"

struct apply_warm;

struct apply_warm *apply_warm_create(struct engine *engine, const struct jobs *jobs);
// NULL is allowed.
void apply_warm_destroy(struct apply_warm *self);
// The entries need not be valid commands, nor ever commit.
void apply_warm_entries(struct apply_warm *self, const struct log_entry *entries, uint32_t count);
