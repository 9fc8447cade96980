// SPDX-License-Identifier: Apache-2.0
// apply_transfers.h - figures about the snapshots that a store is sending or receiving.
// Thread: the shard loop.
// See:    tests/unit/txn/apply/apply_stream_test.c
#pragma once

#include "txn/apply/apply.h"

// Returns the bytes that jobs hold, or may fill, with chunks that the loop has not taken yet.
uint64_t apply_read_ahead_size(const struct apply *self);
// Returns how far the shard's incoming snapshot is, from 1 to 99, or 0 if that is unknown.
uint32_t apply_ingest_percent(struct apply *self, struct shard_id id);
