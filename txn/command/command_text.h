// SPDX-License-Identifier: Apache-2.0
// command_text.h - the messages for a commit that a shard has rejected.
// Invariants: a status has one message, whichever path reports it.
// Ownership:  string literals.
// Thread:     pure.
// See:        docs/reference/errors.md
#pragma once

#include "dataplane/base/status.h"

// A shard has refused a commit without `schema_at`. Another gateway's copy of it may still commit,
// so this is UNAVAILABLE, and not a conflict.
#define COMMAND_UNGUARDED_TEXT \
    "this node had yet to catch up with the cluster's upgrade, so it could not maintain indexes"

// Returns "" for any other status.
const char *command_outcome_text(enum status status);
