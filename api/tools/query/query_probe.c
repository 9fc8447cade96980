// SPDX-License-Identifier: Apache-2.0
// A probe is "k", a key's form and the key. Or it is "r", the number of its index (0 = none), its
// flags, and then its values and two bounds as JSON text, each followed by a NUL.
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/tools/query/query_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/codec/json_number.h"
#include "txn/collection/collection_key.h"

#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

enum { KEY = 'k', RANGE = 'r', KEY_HEADER_SIZE = 2, RANGE_HEADER_SIZE = 3 };
enum { REVERSE = 1, COUNT_ONLY = 2, LOWER_EXCLUSIVE = 4, UPPER_EXCLUSIVE = 8, NUMERIC_TEXT = 16 };
enum { KEY_SIZE_MAX = 1500 };  // packed, with its collection's name, it fits in a row key

static const int64_t SAFE_INTEGER_MAX = (INT64_C(1) << 53) - 1;
static const int64_t TIME_US_MIN = INT64_C(-62135596800000000);  // the year 1
static const int64_t TIME_US_END = INT64_C(253402300800000000);  // the year 10000

// All text that SQLite can convert to a number lies between these two.
#define NUMERIC_TEXT_START SLICE_LITERAL("\t")
#define NUMERIC_TEXT_END   SLICE_LITERAL(":")

void query__probes_init(struct query_probes *self) {
    *self = (struct query_probes){0};
    buf_init(&self->text, TEXT_BUF_MAX);
    buf_init(&self->scratch, TEXT_BUF_MAX);
}

void query__probes_deinit(struct query_probes *self) {
    buf_deinit(&self->text);
    buf_deinit(&self->scratch);
    mem_free(self->items);
}

void query__probes_reset(struct query_probes *self) {
    buf_reset(&self->text);
    self->count = 0;
}

static void add_probe(struct query_probes *self, struct slice header, struct slice body) {
    const uint32_t size = (uint32_t)(header.size + body.size);
    text_add(&self->text, slice_make(&size, sizeof(size)));
    text_add(&self->text, header);
    text_add(&self->text, body);
    self->count++;
}

static void add_whole_range(struct query_probes *self, uint8_t flags) {
    add_probe(self, slice_make((uint8_t[]){RANGE, 0, flags}, RANGE_HEADER_SIZE),
              slice_make("\0", 2));
}

// --- Values of a field

enum match {
    MATCH_EXACT,    // the JSON text is the value
    MATCH_ROUNDED,  // the value lies between the JSON text and the next value of the type
    MATCH_NONE,     // no value of the type equals it
    MATCH_UNKNOWN,  // the index cannot tell
};

static enum match convert_string(const struct query_value *value, bool is_array, struct buf *out) {
    int64_t us = 0;
    if (value->kind != QUERY_TEXT) {
        // SQLite may convert either side, so that 7 equals '7' or even '07'.
        return is_array || value->kind == QUERY_BLOB ? MATCH_NONE : MATCH_UNKNOWN;
    }
    if (!utf8_is_valid(value->bytes) || value->bytes.size >= LC_TUPLE_SIZE_MAX) {
        return MATCH_NONE;
    }
    if (is_array && query__time_parse(value->bytes, &us)) { return MATCH_UNKNOWN; }
    text_quote(out, value->bytes);
    return MATCH_EXACT;
}

static enum match convert_time(const struct query_value *value, struct buf *out) {
    int64_t us = 0;
    if (value->kind != QUERY_TEXT || !query__time_parse(value->bytes, &us)) { return MATCH_NONE; }
    if (us < TIME_US_MIN || us >= TIME_US_END) { return MATCH_UNKNOWN; }
    text_add_string(out, "\"");
    query__time_format(out, us);
    text_add_string(out, "Z\"");
    return MATCH_EXACT;
}

static enum match convert_number(enum collection_type type, const struct query_value *value,
                                 struct buf *out) {
    if (value->kind != QUERY_INTEGER && value->kind != QUERY_REAL) { return MATCH_NONE; }
    const long double number = query__value_number(value);
    if (type == COLLECTION_TYPE_NUMBER) {
        if (fabsl(number) > (long double)SAFE_INTEGER_MAX) { return MATCH_UNKNOWN; }
        char digits[JSON_NUMBER_TEXT_SIZE];
        text_add(out, json_number_print((double)number, digits));
        return MATCH_EXACT;
    }
    const bool is_boolean = type == COLLECTION_TYPE_BOOLEAN;
    const int64_t max = type == COLLECTION_TYPE_INT64 ? INT64_MAX : SAFE_INTEGER_MAX;
    const int64_t min = type == COLLECTION_TYPE_INT64 ? INT64_MIN : -SAFE_INTEGER_MAX;
    const long double whole = floorl(number);
    if (whole < (long double)(is_boolean ? 0 : min) ||
        whole > (long double)(is_boolean ? 1 : max)) {
        return MATCH_NONE;
    }
    if (is_boolean) {
        text_add_string(out, whole > 0 ? "true" : "false");
    } else {
        text_addf(out, "%" PRId64, (int64_t)whole);
    }
    return whole == number ? MATCH_EXACT : MATCH_ROUNDED;
}

