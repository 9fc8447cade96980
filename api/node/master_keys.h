// SPDX-License-Identifier: Apache-2.0
// master_keys.h - reads the file that encryption.key_file names.
// Invariants: no message quotes the file's contents.
// Ownership:  the caller owns the struct, and erases it with master_keys_deinit.
// Thread:     any; reading blocks on the disk.
// See:        docs/how-to/encryption.md; tests/unit/api/node/keyring_test.c
#pragma once

#include "dataplane/base/err.h"
#include "storage/cipher/cipher.h"

enum { MASTER_KEYS_MAX = 64 };

struct master_keys {
    uint32_t count;                            // at least 1
    struct cipher_key items[MASTER_KEYS_MAX];  // newest first
    uint32_t lost_count;
    uint32_t lost_ids[MASTER_KEYS_MAX];  // keys that a running node may replace without seeing them
};

// Expects one key per line, in hex or base64, or `lost ID`. Ignores blank lines, comments and
// surrounding space.
// Returns STATUS_INVALID_ARGUMENT, with the line and the likely mistake, for anything else.
NODISCARD enum status master_keys_parse(struct slice text, struct master_keys *out,
                                        struct err *err);
// The same for a file, which must be outside the data directory. STATUS_IO if it is unreadable.
NODISCARD enum status master_keys_read(const char *path, const char *data_dir,
                                       struct master_keys *out, struct err *err);
void master_keys_deinit(struct master_keys *self);
