// SPDX-License-Identifier: Apache-2.0
// cipher.h - encrypts a node's files with its data key, and that key with a master key.
// Invariants: only the wrapped key is authenticated; the stores' checksums detect corruption.
//             A failure inside OpenSSL stops the process, so plaintext is never written instead.
// Ownership:  keys are copied. A cipher must outlive its streams.
// Thread:     any; nothing changes after its creation.
// See:        storage/cipher/README.md; tests/unit/storage/cipher/cipher_test.c
#pragma once

// storage/engine/rocksdb_env.cc includes this file, so it must also be valid C++.
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { CIPHER_KEY_SIZE = 32, CIPHER_WRAPPED_SIZE = 12 + CIPHER_KEY_SIZE + 16 };

struct cipher_key {
    uint8_t bytes[CIPHER_KEY_SIZE];
};

// Returns the first four bytes of the key's SHA-256, in big-endian order.
uint32_t cipher_key_id(const struct cipher_key *key);

// --- The data key ---

struct cipher;

// Creates a cipher with a new random data key.
struct cipher *cipher_create(void);
// NULL is allowed.
void cipher_destroy(struct cipher *self);
// Encrypts the data key. It can be unwrapped only with the same master key and `owner`.
void cipher_wrap(const struct cipher *self, const struct cipher_key *master, uint64_t owner,
                 uint8_t out[CIPHER_WRAPPED_SIZE]);
// Returns NULL unless cipher_wrap has produced these bytes from the same arguments.
struct cipher *cipher_unwrap(const uint8_t wrapped[CIPHER_WRAPPED_SIZE],
                             const struct cipher_key *master, uint64_t owner);

// --- Files that are only appended to ---

enum { CIPHER_HEADER_SIZE = 48 };

struct cipher_stream;

// Generates the header of a new file, which gives it a key of its own.
void cipher_header_generate(uint8_t out[CIPHER_HEADER_SIZE]);
// Returns NULL if the header is short or corrupt.
struct cipher_stream *cipher_stream_create(const struct cipher *cipher, const uint8_t *header,
                                           size_t size);
// NULL is allowed.
void cipher_stream_destroy(struct cipher_stream *self);
// Encrypts or decrypts in place. The offset counts the header. Never store two different contents
// at one offset: together they would reveal each other.
void cipher_stream_apply(const struct cipher_stream *self, uint64_t offset, uint8_t *data,
                         size_t size);

// --- Files that are overwritten ---

// Consecutive sectors of one file. Only the first `payload_size` bytes of each are encrypted.
struct cipher_sectors {
    uint8_t *data;
    uint32_t count;
    uint32_t sector_size;
    uint32_t payload_size;  // at least 16
    uint64_t file;          // distinguishes the file from all others with this data key
    uint64_t position;      // of the first sector
};

void cipher_encrypt_sectors(const struct cipher *self, const struct cipher_sectors *sectors);
void cipher_decrypt_sectors(const struct cipher *self, const struct cipher_sectors *sectors);
