// SPDX-License-Identifier: Apache-2.0
// store_rows.h - rows in checksummed blocks, and an external sort that uses them.
// Invariants: a file is a run of blocks, and a block a run of whole rows.
// Ownership:  a row is a view until the next call.
// See:        docs/internals/protocols/backup.md "Files"
#pragma once

#include "api/client/lightcone.h"
#include "api/toolkit/store/store.h"
#include "dataplane/codec/codec.h"

struct store_row {
    struct slice key;  // empty behind the last row
    struct slice value;
    uint64_t version;
    enum lc_merge_type type;  // 0 = a plain value
    bool gone;                // in an incremental backup: its parent has the key
    uint64_t expires_at;      // 0 = never
    bool stock;               // of an active-active keyspace; its type is LC_COUNTER
    // In a home: the version's CRDT metadata. Sources also yield `gone` rows that have any.
    struct slice state;
};

// Ignores the version and the state.
bool store_rows_equal(const struct store_row *a, const struct store_row *b);

// The rows of a keyspace at one timestamp.
struct store_source {
    enum status (*next)(struct store_source *self, struct store_row *out, struct err *err);
    void (*rewind)(struct store_source *self);  // to the first row of the keyspace
    void (*close)(struct store_source *self);
};

// --- Blocks

// block: u32 size | u32 CRC32C of the object's salt and the body | body        little-endian
// body:  rows, optionally compressed and then encrypted
// row:   u8 type, or STORE_GONE | slice key | varint version | slice value | varint end
//        The end is there only when the type has the bit STORE_ENDS.
//        A home's row may be preceded by: u8 STORE_STATE | slice state
enum {
    STORE_BLOCK_HEAD_SIZE = 8,
    STORE_BLOCK_SIZE = 256 << 10,  // a block ends with the row that reaches it
    STORE_BLOCK_SIZE_MAX = 32 << 20,
    STORE_STOCK = 32,  // added to the type
    STORE_ENDS = 64,
    STORE_STATE = 254,
    STORE_GONE = 255,
};

// Appends a row.
void store_row_encode(struct buf *out, const struct store_row *row);
// Fails the reader if the row is invalid.
void store_row_decode(struct codec_reader *r, struct store_row *out);

// Encodes or decodes the blocks of one object, in their order.
struct store_codec {
    bool compressed;  // set it after store_codec_init
    bool encrypted;
    uint32_t crc;  // of the salt
    struct store_cipher cipher;
};
// An empty key means no encryption. `context` says which file this is.
void store_codec_init(struct store_codec *self, const struct store_key *key, const char *salt,
                      const char *context);
// Both replace the contents of `out`. A block includes its head. CORRUPT.
void store_block_encode(struct store_codec *self, struct slice rows, struct buf *out);
NODISCARD enum status store_block_decode(struct store_codec *self, struct slice block,
                                         struct buf *out);

// --- Sorts changes by key in bounded memory, and lays them over other rows.
// Invariants: of each key the highest version wins, and among equal ones the last that was added.
//             The temporary file has no name, and is encrypted if there is a key.
// Ownership:  rows are copied. A sorter borrows the key.
// See:        tests/unit/api/toolkit/store_sort_test.c

struct store_sort;

// Rows beyond `memory_size` bytes go to a file in $TMPDIR, or else /var/tmp.
struct store_sort *store_sort_create(const struct store_key *key, bool compresses,
                                     size_t memory_size);
NODISCARD enum status store_sort_add(struct store_sort *self, const struct store_row *row,
                                     struct err *err);
// Returns the rows that exist and have not expired at `at`. The result owns the sorter and `base`,
// which is sorted and may be NULL. Closing it is the only way to destroy a sorter.
struct store_source *store_sort_finish(struct store_sort *self, struct store_source *base,
                                       uint64_t at);
