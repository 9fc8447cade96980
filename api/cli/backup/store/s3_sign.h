// SPDX-License-Identifier: Apache-2.0
// s3_sign.h - AWS Signature Version 4 for S3.
// Invariants: the target and the headers are signed exactly as given.
// Ownership:  everything is borrowed for the call.
// Thread:     any.
// See:        tests/unit/api/cli/s3_test.c
#pragma once

#include "dataplane/base/bytes.h"

enum { S3_SHA256_TEXT_SIZE = 65 };

struct s3_header {
    const char *name;   // in lowercase
    const char *value;  // NULL = omit the header
};

struct s3_signing {
    const char *method;
    const char *target;               // PATH[?QUERY], escaped, with the query sorted
    const struct s3_header *headers;  // sorted by name
    size_t header_count;
    const char *body_sha256;
    const char *time;  // such as 20130524T000000Z
    const char *region;
    const char *access_key;
    const char *secret_key;
};

// Appends the value of the Authorization header.
void s3_sign(const struct s3_signing *request, struct buf *out);
// Returns the hash in hexadecimal.
void s3_sha256(struct slice bytes, char out[S3_SHA256_TEXT_SIZE]);
