// SPDX-License-Identifier: Apache-2.0
// store.h - folders of files for backups and ledgers, and their encryption.
#pragma once

#include "api/toolkit/base/cli.h"
#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

// --- Authenticated encryption of one file of a backup, block by block.
// Invariants: every file that is written has a fresh salt, and so its own key. A block decrypts
//             only with the same key, salt and context, and at the same position.
// Ownership:  plain values; results are appended to the caller's buffer.
// See:        docs/internals/protocols/backup.md "Files";
//             tests/unit/api/toolkit/backup_format_test.c

enum { STORE_KEY_SIZE = 32, STORE_SALT_TEXT_SIZE = 33 };

struct store_key {
    uint8_t bytes[2 * STORE_KEY_SIZE];
    size_t size;  // 0 = no encryption
};
// Reads one line of base64.
NODISCARD enum status store_key_read(const char *path, struct store_key *out, struct err *err);
// Returns 128 random bits in hexadecimal.
void store_salt_make(char out[STORE_SALT_TEXT_SIZE]);

struct store_cipher {
    uint8_t key[STORE_KEY_SIZE];
    uint64_t block;  // the number of the next one, which is its nonce
};
// `context` says which file this is.
void store_cipher_init(struct store_cipher *self, const struct store_key *key, const char *salt,
                       const char *context);
void store_cipher_encrypt(struct store_cipher *self, struct slice in, struct buf *out);
// CORRUPT: authentication failed, and nothing was appended.
NODISCARD enum status store_cipher_decrypt(struct store_cipher *self, struct slice in,
                                           struct buf *out);

// --- Where backups are kept: folders of files, in a directory or in an S3 bucket.
// Invariants: a file appears complete and durable, or not at all. A read or a listing sees every
//             change that finished before it began.
// Ownership:  the caller closes a store. It writes one file and locks one folder at a time.
// See:        docs/how-to/backup.md; tests/cluster/backup/backup_store_test.py,
//             tests/cluster/backup/backup_s3_test.py

#define STORE_KEY_OPTION                                                                      \
    {                                                                                         \
        .name = "key-file", .kind = ARGS_TEXT, .placeholder = "FILE",                         \
        .help = "file containing the backup encryption key; generate one with `openssl rand " \
                "-base64 32`"                                                                 \
    }
#define STORE_S3_OPTION                                                                           \
    {                                                                                             \
        .name = "s3-config", .kind = ARGS_TEXT, .placeholder = "FILE",                            \
        .help = "file of NAME=VALUE lines to use instead of the AWS_* environment variables for " \
                "s3:// locations"                                                                 \
    }

#define STORE_LOCK_FILE "LOCK"  // in a locked folder of a bucket

enum { STORE_VERSION_SIZE = 128 };

struct store_path {
    const char *folder;
    const char *file;
};

struct store_range {
    uint64_t offset;
    size_t size;
};

struct store {
    // After a successful `begin`, call `commit` or `abort`.
    enum status (*begin)(struct store *self, struct store_path path, struct err *err);
    enum status (*append)(struct store *self, struct slice bytes, struct err *err);
    enum status (*commit)(struct store *self, struct err *err);
    void (*abort)(struct store *self);
    // Replaces `commit`, and makes the file durable in the background. After the last one, call
    // `cancel_uploads`. These three are NULL in a store that gains nothing from them.
    void (*upload)(struct store *self);
    // Waits until all but the last *pending uploads are durable. Whatever the status, sets *pending
    // to the number of uploads after those that are known to be durable.
    enum status (*await_uploads)(struct store *self, size_t *pending, struct err *err);
    void (*cancel_uploads)(struct store *self);
    // Writes a whole file if it has this version, or for "", if it does not exist. Otherwise
    // CONDITION_FAILED, which is also possible after a lost response. These are only for S3.
    enum status (*put_if)(struct store *self, struct store_path path, struct slice bytes,
                          const char *version, struct err *err);
    // Does the same for "" as an upload, outside the memory budget.
    void (*upload_new)(struct store *self, struct store_path path, struct slice bytes);
    // Finds out whether the bucket may keep the data that `put_if` has replaced. Call it after an
    // upload. It fails if that is unknown.
    enum status (*keeps_versions)(struct store *self, bool *out, struct err *err);
    const char *endpoint;
    // Appends the range to `out`; less of it only at the end of the file. NOT_FOUND.
    // NOT_SUPPORTED: the file is archived.
    enum status (*get)(struct store *self, struct store_path path, struct store_range range,
                       struct buf *out, struct err *err);
    // See store_prefetch. Both may be NULL.
    bool (*prefetch)(struct store *self, struct store_path path, struct store_range range);
    void (*cancel_prefetches)(struct store *self, const char *folder);
    // Adds the entries of a folder, or of the store for "", to a JSON object. The value is false
    // for a plain file. A missing folder is empty.
    enum status (*list)(struct store *self, const char *folder, json_t *names, struct err *err);
    // Removes a file if it exists. With the file name "", removes the folder if it is empty.
    enum status (*remove)(struct store *self, struct store_path path, struct err *err);
    // Removes the files that a JSON array names, in any order. After an error, any may stay.
    enum status (*remove_many)(struct store *self, const char *folder, const json_t *files,
                               struct err *err);
    // Creates and locks a folder, until the next call or `close`. FAILED_PRECONDITION: another
    // process has it.
    enum status (*lock)(struct store *self, const char *folder, struct err *err);
    void (*close)(struct store *self);

    bool advisory_locks;               // a lock does not prove that nobody else writes the folder
    bool refused;                      // the last `get` or `list` failed for invalid credentials
    char version[STORE_VERSION_SIZE];  // after `put_if`, or a `get` that was not prefetched
    uint64_t object_size_max;
    struct store_key key;  // of all its backups; the store itself does not use it
};

// Opens a directory or a URL, with the two options above. `create` makes a missing directory.
NODISCARD enum status store_open(const struct args *args, const char *location, bool create,
                                 struct store **out, struct err *err);
// Writes a whole file.
NODISCARD enum status store_put(struct store *self, struct store_path path, struct slice bytes,
                                struct err *err);
struct store_filter {
    bool (*matches)(const void *ctx, const char *name);
    const void *ctx;
};
// Removes those of the listed `names` that match.
NODISCARD enum status store_remove_if(struct store *self, const char *folder, json_t *names,
                                      struct store_filter filter, struct err *err);
NODISCARD enum status store_has(struct store *self, struct store_path path, bool *out,
                                struct err *err);
// Starts to read a range in the background, for a later `get` at the same offset and of at least
// that size. That `get` counts as having begun now. Returns false if the store has no memory to
// spare, or does not read ahead.
bool store_prefetch(struct store *self, struct store_path path, struct store_range range);
// Drops the prefetched ranges of a folder, or of all folders for "".
void store_cancel_prefetches(struct store *self, const char *folder);

// The implementations. `location` is BUCKET/PREFIX, and `config` a file or NULL.
NODISCARD enum status store_directory(const char *path, bool create, struct store **out,
                                      struct err *err);
NODISCARD enum status store_s3(const char *location, const char *config, struct store **out,
                               struct err *err);
