// SPDX-License-Identifier: Apache-2.0
// Members are matched by sorting their names, so that two wide objects do not take quadratic time.
// Recursion follows only the patch or the expected value, whose depth is limited.
#include "dataplane/codec/json_edit.h"

#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/codec/json_internal.h"
#include "dataplane/codec/json_number.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct member {
    struct slice name, value;
    const uint8_t *in_target;  // for a patch: the value of the target's last member of this name
};

// The members of an object that count, sorted by name.
struct members {
    struct member *items;
    size_t count;
};

// Appends until the first failure.
struct output {
    struct buf *buf;
    size_t start;
    enum status status;
    struct json_outline target, patch;
};

static void emit(struct output *self, struct slice text) {
    if (self->status == STATUS_OK) { self->status = buf_append(self->buf, text); }
}

static void emit_between(struct output *self, const uint8_t *from, const uint8_t *to) {
    emit(self, slice_make(from, (size_t)(to - from)));
}

static enum status output_finish(struct output *self) {
    mem_free(self->target.spans);
    mem_free(self->patch.spans);
    if (self->status != STATUS_OK) { self->buf->size = self->start; }
    return self->status;
}

static const uint8_t *end_of(struct slice text) {
    return text.data + text.size;
}

static int by_position(const void *a, const void *b) {
    const uint8_t *left = ((const struct member *)a)->name.data;
    const uint8_t *right = ((const struct member *)b)->name.data;
    return (left > right) - (left < right);
}

static int by_name(const void *a, const void *b) {
    return json_content_compare(((const struct member *)a)->name, ((const struct member *)b)->name);
}

static int by_name_then_position(const void *a, const void *b) {
    const int order = by_name(a, b);
    return order != 0 ? order : by_position(a, b);
}

static struct members members_of(const struct json_outline *outline, struct slice object) {
    struct member *items = NULL;
    size_t count = 0;
    size_t capacity = 0;
    for (struct member it = {0}; json__next_member(outline, &object, &it.name, &it.value);) {
        ARRAY_RESERVE(items, count, capacity, 8);
        items[count++] = it;
    }
    if (count > 1) { qsort(items, count, sizeof(*items), by_name_then_position); }
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        if (i + 1 == count || by_name(&items[i], &items[i + 1]) != 0) { items[kept++] = items[i]; }
    }
    return (struct members){items, kept};
}

static struct member *members_find(struct members self, struct slice name) {
    const struct member key = {.name = name};
    return self.count == 0 ? NULL : bsearch(&key, self.items, self.count, sizeof(key), by_name);
}

// --- Merge patch

static void merge(struct output *out, struct slice target, struct slice patch, uint32_t depth);

// Emits what remains of the target's members, and returns the end of the last one's value.
static const uint8_t *merge_existing(struct output *out, struct slice target,
                                     struct members changes, uint32_t depth) {
    struct slice name;
    struct slice value;
    for (struct slice rest = target; json__next_member(&out->target, &rest, &name, &value);) {
        struct member *change = members_find(changes, name);
        if (change != NULL) { change->in_target = value.data; }
    }
    ASSERT(target.data != NULL);
    const uint8_t *from = target.data + 1;
    bool is_first = true;
    for (struct slice rest = target; json__next_member(&out->target, &rest, &name, &value);
         from = end_of(value)) {
        const struct member *change = members_find(changes, name);
        if (change != NULL &&
            (change->in_target != value.data || json_kind_of(change->value) == JSON_KIND_NULL)) {
            continue;
        }
        const uint8_t *comma = is_first ? memchr(from, ',', (size_t)(name.data - from)) : NULL;
        is_first = false;
        emit_between(out, comma != NULL ? comma + 1 : from,
                     change != NULL ? value.data : end_of(value));
        if (change != NULL) { merge(out, value, change->value, depth + 1); }
    }
    return from;
}

