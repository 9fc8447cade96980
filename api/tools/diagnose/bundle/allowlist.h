// SPDX-License-Identifier: Apache-2.0
// allowlist.h - decides which values may appear in a debug bundle.
// Invariants: a field that is not listed is denied. Listed text is still denied if it looks like a
//             URL, an address with credentials or a token.
// Ownership:  inputs are borrowed.
// Thread:     pure.
// See:        api/tools/diagnose/bundle/README.md; tests/unit/api/tools/bundle_redact_test.c
#pragma once

#include "dataplane/base/bytes.h"

// `value` is as written in the line, including any quotes.
bool allowlist_log_field(struct slice event, struct slice field, struct slice value);
// A string field of a protobuf message.
bool allowlist_message_field(const char *message, const char *field, const char *value);
// A node or cluster setting.
bool allowlist_setting(const char *name, const char *value);
bool allowlist_metric_label(struct slice label, struct slice value);
