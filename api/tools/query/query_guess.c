// SPDX-License-Identifier: Apache-2.0
// SQLite does not say where the value of a search comes from. But it has just read that value from
// the outer loop's row, so this looks for it there, and takes the same field of the next rows.
#include "api/toolkit/base/text.h"
#include "api/tools/query/query_internal.h"
#include "dataplane/codec/json_scan.h"

enum { DEPTH_MAX = 4, GUESSES_MAX = 2 * QUERY_PAGE_ROWS_MAX, GUESSES_SIZE_MAX = 1 << 20 };

// Where the outer row has one of the search's values.
struct origin {
    enum { ORIGIN_NONE, ORIGIN_KEY, ORIGIN_PATH } kind;
    enum collection_type type;  // STRING also passes values of other types
    struct buf path, elements, scratch;
};

static bool find_path(struct origin *self, struct slice json, const struct query_value *wanted,
                      int depth) {
    const enum json_kind kind = json_kind_of(json);
    if (kind != JSON_KIND_ARRAY && kind != JSON_KIND_OBJECT) {
        const struct query_value value = query__value_of_json(json, &self->scratch);
        return query__value_equal(&value, wanted);
    }
    const size_t size = self->path.size;
    struct slice name = SLICE_EMPTY;
    struct slice item = SLICE_EMPTY;
    while (depth < DEPTH_MAX && (kind == JSON_KIND_ARRAY ? json_next_element(&json, &item)
                                                         : json_next_member(&json, &name, &item))) {
        if (kind == JSON_KIND_OBJECT) {
            if (size > 0) { text_add_string(&self->path, "."); }
            text_add(&self->path, slice_make(name.data + 1, name.size - 2));
        }
        if (find_path(self, item, wanted, depth + 1)) { return true; }
        self->path.size = size;
    }
    return false;
}

static bool has_read(const struct query_cursor *cursor, int column) {
    return (cursor->columns_read >> column % 64 & 1) != 0;
}

static void locate(struct origin *self, const struct query_cursor *outer,
                   const struct query_value *wanted) {
    const struct query_row *row = &outer->page->rows[outer->row];
    const struct slice document = json_scan_value(row->json);
    for (int i = QUERY_COLUMN_FIELDS; i < outer->table->column_count && document.size > 0; i++) {
        const struct query_column *column = &outer->table->columns[i];
        if (!has_read(outer, i)) { continue; }
        const struct query_value value = query__value_of_field(
            column->type, json_find(document, slice_from_string(column->path)), &self->scratch);
        if (query__value_equal(&value, wanted)) {
            self->kind = ORIGIN_PATH;
            self->type = column->type;
            text_add_string(&self->path, column->path);
            return;
        }
    }
    const struct query_value key = query__value_of_key(row->key, &self->scratch);
    if (has_read(outer, QUERY_COLUMN_KEY) && query__value_equal(&key, wanted)) {
        self->kind = ORIGIN_KEY;
    } else if (find_path(self, document, wanted, 0)) {
        self->kind = ORIGIN_PATH;
    }
}

// Adds a row's probes. If its fields are arrays, as in a join with json_each, it has several.
static void add_row(const struct query_plan *plan, struct origin *origins,
                    const struct query_row *row, struct query_value *values,
                    struct query_probes *out) {
    const struct slice document = json_scan_value(row->json);
    struct slice rests[QUERY_TERMS_MAX] = {0};
    for (uint32_t i = 0; i < plan->term_count; i++) {
        struct origin *origin = &origins[i];
        if (origin->kind == ORIGIN_KEY) {
            values[i] = query__value_of_key(row->key, &origin->scratch);
        } else if (origin->kind == ORIGIN_PATH) {
            rests[i] = query__value_elements(document, buf_slice(&origin->path), &origin->elements);
        }
    }
    for (bool has_more = true; has_more && out->count < GUESSES_MAX;) {
        has_more = false;
        for (uint32_t i = 0; i < plan->term_count; i++) {
            struct slice element;
            if (origins[i].kind != ORIGIN_PATH) { continue; }
            if (!json_next_element(&rests[i], &element)) { return; }
            values[i] = query__value_of_field(origins[i].type, element, &origins[i].scratch);
            has_more = true;
        }
        (void)query__probes_add(out, plan, values);
    }
}

void query__guess(const struct query_cursor *cursor, const struct query_value *values,
                  struct query_probes *out) {
    const struct query_plan *plan = cursor->plan;
    const struct query_cursor *outer = cursor->table->query->last_read;
    if (outer == NULL || outer->page == NULL || outer->plan->count_only ||
        outer->row >= outer->page->count) {
        return;
    }
    struct origin origins[QUERY_TERMS_MAX] = {0};
    struct query_value guessed[QUERY_TERMS_MAX] = {0};
    bool has_origin = false;
    for (uint32_t i = 0; i < plan->term_count; i++) {
        buf_init(&origins[i].path, TEXT_BUF_MAX);
        buf_init(&origins[i].elements, TEXT_BUF_MAX);
        buf_init(&origins[i].scratch, TEXT_BUF_MAX);
        guessed[i] = values[i];
        if (!plan->terms[i].is_literal) { locate(&origins[i], outer, &values[i]); }
        has_origin |= origins[i].kind != ORIGIN_NONE;
    }
    // The page of a get also holds the outer loop's next keys, so a chain of joins is read ahead.
    const size_t count_max = (size_t)cursor->table->window * 8;
    for (uint64_t row = outer->row; has_origin && row < outer->page->count; row++) {
        if (out->count >= count_max || out->text.size > GUESSES_SIZE_MAX) { break; }
        if (outer->page->rows[row].json.size > 0) {
            add_row(plan, origins, &outer->page->rows[row], guessed, out);
        }
    }
    for (uint32_t i = 0; i < plan->term_count; i++) {
        buf_deinit(&origins[i].path);
        buf_deinit(&origins[i].elements);
        buf_deinit(&origins[i].scratch);
    }
}
