// SPDX-License-Identifier: Apache-2.0
// SQLite marks a value as JSON only until it sorts or stores it, and guessing from the value would
// turn the string "[]" into an array. So a column's shape comes from the text of its expression.
#include "api/toolkit/base/text.h"
#include "api/tools/query/query_internal.h"
#include "dataplane/base/array.h"

#include <ctype.h>
#include <string.h>

enum { SHAPE_STEPS_MAX = 16 };

// --- Tokens

static const char *past(const char *at, const char *end) {
    const char *found = strstr(at, end);
    return found != NULL ? found + strlen(end) : at + strlen(at);
}

static const char *skip_blanks(const char *at) {
    for (;;) {
        at += strspn(at, " \t\n\f\r");
        if (strncmp(at, "--", 2) == 0) {
            at = past(at, "\n");
        } else if (strncmp(at, "/*", 2) == 0) {
            at = past(at + 2, "*/");
        } else {
            return at;
        }
    }
}

static bool is_word_character(char c) {
    return isalnum((uint8_t)c) || c == '_' || c == '$' || (uint8_t)c >= 0x80;
}

static struct query_token next_token(const char **rest) {
    const char *start = skip_blanks(*rest);
    const char *at = start;
    enum query_token_kind kind = QUERY_TOKEN_END;
    if (*at != '\0' && strchr("'\"`[", *at) != NULL) {
        const int quote = *at == '[' ? ']' : *at;
        for (at++; *at != '\0' && (*at != quote || (quote != ']' && at[1] == quote));) {
            at += *at == quote ? 2 : 1;
        }
        *rest = *at != '\0' ? at + 1 : at;
        return (struct query_token){quote == '\'' ? QUERY_TOKEN_STRING : QUERY_TOKEN_NAME, 0,
                                    slice_make(start + 1, (size_t)(at - start) - 1)};
    }
    for (; is_word_character(*at); at++) {
        kind = QUERY_TOKEN_WORD;
    }
    if (at == start && *at != '\0') {
        kind = QUERY_TOKEN_SIGN;
        at += 1 + (strncmp(at, "->", 2) == 0) + (strncmp(at, "->>", 3) == 0);
    }
    *rest = at;
    return (struct query_token){kind, 0, slice_make(start, (size_t)(at - start))};
}

struct query_token *query__tokenize(const char *sql) {
    size_t count = 1;
    size_t capacity = 64;
    struct query_token *tokens = mem_alloc_array(capacity, sizeof(*tokens));
    uint32_t depth = 0;
    do {
        ARRAY_RESERVE(tokens, count, capacity, 64);
        struct query_token *token = &tokens[count++];
        *token = next_token(&sql);
        depth -= depth > 0 && query__token_is(token, ")");
        token->depth = depth;
        depth += query__token_is(token, "(");
    } while (tokens[count - 1].kind != QUERY_TOKEN_END);
    return tokens;
}

const char *query__token_edge(const struct query_token *token, bool is_end) {
    const size_t quote = token->kind == QUERY_TOKEN_STRING || token->kind == QUERY_TOKEN_NAME;
    const char *text = (const char *)token->text.data;
    return is_end ? text + token->text.size + quote : text - quote;
}

bool query__token_is(const struct query_token *token, const char *text) {
    return (token->kind == QUERY_TOKEN_WORD || token->kind == QUERY_TOKEN_SIGN) &&
           text_is_named(token->text, text);
}

bool query__token_in(const struct query_token *token, const char *const *words) {
    for (; *words != NULL; words++) {
        if (query__token_is(token, *words)) { return true; }
    }
    return false;
}

bool query__has_collated_in(const struct query_token *tokens) {
    uint32_t in_depth = UINT32_MAX;  // of the outermost IN that is still open
    for (const struct query_token *it = tokens + 1; it->kind != QUERY_TOKEN_END; it++) {
        if (it->depth > in_depth) {
            if (query__token_is(it, "COLLATE")) { return true; }
        } else {
            in_depth = query__token_is(it - 1, "IN") ? it->depth : UINT32_MAX;
        }
    }
    return false;
}

bool query__has_nested_compound(const struct query_token *tokens) {
    for (const struct query_token *it = tokens + 1; it->kind != QUERY_TOKEN_END; it++) {
        if (it->depth > 0 && QUERY_TOKEN_IN(it, "UNION", "EXCEPT", "INTERSECT")) { return true; }
    }
    return false;
}

// --- Shapes

static bool is_name(const struct query_token *token) {
    return token->kind == QUERY_TOKEN_WORD || token->kind == QUERY_TOKEN_NAME;
}

