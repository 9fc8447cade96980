// SPDX-License-Identifier: Apache-2.0
// No constraint is ever marked as omitted, so SQLite rechecks them all, and a plan only has to find
// a superset. Collections have no statistics: the estimates assume a large one.
#include "api/toolkit/base/text.h"
#include "api/tools/query/query_internal.h"
#include "dataplane/base/array.h"

#include <string.h>

static const double ROWS = 1e6;
static const double REQUEST_COST = 20;  // in rows
static const double INDEXED_ROW_COST = 1.5;
static const double IN_VALUES = 5;
// A hash join still reads all rows once, so it must not displace a join order that uses an index.
static const double HASHED_COST_FACTOR = 0.75;

static const char VIRTUAL[] = " VIRTUAL TABLE INDEX ";
enum { MARK_SCAN = '\1', MARK_SEARCH = '\2' };  // begin the descriptions of our tables

struct candidate {
    struct query_plan plan;
    double rows, cost;
};

// --- Constraints

static bool op_of(sqlite3_index_info *info, int at, enum query_op *out) {
    static const uint8_t codes[] = {
        [QUERY_EQ] = SQLITE_INDEX_CONSTRAINT_EQ, [QUERY_IS] = SQLITE_INDEX_CONSTRAINT_IS,
        [QUERY_IN] = SQLITE_INDEX_CONSTRAINT_EQ, [QUERY_HAS] = SQLITE_INDEX_CONSTRAINT_FUNCTION,
        [QUERY_GT] = SQLITE_INDEX_CONSTRAINT_GT, [QUERY_GE] = SQLITE_INDEX_CONSTRAINT_GE,
        [QUERY_LT] = SQLITE_INDEX_CONSTRAINT_LT, [QUERY_LE] = SQLITE_INDEX_CONSTRAINT_LE};
    uint8_t code = info->aConstraint[at].op;
    if (code == SQLITE_INDEX_CONSTRAINT_ISNULL) { code = SQLITE_INDEX_CONSTRAINT_IS; }
    const uint8_t *found = memchr(codes, code, sizeof(codes));
    if (found == NULL) { return false; }
    *out = sqlite3_vtab_in(info, at, -1) ? QUERY_IN : (enum query_op)(found - codes);
    return true;
}

static bool is_text(const struct query_table *table, int column) {
    const enum collection_type type = table->columns[column].type;
    return column == QUERY_COLUMN_KEY || type == COLLECTION_TYPE_STRING ||
           type == COLLECTION_TYPE_TIME;
}

// Whether the constraint compares values as the index does.
static bool is_pushable(const struct query_table *table, sqlite3_index_info *info,
                        const struct query_term *term, sqlite3_value *literal) {
    const struct query_column *column = &table->columns[term->column];
    if (column->is_array || term->op == QUERY_HAS) {
        return column->is_array && term->op == QUERY_HAS;
    }
    if (info->aConstraint[term->constraint].op == SQLITE_INDEX_CONSTRAINT_ISNULL ||
        !is_text(table, term->column)) {
        return true;
    }
    // SQLite does not report a collation that comes from the subquery of an IN.
    if (table->query->has_collated_in && literal == NULL && term->op <= QUERY_IN) { return false; }
    const bool is_time = column->type == COLLECTION_TYPE_TIME;
    if (sqlite3_stricmp(sqlite3_vtab_collation(info, term->constraint),
                        is_time ? QUERY_TIME_COLLATION : "BINARY") != 0) {
        return false;
    }
    const int type = literal != NULL ? sqlite3_value_type(literal) : SQLITE_NULL;
    return term->column == QUERY_COLUMN_KEY || is_time ||
           (type != SQLITE_INTEGER && type != SQLITE_FLOAT);
}

static sqlite3_value *literal_of(sqlite3_index_info *info, int constraint) {
    sqlite3_value *value = NULL;
    return sqlite3_vtab_rhs_value(info, constraint, &value) == SQLITE_OK ? value : NULL;
}

