// SPDX-License-Identifier: Apache-2.0
// backup_object.h - the form of an object, for its writer and its reader.
// Invariants: an object is a run of blocks, and a block a run of whole rows.
// Ownership:  see backup_rows.h.
// Thread:     one.
// See:        docs/internals/protocols/backup.md "Files"; tests/cluster/backup/backup_test.py
#pragma once

#include "api/cli/backup/format/backup_rows.h"
#include "dataplane/codec/codec.h"

#include <openssl/evp.h>

// block: u32 size | u32 CRC32C of the object's salt and the body | body        little-endian
// body:  rows, in format 3 optionally compressed and then encrypted
// row:   u8 type, or BACKUP_GONE | slice key | varint version | slice value | varint end
//        The end is there only when the type has the bit BACKUP_ENDS.
//        A home's row may be preceded by: u8 BACKUP_STATE | slice state
enum {
    BACKUP_BLOCK_HEAD_SIZE = 8,
    BACKUP_BLOCK_SIZE = 256 << 10,  // a block ends with the row that reaches it
    BACKUP_BLOCK_SIZE_MAX = 32 << 20,
    BACKUP_STOCK = 32,  // added to the type
    BACKUP_ENDS = 64,
    BACKUP_STATE = 254,
    BACKUP_GONE = 255,
};

// Appends a row.
void backup_row_encode(struct buf *out, const struct backup_row *row);
// Fails the reader if the row is invalid.
void backup_row_decode(struct codec_reader *r, struct backup_row *out);

// Encodes or decodes the blocks of one object, in their order.
struct backup_codec {
    bool compressed;
    bool encrypted;
    uint32_t crc;  // of the salt
    struct backup_cipher cipher;
};
void backup_codec_init(struct backup_codec *self, const struct backup_manifest *backup,
                       size_t place, const char *salt);
// Both replace the contents of `out`. A block includes its head. CORRUPT.
void backup_block_encode(struct backup_codec *self, struct slice rows, struct buf *out);
NODISCARD enum status backup_block_decode(struct backup_codec *self, struct slice block,
                                          struct buf *out);

// The SHA-256 of an object. All zero at first.
struct backup_sum {
    EVP_MD_CTX *context;
};
void backup_sum_add(struct backup_sum *self, struct slice bytes);
// Begins anew afterwards.
void backup_sum_end(struct backup_sum *self, char out[BACKUP_SHA256_TEXT_SIZE]);
void backup_sum_deinit(struct backup_sum *self);
