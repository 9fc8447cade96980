// SPDX-License-Identifier: Apache-2.0
// write.h - one commit to one key, as `kv put`, `kv incr` and their kin make it.
// Invariants: an outcome that is not known is reported with the id to ask about, exit code
//             CLI_UNKNOWN.
// Ownership:  everything is borrowed for the call.
// Thread:     one.
// See:        api/cli/kv/README.md
#pragma once

#include "api/toolkit/session/lifetime.h"
#include "api/toolkit/session/session.h"

// write_run fills in the keys and the value.
struct write {
    struct lc_mutation mutation;
    struct lc_condition condition;
    bool conditional;
    enum cli_exit (*take_value)(struct cli *cli, struct buf *out);  // NULL = no value
    const char *refusal;  // what CONDITION_FAILED means; NULL = the condition's
    bool shows_value;     // the value right after the commit goes to out
    uint64_t ends_at;     // the end that the mutation names; 0 = none
    struct lifetime ttl;  // a counter's
};

// Connects, commits, reports. Reads KEYSPACE and KEY, --literal, --txn-id and --note.
enum cli_exit write_run(struct cli *cli, struct write write);

// Appends the `txn status` command that finds an unknown outcome, quoted for a shell.
void write_add_status_command(struct buf *out, const char *keyspace, struct slice key,
                              const char *txn);

// A failure is stored under its ID like a commit, so a retry with --txn-id can report a cause that
// no longer holds. Returns a hint that says so, or NULL if `result` cannot be such a failure. The
// text belongs to the arena.
const char *write_stored_failure_hint(const struct cli *cli, const struct lc_result *result);

// Options that all of them have.
#define WRITE_OPTION_TXN_ID                                                                       \
    {                                                                                             \
        .name = "txn-id", .kind = ARGS_TEXT, .placeholder = "HEX",                                \
        .help =                                                                                   \
            "transaction id, as 32 hexadecimal digits; retries with the same id apply only once " \
            "(default: a new id)"                                                                 \
    }
#define WRITE_OPTION_NOTE                                                                 \
    {                                                                                     \
        .name = "note", .kind = ARGS_TEXT, .placeholder = "TEXT",                         \
        .help = "store this note, of up to 128 bytes, with the write; `history` shows it" \
    }