static void merge(struct output *out, struct slice target, struct slice patch, uint32_t depth) {
    if (json_kind_of(patch) != JSON_KIND_OBJECT) {
        emit(out, patch);
        return;
    }
    if (depth == JSON_EDIT_DEPTH_MAX) { out->status = STATUS_INVALID_ARGUMENT; }
    if (out->status != STATUS_OK) { return; }
    if (json_kind_of(target) != JSON_KIND_OBJECT) { target = SLICE_LITERAL("{}"); }
    const struct members changes = members_of(&out->patch, patch);
    emit(out, SLICE_LITERAL("{"));
    const size_t empty_size = out->buf->size;
    const uint8_t *tail = merge_existing(out, target, changes, depth);
    if (changes.count > 1) {
        qsort(changes.items, changes.count, sizeof(*changes.items), by_position);
    }
    for (size_t i = 0; i < changes.count; i++) {
        const struct member *change = &changes.items[i];
        if (change->in_target != NULL || json_kind_of(change->value) == JSON_KIND_NULL) {
            continue;
        }
        if (out->buf->size > empty_size) { emit(out, SLICE_LITERAL(",")); }
        emit(out, change->name);
        emit(out, SLICE_LITERAL(":"));
        merge(out, SLICE_EMPTY, change->value, depth + 1);
    }
    emit_between(out, tail, end_of(target));
    mem_free(changes.items);
}

enum status json_merge_patch(struct buf *out, struct slice target, struct slice patch) {
    struct output output = {.buf = out,
                            .start = out->size,
                            .target = json__outline(target),
                            .patch = json__outline(patch)};
    merge(&output, target, patch, 0);
    return output_finish(&output);
}

// --- Adding

static struct slice refuse(enum json_add_failure failure, enum json_add_failure *out_failure) {
    *out_failure = failure;
    return SLICE_EMPTY;
}

// Returns an empty slice on failure.
static struct slice sum_of(struct slice a, struct slice b, char text[JSON_NUMBER_TEXT_SIZE],
                           enum json_add_failure *out_failure) {
    if (json_kind_of(a) != JSON_KIND_NUMBER || json_kind_of(b) != JSON_KIND_NUMBER) {
        return refuse(JSON_ADD_NOT_NUMBER, out_failure);
    }
    if (json_number_is_integer(a) && json_number_is_integer(b)) {
        int64_t left = 0;
        int64_t right = 0;
        if (!json_number_to_int64(a, &left) || !json_number_to_int64(b, &right) ||
            __builtin_add_overflow(left, right, &left)) {
            return refuse(JSON_ADD_OVERFLOW, out_failure);
        }
        return slice_make(text, (size_t)snprintf(text, JSON_NUMBER_TEXT_SIZE, "%" PRId64, left));
    }
    const double left = json_number_to_double(a);
    const double right = json_number_to_double(b);
    if (!isfinite(left + right)) { return refuse(JSON_ADD_OVERFLOW, out_failure); }
    if ((json_number_is_integer(a) && !json_number_survives(a, left)) ||
        (json_number_is_integer(b) && !json_number_survives(b, right))) {
        return refuse(JSON_ADD_INEXACT, out_failure);
    }
    return json_number_print(left + right, text);
}

// Where a path ends in a value.
struct place {
    struct slice old;   // the text to replace: a field's value, a null parent, or nothing
    size_t name_at;     // in the path, of the first member to create; past its end if there is none
    bool is_in_object;  // that member joins an existing object
    bool needs_comma;
};

static struct slice name_at(struct slice path, size_t at) {
    if (at == path.size) { return SLICE_EMPTY; }
    const uint8_t *dot = memchr(path.data + at, '.', path.size - at);
    return slice_make(path.data + at,
                      dot != NULL ? (size_t)(dot - path.data) - at : path.size - at);
}

// Returns false if the path runs into something that cannot have members.
static bool locate(const struct json_outline *outline, struct slice target, struct slice path,
                   struct place *out) {
    *out = (struct place){.old = target};
    while (out->name_at <= path.size && json_kind_of(out->old) == JSON_KIND_OBJECT) {
        const struct slice wanted = name_at(path, out->name_at);
        struct slice found = SLICE_EMPTY;
        struct slice name;
        struct slice value = slice_make(out->old.data, 1);
        for (struct slice rest = out->old; json__next_member(outline, &rest, &name, &value);) {
            if (json_content_is(name, wanted)) { found = value; }
        }
        if (found.size == 0) {
            out->is_in_object = true;
            out->needs_comma = value.data != out->old.data;
            out->old = slice_make(end_of(value), 0);
            return true;
        }
        out->old = found;
        out->name_at += wanted.size + 1;
    }
    return out->name_at > path.size || json_kind_of(out->old) == JSON_KIND_NULL;
}

