// SPDX-License-Identifier: Apache-2.0
// s3_client.h - signed requests to an S3 service, with retries.
// Invariants: requests go only to the configured endpoint; redirects are errors.
// Ownership:  a client borrows its config. A response lives until the next request.
// Thread:     one; a request blocks.
// See:        docs/how-to/backup.md "S3"; tests/e2e/backup_s3_test.py
#pragma once

#include "api/cli/backup/store/s3_config.h"
#include "dataplane/base/bytes.h"

struct s3_request {
    const char *method;  // GET, PUT or DELETE, which are all safe to retry
    // /BUCKET/KEY?QUERY. libcurl signs it as it is, so it must be escaped, and the query sorted.
    const char *target;
    struct slice body;
    uint64_t offset;
    size_t size;  // of the range to get; 0 = no range
};

struct s3_client;
struct s3_client *s3_client_create(const struct s3_config *config);
void s3_client_destroy(struct s3_client *self);
// NOT_FOUND: no such key. UNAVAILABLE: all attempts failed. IO: retrying would not help.
NODISCARD enum status s3_client_call(struct s3_client *self, const struct s3_request *request,
                                     struct slice *out, struct err *err);
