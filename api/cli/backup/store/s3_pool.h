// SPDX-License-Identifier: Apache-2.0
// s3_pool.h - runs S3 requests in the background, each on its own thread and connection.
// Invariants: transfers start in order, at most S3_POOL_THREADS at a time.
// Ownership:  the caller owns a transfer, but must not change or free it until it is done.
// Thread:     one caller.
// See:        api/cli/backup/store/README.md; tests/cluster/backup/s3_protocol_test.py
#pragma once

#include "api/cli/backup/store/s3_client.h"

enum { S3_POOL_THREADS = 32 };

struct s3_transfer {
    struct s3_request request;
    atomic_bool cancelled;  // set it to make the transfer end within about a second
    // The results.
    struct buf response;
    struct err err;
    // Private.
    bool done;
    struct s3_transfer *next;
};

struct s3_pool;
struct s3_pool *s3_pool_create(struct s3_config *config);
// All transfers must be done.
void s3_pool_destroy(struct s3_pool *self);
void s3_pool_start(struct s3_pool *self, struct s3_transfer *transfer);
bool s3_pool_is_done(struct s3_pool *self, const struct s3_transfer *transfer);
void s3_pool_wait(struct s3_pool *self, const struct s3_transfer *transfer);
