// SPDX-License-Identifier: Apache-2.0
// statement.h - one line of the shell's small language: cut into words, checked, and run within a
// transaction.
// Invariants: a statement that was parsed has the operands it wants; running it twice in two
//             transactions writes the same (that is what makes it fit for a retry).
// Ownership:  a statement owns its words.
// Thread:     confined to its owner.
// See:        api/cli/shell/README.md; tests/unit/api/cli/statement_test.c
#pragma once

#include "api/client/lightcone_txn.h"
#include "api/toolkit/base/suggest.h"
#include "api/toolkit/session/lifetime.h"
#include "dataplane/base/err.h"

enum { STATEMENT_WORDS_MAX = 64 };

enum statement_kind {
    STATEMENT_EMPTY,  // nothing, or a comment
    STATEMENT_GET,    // and members
    STATEMENT_PUT,
    STATEMENT_DELETE,
    STATEMENT_DELETE_RANGE,
    STATEMENT_INCR,
    STATEMENT_MERGE,  // add, remove, register
    STATEMENT_EMIT,
    STATEMENT_CONSUME,
    STATEMENT_SCAN,
    STATEMENT_ASSERT,
    STATEMENT_ASSERT_ABSENT,
    STATEMENT_BEGIN,
    STATEMENT_COMMIT,
    STATEMENT_ROLLBACK,
    STATEMENT_USE,
    STATEMENT_HELP,
    STATEMENT_QUIT,
    STATEMENT_OTHER,  // a command of the program: words[0] is its noun
    STATEMENT_KIND_COUNT
};

struct statement {
    enum statement_kind kind;
    uint32_t word_count;
    struct slice words[STATEMENT_WORDS_MAX];  // [0] names it; NUL behind each; views into text
    struct buf text;                          // private
    int64_t amount;                           // INCR
    bool has_min;                             // INCR
    int64_t min;
    uint32_t limit;            // SCAN; 0 = all rows
    struct lifetime lifetime;  // PUT
    const char *warning;       // the effect may surprise; NULL = none
};

// Blanks separate words, quotes of either kind hold them together, '#' at the beginning of a word
// begins a comment. Escapes as in keys (\xNN, \n, \t, \r, \\), and \" and \' and \# and a blank
// behind a backslash; within '...' and in JSON everything is as it stands. \n, \t and \r need
// double quotes. INVALID_ARGUMENT says what is wrong; the statement is to be freed in any case.
NODISCARD enum status statement_parse(struct statement *out, struct slice line, struct err *err);
// With `tuples`, an unquoted key that starts with ( or [ is a tuple, and its word is the encoding.
NODISCARD enum status statement_parse_keys(struct statement *out, struct slice line, bool tuples,
                                           struct err *err);
// Fills in the words alone.
NODISCARD enum status statement_cut(struct statement *out, struct slice line, bool tuples,
                                    struct err *err);
void statement_free(struct statement *self);
// Offers the names of all statements.
void statement_suggest(struct suggest *suggest);
// Whether it reads or writes, and so wants a transaction.
bool statement_is_data(enum statement_kind kind);
bool statement_writes(enum statement_kind kind);

enum { STATEMENT_OUTPUT_MAX = 900 << 20 };  // leaves room for one more page in a text buffer

// The keys that a transaction has written, by kind, as lists of elements.h.
struct statement_keys {
    struct buf other_types;  // those that are not sets
    struct buf counters;
    struct buf consumed;
};
void statement_keys_init(struct statement_keys *self);
// Frees the lists, and leaves them empty.
void statement_keys_clear(struct statement_keys *self);

struct session;
// What was read: one call a key of get, one a row of scan. Views, for the call.
struct statement_sink {
    void (*row)(void *ctx, const struct statement *statement, struct slice key,
                const struct lc_row *row);
    void *ctx;
    const struct session *session;   // of the transaction
    uint32_t timeout_ms;             // for reads beside the transaction
    struct statement_keys *written;  // empty when the transaction begins
    const struct buf *output;        // where `row` collects text; RESOURCE_EXHAUSTED if it is full
};

// One of those, within the transaction. CONDITION_FAILED when an assert does not hold. Other errors
// are the transaction's, which is over then; err has the sentence.
NODISCARD enum status statement_run(const struct statement *self, struct lc_txn *txn,
                                    const struct statement_sink *sink, struct err *err);

// Returns what to tell of a commit of statements that failed; NULL = nothing.
const char *statement_hint(const struct lc_result *result, const struct statement_keys *written);

// Name, operands and meaning of each, for help and completion; terminated by a NULL name.
struct statement_help {
    const char *name;
    const char *operands;
    const char *summary;
};
extern const struct statement_help statement_helps[];
