// SPDX-License-Identifier: Apache-2.0
// shard_text.h - split keys that spread keys of letters and digits evenly over a keyspace's shards.
// Invariants: the keys for one shard count are strictly ascending.
// Ownership:  a key is a view of the caller's array.
// Thread:     pure.
// See:        docs/internals/protocols/splits.md
#pragma once

#include "dataplane/base/bytes.h"

enum { SHARD_TEXT_SPLIT_SIZE = 16 };

// Returns the user key between shards `index` and `index + 1`, which count from 0.
struct slice shard_text_split(uint32_t index, uint32_t shard_count,
                              uint8_t out[SHARD_TEXT_SPLIT_SIZE]);
