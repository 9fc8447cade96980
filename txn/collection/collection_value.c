// SPDX-License-Identifier: Apache-2.0
#include "txn/collection/collection_value.h"

#include "dataplane/codec/json_number.h"
#include "dataplane/codec/json_scan.h"
#include "dataplane/codec/tuple.h"

#include <math.h>
#include <string.h>

#define SAFE_INTEGER_MAX 9007199254740991.0

static const char *const TYPE_NAMES[COLLECTION_TYPE_COUNT][2] = {
    [COLLECTION_TYPE_STRING] = {"string", "string[]"},
    [COLLECTION_TYPE_INTEGER] = {"integer", "integer[]"},
    [COLLECTION_TYPE_INT64] = {"int64", "int64[]"},
    [COLLECTION_TYPE_NUMBER] = {"number", "number[]"},
    [COLLECTION_TYPE_BOOLEAN] = {"boolean", "boolean[]"},
    [COLLECTION_TYPE_TIME] = {"time", "time[]"},
};

bool collection_type_parse(struct slice name, enum collection_type *out_type, bool *out_is_array) {
    for (unsigned i = 0; i < 2 * COLLECTION_TYPE_COUNT; i++) {
        if (slice_equal(name, slice_from_string(TYPE_NAMES[i / 2][i % 2]))) {
            *out_type = (enum collection_type)(i / 2);
            *out_is_array = i % 2 != 0;
            return true;
        }
    }
    return false;
}

const char *collection_type_name(enum collection_type type, bool is_array) {
    return TYPE_NAMES[type][is_array];
}

// --- Times

struct time_reader {
    struct slice rest;
    bool has_failed, is_loose;
};

static bool take(struct time_reader *self, char wanted) {
    if (self->rest.size == 0 || self->rest.data[0] != (uint8_t)wanted) { return false; }
    self->rest = slice_make(self->rest.data + 1, self->rest.size - 1);
    return true;
}

static bool take_loose(struct time_reader *self, char wanted) {
    const bool is_taken = take(self, wanted);
    self->is_loose |= is_taken;
    return is_taken;
}

static bool is_at_digit(const struct time_reader *self) {
    return self->rest.size > 0 && self->rest.data[0] >= '0' && self->rest.data[0] <= '9';
}

static int take_number(struct time_reader *self, int digits, int min, int max) {
    int number = 0;
    for (; digits > 0 && is_at_digit(self); digits--) {
        number = number * 10 + (self->rest.data[0] - '0');
        self->rest = slice_make(self->rest.data + 1, self->rest.size - 1);
    }
    if (digits == 0 && number >= min && number <= max) { return number; }
    self->has_failed = true;
    return min;
}

// Returns days since 1970.
static int64_t take_date(struct time_reader *self) {
    static const int DAYS_BEFORE[] = {0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334, 365};
    enum { DAYS_BEFORE_1970 = 719162 };
    const int year = take_number(self, 4, 1, 9999);
    self->has_failed |= !take(self, '-');
    const int month = take_number(self, 2, 1, 12);
    self->has_failed |= !take(self, '-');
    const bool is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    const int length = DAYS_BEFORE[month] - DAYS_BEFORE[month - 1] + (is_leap && month == 2);
    const int day = take_number(self, 2, 1, length);
    const int past = year - 1;
    return past * 365 + past / 4 - past / 100 + past / 400 + DAYS_BEFORE[month - 1] +
           (is_leap && month > 2) + day - 1 - DAYS_BEFORE_1970;
}

// Returns microseconds.
static int64_t take_seconds(struct time_reader *self) {
    if (!take(self, ':')) {
        self->is_loose = true;
        return 0;
    }
    int64_t us = take_number(self, 2, 0, 59) * INT64_C(1000000);
    if (!take(self, '.')) { return us; }
    size_t digits = 0;
    for (int64_t unit = 100000; is_at_digit(self); unit /= 10, digits++) {
        us += unit * take_number(self, 1, 0, 9);
    }
    self->has_failed |= digits == 0;
    self->is_loose |= digits > 9;
    return us;
}

// Returns minutes east of Greenwich.
static int take_zone(struct time_reader *self) {
    (void)take_loose(self, ' ');
    if (take(self, 'Z') || take_loose(self, 'z')) { return 0; }
    const bool is_west = take(self, '-');
    self->has_failed |= !is_west && !take(self, '+');
    int minutes = 60 * take_number(self, 2, 0, 23);
    const bool has_colon = take(self, ':');
    self->is_loose |= !has_colon;
    if (has_colon || is_at_digit(self)) { minutes += take_number(self, 2, 0, 59); }
    return is_west ? -minutes : minutes;
}

