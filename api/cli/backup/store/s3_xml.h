// SPDX-License-Identifier: Apache-2.0
// s3_xml.h - the XML responses of S3: a page of a listing, and an error.
// Invariants: an incomplete document, or one of another kind, never passes as the last page.
// Ownership:  results go into the caller's objects.
// Thread:     any.
// See:        tests/unit/api/cli/backup_format_test.c; tests/fuzz/backup_targets.c
#pragma once

#include "dataplane/base/bytes.h"

#include <jansson.h>

enum { S3_CODE_SIZE = 64 };

// Adds the last segment of each key (false) and common prefix (true) to the object `names`. Sets
// `token` to the continuation token, which is empty on the last page. CORRUPT.
NODISCARD enum status s3_xml_listing(struct slice xml, json_t *names, struct buf *token);
// Returns an error's code, such as NoSuchBucket, or "". It has only letters and digits.
void s3_xml_error(struct slice xml, char out[S3_CODE_SIZE]);
// Returns the region that an error names, or else `fallback`, up to its first invalid character.
void s3_xml_region(struct slice xml, const char *fallback, char out[S3_CODE_SIZE]);
