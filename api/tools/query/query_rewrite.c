// SPDX-License-Identifier: Apache-2.0
// Only a time column has the collation. `max(placed) < '2027-01-08T09:00Z'` and
// `doc->>'sent' > datetime('now')` would compare two spellings as text. So where one side of a
// comparison is visibly a time, both are passed through a function that gives times one spelling.
// Adding COLLATE instead would leak into the enclosing expression, such as a CASE.
#include "api/toolkit/base/text.h"
#include "api/tools/query/query_internal.h"
#include "dataplane/base/mem.h"

#include <string.h>

enum { DATE_SIZE = 10, OPERANDS_MAX = 3 };

enum role {
    ROLE_OTHER,
    ROLE_TIME_COLUMN,
    ROLE_STRING_COLUMN,
    ROLE_OTHER_COLUMN,
    ROLE_DATE,      // date(), or a literal or a parameter without a time of day
    ROLE_TIME,      // a literal or a parameter with it
    ROLE_FUNCTION,  // datetime()
};

// The tokens from `start` up to `end`.
struct operand {
    const struct query_token *start, *end;
    enum role role;
};

// How many calls begin and end at a token.
struct marks {
    uint32_t opens, closes;
};

void query__rewrite_time(sqlite3_context *context, int count, sqlite3_value **arguments) {
    (void)count;
    const struct query_value value = query__value_of_sql(arguments[0]);
    int64_t us = 0;
    if (value.kind != QUERY_TEXT || !query__time_parse(value.bytes, &us)) {
        sqlite3_result_value(context, arguments[0]);
        return;
    }
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    query__time_format(&text, us);
    query__value_return(context, &(struct query_value){QUERY_TEXT, .bytes = buf_slice(&text)});
    buf_deinit(&text);
}

// --- Operands

static bool precedes_expression(const struct query_token *token) {
    return QUERY_TOKEN_IN(token, "(", ",", "SELECT", "DISTINCT", "WHERE", "ON", "HAVING", "BY",
                          "AND", "OR", "NOT", "CASE", "WHEN", "THEN", "ELSE");
}

static bool follows_expression(const struct query_token *token) {
    return token->kind == QUERY_TOKEN_SIGN ? QUERY_TOKEN_IN(token, ")", ",", ";")
                                           : !QUERY_TOKEN_IN(token, "COLLATE", "FILTER", "OVER") &&
                                                 token->kind != QUERY_TOKEN_STRING;
}

static enum role role_of_text(struct slice text) {
    if (text.size < DATE_SIZE || !query__time_parse(text, &(int64_t){0})) { return ROLE_OTHER; }
    return text.size == DATE_SIZE ? ROLE_DATE : ROLE_TIME;
}

static enum role role_of_parameter(const struct query *query, struct slice name) {
    enum role role = ROLE_OTHER;
    for (size_t i = 0; i < query->options->parameter_count; i++) {
        const char *parameter = query->options->parameters[i];
        if (slice_has_prefix(slice_from_string(parameter), name) && parameter[name.size] == '=') {
            role = role_of_text(slice_from_string(parameter + name.size + 1));
        }
    }
    return role;
}

static enum role role_of_name(const struct query *query, struct slice name) {
    enum role role = ROLE_OTHER;
    for (const struct query_table *table = query->tables; table != NULL; table = table->next) {
        for (int i = QUERY_COLUMN_KEY; i < table->column_count; i++) {
            const struct query_column *column = &table->columns[i];
            if (!text_is_named(name, column->name)) { continue; }
            if (column->type == COLLECTION_TYPE_STRING) { return ROLE_STRING_COLUMN; }
            role = column->type == COLLECTION_TYPE_TIME ? ROLE_TIME_COLUMN : ROLE_OTHER_COLUMN;
        }
    }
    return role;
}

static const struct query_token *skip_parentheses(const struct query_token *open) {
    const struct query_token *it = open + 1;
    while (it->kind != QUERY_TOKEN_END && it->depth > open->depth) {
        it++;
    }
    return it->kind != QUERY_TOKEN_END ? it + 1 : it;
}