// Adds the column's best constraint with one of the operators, which have one bit each.
static bool add_term(const struct query_table *table, sqlite3_index_info *info, int column,
                     unsigned ops, struct query_plan *plan) {
    struct query_term *best = &plan->terms[plan->term_count];
    bool found = false;
    for (int i = 0; i < info->nConstraint; i++) {
        struct query_term term = {.column = column, .constraint = i};
        if (!info->aConstraint[i].usable || info->aConstraint[i].iColumn != column ||
            !op_of(info, i, &term.op) || (ops & 1U << term.op) == 0) {
            continue;
        }
        sqlite3_value *literal = literal_of(info, i);
        term.is_literal = literal != NULL;
        // A value from a join is usually more selective than a literal or a list.
        if (is_pushable(table, info, &term, literal) &&
            (!found || (term.op != QUERY_IN && (best->op == QUERY_IN || best->is_literal)))) {
            *best = term;
            found = true;
        }
    }
    plan->term_count += found;
    return found;
}

static bool has_op(const struct query_plan *plan, enum query_op op) {
    for (uint32_t i = 0; i < plan->term_count; i++) {
        if (plan->terms[i].op == op) { return true; }
    }
    return false;
}

// A plan has at most one IN, because several would multiply its requests.
static bool add_equality(const struct query_table *table, sqlite3_index_info *info, int column,
                         struct query_plan *plan) {
    const unsigned ops = 1U << QUERY_EQ | 1U << QUERY_IS | 1U << QUERY_HAS |
                         (has_op(plan, QUERY_IN) ? 0 : 1U << QUERY_IN);
    if (!add_term(table, info, column, ops, plan)) { return false; }
    plan->equal_count++;
    return true;
}

// --- Candidates

static bool is_fixed(const struct query_plan *plan, int column) {
    for (uint32_t i = 0; i < plan->equal_count; i++) {
        if (plan->terms[i].column == column) { return true; }
    }
    return false;
}

static void match_order(const sqlite3_index_info *info, struct query_plan *plan) {
    const struct query_index *index = plan->index;
    if (info->nOrderBy == 0 || index->array_position >= 0 || has_op(plan, QUERY_IN)) { return; }
    uint32_t field = plan->equal_count;
    bool is_reverse = false;
    for (int i = 0; i < info->nOrderBy; i++) {
        const struct sqlite3_index_orderby *order = &info->aOrderBy[i];
        if (is_fixed(plan, order->iColumn)) { continue; }
        if (field == plan->equal_count) { is_reverse = order->desc != 0; }
        if (field == index->column_count || index->columns[field] != order->iColumn ||
            is_reverse != (order->desc != 0)) {
            return;
        }
        field++;
    }
    plan->is_ordered = field > plan->equal_count;
    plan->is_reverse = is_reverse;
}

static void estimate(struct candidate *self) {
    const struct query_plan *plan = &self->plan;
    const struct query_index *index = plan->index;
    double rows = ROWS;
    for (uint32_t i = 0; i < plan->term_count; i++) {
        // Booleans and nulls are rarely selective.
        const bool is_common =
            index != NULL && i < plan->equal_count &&
            (index->types[i] == COLLECTION_TYPE_BOOLEAN || plan->terms[i].op == QUERY_IS);
        rows /= is_common || i >= plan->equal_count ? 4 : 1000;
    }
    const bool is_unique = index == NULL ? plan->term_count > 0
                                         : index->definition->unique && !has_op(plan, QUERY_IS) &&
                                               plan->equal_count == index->definition->field_count;
    self->rows = is_unique ? 1 : rows + 2;
    if (has_op(plan, QUERY_IN)) { self->rows *= IN_VALUES; }
    self->cost = REQUEST_COST + self->rows * (index != NULL ? INDEXED_ROW_COST : 1);
}

