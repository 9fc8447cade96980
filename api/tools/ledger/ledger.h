// SPDX-License-Identifier: Apache-2.0
// ledger.h - reads, writes and verifies a ledger's files, without a cluster.
// See:        docs/how-to/ledger.md; api/tools/ledger/README.md; tests/unit/api/tools/ledger_test.c
#pragma once

#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

#include <fcntl.h>
#include <limits.h>

// --- The fields of the ledger's text formats.
// Invariants: each value has only one accepted spelling.
// Ownership:  fields are views into the text.
// Thread:     any.

// These consume the start of *text, and return whether it had the expected form. `end` is the
// character after the field, and is consumed too.
bool ledger_take_prefix(struct slice *text, const char *prefix);
bool ledger_take_field(struct slice *text, char end, struct slice *out);
bool ledger_take_number(struct slice *text, char end, uint64_t *out);

// Returns whether the text is the base64 form of exactly `size` bytes.
bool ledger_unbase64(struct slice text, void *out, size_t size);

// --- Reads and writes whole files.
// Invariants: every error begins with the file's path.
// Ownership:  `dir` is a borrowed descriptor, or AT_FDCWD.
// Thread:     any.

enum { LEDGER_PATH_SIZE = 64 };

// Turns errno into NOT_FOUND or IO.
enum status ledger_file_failed(const char *path, struct err *err);
// Puts the path in front of the error, unless `st` is OK. Returns `st`.
enum status ledger_file_blame(const char *path, enum status st, struct err *err);
// Replaces the contents of `out`. CORRUPT: the file exceeds the buffer's maximum.
NODISCARD enum status ledger_file_read(int dir, const char *path, struct buf *out, struct err *err);

enum {
    LEDGER_FILE_APPEND = 1,
    LEDGER_FILE_NEW = 2,      // fails if the file exists
    LEDGER_FILE_PRIVATE = 4,  // mode 600
    LEDGER_FILE_SYNC = 8,     // the contents, but not the name
};
NODISCARD enum status ledger_file_write(int dir, const char *path, struct slice bytes,
                                        uint32_t flags, struct err *err);
// Syncs a file or a directory.
NODISCARD enum status ledger_file_sync(int dir, const char *path, struct err *err);

// --- Where a ledger's files are: in a directory, or in an S3 bucket.
// Invariants: only the writer that has the turn can change sealed files or commit. A location
//             with neither `checkpoint` nor `checkpoint.next` is written only if it has no records.
// Ownership:  close a store even if it failed to open, unless it is still NULL.
// See:        tests/cluster/ledger/crash_test.py; tests/cluster/ledger/bucket_test.py

#define LEDGER_CHECKPOINT      "checkpoint"
#define LEDGER_NEXT_CHECKPOINT "checkpoint.next"
#define LEDGER_RECORDS         "records"
#define LEDGER_TILES           "tile"

#define LEDGER_CHECKPOINT_MISSING "checkpoint: the file is missing; restore the latest copy of it"

enum ledger_role { LEDGER_AUDITOR, LEDGER_ERASER, LEDGER_FOLLOWER };

struct ledger_store {
    // Replaces the contents of `out`. NOT_FOUND.
    enum status (*read)(struct ledger_store *self, const char *path, struct buf *out,
                        struct err *err);
    // Announces a `read` of a sealed tile. NULL if that gains nothing.
    void (*prefetch)(struct ledger_store *self, const char *path);
    // Adds the names in `records` to a JSON object.
    enum status (*list_records)(struct ledger_store *self, json_t *names, struct err *err);

    // Waits for the turn to write, and makes what earlier writers left durable.
    enum status (*acquire)(struct ledger_store *self, struct err *err);
    void (*release)(struct ledger_store *self);
    // UNAVAILABLE: another writer has taken the turn.
    enum status (*confirm)(struct ledger_store *self, struct err *err);
    // Returns whether the follower should give up its turn.
    bool (*is_wanted)(struct ledger_store *self);
    // Records the follower's path, so that a copy can be recognized.
    enum status (*claim)(struct ledger_store *self, struct err *err);