// Reads a literal, a parameter, a column, a call or parentheses, and any arrows behind it.
static bool read_operand(const struct query *query, const struct query_token *start,
                         struct operand *out) {
    const struct query_token *it = start;
    *out = (struct operand){.start = start};
    if (it->kind == QUERY_TOKEN_STRING) {
        out->role = role_of_text(it++->text);
    } else if (QUERY_TOKEN_IN(it, ":", "@") && it[1].kind == QUERY_TOKEN_WORD) {
        out->role = role_of_parameter(query, it[1].text);
        it += 2;
    } else if (query__token_is(it, "(")) {
        it = skip_parentheses(it);
    } else if ((it->kind != QUERY_TOKEN_WORD && it->kind != QUERY_TOKEN_NAME) ||
               precedes_expression(it) || query__token_is(it, "ALL")) {
        return false;
    } else if (query__token_is(it + 1, "(")) {
        it = skip_parentheses(it + 1);
        if (query__token_is(start, "datetime")) { out->role = ROLE_FUNCTION; }
        // An equality with date() is usually a join of days, which must keep its automatic index.
        const bool is_equality = query__token_is(it, "=") || (query__token_is(start - 1, "=") &&
                                                              !QUERY_TOKEN_IN(start - 2, "<", ">"));
        if (query__token_is(start, "date") && !is_equality) { out->role = ROLE_DATE; }
    } else {
        while (query__token_is(it + 1, ".") && it[2].kind != QUERY_TOKEN_END) {
            it += 2;
        }
        out->role = role_of_name(query, it++->text);
    }
    while (QUERY_TOKEN_IN(it, "->", "->>") &&
           (it[1].kind == QUERY_TOKEN_STRING || it[1].kind == QUERY_TOKEN_WORD)) {
        out->role = ROLE_OTHER;
        it += 2;
    }
    out->end = it;
    return true;
}

// --- Comparisons

// Returns the token after a comparison's sign, or NULL.
static const struct query_token *skip_sign(const struct query_token *it) {
    if (!QUERY_TOKEN_IN(it, "<", ">", "=", "!")) { return NULL; }
    return query__token_is(it + 1, "=") ||
                   (query__token_is(it, "<") && query__token_is(it + 1, ">"))
               ? it + 2
               : it + 1;
}

// Returns the number of operands of the comparison that begins here, or 0.
static size_t read_comparison(const struct query *query, const struct query_token *start,
                              struct operand out[OPERANDS_MAX]) {
    if (!read_operand(query, start, &out[0])) { return 0; }
    const struct query_token *it = out[0].end + query__token_is(out[0].end, "NOT");
    const size_t count = query__token_is(it, "BETWEEN") ? 3 : 2;
    it = count == 3 ? it + 1 : skip_sign(it);
    if (it == NULL || !read_operand(query, it, &out[1])) { return 0; }
    if (count == 3 &&
        (!query__token_is(out[1].end, "AND") || !read_operand(query, out[1].end + 1, &out[2]))) {
        return 0;
    }
    return follows_expression(out[count - 1].end) ? count : 0;
}

// Returns the roles to convert, as one bit each.
static unsigned roles_to_convert(const struct operand *operands, size_t count) {
    unsigned roles = 0;
    for (size_t i = 0; i < count; i++) {
        roles |= 1U << operands[i].role;
    }
    const bool has_function = (roles & 1U << ROLE_FUNCTION) != 0;
    // A time column keeps its index. But its name may be an alias that has lost the collation.
    if ((roles & 1U << ROLE_TIME_COLUMN) != 0) { return 1U << ROLE_TIME; }
    if ((roles & 1U << ROLE_OTHER_COLUMN) != 0) { return 0; }
    // A string field is declared as text, so it keeps its index for all but datetime().
    if ((roles & 1U << ROLE_STRING_COLUMN) != 0 && !has_function) { return 0; }
    return has_function || (roles & (1U << ROLE_DATE | 1U << ROLE_TIME)) != 0 ? roles : 0;
}

static const char *edge(const struct query_token *token, bool is_end) {
    const size_t quote = token->kind == QUERY_TOKEN_STRING || token->kind == QUERY_TOKEN_NAME;
    const char *text = (const char *)token->text.data;
    return is_end ? text + token->text.size + quote : text - quote;
}

bool query__rewrite(const struct query *query, const char *sql, struct buf *out) {
    struct query_token *tokens = query__tokenize(sql);
    size_t count = 1;
    while (tokens[count].kind != QUERY_TOKEN_END) {
        count++;
    }
    struct marks *marks = mem_alloc_array(count, sizeof(*marks));
    bool has_changed = false;
    for (size_t at = 1; at < count; at++) {
        struct operand operands[OPERANDS_MAX];
        const size_t found = precedes_expression(&tokens[at - 1])
                                 ? read_comparison(query, &tokens[at], operands)
                                 : 0;
        const unsigned roles = roles_to_convert(operands, found);
        for (size_t i = 0; i < found; i++) {
            if ((roles & 1U << operands[i].role) == 0) { continue; }
            marks[operands[i].start - tokens].opens++;
            marks[operands[i].end - 1 - tokens].closes++;
            has_changed = true;
        }
        text_add(out, slice_make(sql, (size_t)(edge(&tokens[at], false) - sql)));
        for (; marks[at].opens > 0; marks[at].opens--) {
            text_add_string(out, " " QUERY_TIME_FUNCTION "(");
        }
        sql = edge(&tokens[at], true);
        const char *start = edge(&tokens[at], false);
        text_add(out, slice_make(start, (size_t)(sql - start)));
        for (; marks[at].closes > 0; marks[at].closes--) {
            text_add_string(out, ")");
        }
    }
    mem_free(marks);
    mem_free(tokens);
    return has_changed;
}
