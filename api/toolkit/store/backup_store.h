// SPDX-License-Identifier: Apache-2.0
// backup_store.h - backup storage and its encryption.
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

// --- Where backups are kept: folders of files, in a directory or in an S3 bucket.
// Invariants: a file appears complete and durable, or not at all. A read or a listing sees every
//             change that finished before it began.
// Ownership:  the caller closes a store. It writes one file and locks one folder at a time.
// See:        docs/how-to/backup.md; tests/cluster/backup/backup_store_test.py,
//             tests/cluster/backup/backup_s3_test.py

#define BACKUP_KEY_OPTION                                                                     \
    {                                                                                         \
        .name = "key-file", .kind = ARGS_TEXT, .placeholder = "FILE",                         \
        .help = "file containing the backup encryption key; generate one with `openssl rand " \
                "-base64 32`"                                                                 \
    }
#define BACKUP_S3_OPTION                                                                          \
    {                                                                                             \
        .name = "s3-config", .kind = ARGS_TEXT, .placeholder = "FILE",                            \
        .help = "file of NAME=VALUE lines to use instead of the AWS_* environment variables for " \
                "s3:// locations"                                                                 \
    }

#define BACKUP_LOCK_FILE "LOCK"  // in a locked folder of a bucket

enum { BACKUP_VERSION_SIZE = 128 };

struct backup_path {
    const char *folder;
    const char *file;
};

struct backup_range {
    uint64_t offset;
    size_t size;
};

struct backup_store {
    // After a successful `begin`, call `commit` or `abort`.
    enum status (*begin)(struct backup_store *self, struct backup_path path, struct err *err);
    enum status (*append)(struct backup_store *self, struct slice bytes, struct err *err);
    enum status (*commit)(struct backup_store *self, struct err *err);
    void (*abort)(struct backup_store *self);
    // Replaces `commit`, and makes the file durable in the background. After the last one, call
    // `cancel_uploads`. These three are NULL in a store that gains nothing from them.
    void (*upload)(struct backup_store *self);
    // Waits until all but the last *pending uploads are durable. Whatever the status, sets *pending
    // to the number of uploads after those that are known to be durable.
    enum status (*await_uploads)(struct backup_store *self, size_t *pending, struct err *err);
    void (*cancel_uploads)(struct backup_store *self);
    // Writes a whole file if it has this version, or for "", if it does not exist. Otherwise
    // CONDITION_FAILED, which is also possible after a lost response. These are only for S3.
    enum status (*put_if)(struct backup_store *self, struct backup_path path, struct slice bytes,
                          const char *version, struct err *err);
    // Does the same for "" as an upload, outside the memory budget.
    void (*upload_new)(struct backup_store *self, struct backup_path path, struct slice bytes);
    // Finds out whether the bucket may keep the data that `put_if` has replaced. Call it after an
    // upload. It fails if that is unknown.
    enum status (*keeps_versions)(struct backup_store *self, bool *out, struct err *err);
    const char *endpoint;
    // Appends the range to `out`; less of it only at the end of the file. NOT_FOUND.
    // NOT_SUPPORTED: the file is archived.
    enum status (*get)(struct backup_store *self, struct backup_path path,
                       struct backup_range range, struct buf *out, struct err *err);
    // See backup_store_prefetch. Both may be NULL.
    bool (*prefetch)(struct backup_store *self, struct backup_path path, struct backup_range range);
    void (*cancel_prefetches)(struct backup_store *self, const char *folder);
    // Adds the entries of a folder, or of the store for "", to a JSON object. The value is false
    // for a plain file. A missing folder is empty.
    enum status (*list)(struct backup_store *self, const char *folder, json_t *names,
                        struct err *err);
    // Removes a file if it exists. With the file name "", removes the folder if it is empty.
    enum status (*remove)(struct backup_store *self, struct backup_path path, struct err *err);
    // Removes the files that a JSON array names, in any order. After an error, any may stay.
    enum status (*remove_many)(struct backup_store *self, const char *folder, const json_t *files,
                               struct err *err);
    // Creates and locks a folder, until the next call or `close`. FAILED_PRECONDITION: another
    // process has it.
    enum status (*lock)(struct backup_store *self, const char *folder, struct err *err);
    void (*close)(struct backup_store *self);

    bool advisory_locks;                // a lock does not prove that nobody else writes the folder
    bool refused;                       // the last `get` or `list` failed for invalid credentials
    char version[BACKUP_VERSION_SIZE];  // after `put_if`, or a `get` that was not prefetched
    uint64_t object_size_max;
    struct backup_key key;  // of all its backups; the store itself does not use it
};

// Opens a directory or a URL, with the two options above. `create` makes a missing directory.
NODISCARD enum status backup_store_open(const struct args *args, const char *location, bool create,
                                        struct backup_store **out, struct err *err);
// Writes a whole file.
NODISCARD enum status backup_store_put(struct backup_store *self, struct backup_path path,
                                       struct slice bytes, struct err *err);
struct backup_filter {
    bool (*matches)(const void *ctx, const char *name);
    const void *ctx;
};
// Removes those of the listed `names` that match.
NODISCARD enum status backup_store_remove_if(struct backup_store *self, const char *folder,
                                             json_t *names, struct backup_filter filter,
                                             struct err *err);
NODISCARD enum status backup_store_has(struct backup_store *self, struct backup_path path,
                                       bool *out, struct err *err);
// Starts to read a range in the background, for a later `get` at the same offset and of at least
// that size. That `get` counts as having begun now. Returns false if the store has no memory to
// spare, or does not read ahead.
bool backup_store_prefetch(struct backup_store *self, struct backup_path path,
                           struct backup_range range);
// Drops the prefetched ranges of a folder, or of all folders for "".
void backup_store_cancel_prefetches(struct backup_store *self, const char *folder);

// The implementations. `location` is BUCKET/PREFIX, and `config` a file or NULL.
NODISCARD enum status backup_store_directory(const char *path, bool create,
                                             struct backup_store **out, struct err *err);
NODISCARD enum status backup_store_s3(const char *location, const char *config,
                                      struct backup_store **out, struct err *err);
