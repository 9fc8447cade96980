// SPDX-License-Identifier: Apache-2.0
#include "api/tools/diagnose/report/report.h"
#include "dataplane/base/civil.h"

#include <ctype.h>
#include <string.h>

// Milliseconds of this many digits can be added up as microseconds without overflow.
enum { DIGITS_MAX = 14 };

static int64_t parse_number(struct slice text) {
    const bool negative = text.size > 0 && text.data[0] == '-';
    if (text.size > DIGITS_MAX) { return 0; }
    int64_t value = 0;
    for (size_t i = negative; i < text.size; i++) {
        if (!isdigit(text.data[i])) { return 0; }
        value = value * 10 + (text.data[i] - '0');
    }
    return negative ? -value : value;
}

static bool parse_time(struct slice text, uint64_t *out_us) {
    static const char form[] = "0000-00-00T00:00:00.000000Z";
    uint32_t parts[8] = {0};
    uint32_t *part = parts;
    if (text.size != strlen(form)) { return false; }
    for (size_t i = 0; i < text.size; i++) {
        if (form[i] == '0' && isdigit(text.data[i])) {
            *part = *part * 10 + (uint32_t)(text.data[i] - '0');
        } else if (text.data[i] == (uint8_t)form[i]) {
            part++;
        } else {
            return false;
        }
    }
    return civil_to_us(
        (struct civil){parts[0], parts[1], parts[2], parts[3], parts[4], parts[5], parts[6]},
        out_us);
}

bool report_line_next(struct slice *fields, struct report_field *out) {
    const uint8_t *equals = fields->size > 0 ? memchr(fields->data, '=', fields->size) : NULL;
    if (equals == NULL) { return false; }
    const uint8_t *end = fields->data + fields->size;
    const uint8_t *key = fields->data + (fields->data[0] == ' ');
    const bool quoted = equals + 1 < end && equals[1] == '"';
    const uint8_t *value = equals + 1 + quoted;
    const uint8_t *at = value;
    while (at < end && *at != (quoted ? '"' : ' ')) {
        at += *at == '\\' && at + 1 < end ? 2 : 1;
    }
    *out = (struct report_field){slice_make(key, (size_t)(equals - key)),
                                 slice_make(value, (size_t)(at - value))};
    at += quoted && at < end;
    *fields = slice_make(at, (size_t)(end - at));
    return true;
}

struct slice report_line_field(struct slice fields, const char *key) {
    const size_t size = strlen(key);
    struct report_field field;
    while (report_line_next(&fields, &field)) {
        if (field.key.size == size && memcmp(field.key.data, key, size) == 0) {
            return field.value;
        }
    }
    return SLICE_LITERAL("");
}

int64_t report_line_number(struct slice fields, const char *key) {
    return parse_number(report_line_field(fields, key));
}

bool report_line_has(struct slice fields, const char *key, const char *value) {
    return slice_equal(report_line_field(fields, key), slice_from_string(value));
}

static bool take(struct slice *fields, struct slice key, struct slice *out_value) {
    struct slice rest = *fields;
    struct report_field field;
    if (!report_line_next(&rest, &field) || !slice_equal(field.key, key)) { return false; }
    *fields = rest;
    *out_value = field.value;
    return true;
}

bool report_line_parse(struct slice text, struct report_line *out) {
    while (text.size > 0 && isspace(text.data[text.size - 1])) {
        text.size--;
    }
    const uint8_t *start = text.size > 0 ? memmem(text.data, text.size, "ts=", 3) : NULL;
    if (start == NULL) { return false; }
    out->prefix = slice_make(text.data, (size_t)(start - text.data));
    out->text = out->fields = slice_make(start, text.size - out->prefix.size);
    struct slice value;
    uint64_t wall_us = 0;
    if (!take(&out->fields, SLICE_LITERAL("ts"), &value) || !parse_time(value, &wall_us)) {
        return false;
    }
    (void)take(&out->fields, SLICE_LITERAL("hlc"), &value);  // release 0.1 has none
    if (!take(&out->fields, SLICE_LITERAL("level"), &out->level) ||
        !take(&out->fields, SLICE_LITERAL("event"), &out->event)) {
        return false;
    }
    out->time_us = (int64_t)wall_us - report_line_number(out->fields, "skew_ms") * 1000;
    return true;
}
