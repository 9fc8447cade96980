// SPDX-License-Identifier: Apache-2.0
// snapshot_progress.h - how far an incoming snapshot is.
// Thread: see snapshot.h.
// See:    storage/snapshot/README.md; tests/unit/txn/apply/apply_stream_test.c
#pragma once

#include <stdint.h>

struct snapshot_ingest;

// Returns the sender's estimate as of the latest chunk or brief, 1 to 99, or 0 if it has sent none.
// Only an export that compresses sends one.
uint32_t snapshot_ingest_percent(const struct snapshot_ingest *self);
