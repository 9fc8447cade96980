// SPDX-License-Identifier: Apache-2.0
// Only a time column has the collation. `max(placed) < '2027-01-08T09:00Z'` and
// `doc->>'sent' > datetime('now')` would compare two spellings as text. So where one side of a
// comparison is visibly a time, both are passed through a function that gives times one spelling.
// Adding COLLATE instead would leak into the enclosing expression, such as a CASE. Likewise, SQLite
// ranks all text above all numbers, so that `doc->>'cents' > 1000` would hold for "90".
#include "api/tools/query/query_rewrite.h"

#include "api/toolkit/base/text.h"
#include "dataplane/base/mem.h"

#include <string.h>

enum { OPERANDS_MAX = 3 };

// --- Comparisons

// Returns the number of operands of the comparison that begins here, or 0.
static size_t read_comparison(const struct query *query, const struct query_token *start,
                              struct operand out[OPERANDS_MAX]) {
    if (!query__read_operand(query, start, &out[0])) { return 0; }
    const struct query_token *it = out[0].end + query__token_is(out[0].end, "NOT");
    const size_t count = query__token_is(it, "BETWEEN") ? 3 : 2;
    it = count == 3 ? it + 1 : query__skip_sign(it);
    if (it == NULL || !query__read_operand(query, it, &out[1])) { return 0; }
    if (count == 3 && (!query__token_is(out[1].end, "AND") ||
                       !query__read_operand(query, out[1].end + 1, &out[2]))) {
        return 0;
    }
    return query__follows_expression(out[count - 1].end) ? count : 0;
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

static void convert_times(struct rewriter *self, const struct query_token *start) {
    struct operand operands[OPERANDS_MAX];
    const size_t count = read_comparison(self->query, start, operands);
    const unsigned roles = roles_to_convert(operands, count);
    for (size_t i = 0; i < count; i++) {
        if ((roles & 1U << operands[i].role) == 0) { continue; }
        const bool is_strict = is_ordering(operands[0].end) && query__is_field(&operands[i]);
        query__wrap(self, &operands[i], is_strict ? QUERY_AS_ORDERED_TIME : QUERY_AS_TIME);
    }
}

// --- Numbers

// Whether a comparison's sign, BETWEEN or IN begins here, and is followed by a number.
static bool compares_with_number(const struct query *query, const struct query_token *it) {
    it += query__token_is(it, "NOT");
    if (query__token_is(it, "IN") && query__token_is(it + 1, "(")) {
        it += 2;
    } else {
        it = query__token_is(it, "BETWEEN") ? it + 1 : query__skip_sign(it);
    }
    it = it != NULL ? query__skip_number(query, it) : NULL;
    return it != NULL && !query__token_is(it, "|");
}

static void convert_number(struct rewriter *self, const struct query_token *start) {
    struct operand operand;
    const struct query_token *sign = query__skip_number(self->query, start);
    if (sign != NULL) {
        const struct query_token *right = query__skip_sign(sign);
        if (right == NULL || !query__read_operand(self->query, right, &operand) ||
            !query__follows_expression(operand.end)) {
            return;
        }
    } else if (query__read_operand(self->query, start, &operand) &&
               compares_with_number(self->query, operand.end)) {
        sign = operand.end;
    } else {
        return;
    }
    const bool returns_text = query__token_is(operand.start + 1, "(") &&
                              QUERY_TOKEN_IN(operand.start, "strftime", "substr", "trim", "replace",
                                             "coalesce", "ifnull", "nullif");
    if (returns_text || query__is_field(&operand)) {
        query__wrap(self, &operand, is_ordering(sign) ? QUERY_AS_ORDERED_NUMBER : QUERY_AS_NUMBER);
    }
}

// --- Numbers in quotes

// Returns the function for a field that is compared with this, or else `fallback`.
static const char *function_for(const struct query *query, const struct query_token *it,
                                bool is_ordered, const char *fallback) {
    const struct slice text = query__quoted_text(query, it);
    if (text.data == NULL || !query__spells_number(text)) { return fallback; }
    const bool is_fraction = memchr(text.data, '.', text.size) != NULL;
    return is_ordered || is_fraction ? QUERY_NO_NUMBER : QUERY_AS_DIGITS;
}

// The JSON number 7 would never equal '7', and would be less than any text.
static void convert_quoted(struct rewriter *self, const struct query_token *start) {
    const struct query *query = self->query;
    struct operand operands[OPERANDS_MAX];
    if (!query__read_operand(query, start, &operands[0])) { return; }
    const struct query_token *open = query__skip_in(operands[0].end);
    const char *function = NULL;
    if (open != NULL && !query__token_is(open + 1, "SELECT")) {
        for (const struct query_token *it = open, *end = query__skip_parentheses(open); it < end;
             it++) {
            if (it != open && (it->depth != open->depth + 1 || !query__token_is(it, ","))) {
                continue;
            }
            if (query__skip_number(query, it + 1) != NULL) { return; }
            if (function == NULL || strcmp(function, QUERY_AS_DIGITS) == 0) {
                function = function_for(query, it + 1, false, function);
            }
        }
        if (function != NULL && query__is_field(&operands[0])) {
            query__wrap(self, &operands[0], function);
        }
        return;
    }
    const size_t count = read_comparison(query, start, operands);
    for (size_t i = 0; i < count && i < 2; i++) {
        function = function_for(query, operands[1 - i].start, is_ordering(operands[0].end), NULL);
        if (function != NULL && query__is_field(&operands[i])) {
            query__wrap(self, &operands[i], function);
        }
    }
}

// --- Date functions

// They return NULL for some of the spellings that an index accepts, such as the zone +01.
static void convert_argument(struct rewriter *self, const struct query_token *name) {
    if (!query__token_is(name + 1, "(") ||
        !QUERY_TOKEN_IN(name, "date", "time", "datetime", "julianday", "unixepoch", "strftime")) {
        return;
    }
    const struct query_token *after = query__skip_parentheses(name + 1);
    if (query__token_is(after, "AS") && QUERY_TOKEN_IN(after + 1, "(", "NOT", "MATERIALIZED")) {
        return;  // a table of a WITH
    }
    struct operand operand = {.end = name + 1};
    for (int i = query__token_is(name, "strftime"); i >= 0; i--) {
        if (!query__read_operand(self->query, operand.end + 1, &operand) ||
            !(query__token_is(operand.end, ",") || (i == 0 && query__token_is(operand.end, ")")))) {
            return;
        }
    }
    if (operand.role != ROLE_TIME_COLUMN && operand.start->kind != QUERY_TOKEN_STRING) {
        query__wrap(self, &operand, QUERY_AS_UTC);
    }
}

// --- Statements

bool query__rewrite(struct query *query, const char *sql, struct buf *out) {
    struct query_token *tokens = query__tokenize(sql);
    size_t count = 1;
    bool has_collation = false;
    for (; tokens[count].kind != QUERY_TOKEN_END; count++) {
        has_collation |= query__token_is(&tokens[count], "COLLATE");
    }
    struct marks *marks = mem_alloc_array(count, sizeof(*marks));
    struct rewriter rewriter = {query, tokens, marks, .has_collation = has_collation};
    query__choose_guards(&rewriter);
    for (size_t at = 1; at < count; at++) {
        if (query__precedes_expression(&tokens[at - 1])) {
            convert_times(&rewriter, &tokens[at]);
            convert_number(&rewriter, &tokens[at]);
            convert_quoted(&rewriter, &tokens[at]);
            query__guard_keys(&rewriter, &tokens[at]);
            query__mark_join(&rewriter, &tokens[at]);
        }
        convert_argument(&rewriter, &tokens[at]);
        text_add(out, slice_make(sql, (size_t)(query__token_edge(&tokens[at], false) - sql)));
        if (marks[at].function != NULL) { text_addf(out, " %s(", marks[at].function); }
        sql = query__token_edge(&tokens[at], true);
        const char *start = query__token_edge(&tokens[at], false);
        text_add(out, slice_make(start, (size_t)(sql - start)));
        if (marks[at].suffix != NULL) { text_add_string(out, marks[at].suffix); }
        mem_free(marks[at].suffix);
        for (; marks[at].closes > 0; marks[at].closes--) {
            text_add_string(out, ")");
        }
        if (marks[at].keeps_name) { text_addf(out, " AS %.*s", (int)(sql - start), start); }
    }
    mem_free(marks);
    mem_free(tokens);
    return rewriter.has_changed;
}