// Appends JSON text if the result is EXACT or ROUNDED.
static enum match convert(const struct query_index *index, uint32_t field,
                          const struct query_value *value, struct buf *out) {
    const enum collection_type type = index->types[field];
    if (type == COLLECTION_TYPE_STRING) {
        return convert_string(value, (int)field == index->array_position, out);
    }
    return type == COLLECTION_TYPE_TIME ? convert_time(value, out)
                                        : convert_number(type, value, out);
}

// --- Ranges of an index

// Appends the values, up to the first that the index cannot look up. False = nothing can match.
static bool add_values(struct buf *out, const struct query_plan *plan,
                       const struct query_value *values, uint32_t *out_count) {
    const struct lc_index *definition = plan->index->definition;
    bool has_null = false;
    for (*out_count = 0; *out_count < plan->equal_count; ++*out_count) {
        const uint32_t i = *out_count;
        const bool is_null = values[i].kind == QUERY_NULL;
        if (is_null && plan->terms[i].op != QUERY_IS) { return false; }
        has_null |= is_null;
        // The node refuses null in a whole unique value.
        if (has_null && definition->unique && i + 1 == definition->field_count) { break; }
        const enum match match = is_null ? MATCH_EXACT : convert(plan->index, i, &values[i], out);
        if (match == MATCH_UNKNOWN) { break; }
        if (match != MATCH_EXACT) { return false; }
        text_add(out, is_null ? slice_make("null", sizeof("null")) : slice_make("", 1));
    }
    return true;
}

// Appends one bound, or nothing if the index cannot use it. False = nothing can match.
static bool add_bound(struct buf *out, const struct query_plan *plan,
                      const struct query_value *values, bool is_lower, uint8_t *flags) {
    for (uint32_t i = plan->equal_count; i < plan->term_count; i++) {
        const enum query_op op = plan->terms[i].op;
        if (is_lower != (op == QUERY_GT || op == QUERY_GE)) { continue; }
        if (values[i].kind == QUERY_NULL) { return false; }
        const enum match match = convert(plan->index, plan->equal_count, &values[i], out);
        if (match == MATCH_ROUNDED ? is_lower
                                   : match == MATCH_EXACT && (op == QUERY_GT || op == QUERY_LT)) {
            *flags |= is_lower ? LOWER_EXCLUSIVE : UPPER_EXCLUSIVE;
        }
    }
    return true;
}

static uint32_t add_index_range(struct query_probes *self, const struct query_plan *plan,
                                const struct query_value *values) {
    struct buf *body = &self->scratch;
    uint8_t flags = plan->is_reverse ? REVERSE : 0;
    uint32_t count = 0;
    buf_reset(body);
    if (!add_values(body, plan, values, &count)) { return plan->equal_count; }
    if ((int)count <= plan->index->array_position) {
        add_whole_range(self, 0);
        return 0;
    }
    for (int side = 0; side < 2; side++) {
        if (count == plan->equal_count && !add_bound(body, plan, values, side == 0, &flags)) {
            return count;
        }
        text_add(body, slice_make("", 1));
    }
    add_probe(self, slice_make((uint8_t[]){RANGE, plan->index->number, flags}, RANGE_HEADER_SIZE),
              buf_slice(body));
    return count;
}

// --- Keys

static void add_key(struct query_probes *self, struct lc_doc_key key) {
    const bool is_integer = key.form == LC_DOC_KEY_INTEGER;
    add_probe(self, slice_make((uint8_t[]){KEY, (uint8_t)key.form}, KEY_HEADER_SIZE),
              is_integer ? slice_make(&key.integer, sizeof(key.integer)) : key.bytes);
}

void query__probes_set_key(struct query_probes *self, struct lc_doc_key key) {
    query__probes_reset(self);
    add_key(self, key);
    query__probes_finish(self, false);
}

// Adds the tuple that is printed as this text, unless it is a key of another form.
static void add_tuple_key(struct query_probes *self, struct slice text) {
    buf_reset(&self->scratch);
    if (!tuple_text_opens(text) ||
        tuple_text_parse(text, &self->scratch, NULL, &(struct err){0}) != STATUS_OK) {
        return;
    }
    const struct slice packed = buf_slice(&self->scratch);
    struct buf scratch;
    buf_init(&scratch, TEXT_BUF_MAX);
    const bool is_tuple = collection_primary_unpack(packed, &scratch).form == COLLECTION_FORM_TUPLE;
    const struct query_value shown = query__value_of_key(lc_doc_key_tuple(packed), &scratch);
    if (is_tuple && slice_equal(shown.bytes, text)) { add_key(self, lc_doc_key_tuple(packed)); }
    buf_deinit(&scratch);
}