    // These two are durable after `sync`. `offset` is the size of the record file so far.
    enum status (*write_tile)(struct ledger_store *self, const char *path, struct slice bytes,
                              struct err *err);
    enum status (*append)(struct ledger_store *self, uint64_t file, size_t offset,
                          struct slice lines, struct err *err);
    enum status (*sync)(struct ledger_store *self, struct err *err);
    // Makes a checkpoint durable, so that `read` returns it as `checkpoint.next`.
    enum status (*commit)(struct ledger_store *self, struct slice note, struct err *err);
    // Makes that checkpoint visible as `checkpoint`.
    enum status (*publish)(struct ledger_store *self, struct slice note, struct err *err);

    // Replaces a record file atomically and durably.
    enum status (*replace)(struct ledger_store *self, const char *path, struct slice bytes,
                           struct err *err);
    enum status (*truncate)(struct ledger_store *self, const char *path, struct slice kept,
                            struct err *err);
    // Removes an unsealed record file. A bucket leaves a placeholder, at which a file must start.
    enum status (*discard)(struct ledger_store *self, const char *path, struct err *err);
    // Removes the tiles that lie beyond `count` records, or that a full tile has replaced.
    // `folder` is `tile`, or holds the partial versions of a tile that is now full.
    enum status (*clean_tiles)(struct ledger_store *self, const char *folder, uint64_t count,
                               struct err *err);
    void (*close)(struct ledger_store *self);

    char path[PATH_MAX];
    size_t append_size_max;  // a later commit does not continue a record file of this size
    bool is_bucket;
    bool is_claimed;      // the last follower used the same path
    bool keeps_versions;  // replaced files stay readable
};

// A follower creates the directory if necessary, and excludes other followers.
NODISCARD enum status ledger_dir_open(const char *path, enum ledger_role role,
                                      struct ledger_store **out, struct err *err);

// --- SHA-256, and the Merkle tree hashes of RFC 6962.
// Invariants: an array of hashes has the layout of a tile.
// Thread:     any.

enum { LEDGER_HASH_SIZE = 32, LEDGER_TILE_HEIGHT = 8, LEDGER_TILE_WIDTH = 256, LEDGER_LEVELS = 7 };
#define LEDGER_COUNT_MAX ((UINT64_C(1) << (LEDGER_LEVELS * LEDGER_TILE_HEIGHT)) - 1)

struct ledger_hash {
    uint8_t bytes[LEDGER_HASH_SIZE];
};

// Hashes the concatenation.
struct ledger_hash ledger_hash_of(struct slice first, struct slice second);
struct ledger_hash ledger_hash_leaf(struct slice entry);
struct ledger_hash ledger_hash_node(struct ledger_hash left, struct ledger_hash right);
// `count` is a power of two, up to the width of a tile.
struct ledger_hash ledger_hash_subtree(const struct ledger_hash *hashes, size_t count);
bool ledger_hash_equal(struct ledger_hash a, struct ledger_hash b);

// --- Keys and signed checkpoints, as in C2SP's signed-note and tlog-checkpoint.
// Invariants: parsers accept any bytes, and return CORRUPT for malformed ones.
// Ownership:  values. Text is appended to the caller's buffer.
// Thread:     any.

enum { LEDGER_NAME_SIZE = 128, LEDGER_KEY_SIZE = 32, LEDGER_NOTE_SIZE_MAX = 64 << 10 };

struct ledger_key {
    char name[LEDGER_NAME_SIZE];
    uint8_t public_key[LEDGER_KEY_SIZE];
    uint8_t seed[LEDGER_KEY_SIZE];  // only in a signing key
    struct ledger_hash id;          // of the name and the public key
};

NODISCARD enum status ledger_key_generate(const char *name, struct ledger_key *out,
                                          struct err *err);
void ledger_key_format(const struct ledger_key *self, bool signing, struct buf *out);
NODISCARD enum status ledger_key_parse(struct slice text, bool signing, struct ledger_key *out,
                                       struct err *err);

