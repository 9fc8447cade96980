// SPDX-License-Identifier: Apache-2.0
// query_rewrite.h - private to the rewrite of a statement: operands, and the calls to insert.
#pragma once

#include "api/tools/query/query_internal.h"

enum role {
    ROLE_OTHER,
    ROLE_FIELD,  // a field of a document, which has no declared type
    ROLE_TIME_COLUMN,
    ROLE_STRING_COLUMN,
    ROLE_OTHER_COLUMN,
    ROLE_DATE,      // date(), or a literal or a parameter without a time of day
    ROLE_TIME,      // a literal or a parameter with it
    ROLE_FUNCTION,  // datetime() or CURRENT_TIMESTAMP
};

// The tokens from `start` up to `end`.
struct operand {
    const struct query_token *start, *end;
    enum role role;
};

// The call that begins at a token, and how many end there.
struct marks {
    const char *function;
    char *suffix;  // precedes the closing parentheses; for mem_free
    uint32_t closes;
    bool keeps_name;  // of a result column that ends here
};

struct rewriter {
    struct query *query;
    const struct query_token *tokens;
    struct marks *marks;
    bool has_changed;
    bool has_collation;       // a COLLATE clause, anywhere
    bool guards_comparisons;  // integer keys have no affinity
    bool guards_subqueries;   // whose result columns may meet such keys
    bool guards_rows;         // which EXCEPT or INTERSECT compares
    uint64_t key_positions;   // the result columns that may be keys, as one bit each
};

// --- query_operand.c

bool query__precedes_expression(const struct query_token *token);
bool query__follows_expression(const struct query_token *token);
bool query__is_parameter(const struct query_token *token);
const struct query_token *query__skip_parentheses(const struct query_token *open);
// Reads a literal, a parameter, a column, a call or parentheses, and any arrows behind it.
bool query__read_operand(const struct query *query, const struct query_token *start,
                         struct operand *out);
// Returns the token after a comparison's sign, or NULL.
const struct query_token *query__skip_sign(const struct query_token *it);
bool query__is_field(const struct operand *operand);
// Returns the token after a numeric literal or parameter, or NULL.
const struct query_token *query__skip_number(const struct query *query,
                                             const struct query_token *it);
// Returns the content of a string literal or of a parameter in JSON quotes, or nothing.
struct slice query__quoted_text(const struct query *query, const struct query_token *it);
// Returns the opening parenthesis of an IN that begins here, or NULL.
const struct query_token *query__skip_in(const struct query_token *it);
void query__wrap(struct rewriter *self, const struct operand *operand, const char *function);

// --- query_join.c

// Marks an equality that begins here and joins on a field, unless a side is converted.
void query__mark_join(struct rewriter *self, const struct query_token *start);

// --- query_guard.c

void query__guard_keys(struct rewriter *self, const struct query_token *start);
void query__choose_guards(struct rewriter *self);
