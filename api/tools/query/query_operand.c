// SPDX-License-Identifier: Apache-2.0
// Reads the operands of a statement from its tokens, and marks those to pass through a function.
#include "api/toolkit/base/text.h"
#include "api/tools/query/query_rewrite.h"
#include "dataplane/codec/json_scan.h"

#include <ctype.h>

enum { DATE_SIZE = 10 };

bool query__precedes_expression(const struct query_token *token) {
    return QUERY_TOKEN_IN(token, "(", ",", "SELECT", "DISTINCT", "WHERE", "ON", "HAVING", "BY",
                          "AND", "OR", "NOT", "CASE", "WHEN", "THEN", "ELSE");
}

bool query__follows_expression(const struct query_token *token) {
    return token->kind == QUERY_TOKEN_SIGN ? QUERY_TOKEN_IN(token, ")", ",", ";")
                                           : !QUERY_TOKEN_IN(token, "COLLATE", "FILTER", "OVER") &&
                                                 token->kind != QUERY_TOKEN_STRING;
}

static enum role role_of_text(struct slice text) {
    if (text.size < DATE_SIZE || !query__time_parse(text, &(int64_t){0})) { return ROLE_OTHER; }
    return text.size == DATE_SIZE ? ROLE_DATE : ROLE_TIME;
}

bool query__is_parameter(const struct query_token *token) {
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

const struct query_token *query__skip_parentheses(const struct query_token *open) {
    const struct query_token *it = open + 1;
    while (it->kind != QUERY_TOKEN_END && it->depth > open->depth) {
        it++;
    }
    return it->kind != QUERY_TOKEN_END ? it + 1 : it;
}

bool query__read_operand(const struct query *query, const struct query_token *start,
                         struct operand *out) {
    const struct query_token *it = start;
    *out = (struct operand){.start = start};
    if (it->kind == QUERY_TOKEN_STRING) {
        out->role = role_of_text(it++->text);
    } else if (query__is_parameter(it)) {
        out->role = role_of_text(parameter_value(query, it[1].text));
        it += 2;
    } else if (QUERY_TOKEN_IN(it, "CURRENT_TIMESTAMP", "CURRENT_DATE")) {
        out->role = query__token_is(it++, "CURRENT_DATE") ? ROLE_DATE : ROLE_FUNCTION;
    } else if (query__token_is(it, "(")) {
        it = query__skip_parentheses(it);
    } else if ((it->kind != QUERY_TOKEN_WORD && it->kind != QUERY_TOKEN_NAME) ||
               query__precedes_expression(it) || QUERY_TOKEN_IN(it, "ALL", "FROM", "VALUES")) {
        return false;
    } else if (query__token_is(it + 1, "(")) {
        it = query__skip_parentheses(it + 1);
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

const struct query_token *query__skip_sign(const struct query_token *it) {
    if (!QUERY_TOKEN_IN(it, "<", ">", "=", "!")) { return NULL; }
    return query__token_is(it + 1, "=") ||
                   (query__token_is(it, "<") && query__token_is(it + 1, ">"))
               ? it + 2
               : it + 1;
}

// Asked only of a comparison that needs it, because it may read the whole statement.
bool query__is_field(const struct operand *operand) {
    const struct query_token *last = operand->end - 1;
    return operand->role == ROLE_FIELD ||
           (operand->role == ROLE_OTHER && last->kind == QUERY_TOKEN_WORD && is_field_alias(last));
}

const struct query_token *query__skip_number(const struct query *query,
                                             const struct query_token *it) {
    if (query__is_parameter(it)) {
        const struct slice json = json_scan_value(parameter_value(query, it[1].text));
        return json_kind_of(json) == JSON_KIND_NUMBER ? it + 2 : NULL;
    }
    it += QUERY_TOKEN_IN(it, "-", "+");
    it += query__token_is(it, ".");
    if (it->kind != QUERY_TOKEN_WORD || !isdigit(it->text.data[0])) { return NULL; }
    return query__token_is(it + 1, ".") && it[2].kind == QUERY_TOKEN_WORD ? it + 3 : it + 1;
}

struct slice query__quoted_text(const struct query *query, const struct query_token *it) {
    if (it->kind == QUERY_TOKEN_STRING) {
        return query__token_is(it + 1, "|") ? SLICE_EMPTY : it->text;
    }
    const struct slice json =
        query__is_parameter(it) ? json_scan_value(parameter_value(query, it[1].text)) : SLICE_EMPTY;
    return json_kind_of(json) == JSON_KIND_STRING ? slice_make(json.data + 1, json.size - 2)
                                                  : SLICE_EMPTY;
}

const struct query_token *query__skip_in(const struct query_token *it) {
    it += query__token_is(it, "NOT");
    return query__token_is(it, "IN") && query__token_is(it + 1, "(") ? it + 1 : NULL;
}

void query__wrap(struct rewriter *self, const struct operand *operand, const char *function) {
    struct marks *first = &self->marks[operand->start - self->tokens];
    if (first->function != NULL) { return; }
    first->function = function;
    self->marks[operand->end - 1 - self->tokens].closes++;
    self->has_changed = true;
}