bool query__ends_result_column(const struct query_token *token) {
    return token->kind == QUERY_TOKEN_END ||
           QUERY_TOKEN_IN(token, ",", ")", ";", "FROM", "WHERE", "UNION", "EXCEPT", "INTERSECT",
                          "ORDER", "LIMIT");
}

static bool is_alias(const struct query_token *token) {
    return is_name(token) && query__ends_result_column(token + 1) &&
           (token[-1].kind == QUERY_TOKEN_STRING || QUERY_TOKEN_IN(token - 1, "AS", ")"));
}

// Returns the start of the outermost expression with this alias that is at least `depth` deep.
static const struct query_token *find_aliased(const struct query_token *tokens, struct slice name,
                                              uint32_t depth) {
    const struct query_token *alias = NULL;
    for (const struct query_token *it = tokens + 1; it->kind != QUERY_TOKEN_END; it++) {
        if (it->text.size == name.size && it->depth >= depth &&
            (alias == NULL || it->depth < alias->depth) &&
            sqlite3_strnicmp((const char *)it->text.data, (const char *)name.data,
                             (int)name.size) == 0 &&
            is_alias(it)) {
            alias = it;
        }
    }
    if (alias == NULL) { return NULL; }
    const struct query_token *it = alias - 1;
    while (it->kind != QUERY_TOKEN_END && it->depth >= alias->depth &&
           (it->depth > alias->depth || !QUERY_TOKEN_IN(it, ",", "SELECT", "DISTINCT", "ALL"))) {
        it--;
    }
    return it + 1;
}

// Returns the last token that is not in parentheses, or NULL if the expression has an operator
// other than an arrow. `out_arrow` gets the last arrow.
static const struct query_token *last_operand(const struct query_token *start,
                                              const struct query_token **out_arrow) {
    const struct query_token *last = start;
    for (const struct query_token *it = start; it->kind != QUERY_TOKEN_END; it++) {
        if (it->depth > start->depth || (it->depth == start->depth && query__token_is(it, ")"))) {
            continue;
        }
        if (query__ends_result_column(it) || query__token_is(it, "AS") ||
            (it > start && is_alias(it))) {
            break;
        }
        if (QUERY_TOKEN_IN(it, "->", "->>")) {
            *out_arrow = it;
        } else if (it->kind == QUERY_TOKEN_SIGN ? !QUERY_TOKEN_IN(it, ".", "(")
                                                : query__token_is(it, "CASE")) {
            return NULL;
        }
        last = it;
    }
    return last;
}

static bool returns_json(const struct query_token *function) {
    return QUERY_TOKEN_IN(function, "json", "json_array", "json_object", "json_group_array",
                          "json_group_object", "json_insert", "json_replace", "json_set",
                          "json_patch", "json_remove", "json_quote");
}

// Returns the expression that has the same shape as this one, or else NULL and the shape.
static const struct query_token *reduce(const struct query_token *tokens,
                                        const struct query_token *start, enum query_shape *out) {
    const struct query_token *arrow = NULL;
    const struct query_token *last = last_operand(start, &arrow);
    *out = QUERY_SHAPE_PLAIN;
    if (last == NULL || start->kind == QUERY_TOKEN_END) { return NULL; }
    if (arrow != NULL) {
        if (query__token_is(arrow, "->")) { *out = QUERY_SHAPE_JSON; }
        return NULL;
    }
    if (query__token_is(start, "(")) { return start + 1 + query__token_is(start + 1, "SELECT"); }
    if (query__token_is(start + 1, "(")) {
        if (returns_json(start)) { *out = QUERY_SHAPE_JSON; }
        return QUERY_TOKEN_IN(start, "coalesce", "ifnull", "nullif", "min", "max", "first_value",
                              "last_value", "lag", "lead")
                   ? start + 2
                   : NULL;
    }
    if (!is_name(last)) { return NULL; }
    // A name refers to the column of a subquery, and never to a sibling or to itself.
    const struct query_token *named = find_aliased(tokens, last->text, 1);
    if (named == start) { named = find_aliased(tokens, last->text, start->depth + 1); }
    if (named == NULL && text_is_named(last->text, "doc")) { *out = QUERY_SHAPE_JSON; }
    return named;
}

enum query_shape query__shape_of(const struct query_token *tokens, const char *name) {
    // Without an alias, the name is the text of the expression.
    struct query_token *own = query__tokenize(name);
    const struct query_token *start = find_aliased(tokens, slice_from_string(name), 0);
    if (start == NULL) { start = own + 1; }
    enum query_shape shape = QUERY_SHAPE_PLAIN;
    for (int i = 0; i < SHAPE_STEPS_MAX && start != NULL; i++) {
        start = reduce(tokens, start, &shape);
    }
    mem_free(own);
    return shape;
}
