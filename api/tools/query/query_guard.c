// SPDX-License-Identifier: Apache-2.0
// In a compound statement, integer keys have no affinity, so they would silently differ from their
// digits as text. The guard makes such text fail the query where it may meet a key.
#include "api/toolkit/base/text.h"
#include "api/tools/query/query_rewrite.h"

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
        } else if (!query__read_operand(query, it, out)) {
            return false;
        }
        if (it != start) { *out = (struct operand){start, out->end, ROLE_OTHER}; }
        while (QUERY_TOKEN_IN(out->end, "FILTER", "OVER") && out->end[1].kind != QUERY_TOKEN_END) {
            it = out->end + 1;
            out->end = query__token_is(it, "(") ? query__skip_parentheses(it) : it + 1;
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
        it = query__token_is(start - 1, "CASE") && query__token_is(it, "WHEN")
                 ? it + 1
                 : query__skip_sign(it);
    }
    return it != NULL && read_expression(query, it, &out[1]);
}

static bool is_constant(const struct query *query, const struct operand *operand) {
    const struct query_token *it = operand->start;
    if (it->kind == QUERY_TOKEN_STRING || QUERY_TOKEN_IN(it, "NULL", "TRUE", "FALSE")) {
        return operand->end == it + 1;
    }
    return operand->end == (query__is_parameter(it) ? it + 2 : query__skip_number(query, it));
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
    return operand->role == ROLE_OTHER && is_column(query, operand) && !query__is_field(operand);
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
    if (query__is_field(operand) || operand->role == ROLE_STRING_COLUMN) { return true; }
    const bool is_cast = query__token_is(operand->start, "CAST") &&
                         query__skip_parentheses(operand->start + 1) == operand->end;
    return !is_cast && !is_row_value(operand) && !is_column(query, operand) &&
           !is_constant(query, operand);
}

static bool may_miss_key(const struct rewriter *self, const struct operand *operand,
                         const struct operand *other) {
    const struct query *query = self->query;
    if (is_key(self, operand)) { return false; }
    if (is_key(self, other)) {
        return may_be_text(query, operand) || is_untyped_column(query, operand) ||
               query__spells_number(query__quoted_text(query, operand->start));
    }
    return may_be_text(query, operand) && is_untyped_column(query, other);
}

// Returns its position among the result columns, or -1 if it is none of them.
static int result_position(const struct operand *operand) {
    const struct query_token *it = operand->start - 1;
    const struct query_token *end = operand->end;
    if (!QUERY_TOKEN_IN(it, ",", "SELECT", "DISTINCT") || !query__follows_expression(end) ||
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
            (query__is_field(operand) || (self->key_positions & bit_of(position)) != 0));
}

// Keys have no affinity there (see query.c), so text that may be compared with one must not spell
// a number.
void query__guard_keys(struct rewriter *self, const struct query_token *start) {
    const struct query *query = self->query;
    struct operand sides[2];
    if ((!self->guards_comparisons && !self->guards_rows) ||
        !read_expression(query, start, &sides[0])) {
        return;
    }
    if (needs_result_guard(self, &sides[0])) {
        query__wrap(self, &sides[0], QUERY_NO_DIGITS);
        self->marks[sides[0].end - 1 - self->tokens].keeps_name =
            is_column(query, &sides[0]) && query__ends_result_column(sides[0].end);
    }
    if (!self->guards_comparisons) { return; }
    const struct query_token *open = query__skip_in(sides[0].end);
    if (open != NULL && QUERY_TOKEN_IN(open + 1, "SELECT", "WITH", "VALUES")) {
        if (may_be_text(query, &sides[0])) { query__wrap(self, &sides[0], QUERY_NO_DIGITS); }
    } else if (open != NULL) {
        for (const struct query_token *it = open, *end = query__skip_parentheses(open); it < end;
             it++) {
            const bool begins_item =
                it == open || (query__token_is(it, ",") && it->depth == open->depth + 1);
            if (begins_item && read_expression(query, it + 1, &sides[1]) &&
                may_miss_key(self, &sides[1], &sides[0])) {
                query__wrap(self, &sides[1], QUERY_NO_DIGITS);
            }
        }
    } else if (read_sides(query, start, sides)) {
        for (size_t i = 0; i < 2; i++) {
            if (may_miss_key(self, &sides[i], &sides[1 - i])) {
                query__wrap(self, &sides[i], QUERY_NO_DIGITS);
            }
        }
    }
}

// Whether a comparison begins here whose sides both come from subqueries, and show no type.
static bool compares_untyped(const struct rewriter *self, const struct query_token *start) {
    struct operand sides[2];
    return query__precedes_expression(start - 1) && read_sides(self->query, start, sides) &&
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
    if (!query__precedes_expression(start - 1) || !read_expression(self->query, start, &operand) ||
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
void query__choose_guards(struct rewriter *self) {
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
