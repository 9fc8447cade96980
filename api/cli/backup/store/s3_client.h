// SPDX-License-Identifier: Apache-2.0
// s3_client.h - signed requests to an S3 bucket over one connection, with retries.
// Invariants: requests go only to the configured address; redirects are errors.
// Ownership:  a client borrows its config, which it may share with others.
// Thread:     one at a time; a request blocks.
// See:        docs/how-to/backup.md; tests/cluster/backup/s3_protocol_test.py
#pragma once

#include "api/cli/backup/store/s3_config.h"
#include "dataplane/base/bytes.h"

#include <stdatomic.h>

struct s3_request {
    const char *method;  // GET, PUT or DELETE, which are all safe to retry
    const char *target;  // /PATH?QUERY, escaped, with the query sorted
    struct slice body;
    uint64_t offset;
    size_t size;                   // of the range to get; 0 = no range
    bool if_absent;                // asks the server not to overwrite an object
    bool optional;                 // gives up within seconds
    const atomic_bool *cancelled;  // another thread may set it; may be NULL
};

struct s3_client;
struct s3_client *s3_client_create(struct s3_config *config);
void s3_client_destroy(struct s3_client *self);
// Replaces the initialized buffer `out` with the response. The errors are those of s3_error.h, and
// UNAVAILABLE means that all attempts failed.
NODISCARD enum status s3_client_call(struct s3_client *self, const struct s3_request *request,
                                     struct buf *out, struct err *err);
// Returns whether the last call failed for invalid credentials.
bool s3_client_was_refused(const struct s3_client *self);