struct ledger_checkpoint {
    uint64_t count;  // of records
    struct ledger_hash root;
};

void ledger_checkpoint_sign(const struct ledger_checkpoint *self, const struct ledger_key *key,
                            struct buf *out);
// Checks the signature, unless `key` is NULL. Ignores the signatures of other keys.
NODISCARD enum status ledger_checkpoint_parse(struct slice text, const struct ledger_key *key,
                                              struct ledger_checkpoint *out, struct err *err);

// --- The Merkle tree of a ledger, stored as in C2SP's tlog-tiles.
// Invariants: every hash and entry that it returns has been checked against the checkpoint. It
//             holds two tiles per level, whatever the size of the tree.
// Ownership:  borrows the store.
// Thread:     one. Another process may append to the ledger meanwhile.

enum { LEDGER_ENTRIES = -1 };  // the level of entry bundles
enum { LEDGER_TILE_SIZE_MAX = 64 << 10 };

struct ledger_tile {
    int level;
    uint64_t index;
    uint32_t width;
};
char *ledger_tile_path(struct ledger_tile tile, char out[LEDGER_PATH_SIZE]);
// Returns the partial tile at the right edge of a tree of `count` records. Its width may be 0.
struct ledger_tile ledger_tile_edge(int level, uint64_t count);

struct ledger_tree {
    struct ledger_store *store;
    struct buf note;  // the text of the checkpoint
    // A writer advances these two.
    uint64_t count;
    struct ledger_hash edge[LEDGER_LEVELS][LEDGER_TILE_WIDTH];
    // Private: the last full tile of each level, and the last entry bundle.
    struct ledger_hash full[LEDGER_LEVELS][LEDGER_TILE_WIDTH];
    uint64_t full_number[LEDGER_LEVELS];  // index + 1; 0 = none
    struct buf bundle;
    struct slice entries[LEDGER_TILE_WIDTH];
    uint64_t entries_start, entries_end;
};

// Creates an empty tree.
struct ledger_tree *ledger_tree_create(struct ledger_store *store);
// NULL is allowed.
void ledger_tree_destroy(struct ledger_tree *self);
// Loads the checkpoint at `path`, and the right edge. Without a key, the signature is not checked.
NODISCARD enum status ledger_tree_open(struct ledger_tree *self, const char *path,
                                       const struct ledger_key *key, struct err *err);
// Returns the hash of the records [start, end), which must form a node of some prefix of the tree.
NODISCARD enum status ledger_tree_hash(struct ledger_tree *self, uint64_t start, uint64_t end,
                                       struct ledger_hash *out, struct err *err);
struct ledger_checkpoint ledger_tree_head(struct ledger_tree *self);
// FAILED_PRECONDITION unless `older` is a prefix of the tree.
NODISCARD enum status ledger_tree_extends(struct ledger_tree *self,
                                          const struct ledger_checkpoint *older, struct err *err);
// The entry is valid until the next call.
NODISCARD enum status ledger_tree_entry(struct ledger_tree *self, uint64_t index, struct slice *out,
                                        struct err *err);

// --- A record, which is a line of JSON, and the entry that represents it in the tree.
// Invariants: parsers accept any bytes, and return CORRUPT for malformed ones.
// Ownership:  the caller releases returned JSON, and deinits a record whatever the status.
// Thread:     any.

#define LEDGER_ERASED "null"

enum { LEDGER_ENTRY_SIZE = 96, LEDGER_CLUSTER_ID_SIZE = 33 };

enum ledger_kind { LEDGER_START, LEDGER_ROW, LEDGER_PUT, LEDGER_DELETE, LEDGER_SEAL, LEDGER_ERASE };

static inline bool ledger_kind_has_key(enum ledger_kind kind) {
    return kind == LEDGER_ROW || kind == LEDGER_PUT || kind == LEDGER_DELETE;
}

struct ledger_entry {
    enum ledger_kind kind;
    uint64_t timestamp;
};

// Returns the text of the entry for a record's line.
struct slice ledger_entry_format(struct ledger_entry self, struct slice line,
                                 char out[LEDGER_ENTRY_SIZE]);
