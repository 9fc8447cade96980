// SPDX-License-Identifier: Apache-2.0
// ledger_text.h - the fields of the ledger's text formats.
// Invariants: each value has only one accepted spelling.
// Ownership:  fields are views into the text.
// Thread:     any.
// See:        docs/how-to/ledger.md
#pragma once

#include "api/cli/base/text.h"

// These consume the start of *text, and return whether it had the expected form. `end` is the
// character after the field, and is consumed too.
bool ledger_take_prefix(struct slice *text, const char *prefix);
bool ledger_take_field(struct slice *text, char end, struct slice *out);
bool ledger_take_number(struct slice *text, char end, uint64_t *out);

// Returns whether the text is the base64 form of exactly `size` bytes.
bool ledger_unbase64(struct slice text, void *out, size_t size);
