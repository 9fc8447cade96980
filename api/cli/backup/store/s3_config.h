// SPDX-License-Identifier: Apache-2.0
// s3_config.h - the endpoint and credentials of an S3 service.
// Invariants: there is no default endpoint. No message shows the value of a setting.
// Ownership:  a config owns its values; the caller ends it, whatever the status.
// Thread:     one.
// See:        docs/how-to/backup.md "S3"; tests/e2e/backup_store_test.py
#pragma once

#include "dataplane/base/err.h"

#include <stdint.h>

enum s3_setting {
    S3_ENDPOINT,  // without a slash at its end
    S3_ACCESS_KEY,
    S3_SECRET_KEY,
    S3_REGION,
    S3_SESSION_TOKEN,
    S3_CA_BUNDLE,
    S3_MAX_ATTEMPTS,
    S3_PAGE_SIZE,
    S3_SETTING_COUNT
};

struct s3_config {
    char *values[S3_SETTING_COUNT];  // NULL = not set
    uint64_t attempts;
    uint64_t page_size;
};

// Reads NAME=VALUE lines, or the environment if `path` is NULL.
NODISCARD enum status s3_config_read(const char *path, struct s3_config *out, struct err *err);
void s3_config_deinit(struct s3_config *self);
