// SPDX-License-Identifier: Apache-2.0
// reason.h - recognizes the errors whose status alone does not identify them.
// Invariants: the CLI itself knows no text of a node's error.
// Ownership:  arguments are borrowed.
// Thread:     any.
// See:        docs/reference/errors.md; tests/unit/api/cli/cli_test.c
#pragma once

#include "api/proto/errors.h"
#include "dataplane/base/err.h"

enum { REASON_SIZE = 64 };

// `wanted` is a PROTO_REASON_*, and `reason` the error's own. If that is NULL or empty, as it is
// for a struct err, then the status and the message decide. The message may be wrapped, or NULL.
bool reason_is(const char *wanted, const char *reason, enum status st, const char *message);
// Tells whether a rate limit has refused a request. Bulk jobs retry that indefinitely.
bool reason_is_rate_limit(enum status st, struct slice message);
// Whether the keyspace is over its storage quota, so that a prompt retry is useless.
bool reason_is_quota(enum status st, struct slice message);