enum collection_fit collection_time_parse(struct slice text, int64_t *out_us) {
    struct time_reader reader = {.rest = text};
    int64_t minutes = take_date(&reader) * 24 * 60;
    if (!take(&reader, 'T') && !take_loose(&reader, 't') && !take_loose(&reader, ' ')) {
        return COLLECTION_FIT_NONE;
    }
    minutes += take_number(&reader, 2, 0, 23) * INT64_C(60);
    if (!take(&reader, ':')) { return COLLECTION_FIT_NONE; }
    minutes += take_number(&reader, 2, 0, 59);
    const int64_t us = take_seconds(&reader);
    minutes -= take_zone(&reader);
    if (reader.has_failed || reader.rest.size > 0) { return COLLECTION_FIT_NONE; }
    *out_us = minutes * 60 * 1000000 + us;
    return reader.is_loose ? COLLECTION_FIT_LOOSE_TIME : COLLECTION_FIT_EXACT;
}

// --- Values

static enum collection_fit convert_string(struct slice json, struct buf *scratch,
                                          struct collection_value *value) {
    struct slice text = slice_make(json.data + 1, json.size - 2);
    if (memchr(text.data, '\\', text.size) != NULL) {
        buf_reset(scratch);
        if (json_unquote(scratch, json) != STATUS_OK) { return COLLECTION_FIT_NONE; }
        text = buf_slice(scratch);
    }
    if (value->type == COLLECTION_TYPE_TIME) {
        return collection_time_parse(text, &value->integer);
    }
    value->text = text;
    return value->type == COLLECTION_TYPE_STRING ? COLLECTION_FIT_EXACT : COLLECTION_FIT_NONE;
}

static enum collection_fit convert_number(struct slice json, struct collection_value *value) {
    if (value->type == COLLECTION_TYPE_INT64) {
        return json_number_to_int64(json, &value->integer) ? COLLECTION_FIT_EXACT
                                                           : COLLECTION_FIT_NONE;
    }
    const double number = json_number_to_double(json);
    const bool is_safe = number >= -SAFE_INTEGER_MAX && number <= SAFE_INTEGER_MAX;
    if (value->type == COLLECTION_TYPE_INTEGER && is_safe) {
        value->integer = (int64_t)number;
        return (double)value->integer == number ? COLLECTION_FIT_EXACT : COLLECTION_FIT_NONE;
    }
    if (value->type != COLLECTION_TYPE_NUMBER || !isfinite(number)) { return COLLECTION_FIT_NONE; }
    value->number = number == 0 ? 0 : number;
    return is_safe || json_number_survives(json, number) ? COLLECTION_FIT_EXACT
                                                         : COLLECTION_FIT_ROUNDED;
}

enum collection_fit collection_value_convert(enum collection_type type, struct slice json,
                                             struct buf *scratch, struct collection_value *out) {
    struct collection_value value = {.type = type};
    enum collection_fit fit = COLLECTION_FIT_NONE;
    switch (json_kind_of(json)) {
    case JSON_KIND_MISSING:
    case JSON_KIND_NULL:
        value.is_null = true;
        fit = COLLECTION_FIT_EXACT;
        break;
    case JSON_KIND_FALSE:
    case JSON_KIND_TRUE:
        value.integer = json_kind_of(json) == JSON_KIND_TRUE;
        fit = type == COLLECTION_TYPE_BOOLEAN ? COLLECTION_FIT_EXACT : COLLECTION_FIT_NONE;
        break;
    case JSON_KIND_NUMBER:
        fit = convert_number(json, &value);
        break;
    case JSON_KIND_STRING:
        fit = convert_string(json, scratch, &value);
        break;
    case JSON_KIND_ARRAY:
    case JSON_KIND_OBJECT:
        break;
    }
    if (fit != COLLECTION_FIT_NONE) { *out = value; }
    return fit;
}

enum status collection_value_pack(struct buf *out, const struct collection_value *value) {
    struct tuple_writer writer = {.out = out};
    struct tuple_item item = {.bytes = value->text, .number = value->number};
    if (value->is_null) {
        item.type = TUPLE_NULL;
    } else if (value->type == COLLECTION_TYPE_STRING) {
        item.type = TUPLE_STRING;
    } else if (value->type == COLLECTION_TYPE_NUMBER) {
        item.type = TUPLE_DOUBLE;
    } else if (value->type == COLLECTION_TYPE_BOOLEAN) {
        item.type = value->integer != 0 ? TUPLE_TRUE : TUPLE_FALSE;
    } else {
        return tuple_write_int64(&writer, value->integer);
    }
    return tuple_write(&writer, item);
}