NODISCARD enum status ledger_entry_parse(struct slice text, struct ledger_entry *out);

// What a ledger follows. Each seal repeats it, so that a restart reads only the last file.
struct ledger_source {
    char cluster_id[LEDGER_CLUSTER_ID_SIZE];
    uint32_t keyspace_id;
    uint64_t started_at;  // the timestamp of the latest snapshot
    uint64_t epoch;       // of the cluster at a seal; 0 = unknown
};

struct ledger_record {
    struct ledger_entry entry;
    json_t *json;
    struct buf key;               // of a row, put or delete
    struct ledger_source source;  // of a start or seal
};

NODISCARD enum status ledger_record_parse(struct slice line, struct ledger_record *out);
void ledger_record_deinit(struct ledger_record *self);
// Appends the line of a record with these members and a new salt, without a newline.
void ledger_record_format(struct ledger_entry entry, const json_t *members, struct buf *out);
// Appends the members as they appear in a line.
void ledger_members_format(const json_t *members, struct buf *out);
json_t *ledger_source_json(const struct ledger_source *self);

// --- Reads a ledger's records in order, one file at a time.
// Invariants: a line is returned only if it matches its entry in the tree, or is an erased change.
//             Lines beyond the tree are ignored.
// Ownership:  borrows the tree. Close a reader even if it failed to open.

// A file ends at the latest with the record that takes it to LEDGER_FILE_SIZE.
enum { LEDGER_FILE_SIZE = 8 << 20, LEDGER_FILE_SIZE_MAX = 64 << 20 };

// All fields are read-only.
struct ledger_reader {
    struct ledger_tree *tree;
    uint64_t *files;  // the index of each file's first record, ascending
    size_t file_count;
    // The current file.
    size_t next_file;
    uint64_t file_end;  // the index at which the next file starts; UINT64_MAX if there is none
    char path[LEDGER_PATH_SIZE];
    struct buf text;
    struct slice rest;  // after the current record
    // The current record.
    uint64_t next_index;
    struct slice line;
    struct ledger_entry entry;
    bool is_erased;
    struct ledger_record record;  // after ledger_reader_parse
};

char *ledger_records_path(uint64_t first, char out[LEDGER_PATH_SIZE]);

NODISCARD enum status ledger_reader_open(struct ledger_reader *self, struct ledger_tree *tree,
                                         struct err *err);
void ledger_reader_close(struct ledger_reader *self);
// Moves forward to a record.
NODISCARD enum status ledger_reader_seek(struct ledger_reader *self, uint64_t index,
                                         struct err *err);
NODISCARD enum status ledger_reader_parse(struct ledger_reader *self, struct err *err);
// Moves to the last seal, and parses it. Only erase records follow it.
NODISCARD enum status ledger_reader_last_seal(struct ledger_reader *self, struct err *err);
// Returns CORRUPT, with the file and line of the current record.
enum status ledger_reader_fail(const struct ledger_reader *self, const char *why, struct err *err);

// --- Removes what a checkpoint does not cover, and the lines that it lists as erased.
// Invariants: it is safe to interrupt and to repeat. Lines are erased in order, so a key's final
//             delete goes last.
// Thread:     one, which has the turn to write.

// Where the next records go.
struct ledger_tail {
    uint64_t file;           // the index of the last file's first record
    size_t size;             // of that file
    uint64_t *placeholders;  // the indexes at which later files must start, descending
    size_t placeholder_count;
};

// The tree must be that of the durable checkpoint. The caller frees the placeholders.
NODISCARD enum status ledger_clean(struct ledger_tree *tree, struct ledger_tail *tail,
                                   struct err *err);

// --- Appends records to a ledger, and signs them.
// Invariants: a checkpoint is signed only once its records and tiles are durable. It is published
//             only once it is durable itself. So no crash can fork the ledger.
// Ownership:  borrows the store and the key. After any error, only close is allowed.
// Thread:     one. It holds the turn to write from open to close.

