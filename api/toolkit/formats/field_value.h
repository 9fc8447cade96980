// SPDX-License-Identifier: Apache-2.0
// field_value.h - turns a CSV cell or an argument into JSON of the type that an index declares.
// Invariants: no digit is changed. Text with two possible meanings, such as 1,234, is refused.
// Ownership:  results are appended to the caller's buffer.
// Thread:     pure.
// See:        docs/how-to/import-export.md "Collections"; tests/unit/api/toolkit/document_test.c
#pragma once

#include "dataplane/base/err.h"
#include "txn/collection/collection_value.h"

// Strings and times are only quoted; the node checks a time. INVALID_ARGUMENT.
NODISCARD enum status field_value_convert(enum collection_type type, struct slice text,
                                          struct buf *out, struct err *err);
// Reads a JSON array, or one as PostgreSQL writes it: {a,"b c"}. INVALID_ARGUMENT.
NODISCARD enum status field_value_convert_array(enum collection_type type, struct slice text,
                                                struct buf *out, struct err *err);