static bool plan_index(const struct query_table *table, sqlite3_index_info *info,
                       struct query_plan *plan) {
    const struct query_index *index = plan->index;
    while (plan->equal_count < index->column_count && plan->equal_count < QUERY_EQUALS_MAX &&
           add_equality(table, info, index->columns[plan->equal_count], plan)) {}
    if ((int)plan->equal_count <= index->array_position) { return false; }
    if (plan->equal_count < index->column_count) {
        const int column = index->columns[plan->equal_count];
        (void)add_term(table, info, column, 1U << QUERY_GT | 1U << QUERY_GE, plan);
        (void)add_term(table, info, column, 1U << QUERY_LT | 1U << QUERY_LE, plan);
    }
    match_order(info, plan);
    return plan->term_count > 0 || plan->is_ordered;
}

static double cost_with_sort(const sqlite3_index_info *info, const struct candidate *candidate) {
    const bool sorts = info->nOrderBy > 0 && !candidate->plan.is_ordered;
    return candidate->cost + (sorts ? candidate->rows : 0);
}

static struct candidate choose(const struct query_table *table, sqlite3_index_info *info) {
    struct candidate best = {.plan.count_only = info->colUsed >> QUERY_COLUMN_KEY == 0};
    (void)add_equality(table, info, QUERY_COLUMN_KEY, &best.plan);
    estimate(&best);
    for (uint32_t i = 0; i < table->index_count; i++) {
        struct candidate other = {.plan.index = &table->indexes[i]};
        if (!plan_index(table, info, &other.plan)) { continue; }
        estimate(&other);
        if (cost_with_sort(info, &other) < cost_with_sort(info, &best)) { best = other; }
    }
    return best;
}

// Passes the value of a joined field to each search, after those of the terms.
static void add_join(sqlite3_index_info *info, struct candidate *self) {
    for (int i = 0; i < info->nConstraint && self->rows > IN_VALUES; i++) {
        const struct sqlite3_index_constraint *constraint = &info->aConstraint[i];
        if (constraint->usable && constraint->iColumn == QUERY_COLUMN_DOC &&
            constraint->op >= QUERY_JOIN_OP_FIRST) {
            self->plan.has_join = true;
            self->plan.join = (uint32_t)(constraint->op - QUERY_JOIN_OP_FIRST);
            self->cost *= HASHED_COST_FACTOR;
            info->aConstraintUsage[i].argvIndex = (int)self->plan.term_count + 1;
            return;
        }
    }
}

// `tags = 'red'` would compare the whole array, and silently match nothing.
static enum status check_arrays(const struct query_table *table, sqlite3_index_info *info) {
    for (int i = 0; i < info->nConstraint; i++) {
        const int column = info->aConstraint[i].iColumn;
        if (info->aConstraint[i].op != SQLITE_INDEX_CONSTRAINT_EQ || column < 0 ||
            !table->columns[column].is_array || literal_of(info, i) == NULL) {
            continue;
        }
        const struct query_value value = query__value_of_sql(literal_of(info, i));
        if (!slice_has_prefix(value.bytes, SLICE_LITERAL("["))) {
            return query__fail(table->query, STATUS_INVALID_ARGUMENT,
                               "to look for an element, write has(COLUMN, VALUE)",
                               "%.80s is an array", table->columns[column].name);
        }
    }
    return STATUS_OK;
}

// --- Descriptions

static void describe_term(const struct query_table *table, sqlite3_index_info *info,
                          const struct query_term *term, struct buf *out) {
    static const char *const signs[] = {" = ", " IS ", " IN (", ", ", " > ", " >= ", " < ", " <= "};
    if (term->op == QUERY_HAS) { text_add_string(out, "has("); }
    query__table_add_name(table, term->column, out);
    text_add_string(out, signs[term->op]);
    sqlite3_value *literal = literal_of(info, term->constraint);
    const int type = literal != NULL ? sqlite3_value_type(literal) : SQLITE_BLOB;
    if (type == SQLITE_NULL ||
        info->aConstraint[term->constraint].op == SQLITE_INDEX_CONSTRAINT_ISNULL) {
        text_add_string(out, "NULL");
    } else if (type == SQLITE_BLOB || sqlite3_value_text(literal) == NULL) {
        text_add_string(out, "?");
    } else {
        const char *quote = type == SQLITE_TEXT ? "'" : "";
        text_add_string(out, quote);
        text_add_string(out, (const char *)sqlite3_value_text(literal));
        text_add_string(out, quote);
    }
    if (term->op == QUERY_HAS || term->op == QUERY_IN) { text_add_string(out, ")"); }
}

