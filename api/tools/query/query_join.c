// SPDX-License-Identifier: Apache-2.0
// SQLite shows a virtual table only the constraints on its columns, so a join on a field without an
// index would read the inner collection once per outer row. It does show calls of overloaded
// functions. So `b.doc->>'x' = a.y` becomes `(b.doc->>'x' = a.y AND lightcone_join_0(b.doc, a.y))`.
// The call is always true, and becomes a constraint exactly where the equality must hold.
#include "api/toolkit/base/text.h"
#include "api/tools/query/query_rewrite.h"
#include "dataplane/base/mem.h"

#include <ctype.h>
#include <inttypes.h>

enum { FIELD_TOKENS = 3 };  // doc->>'x'

static void always_true(sqlite3_context *context, int count, sqlite3_value **arguments) {
    (void)count, (void)arguments;
    sqlite3_result_int(context, 1);
}

static const char *function_name(uint32_t join, char out[TEXT_SIZE]) {
    (void)snprintf(out, TEXT_SIZE, "lightcone_join_%" PRIu32, join);
    return out;
}

int query__join_find_function(const struct query *query, const char *name,
                              void (**out)(sqlite3_context *, int, sqlite3_value **)) {
    for (uint32_t i = 0; i < query->join_count; i++) {
        if (sqlite3_stricmp(name, function_name(i, (char[TEXT_SIZE]){0})) == 0) {
            *out = always_true;
            return QUERY_JOIN_OP_FIRST + (int)i;
        }
    }
    return 0;
}

// Skips the name of a table and its dot.
static const struct query_token *skip_table(const struct query_token *it) {
    const bool is_name =
        it->kind == QUERY_TOKEN_NAME || (it->kind == QUERY_TOKEN_WORD && !isdigit(*it->text.data));
    return is_name && query__token_is(it + 1, ".") ? it + 2 : it;
}

static bool is_document_field(const struct operand *operand) {
    const struct query_token *it = skip_table(operand->start);
    return it + FIELD_TOKENS == operand->end && query__token_is(it, "doc") &&
           query__token_is(it + 1, "->>") && it[2].kind == QUERY_TOKEN_STRING;
}

static bool is_join_value(const struct operand *operand) {
    const struct query_token *column = skip_table(operand->start);
    return is_document_field(operand) || (column != operand->start && column + 1 == operand->end);
}

// Whether a condition of an ON or a WHERE begins here, and not a bound of a BETWEEN.
static bool begins_condition(const struct query_token *start) {
    if (!QUERY_TOKEN_IN(start - 1, "ON", "WHERE", "AND", "OR", "(")) { return false; }
    uint32_t depth = start->depth;
    uint32_t ands = 0;
    for (const struct query_token *it = start - 1; it->kind != QUERY_TOKEN_END; it--) {
        if (it->depth > depth) { continue; }
        depth = it->depth;
        ands += query__token_is(it, "AND");
        if (QUERY_TOKEN_IN(it, "ON", "WHERE")) { return true; }
        if (QUERY_TOKEN_IN(it, "SELECT", "BY", "HAVING", "CASE") ||
            (query__token_is(it, "BETWEEN") && ands < 2)) {
            return false;
        }
    }
    return false;
}

static struct slice text_between(const struct query_token *start, const struct query_token *end) {
    const char *first = query__token_edge(start, false);
    return slice_make(first, (size_t)(query__token_edge(end - 1, true) - first));
}

static void add_call(struct query *query, const struct operand *field, const struct operand *value,
                     struct buf *out) {
    char name[TEXT_SIZE];
    if (!is_document_field(field) || query->join_count == QUERY_JOINS_MAX ||
        sqlite3_create_function(query->db, function_name(query->join_count, name), 2,
                                SQLITE_UTF8 | SQLITE_DETERMINISTIC, NULL, always_true, NULL,
                                NULL) != SQLITE_OK) {
        return;
    }
    query->join_paths[query->join_count++] = text_between(field->end - 1, field->end);
    text_addf(out, " AND %s(", name);
    text_add(out, text_between(field->start, field->end - 2));
    text_add_string(out, ", ");
    text_add(out, text_between(value->start, value->end));
    text_add_string(out, ")");
}

void query__mark_join(struct rewriter *self, const struct query_token *start) {
    struct operand sides[2];
    if (self->has_collation || !query__read_operand(self->query, start, &sides[0]) ||
        !query__token_is(sides[0].end, "=") ||
        !query__read_operand(self->query, query__skip_sign(sides[0].end), &sides[1]) ||
        !query__follows_expression(sides[1].end)) {
        return;
    }
    for (size_t i = 0; i < 2; i++) {
        const bool is_converted = self->marks[sides[i].start - self->tokens].function != NULL;
        if (is_converted || !is_join_value(&sides[i])) { return; }
    }
    if (!begins_condition(start)) { return; }
    struct buf calls;
    buf_init(&calls, TEXT_BUF_MAX);
    add_call(self->query, &sides[0], &sides[1], &calls);
    add_call(self->query, &sides[1], &sides[0], &calls);
    if (calls.size > 0) {
        query__wrap(self, &(struct operand){start, sides[1].end, ROLE_OTHER}, "");
        self->marks[sides[1].end - 1 - self->tokens].suffix = mem_strdup(text_string(&calls));
    }
    buf_deinit(&calls);
}
