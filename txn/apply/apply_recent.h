// SPDX-License-Identifier: Apache-2.0
// apply_recent.h - validates most point reads from memory, so replicas need not look up their keys.
// Invariants: "unchanged" is exactly what a lookup would find. Replicas may differ in when they can
//             tell, but never in the verdict.
// Ownership:  the state is part of `struct apply` and of its shards.
// Thread:     the shard loop.
// See:        docs/internals/protocols/storage.md;
//             tests/unit/txn/apply/apply_recent_test.c
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/hlc/hlc.h"

struct apply;
struct apply_shard;

enum { APPLY_RECENT_SLOTS = 16384 };

// Records a new version of a key.
void apply__recent_note(struct apply *self, const struct apply_shard *shard, struct slice key,
                        struct hlc_ts ts);
// Returns true only if the key has neither a version nor an expiry time above the snapshot.
bool apply__recent_is_unchanged(struct apply *self, struct slice key, struct hlc_ts snapshot);