static char *describe(const struct query_table *table, sqlite3_index_info *info,
                      const struct query_plan *plan) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    text_addf(&text, "%c", plan->term_count > 0 ? MARK_SEARCH : MARK_SCAN);
    if (plan->index != NULL) {
        text_add_string(&text, " USING INDEX ");
        text_add_string(&text, plan->index->definition->name);
    } else if (plan->term_count > 0) {
        text_add_string(&text, " USING PRIMARY KEY");
    }
    for (uint32_t i = 0; i < plan->term_count; i++) {
        text_add_string(&text, i == 0 ? " (" : " AND ");
        describe_term(table, info, &plan->terms[i], &text);
    }
    if (plan->term_count > 0) { text_add_string(&text, ")"); }
    if (plan->is_ordered) {
        text_add_string(&text, plan->is_reverse ? " IN REVERSE ORDER" : " IN ORDER");
    }
    if (plan->count_only) { text_add_string(&text, " COUNTING ONLY"); }
    if (plan->has_join) {
        text_add_string(&text, " HASHED BY doc->>");
        text_add(&text, table->query->join_paths[plan->join]);
    }
    char *description = sqlite3_mprintf("%s", text_string(&text));
    buf_deinit(&text);
    return description;
}

// Rewrites "SCAN p VIRTUAL TABLE INDEX 3:DESCRIPTION".
void query__plan_explain(struct buf *out, const char *detail) {
    const char *middle = strstr(detail, VIRTUAL);
    const char *colon = middle != NULL ? strchr(middle, ':') : NULL;
    if (colon == NULL || strncmp(detail, "SCAN", strlen("SCAN")) != 0) {
        text_add_string(out, detail);
        return;
    }
    const char *name = detail + strlen("SCAN");
    text_add_string(out, colon[1] == MARK_SEARCH ? "SEARCH" : "SCAN");
    text_add(out, slice_make(name, (size_t)(middle - name)));
    text_add_string(out, colon + 1 + (colon[1] == MARK_SEARCH || colon[1] == MARK_SCAN));
}

int query__plan_choose(sqlite3_vtab *table, sqlite3_index_info *info) {
    struct query_table *self = (struct query_table *)table;
    if (check_arrays(self, info) != STATUS_OK) { return SQLITE_ERROR; }
    struct candidate best = choose(self, info);
    add_join(info, &best);
    struct query_plan *plan = sqlite3_malloc(sizeof(*plan));
    if (plan == NULL) { return SQLITE_NOMEM; }
    *plan = best.plan;
    ARRAY_RESERVE(self->plans, self->plan_count, self->plan_capacity, 8);
    info->idxNum = (int)self->plan_count;
    self->plans[self->plan_count++] = plan;
    for (uint32_t i = 0; i < plan->term_count; i++) {
        const struct query_term *term = &plan->terms[i];
        info->aConstraintUsage[term->constraint].argvIndex = (int)i + 1;
        if (term->op == QUERY_IN) { (void)sqlite3_vtab_in(info, term->constraint, 1); }
    }
    info->orderByConsumed = plan->is_ordered;
    info->estimatedCost = best.cost;
    info->estimatedRows = (int64_t)best.rows;
    info->idxStr = describe(self, info, plan);
    info->needToFreeIdxStr = 1;
    return info->idxStr != NULL ? SQLITE_OK : SQLITE_NOMEM;
}
