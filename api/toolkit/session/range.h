// SPDX-License-Identifier: Apache-2.0
// range.h - the part of a keyspace that --start, --end and --prefix name, and a walk over it.
// Invariants: rows come in key order (against it with reverse); a walk that cannot be finished says
//             so and returns an exit code other than CLI_OK.
// Ownership:  the caller owns the range; rows are valid during the callback.
// Thread:     one.
// See:        api/cli/kv/command_kv_scan.c; tests/unit/api/toolkit/range_test.c
#pragma once

#include "api/client/lightcone_partial.h"
#include "api/toolkit/session/read_options.h"

struct range {
    struct buf start;  // inclusive
    struct buf end;    // exclusive; empty = to the end of the keyspace
    // With --collection: its name, and the size of what precedes a document's own key. Otherwise 0.
    const char *collection;
    size_t prefix_size;
};

// Reads the options --start, --end, --prefix and --literal, and --collection if the command has it.
NODISCARD enum cli_exit range_init(struct cli *cli, struct range *out);
// Likewise, but if the operand `key` is not NULL, the range holds only that key.
NODISCARD enum cli_exit range_init_for_key(struct cli *cli, const char *key, struct range *out);
// Likewise for a command that has only --prefix and --literal. The prefix must be given.
NODISCARD enum cli_exit range_init_prefix(struct cli *cli, struct range *out);
// Makes the range of all documents of a collection. INVALID_ARGUMENT; deinit it in any case.
NODISCARD enum status range_init_collection(const char *collection, struct range *out,
                                            struct err *err);
// Returns a document's own key, from a key of such a range.
struct slice range_primary(const struct range *self, struct slice key);
// Reads the key of a document from the command line, as a string with --literal. Appended.
NODISCARD enum cli_exit range_read_primary(struct cli *cli, const char *text, struct buf *out);
void range_deinit(struct range *self);
// The smallest key above all that begin with `prefix`; empty = there is none.
void range_prefix_end(struct slice prefix, struct buf *out);
// The end of the range that holds only `key`.
void range_key_end(struct slice key, struct buf *out);
// Replaces `out` with the key as nodes store it, after the prefix of its keyspace, and returns it.
// Any keyspace will do for collection_key.h, which skips the prefix.
struct slice range_full_key(uint32_t keyspace, struct slice key, struct buf *out);
// Refuses a key or prefix that looks like a pattern or a tuple, and so would silently match
// nothing, unless --literal is set. `text` may be NULL.
NODISCARD enum cli_exit range_check_match(struct cli *cli, const char *text);

// Called for each row; another code than CLI_OK ends the walk and is returned by it.
typedef enum cli_exit (*range_row_fn)(void *ctx, const struct lc_row *row);

struct range_walk {
    uint64_t limit;
    bool reverse;
    bool keys_only;
    bool one_snapshot;
    bool snapshot_per_page;
    struct lc_snapshot read;
    range_row_fn row;
    void *ctx;
    struct lc_certificate certificate;  // read-only: of the last page with rows
    // Makes the scan partial (may be NULL).
    void (*missing)(void *ctx, const struct lc_missing *missing);
    uint32_t shard_timeout_ms;
    uint32_t page_rows;  // 0 = the default
};

// In the keyspace of the session.
NODISCARD enum cli_exit range_walk(struct cli *cli, const struct session *session,
                                   const struct range *range, struct range_walk *walk);

#define RANGE_OPTIONS                                                                         \
    {.name = "start",                                                                         \
     .kind = ARGS_TEXT,                                                                       \
     .placeholder = "KEY",                                                                    \
     .help = "start of the key range, inclusive; accepts the same escapes as `kv get`"},      \
        {.name = "end",                                                                       \
         .kind = ARGS_TEXT,                                                                   \
         .placeholder = "KEY",                                                                \
         .help = "end of the key range, exclusive"},                                          \
        {.name = "prefix",                                                                    \
         .kind = ARGS_TEXT,                                                                   \
         .placeholder = "KEY",                                                                \
         .help = "include only keys with this prefix; cannot be used with --start or --end"}, \
        SESSION_OPTION_LITERAL
