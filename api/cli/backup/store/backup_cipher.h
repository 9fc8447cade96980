// SPDX-License-Identifier: Apache-2.0
// backup_cipher.h - authenticated encryption of one file of a backup, block by block.
// Invariants: every file that is written has a fresh salt, and so its own key. A block decrypts
//             only with the same key, salt and context, and at the same position.
// Ownership:  plain values; results are appended to the caller's buffer.
// Thread:     one.
// See:        docs/internals/protocols/backup.md "Files"; tests/unit/api/cli/backup_format_test.c
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

enum { BACKUP_KEY_SIZE = 32, BACKUP_SALT_TEXT_SIZE = 33 };

struct backup_key {
    uint8_t bytes[2 * BACKUP_KEY_SIZE];
    size_t size;  // 0 = no encryption
};
// Reads one line of base64.
NODISCARD enum status backup_key_read(const char *path, struct backup_key *out, struct err *err);
// Returns 128 random bits in hexadecimal.
void backup_salt_make(char out[BACKUP_SALT_TEXT_SIZE]);

struct backup_cipher {
    uint8_t key[BACKUP_KEY_SIZE];
    uint64_t block;  // the number of the next one, which is its nonce
};
// `context` says which file this is.
void backup_cipher_init(struct backup_cipher *self, const struct backup_key *key, const char *salt,
                        const char *context);
void backup_cipher_encrypt(struct backup_cipher *self, struct slice in, struct buf *out);
// CORRUPT: authentication failed, and nothing was appended.
NODISCARD enum status backup_cipher_decrypt(struct backup_cipher *self, struct slice in,
                                            struct buf *out);