static void emit_field(struct output *out, struct slice path, struct place place,
                       struct slice value) {
    size_t opened = 0;
    if (place.needs_comma) { emit(out, SLICE_LITERAL(",")); }
    for (size_t at = place.name_at; at <= path.size; at += name_at(path, at).size + 1) {
        if (at > place.name_at || !place.is_in_object) {
            emit(out, SLICE_LITERAL("{"));
            opened++;
        }
        if (out->status == STATUS_OK) { out->status = json_quote(out->buf, name_at(path, at)); }
        emit(out, SLICE_LITERAL(":"));
    }
    emit(out, value);
    for (; opened > 0; opened--) {
        emit(out, SLICE_LITERAL("}"));
    }
}

enum status json_add(struct buf *out, struct slice target, struct slice path, struct slice amount,
                     enum json_add_failure *out_failure) {
    size_t levels = 1;
    for (size_t i = 0; i < path.size; i++) {
        levels += path.data[i] == '.';
    }
    // A single name needs only one pass.
    const struct json_outline outline = json__outline(levels > 1 ? target : SLICE_EMPTY);
    struct place place;
    const bool is_found = levels <= JSON_EDIT_DEPTH_MAX && locate(&outline, target, path, &place);
    mem_free(outline.spans);
    if (!is_found) {
        *out_failure = levels > JSON_EDIT_DEPTH_MAX ? JSON_ADD_TOO_DEEP : JSON_ADD_NOT_OBJECT;
        return STATUS_INVALID_ARGUMENT;
    }
    const bool is_zero = place.old.size == 0 || json_kind_of(place.old) == JSON_KIND_NULL;
    char text[JSON_NUMBER_TEXT_SIZE];
    const struct slice sum =
        sum_of(is_zero ? SLICE_LITERAL("0") : place.old, amount, text, out_failure);
    if (sum.size == 0) { return STATUS_INVALID_ARGUMENT; }
    struct output output = {.buf = out, .start = out->size};
    emit_between(&output, target.data, place.old.data);
    emit_field(&output, path, place, sum);
    emit_between(&output, end_of(place.old), end_of(target));
    return output_finish(&output);
}

// --- Comparing

struct outlines {
    struct json_outline a, b;
};

static bool same(const struct outlines *of, struct slice a, struct slice b, uint32_t depth);

static bool same_elements(const struct outlines *of, struct slice a, struct slice b,
                          uint32_t depth) {
    struct slice left;
    struct slice right;
    while (json__next_element(&of->a, &a, &left)) {
        if (!json__next_element(&of->b, &b, &right) || !same(of, left, right, depth)) {
            return false;
        }
    }
    return !json__next_element(&of->b, &b, &right);
}

static bool same_members(const struct outlines *of, struct slice a, struct slice b,
                         uint32_t depth) {
    const struct members left = members_of(&of->a, a);
    const struct members right = members_of(&of->b, b);
    bool is_same = left.count == right.count;
    for (size_t i = 0; is_same && i < left.count; i++) {
        is_same = by_name(&left.items[i], &right.items[i]) == 0 &&
                  same(of, left.items[i].value, right.items[i].value, depth);
    }
    mem_free(left.items);
    mem_free(right.items);
    return is_same;
}

static bool same(const struct outlines *of, struct slice a, struct slice b, uint32_t depth) {
    if (slice_equal(a, b)) { return true; }
    const enum json_kind kind = json_kind_of(a);
    if (kind != json_kind_of(b)) { return false; }
    if (kind == JSON_KIND_NUMBER) { return json_number_equal(a, b); }
    if (kind == JSON_KIND_STRING) { return json_content_compare(a, b) == 0; }
    if (depth == JSON_EDIT_DEPTH_MAX) { return false; }
    return kind == JSON_KIND_ARRAY ? same_elements(of, a, b, depth + 1)
                                   : same_members(of, a, b, depth + 1);
}

bool json_same_value(struct slice actual, struct slice expected) {
    const struct outlines of = {json__outline(actual), json__outline(expected)};
    const bool is_same = same(&of, actual.size > 0 ? actual : SLICE_LITERAL("null"), expected, 0);
    mem_free(of.a.spans);
    mem_free(of.b.spans);
    return is_same;
}