static uint32_t add_keys(struct query_probes *self, const struct query_value *value) {
    if (value->kind == QUERY_BLOB || value->bytes.size > KEY_SIZE_MAX) {
        add_whole_range(self, 0);
        return 0;
    }
    if (value->kind == QUERY_TEXT && utf8_is_valid(value->bytes)) {
        add_key(self, lc_doc_key_text(value->bytes));
        add_tuple_key(self, value->bytes);
        if (self->has_uuid_keys && query__value_parse_uuid(value->bytes, &self->scratch)) {
            add_key(self, lc_doc_key_tuple(buf_slice(&self->scratch)));
        }
    } else if (value->kind == QUERY_INTEGER || value->kind == QUERY_REAL) {
        const long double number = query__value_number(value);
        if (number == floorl(number) && number >= (long double)INT64_MIN &&
            number <= (long double)INT64_MAX) {
            add_key(self, lc_doc_key_integer((int64_t)number));
        }
        // If the number comes from a numeric column, SQLite also matches the keys '7' and '07'.
        // Among integer keys this range is empty, and the cache answers it after the first time.
        add_whole_range(self, NUMERIC_TEXT);
    }
    return 1;
}

uint32_t query__probes_add(struct query_probes *self, const struct query_plan *plan,
                           const struct query_value *values) {
    if (plan->index != NULL) { return add_index_range(self, plan, values); }
    if (plan->term_count > 0) { return add_keys(self, &values[0]); }
    add_whole_range(self, plan->count_only ? COUNT_ONLY : 0);
    return 0;
}

// --- Lists

static int compare_probes(const void *a, const void *b) {
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

static bool is_numeric_text_key(struct slice probe) {
    struct lc_doc_key key;
    return query__probe_key(probe, &key) && key.form == LC_DOC_KEY_TEXT &&
           slice_compare(key.bytes, NUMERIC_TEXT_START) >= 0 &&
           slice_compare(key.bytes, NUMERIC_TEXT_END) < 0;
}

void query__probes_finish(struct query_probes *self, bool disjoint) {
    self->items = mem_realloc(self->items, (self->count + 1) * sizeof(*self->items));
    for (size_t i = 0, at = 0; i < self->count; i++) {
        uint32_t size = 0;
        memcpy(&size, self->text.data + at, sizeof(size));
        self->items[i] = slice_make(self->text.data + at + sizeof(size), size);
        at += sizeof(size) + size;
    }
    if (!disjoint || self->count == 0) { return; }
    qsort(self->items, self->count, sizeof(*self->items), compare_probes);
    const struct slice last = self->items[self->count - 1];
    const bool has_numeric_text = last.data[0] == RANGE && (last.data[2] & NUMERIC_TEXT) != 0;
    size_t count = 0;
    for (size_t i = 0; i < self->count; i++) {
        const struct slice probe = self->items[i];
        if ((count == 0 || !slice_equal(probe, self->items[count - 1])) &&
            !(has_numeric_text && is_numeric_text_key(probe))) {
            self->items[count++] = probe;
        }
    }
    self->count = count;
}

bool query__probe_key(struct slice probe, struct lc_doc_key *out) {
    if (probe.data[0] != KEY) { return false; }
    *out = (struct lc_doc_key){.form = (enum lc_doc_key_form)probe.data[1]};
    if (out->form == LC_DOC_KEY_INTEGER) {
        memcpy(&out->integer, probe.data + KEY_HEADER_SIZE, sizeof(out->integer));
    } else {
        out->bytes = slice_make(probe.data + KEY_HEADER_SIZE, probe.size - KEY_HEADER_SIZE);
    }
    return true;
}

struct lc_doc_find query__probe_find(const struct query_table *table, struct slice probe,
                                     struct slice values[QUERY_TERMS_MAX]) {
    const uint8_t index = probe.data[1];
    const uint8_t flags = probe.data[2];
    uint32_t count = 0;
    for (size_t at = RANGE_HEADER_SIZE; at < probe.size; at += values[count++].size + 1) {
        values[count] = slice_from_string((const char *)probe.data + at);
    }
    struct lc_doc_find find = {
        .collection = table->name,
        .index = index > 0 ? table->indexes[index - 1].definition->name : NULL,
        .values = values,
        .value_count = count - 2,
        .lower = {values[count - 2], .exclusive = (flags & LOWER_EXCLUSIVE) != 0},
        .upper = {values[count - 1], .exclusive = (flags & UPPER_EXCLUSIVE) != 0},
        .reverse = (flags & REVERSE) != 0,
        .count_only = (flags & COUNT_ONLY) != 0,
    };
    if ((flags & NUMERIC_TEXT) != 0) {
        find.lower.key = lc_doc_key_text(NUMERIC_TEXT_START);
        find.upper = (struct lc_doc_bound){.key = lc_doc_key_text(NUMERIC_TEXT_END), true};
    }
    return find;
}