// All fields are read-only.
struct ledger_writer {
    struct ledger_store *store;
    const struct ledger_key *key;
    struct ledger_tree *tree;
    struct ledger_checkpoint head;  // the last that was published; all zero in a new ledger
    uint64_t sealed_until;
    uint64_t seal_index;  // of the last seal
    struct ledger_source source;
    bool is_ready;      // it has cleaned, and no checkpoint is in doubt
    struct buf bundle;  // the entries of the right edge
    struct buf lines;   // not yet written to the last file
    struct ledger_tail tail;
};

// Finishes an interrupted commit, and reads the last seal. It removes nothing.
NODISCARD enum status ledger_writer_open(struct ledger_writer *self, struct ledger_store *store,
                                         const struct ledger_key *key, struct err *err);
// Discards the records that were not committed.
void ledger_writer_close(struct ledger_writer *self);
// Runs ledger_clean. It must precede the first record, and follow the commit of an erasure.
NODISCARD enum status ledger_writer_clean(struct ledger_writer *self, struct err *err);
// Takes ownership of `members`.
NODISCARD enum status ledger_writer_add(struct ledger_writer *self, struct ledger_entry entry,
                                        json_t *members, struct err *err);
NODISCARD enum status ledger_writer_commit(struct ledger_writer *self, struct err *err);
// Adds a seal, and commits.
NODISCARD enum status ledger_writer_seal(struct ledger_writer *self, struct ledger_source source,
                                         uint64_t timestamp, struct err *err);

// --- Checks every record of a ledger, their order, and their erasures.
// Invariants: beyond one file, it holds two bits per record up to the last erased one.
// Ownership:  the caller releases `gaps`, whatever the status.
// Thread:     one. Another process may append to the ledger or erase from it meanwhile.

typedef enum status (*ledger_visit_fn)(void *ctx, const struct ledger_reader *at, struct err *err);

struct ledger_report {
    // Optional, set by the caller: sees each record that is not erased.
    ledger_visit_fn visit;
    void *ctx;
    struct slice filter;  // rows and changes without this text are hashed, but not parsed
    // Results.
    uint64_t erased;
    uint64_t unfinished;  // records that are listed for erasure, but were still readable
    bool was_overtaken;   // an erasure was sealed during the check
    bool has_tail;        // lines follow the last sealed record
    uint64_t sealed_until;
    json_t *gaps;
};

NODISCARD enum status ledger_verify(struct ledger_tree *tree, const struct ledger_key *key,
                                    struct ledger_report *report, struct err *err);
// Checks the ledger, and visits the records of a key and every start record.
NODISCARD enum status ledger_search(struct ledger_tree *tree, struct slice key,
                                    ledger_visit_fn visit, void *ctx, struct err *err);

// --- Proves that a ledger contains a record, in C2SP's tlog-proof format.
// Invariants: a proof reveals no other record.
// Ownership:  the caller deinits the record, whatever the status.

struct ledger_proof {
    uint64_t index;
    struct ledger_record record;
    struct ledger_checkpoint checkpoint;
};

// Appends a proof of the key's last record at or before `at`; UINT64_MAX = of its last record.
NODISCARD enum status ledger_prove(struct ledger_tree *tree, struct slice key, uint64_t at,
                                   struct buf *out, struct err *err);
// Accepts any bytes, and returns CORRUPT unless they are a valid proof.
NODISCARD enum status ledger_proof_check(struct slice text, const struct ledger_key *key,
                                         struct ledger_proof *out, struct err *err);

// --- Erases all records of a key.
// Invariants: the erasure is sealed before the first line is removed.

struct ledger_erasure {
    struct slice key;
    const char *reason;  // UTF-8
    bool force;          // the key may still exist: a stopped ledger never records the delete
};

// FAILED_PRECONDITION: the key still exists. NOT_FOUND: it has no records, once an interrupted
// erasure is finished. An erased key leaves no trace, so it looks like a misspelled one.
NODISCARD enum status ledger_erase(struct ledger_writer *writer, struct ledger_erasure request,
                                   uint64_t *out_count, struct err *err);
