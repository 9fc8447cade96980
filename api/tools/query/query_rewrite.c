// SPDX-License-Identifier: Apache-2.0
// Only a time column has the collation. `max(placed) < '2027-01-08T09:00Z'` and
// `doc->>'sent' > datetime('now')` would compare two spellings as text. So where one side of a
// comparison is visibly a time, both are passed through a function that gives times one spelling.
// Adding COLLATE instead would leak into the enclosing expression, such as a CASE. Likewise, SQLite
// ranks all text above all numbers, so that `doc->>'cents' > 1000` would hold for "90".
#include "api/toolkit/base/text.h"
#include "api/tools/query/query_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/codec/json_scan.h"

#include <ctype.h>
#include <string.h>

enum { DATE_SIZE = 10, OPERANDS_MAX = 3 };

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
    uint32_t closes;
    bool keeps_name;  // of a result column that ends here
};

struct rewriter {
    const struct query *query;
    const struct query_token *tokens;
    struct marks *marks;
    bool has_changed;
    bool guards_comparisons;  // integer keys have no affinity
    bool guards_subqueries;   // whose result columns may meet such keys
    bool guards_rows;         // which EXCEPT or INTERSECT compares
    uint64_t key_positions;   // the result columns that may be keys, as one bit each
};

static void wrap(struct rewriter *self, const struct operand *operand, const char *function) {
    struct marks *first = &self->marks[operand->start - self->tokens];
    if (first->function != NULL) { return; }
    first->function = function;
    self->marks[operand->end - 1 - self->tokens].closes++;
    self->has_changed = true;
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

static bool is_parameter(const struct query_token *token) {
    return QUERY_TOKEN_IN(token, ":", "@") && token[1].kind == QUERY_TOKEN_WORD;
}

static struct slice parameter_value(const struct query *query, struct slice name) {
    struct slice value = SLICE_EMPTY;
    for (size_t i = 0; i < query->options->parameter_count; i++) {
        const char *parameter = query->options->parameters[i];
        if (slice_has_prefix(slice_from_string(parameter), name) && parameter[name.size] == '=') {
            value = slice_from_string(parameter + name.size + 1);
        }
    }
    return value;
}

// Whether the statement has `...->>'field' AS name`.
static bool is_field_alias(const struct query_token *name) {
    const struct query_token *it = name;
    while (it[-1].kind != QUERY_TOKEN_END) {
        it--;
    }
    for (; it->kind != QUERY_TOKEN_END; it++) {
        if (!query__token_is(it, "->>") || it[1].kind != QUERY_TOKEN_STRING) { continue; }
        if (slice_equal(it[2 + query__token_is(it + 2, "AS")].text, name->text)) { return true; }
    }
    return false;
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
    } else if (is_parameter(it)) {
        out->role = role_of_text(parameter_value(query, it[1].text));
        it += 2;
    } else if (QUERY_TOKEN_IN(it, "CURRENT_TIMESTAMP", "CURRENT_DATE")) {
        out->role = query__token_is(it++, "CURRENT_DATE") ? ROLE_DATE : ROLE_FUNCTION;
    } else if (query__token_is(it, "(")) {
        it = skip_parentheses(it);
    } else if ((it->kind != QUERY_TOKEN_WORD && it->kind != QUERY_TOKEN_NAME) ||
               precedes_expression(it) || QUERY_TOKEN_IN(it, "ALL", "FROM", "VALUES")) {
        return false;
    } else if (query__token_is(it + 1, "(")) {
        it = skip_parentheses(it + 1);
        if (query__token_is(start, "datetime")) { out->role = ROLE_FUNCTION; }
        if (query__token_is(start, "json_extract")) { out->role = ROLE_FIELD; }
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
        out->role = ROLE_FIELD;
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

static bool is_ordering(const struct query_token *sign) {
    return QUERY_TOKEN_IN(sign, ">", "BETWEEN") ||
           (query__token_is(sign, "NOT") && query__token_is(sign + 1, "BETWEEN")) ||
           (query__token_is(sign, "<") && !query__token_is(sign + 1, ">"));
}

// Asked only of a comparison that needs it, because it may read the whole statement.
static bool is_field(const struct operand *operand) {
    const struct query_token *last = operand->end - 1;
    return operand->role == ROLE_FIELD ||
           (operand->role == ROLE_OTHER && last->kind == QUERY_TOKEN_WORD && is_field_alias(last));
}

static void convert_times(struct rewriter *self, const struct query_token *start) {
    struct operand operands[OPERANDS_MAX];
    const size_t count = read_comparison(self->query, start, operands);
    const unsigned roles = roles_to_convert(operands, count);
    for (size_t i = 0; i < count; i++) {
        if ((roles & 1U << operands[i].role) == 0) { continue; }
        const bool is_strict = is_ordering(operands[0].end) && is_field(&operands[i]);
        wrap(self, &operands[i], is_strict ? QUERY_AS_ORDERED_TIME : QUERY_AS_TIME);
    }
}

// --- Numbers

// Returns the token after a numeric literal or parameter, or NULL.
static const struct query_token *skip_number(const struct query *query,
                                             const struct query_token *it) {
    if (is_parameter(it)) {
        const struct slice json = json_scan_value(parameter_value(query, it[1].text));
        return json_kind_of(json) == JSON_KIND_NUMBER ? it + 2 : NULL;
    }
    it += QUERY_TOKEN_IN(it, "-", "+");
    it += query__token_is(it, ".");
    if (it->kind != QUERY_TOKEN_WORD || !isdigit(it->text.data[0])) { return NULL; }
    return query__token_is(it + 1, ".") && it[2].kind == QUERY_TOKEN_WORD ? it + 3 : it + 1;
}

// Whether a comparison's sign, BETWEEN or IN begins here, and is followed by a number.
static bool compares_with_number(const struct query *query, const struct query_token *it) {
    it += query__token_is(it, "NOT");
    if (query__token_is(it, "IN") && query__token_is(it + 1, "(")) {
        it += 2;
    } else {
        it = query__token_is(it, "BETWEEN") ? it + 1 : skip_sign(it);
    }
    it = it != NULL ? skip_number(query, it) : NULL;
    return it != NULL && !query__token_is(it, "|");
}

static void convert_number(struct rewriter *self, const struct query_token *start) {
    struct operand operand;
    const struct query_token *sign = skip_number(self->query, start);
    if (sign != NULL) {
        const struct query_token *right = skip_sign(sign);
        if (right == NULL || !read_operand(self->query, right, &operand) ||
            !follows_expression(operand.end)) {
            return;
        }
    } else if (read_operand(self->query, start, &operand) &&
               compares_with_number(self->query, operand.end)) {
        sign = operand.end;
    } else {
        return;
    }
    const bool returns_text = query__token_is(operand.start + 1, "(") &&
                              QUERY_TOKEN_IN(operand.start, "strftime", "substr", "trim", "replace",
                                             "coalesce", "ifnull", "nullif");
    if (returns_text || is_field(&operand)) {
        wrap(self, &operand, is_ordering(sign) ? QUERY_AS_ORDERED_NUMBER : QUERY_AS_NUMBER);
    }
}

// --- Numbers in quotes

// Returns the content of a string literal or of a parameter in JSON quotes, or nothing.
static struct slice quoted_text(const struct query *query, const struct query_token *it) {
    if (it->kind == QUERY_TOKEN_STRING) {
        return query__token_is(it + 1, "|") ? SLICE_EMPTY : it->text;
    }
    const struct slice json =
        is_parameter(it) ? json_scan_value(parameter_value(query, it[1].text)) : SLICE_EMPTY;
    return json_kind_of(json) == JSON_KIND_STRING ? slice_make(json.data + 1, json.size - 2)
                                                  : SLICE_EMPTY;
}

// Returns the function for a field that is compared with this, or else `fallback`.
static const char *function_for(const struct query *query, const struct query_token *it,
                                bool is_ordered, const char *fallback) {
    const struct slice text = quoted_text(query, it);
    if (text.data == NULL || !query__spells_number(text)) { return fallback; }
    const bool is_fraction = memchr(text.data, '.', text.size) != NULL;
    return is_ordered || is_fraction ? QUERY_NO_NUMBER : QUERY_AS_DIGITS;
}

// Returns the opening parenthesis of an IN that begins here, or NULL.
static const struct query_token *skip_in(const struct query_token *it) {
    it += query__token_is(it, "NOT");
    return query__token_is(it, "IN") && query__token_is(it + 1, "(") ? it + 1 : NULL;
}

// The JSON number 7 would never equal '7', and would be less than any text.
static void convert_quoted(struct rewriter *self, const struct query_token *start) {
    const struct query *query = self->query;
    struct operand operands[OPERANDS_MAX];
    if (!read_operand(query, start, &operands[0])) { return; }
    const struct query_token *open = skip_in(operands[0].end);
    const char *function = NULL;
    if (open != NULL && !query__token_is(open + 1, "SELECT")) {
        for (const struct query_token *it = open, *end = skip_parentheses(open); it < end; it++) {
            if (it != open && (it->depth != open->depth + 1 || !query__token_is(it, ","))) {
                continue;
            }
            if (skip_number(query, it + 1) != NULL) { return; }
            if (function == NULL || strcmp(function, QUERY_AS_DIGITS) == 0) {
                function = function_for(query, it + 1, false, function);
            }
        }
        if (function != NULL && is_field(&operands[0])) { wrap(self, &operands[0], function); }
        return;
    }
    const size_t count = read_comparison(query, start, operands);
    for (size_t i = 0; i < count && i < 2; i++) {
        function = function_for(query, operands[1 - i].start, is_ordering(operands[0].end), NULL);
        if (function != NULL && is_field(&operands[i])) { wrap(self, &operands[i], function); }
    }
}

// --- Integer keys in compound statements

static const struct query_token *skip_case(const struct query_token *it) {
    for (uint32_t open = 0; it->kind != QUERY_TOKEN_END; it++) {
        open += query__token_is(it, "CASE");
        if (query__token_is(it, "END") && --open == 0) { return it + 1; }
    }
    return it;
}

// Reads operands and CASE expressions, joined by the operators that bind tighter than a comparison.
static bool read_expression(const struct query *query, const struct query_token *start,
                            struct operand *out) {
    for (const struct query_token *it = start;;) {
        if (query__token_is(it, "CASE")) {
            *out = (struct operand){it, skip_case(it), ROLE_OTHER};
        } else if (!read_operand(query, it, out)) {
            return false;
        }
        if (it != start) { *out = (struct operand){start, out->end, ROLE_OTHER}; }
        while (QUERY_TOKEN_IN(out->end, "FILTER", "OVER") && out->end[1].kind != QUERY_TOKEN_END) {
            it = out->end + 1;
            out->end = query__token_is(it, "(") ? skip_parentheses(it) : it + 1;
        }
        it = out->end;
        while (QUERY_TOKEN_IN(it, "|", "+", "-", "*", "/", "%", "&", "->", "->>")) {
            it++;
        }
        if (it == out->end) { return true; }
    }
}

// Reads both sides of any comparison of two values, including IS and its variants.
static bool read_sides(const struct query *query, const struct query_token *start,
                       struct operand out[2]) {
    if (!read_expression(query, start, &out[0])) { return false; }
    const struct query_token *it = out[0].end;
    if (query__token_is(it, "IS") || query__token_is(it + query__token_is(it, "NOT"), "BETWEEN")) {
        while (QUERY_TOKEN_IN(it, "IS", "NOT", "DISTINCT", "FROM", "BETWEEN")) {
            it++;
        }
    } else {
        it = query__token_is(start - 1, "CASE") && query__token_is(it, "WHEN") ? it + 1
                                                                               : skip_sign(it);
    }
    return it != NULL && read_expression(query, it, &out[1]);
}

static bool is_constant(const struct query *query, const struct operand *operand) {
    const struct query_token *it = operand->start;
    if (it->kind == QUERY_TOKEN_STRING || QUERY_TOKEN_IN(it, "NULL", "TRUE", "FALSE")) {
        return operand->end == it + 1;
    }
    return operand->end == (is_parameter(it) ? it + 2 : skip_number(query, it));
}

static bool is_column(const struct query *query, const struct operand *operand) {
    const struct query_token *it = operand->start;
    while (it + 1 < operand->end && query__token_is(it + 1, ".")) {
        it += 2;
    }
    return it + 1 == operand->end && !is_constant(query, operand);
}

// Whether it is `key`, or the statement has `key AS name`.
static bool is_key(const struct rewriter *self, const struct operand *operand) {
    const struct query_token *last = operand->end - 1;
    if (!is_column(self->query, operand)) { return false; }
    if (text_is_named(last->text, "key")) { return true; }
    for (const struct query_token *it = self->tokens + 1; it->kind != QUERY_TOKEN_END; it++) {
        if (query__token_is(it, "key") && query__token_is(it + 1, "AS") &&
            slice_equal(it[2].text, last->text)) {
            return true;
        }
    }
    return false;
}

// A column of a subquery may be a key, or text, under any name.
static bool is_untyped_column(const struct query *query, const struct operand *operand) {
    return operand->role == ROLE_OTHER && is_column(query, operand) && !is_field(operand);
}

static bool is_row_value(const struct operand *operand) {
    const struct query_token *open = operand->start;
    if (!query__token_is(open, "(")) { return false; }
    for (const struct query_token *it = open + 1; it->depth > open->depth; it++) {
        if (it->depth > open->depth + 1) { continue; }
        if (query__token_is(it, "FROM")) { return false; }
        if (query__token_is(it, ",")) { return true; }
    }
    return false;
}

// Whether it is a field, a string column or a computed value, and no CAST states its type.
static bool may_be_text(const struct query *query, const struct operand *operand) {
    if (is_field(operand) || operand->role == ROLE_STRING_COLUMN) { return true; }
    const bool is_cast = query__token_is(operand->start, "CAST") &&
                         skip_parentheses(operand->start + 1) == operand->end;
    return !is_cast && !is_row_value(operand) && !is_column(query, operand) &&
           !is_constant(query, operand);
}

static bool may_miss_key(const struct rewriter *self, const struct operand *operand,
                         const struct operand *other) {
    const struct query *query = self->query;
    if (is_key(self, operand)) { return false; }
    if (is_key(self, other)) {
        return may_be_text(query, operand) || is_untyped_column(query, operand) ||
               query__spells_number(quoted_text(query, operand->start));
    }
    return may_be_text(query, operand) && is_untyped_column(query, other);
}

// Returns its position among the result columns, or -1 if it is none of them.
static int result_position(const struct operand *operand) {
    const struct query_token *it = operand->start - 1;
    const struct query_token *end = operand->end;
    if (!QUERY_TOKEN_IN(it, ",", "SELECT", "DISTINCT") || !follows_expression(end) ||
        QUERY_TOKEN_IN(end, "IS", "IN", "NOT", "LIKE", "GLOB", "BETWEEN", "AND", "OR", "ISNULL",
                       "NOTNULL")) {
        return -1;
    }
    const uint32_t depth = operand->start->depth;
    int position = 0;
    while (it->kind != QUERY_TOKEN_END && it->depth >= depth &&
           (it->depth > depth || !QUERY_TOKEN_IN(it, "SELECT", "FROM", "BY", "VALUES"))) {
        position += it->depth == depth && query__token_is(it, ",");
        it--;
    }
    return query__token_is(it, "SELECT") ? position : -1;
}

static uint64_t bit_of(int position) {
    return UINT64_C(1) << (position < 63 ? position : 63);
}

static bool needs_result_guard(const struct rewriter *self, const struct operand *operand) {
    const int position = may_be_text(self->query, operand) ? result_position(operand) : -1;
    if (position < 0) { return false; }
    return (self->guards_subqueries && operand->start->depth > 0) ||
           (self->guards_rows &&
            (is_field(operand) || (self->key_positions & bit_of(position)) != 0));
}

// Keys have no affinity there (see query.c), so text that may be compared with one must not spell
// a number.
static void guard_keys(struct rewriter *self, const struct query_token *start) {
    const struct query *query = self->query;
    struct operand sides[2];
    if ((!self->guards_comparisons && !self->guards_rows) ||
        !read_expression(query, start, &sides[0])) {
        return;
    }
    if (needs_result_guard(self, &sides[0])) {
        wrap(self, &sides[0], QUERY_NO_DIGITS);
        self->marks[sides[0].end - 1 - self->tokens].keeps_name =
            is_column(query, &sides[0]) && query__ends_result_column(sides[0].end);
    }
    if (!self->guards_comparisons) { return; }
    const struct query_token *open = skip_in(sides[0].end);
    if (open != NULL && QUERY_TOKEN_IN(open + 1, "SELECT", "WITH", "VALUES")) {
        if (may_be_text(query, &sides[0])) { wrap(self, &sides[0], QUERY_NO_DIGITS); }
    } else if (open != NULL) {
        for (const struct query_token *it = open, *end = skip_parentheses(open); it < end; it++) {
            const bool begins_item =
                it == open || (query__token_is(it, ",") && it->depth == open->depth + 1);
            if (begins_item && read_expression(query, it + 1, &sides[1]) &&
                may_miss_key(self, &sides[1], &sides[0])) {
                wrap(self, &sides[1], QUERY_NO_DIGITS);
            }
        }
    } else if (read_sides(query, start, sides)) {
        for (size_t i = 0; i < 2; i++) {
            if (may_miss_key(self, &sides[i], &sides[1 - i])) {
                wrap(self, &sides[i], QUERY_NO_DIGITS);
            }
        }
    }
}

// Whether a comparison begins here whose sides both come from subqueries, and show no type.
static bool compares_untyped(const struct rewriter *self, const struct query_token *start) {
    struct operand sides[2];
    return precedes_expression(start - 1) && read_sides(self->query, start, sides) &&
           is_untyped_column(self->query, &sides[0]) && is_untyped_column(self->query, &sides[1]) &&
           !is_key(self, &sides[0]) && !is_key(self, &sides[1]);
}

// Notes a result column that begins here and may be a key. Returns the token after it, or NULL.
static const struct query_token *note_key_position(struct rewriter *self,
                                                   const struct query_token *start) {
    struct operand operand;
    if (query__token_is(start, "*") && QUERY_TOKEN_IN(start - 1, ",", ".", "SELECT", "DISTINCT")) {
        self->key_positions = UINT64_MAX;
    }
    if (!precedes_expression(start - 1) || !read_expression(self->query, start, &operand) ||
        !(is_key(self, &operand) || is_untyped_column(self->query, &operand))) {
        return NULL;
    }
    const int position = result_position(&operand);
    if (position < 0) { return NULL; }
    self->key_positions |= bit_of(position);
    return operand.end;
}

// EXCEPT and INTERSECT compare result columns without any affinity. IN and USING do so with those
// of subqueries.
static void choose_guards(struct rewriter *self) {
    bool names_key = false;
    bool compares_key = false;  // a key that is only printed meets no text
    bool compares_rows = false;
    const struct query_token *printed_end = self->tokens;
    bool compares_subquery = false;
    if (!self->query->has_integer_table) { return; }
    for (const struct query_token *it = self->tokens + 1; it->kind != QUERY_TOKEN_END; it++) {
        const struct query_token *end = note_key_position(self, it);
        if (end != NULL && it->depth == 0 && !query__token_is(end, "AS")) { printed_end = end; }
        if (it->kind != QUERY_TOKEN_STRING && text_is_named(it->text, "key")) {
            names_key = true;
            compares_key |= it >= printed_end;
        }
        compares_rows |= QUERY_TOKEN_IN(it, "EXCEPT", "INTERSECT");
        compares_subquery |=
            QUERY_TOKEN_IN(it, "USING", "NATURAL") ||
            (query__token_is(it, "IN") &&
             (!query__token_is(it + 1, "(") || QUERY_TOKEN_IN(it + 2, "SELECT", "WITH"))) ||
            (self->query->has_nested_compound && compares_untyped(self, it));
    }
    self->guards_comparisons = compares_key && self->query->has_nested_compound;
    self->guards_subqueries = self->guards_comparisons && compares_subquery;
    self->guards_rows = names_key && compares_rows;
}

// --- Date functions

// They return NULL for some of the spellings that an index accepts, such as the zone +01.
static void convert_argument(struct rewriter *self, const struct query_token *name) {
    if (!query__token_is(name + 1, "(") ||
        !QUERY_TOKEN_IN(name, "date", "time", "datetime", "julianday", "unixepoch", "strftime")) {
        return;
    }
    const struct query_token *after = skip_parentheses(name + 1);
    if (query__token_is(after, "AS") && QUERY_TOKEN_IN(after + 1, "(", "NOT", "MATERIALIZED")) {
        return;  // a table of a WITH
    }
    struct operand operand = {.end = name + 1};
    for (int i = query__token_is(name, "strftime"); i >= 0; i--) {
        if (!read_operand(self->query, operand.end + 1, &operand) ||
            !(query__token_is(operand.end, ",") || (i == 0 && query__token_is(operand.end, ")")))) {
            return;
        }
    }
    if (operand.role != ROLE_TIME_COLUMN && operand.start->kind != QUERY_TOKEN_STRING) {
        wrap(self, &operand, QUERY_AS_UTC);
    }
}

// --- Statements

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
    struct rewriter rewriter = {query, tokens, marks, .has_changed = false};
    choose_guards(&rewriter);
    for (size_t at = 1; at < count; at++) {
        if (precedes_expression(&tokens[at - 1])) {
            convert_times(&rewriter, &tokens[at]);
            convert_number(&rewriter, &tokens[at]);
            convert_quoted(&rewriter, &tokens[at]);
            guard_keys(&rewriter, &tokens[at]);
        }
        convert_argument(&rewriter, &tokens[at]);
        text_add(out, slice_make(sql, (size_t)(edge(&tokens[at], false) - sql)));
        if (marks[at].function != NULL) { text_addf(out, " %s(", marks[at].function); }
        sql = edge(&tokens[at], true);
        const char *start = edge(&tokens[at], false);
        text_add(out, slice_make(start, (size_t)(sql - start)));
        for (; marks[at].closes > 0; marks[at].closes--) {
            text_add_string(out, ")");
        }
        if (marks[at].keeps_name) { text_addf(out, " AS %.*s", (int)(sql - start), start); }
    }
    mem_free(marks);
    mem_free(tokens);
    return rewriter.has_changed;
}
