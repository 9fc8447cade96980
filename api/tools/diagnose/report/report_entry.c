// SPDX-License-Identifier: Apache-2.0
// The parts that all entries of a report share, as JSON and as text.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/json_text.h"
#include "api/tools/diagnose/report/report_internal.h"
#include "dataplane/base/array.h"
#include "dataplane/base/civil.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

enum { SENTENCE_SIZE = 2048 };

bool report__set_has(const struct report_set *set, uint32_t node) {
    for (uint32_t i = 0; i < set->count; i++) {
        if (set->nodes[i] == node) { return true; }
    }
    return false;
}

void report__set_add(struct report_set *set, uint32_t node) {
    if (set->count == REPORT_SET_MAX || report__set_has(set, node)) { return; }
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, set->count, set->nodes[at] < node);
    memmove(set->nodes + at + 1, set->nodes + at, (set->count++ - at) * sizeof(node));
    set->nodes[at] = node;
}

json_t *report__set_json(const struct report_set *set) {
    json_t *array = json_array();
    for (uint32_t i = 0; i < set->count; i++) {
        if (set->nodes[i] != 0) { (void)json_array_append_new(array, json_integer(set->nodes[i])); }
    }
    return array;
}

char *report__set_text(const struct report_set *set, char out[REPORT_SET_TEXT_SIZE]) {
    size_t size = 0;
    (void)snprintf(out, REPORT_SET_TEXT_SIZE, "an unidentified node");
    if (set->count == 1 && set->nodes[0] == 0) { return out; }
    for (uint32_t i = 0; i < set->count; i++) {
        const char *before = i + 1 < set->count ? "," : " and";
        if (i == 0) { before = set->count == 1 ? "node" : "nodes"; }
        size += (size_t)snprintf(out + size, REPORT_SET_TEXT_SIZE - size, "%s %u", before,
                                 set->nodes[i]);
    }
    return out;
}

char *report__duration(int64_t us, char out[TEXT_SIZE]) {
    if (us >= 60 * REPORT_SECOND) {
        return text_format_duration(MIN((uint64_t)us + REPORT_SECOND / 2, CIVIL_US_MAX) * 1000,
                                    out);
    }
    if (us >= REPORT_SECOND) {
        (void)snprintf(out, TEXT_SIZE, "%.1f s", (double)us / REPORT_SECOND);
    } else {
        (void)snprintf(out, TEXT_SIZE, "%" PRId64 " ms", us / 1000);
    }
    return out;
}

static uint64_t on_calendar(int64_t us) {
    return us < 0 ? 0 : MIN((uint64_t)us, CIVIL_US_MAX);
}

char *report__time(int64_t us, char out[TEXT_SIZE]) {
    (void)civil_format(on_calendar(us), out);
    out[strlen("2026-11-20")] = ' ';
    out[strlen("2026-11-20 12:00:00.123")] = '\0';
    return out;
}

json_t *report__sentence(const char *format, ...) {
    char text[SENTENCE_SIZE];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    text[0] = (char)toupper((unsigned char)text[0]);
    return json_text_escaped(slice_from_string(text));
}

void report__note(struct report *self, json_t *sentence) {
    bool repeated = false;
    for (size_t i = 0; i < json_array_size(self->notes); i++) {
        repeated |= json_equal(json_array_get(self->notes, i), sentence) != 0;
    }
    if (!repeated) { (void)json_array_append(self->notes, sentence); }
    json_decref(sentence);
}

void report__set_time(json_t *object, const char *name, int64_t us) {
    char text[TEXT_SIZE];
    cli_json_string(object, name, civil_format(on_calendar(us), text));
    (void)snprintf(text, sizeof(text), "%s_us", name);
    cli_json_u64(object, text, on_calendar(us));
}

json_t *report__add_entry(json_t *list, char letter, const char *kind,
                          const struct report_fact *fact) {
    json_t *entry =
        json_pack("{s:o, s:s, s:o}", "id", json_sprintf("%c%zu", letter, json_array_size(list) + 1),
                  "kind", kind, "nodes", report__set_json(&(struct report_set){1, {fact->node}}));
    report__set_time(entry, "from", fact->from);
    report__set_time(entry, "to", fact->to);
    cli_json_bool(entry, "open", fact->open);
    cli_json_string(entry, "text", "");
    (void)json_object_set_new(entry, "evidence", json_pack("[s*, s*]", fact->line, fact->end_line));
    (void)json_array_append_new(list, entry);
    return entry;
}

void report__set_cause(json_t *entry, const struct report_fault *fault, bool logged, json_t *why) {
    (void)json_object_set_new(entry, "cause",
                              json_pack("{s:o, s:s, s:o}", "id", json_sprintf("F%u", fault->number),
                                        "basis", logged ? "logged" : "inferred", "text", why));
}

const char *report__copy_field(json_t *entry, const char *name, const char *line, const char *key) {
    const struct slice value = report_line_field(slice_from_string(line), key);
    if (value.size > 0) {
        (void)json_object_set_new(entry, name, json_stringn((const char *)value.data, value.size));
    }
    return report__string(entry, name);
}
