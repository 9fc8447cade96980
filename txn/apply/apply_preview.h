// SPDX-License-Identifier: Apache-2.0
// apply_preview.h - answers a cross-shard command without logging it, if it would change nothing.
// Invariants: the answer is the one that the command would get as the next applied entry. Answers
//             may be delayed anyway, so later entries and leaders do not invalidate it.
// Ownership:  arguments are borrowed for the call.
// Thread:     the shard loop.
// See:        docs/internals/protocols/storage.md;
//             tests/unit/txn/participant/participant_room_test.c
#pragma once

#include "txn/apply/apply.h"

// Each returns true if it has written the result's payload. After false, discard what was written.
bool apply_preview_prepare(struct apply *self, struct shard_id shard, struct slice payload,
                           struct hlc_ts now, struct codec_writer *w);
bool apply_preview_resolve(struct apply *self, struct shard_id shard, struct slice payload,
                           struct hlc_ts now, struct codec_writer *w);
