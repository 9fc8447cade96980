// SPDX-License-Identifier: Apache-2.0
// reason.h - recognizes the errors whose status alone does not identify them.
// Invariants: no other code in the CLI matches the text of a node's error.
// Ownership:  arguments are borrowed.
// Thread:     any.
// See:        docs/reference/errors.md; tests/unit/api/cli/cli_test.c
#pragma once

#include <stdbool.h>

enum { REASON_SIZE = 64 };
enum reason { REASON_NO_SUCH_KEYSPACE, REASON_READ_AGE_EXCEEDED, REASON_NO_COMPLETE_REPLICA };

// `name` is the error's ErrorDetail.reason. Releases up to 0.3 send none, so if it is NULL or
// empty, the message decides. That may be NULL too.
bool reason_is(enum reason reason, const char *name, const char *message);
