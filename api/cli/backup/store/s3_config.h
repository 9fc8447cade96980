// SPDX-License-Identifier: Apache-2.0
// s3_config.h - the address of a bucket, its credentials and the settings for transfers.
// Invariants: there is no default endpoint, and the address never changes. No message shows the
//             value of a setting.
// Ownership:  a config owns its values; the caller ends it, whatever the status.
// Thread:     any. The credentials and the region may change, and are guarded by `mutex`.
// See:        docs/how-to/backup.md; tests/unit/api/cli/s3_test.c
#pragma once

#include "dataplane/base/err.h"

#include <pthread.h>
#include <stdint.h>

enum s3_setting {
    S3_ENDPOINT,  // without a slash at its end
    S3_ACCESS_KEY,
    S3_SECRET_KEY,
    S3_SESSION_TOKEN,
    S3_REGION,
    S3_DEFAULT_REGION,
    S3_CA_BUNDLE,
    S3_MAX_ATTEMPTS,
    S3_PAGE_SIZE,
    S3_ADDRESSING,
    S3_BUFFER_MB,
    S3_LOCK_SECONDS,
    S3_SETTING_COUNT
};

struct s3_config {
    char *values[S3_SETTING_COUNT];  // NULL = not set
    uint64_t attempts;
    uint64_t page_size;
    uint64_t buffer_mb;
    uint64_t lock_s;     // 0 = no locks
    const char *scheme;  // with its ://
    struct buf host;     // HOST[:PORT], including the bucket with virtual-host addressing
    struct buf path;     // of the bucket, without a slash at its end; may be empty
    char *file;          // that has the credentials; NULL = they cannot be renewed
    pthread_mutex_t mutex;
    uint64_t generation;  // counts the changes of the credentials and the region
};

// Reads NAME=VALUE lines, or the environment if `file` is NULL. `bucket` needs no escaping.
NODISCARD enum status s3_config_read(const char *file, struct slice bucket, struct s3_config *out,
                                     struct err *err);
void s3_config_deinit(struct s3_config *self);

// The caller of these holds the mutex.

// Reads the credentials again. Keeps the old ones, and says why, if the file is now invalid or
// names another endpoint.
NODISCARD enum status s3_config_renew(struct s3_config *self, struct err *err);
const char *s3_config_region(const struct s3_config *self);
// Switches to the region that the server expects, unless AWS_REGION is set.
void s3_config_suggest_region(struct s3_config *self, const char *region);
