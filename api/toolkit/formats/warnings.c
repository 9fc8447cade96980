// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/formats/warnings.h"

#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/csv.h"

#include <ctype.h>
#include <inttypes.h>
#include <string.h>

#define DIGITS "0123456789"

enum { OUTLIERS_MAX = 3 };  // more text keys than this among numeric ones are taken as intended

static void copy_start(char out[WARNINGS_EXAMPLE_SIZE], struct slice text) {
    const size_t size = text.size < WARNINGS_EXAMPLE_SIZE ? text.size : WARNINGS_EXAMPLE_SIZE - 1;
    if (size > 0) { memcpy(out, text.data, size); }
    out[size] = '\0';
}

void warnings_add(struct warnings *self, enum warnings_kind kind, uint64_t line,
                  struct slice example) {
    struct warnings_entry *entry = &self->entries[kind];
    if (entry->count++ > 0) { return; }
    entry->line = line;
    copy_start(entry->example, example);
}

// Matches 42.0, 42,00, 1.2E+11 and 1,234, given the text after the leading digits.
static bool is_number_format(const char *rest) {
    const char *group = rest;
    while (*group != '\0' && strchr(", '", *group) != NULL && strspn(group + 1, DIGITS) == 3) {
        group += 4;
    }
    if (*group == '\0') { return true; }
    if (*group == '.' || *group == ',') {
        if (group[1 + strspn(group + 1, "0")] == '\0') { return true; }
        group += 1 + strspn(group + 1, DIGITS);
    }
    // 12e34 may be a hexadecimal ID.
    if (toupper((uint8_t)*group) != 'E' || (group == rest && group[1] != '+')) { return false; }
    return group[1] != '\0' && group[1 + strspn(group + 1, "+" DIGITS)] == '\0';
}

static bool is_one_of(const char *text, const char *const *words) {
    const int first = tolower((uint8_t)text[0]);
    for (; *words != NULL; words++) {
        if (first == (*words)[0] && strcasecmp(text, *words) == 0) { return true; }
    }
    return false;
}

static bool has_control_character(struct slice key) {
    for (size_t i = 0; i < key.size; i++) {
        if (key.data[i] < ' ') { return true; }
    }
    return false;
}

void warnings_check_key(struct warnings *self, uint64_t line, struct slice key) {
    static const char *const totals[] = {"total",       "total:", "totals", "subtotal",
                                         "grand total", "sum",    NULL};
    static const char *const placeholders[] = {"null",  "nan",     "n/a",    "\\n", "#n/a",
                                               "#ref!", "#value!", "#name?", NULL};
    char text[WARNINGS_EXAMPLE_SIZE];
    copy_start(text, key);
    const char *number = text + (text[0] == '-');
    const size_t digits = strspn(number, DIGITS);
    if (csv_trim(key).size != key.size) {
        warnings_add(self, WARNINGS_SPACES, line, key);
    } else if (has_control_character(key)) {
        warnings_add(self, WARNINGS_CONTROL, line, key);
    } else if (digits > 0 && number[digits] == '\0') {
        self->numeric_count++;
    } else if ((digits > 0 && is_number_format(number + digits)) ||
               slice_has_prefix(key, SLICE_LITERAL("=\"")) ||
               (text[0] == '\'' && isdigit((uint8_t)text[1]))) {
        warnings_add(self, WARNINGS_NUMBER, line, key);
    } else if (is_one_of(text, placeholders) || text[strspn(text, "-")] == '\0') {
        warnings_add(self, WARNINGS_PLACEHOLDER, line, key);
    } else {
        warnings_add(self, is_one_of(text, totals) ? WARNINGS_TOTAL : WARNINGS_NOT_NUMERIC, line,
                     key);
    }
}

bool warnings_describe(const struct warnings *self, enum warnings_kind kind, struct buf *out) {
    static const char *const texts[WARNINGS_COUNT] = {
        [WARNINGS_TRIMMED] =
            "was trimmed; to keep whitespace around a key, quote it or use --keep-spaces",
        [WARNINGS_SPACES] = "was imported as a key, including the whitespace around it",
        [WARNINGS_CONTROL] = "was imported as a key, including a control character",
        [WARNINGS_NUMBER] =
            "looks like an ID that a spreadsheet reformatted, but was imported as written",
        [WARNINGS_PLACEHOLDER] = "looks like a missing value, but was imported as a key",
        [WARNINGS_TOTAL] = "looks like a totals row, but was imported as a key",
        [WARNINGS_NOT_NUMERIC] = "was imported as a key, although the other keys are integers",
        [WARNINGS_RULER] = "was skipped as the header's underline, as in a Markdown table",
        [WARNINGS_EXPIRY_COLUMN] = "is an ordinary column and sets no expiry time",
        [WARNINGS_NULL] = "is NULL, and was imported as an empty value",
    };
    const struct warnings_entry *entry = &self->entries[kind];
    if (entry->count == 0 ||
        (kind == WARNINGS_NOT_NUMERIC &&
         (entry->count > OUTLIERS_MAX || entry->count >= self->numeric_count))) {
        return false;
    }
    text_addf(out, "line %" PRIu64 ": \"", entry->line);
    text_escape(out, slice_from_string(entry->example), TEXT_LINE);
    text_addf(out, "\" %s", texts[kind]);
    if (entry->count > 1) { text_addf(out, " (%" PRIu64 " such rows)", entry->count); }
    return true;
}
