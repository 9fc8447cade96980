// SPDX-License-Identifier: Apache-2.0
// doc.h - what the `doc` commands share. Their first operands are KEYSPACE and COLLECTION.
// Invariants: an exit code other than CLI_OK has been reported.
// Ownership:  the arena owns all results.
// Thread:     the command's.
// See:        api/cli/doc/README.md; tests/cluster/cli/doc_command_test.py
#pragma once

#include "api/client/lightcone_collection.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/session.h"

// --- doc.c

// Returns an empty buffer.
struct buf *doc_buffer(void);
NODISCARD enum cli_exit doc_connect(struct cli *cli, struct lc_collection *out);
// Reads a key from the command line. The result has the form of a tuple.
NODISCARD enum cli_exit doc_read_key(struct cli *cli, const char *text, struct lc_doc_key *out);
// Appends a key of any form as packed elements.
void doc_add_primary(struct buf *out, struct lc_doc_key key);
// Returns the key as doc_read_key reads it.
const char *doc_key_text(struct lc_doc_key key);

// If a document exists under a key that people confuse with this one, such as "7" for 7, returns a
// sentence that says so. Otherwise returns NULL, also if the read fails.
const char *doc_find_twin(struct cli *cli, struct lc_doc_key key, struct lc_snapshot snapshot);
// With a NULL `hint`, it suggests how to find the document.
enum cli_exit doc_fail_missing(struct cli *cli, struct lc_doc_key key, struct lc_snapshot snapshot,
                               const char *hint);

// Prints a document: indented on a terminal, and otherwise on one line.
void doc_print(struct cli *cli, struct slice json);
// Returns an open JSON object with the keyspace, the collection and the key.
struct buf *doc_json_open(struct cli *cli, struct lc_doc_key key);
// Adds the members, which it releases, and prints the object.
void doc_json_print(struct cli *cli, struct buf *object, json_t *members);

#define DOC_OPTION_LITERAL                                      \
    {                                                           \
        .name = "literal", .kind = ARGS_FLAG,                   \
        .help = "take keys as strings, whatever they look like" \
    }
#define DOC_KEY_DETAILS                                                                         \
    "KEY is an integer (7), a tuple ('[\"eu\",7]'), or else a string. For a string that looks " \
    "like one of those, use --literal or JSON quotes ('\"7\"'). "

// --- mutation.c

// Reads the key, the document or the changes, the conditions and the expiry time.
NODISCARD enum cli_exit doc_read_mutation(struct cli *cli, enum lc_doc_action action,
                                          struct lc_doc_mutation *out);

// --- selection.c

// Connects, and reads the index, its values, the bounds and the read level.
NODISCARD enum cli_exit doc_read_selection(struct cli *cli, struct lc_doc_find *out);
// Adds the name, fields and state of an index to a row.
void doc_describe_index(struct columns *out, const struct lc_index *index);
