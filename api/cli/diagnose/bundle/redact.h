// SPDX-License-Identifier: Apache-2.0
// redact.h - copies log lines, metrics and Admin responses without their private parts.
// Invariants: a value that allowlist.h denies becomes REDACTED. A line that does not parse is
//             dropped. Transaction ids become hashes. Redacting a log line again changes nothing.
// Ownership:  inputs are borrowed; the caller owns the returned JSON.
// Thread:     the main thread.
// See:        api/cli/bundle/README.md; tests/unit/api/cli/bundle_redact_test.c
#pragma once

#include "dataplane/base/bytes.h"

#include <jansson.h>
#include <protobuf-c/protobuf-c.h>

#define REDACTED "[redacted]"

// Replaces the contents of `out` with the redacted line. Neither has a prefix or a newline. Returns
// false for audit and debug events, and for anything but an event.
bool redact_log_line(struct slice line, struct buf *out);
// Appends metrics in the Prometheus text format, and returns the number of series dropped.
size_t redact_metrics(const char *text, struct buf *out);

// Returns an object with the message's field names. Integers above 2^53 become strings.
json_t *redact_message(const ProtobufCMessage *message);
json_t *redact_setting(const char *name, const char *value);
