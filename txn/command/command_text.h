// SPDX-License-Identifier: Apache-2.0
// command_text.h - the messages for a commit that a shard has rejected.
// Invariants: a status has one message, whichever path reports it.
// Ownership:  string literals.
// Thread:     pure.
// See:        docs/reference/errors.md
#pragma once

#include "dataplane/base/status.h"

// Returns "" for any other status.
const char *command_outcome_text(enum status status);
