// SPDX-License-Identifier: Apache-2.0
// Parsing uses integer microseconds or bytes, because a double cannot hold 1.001s exactly. Suffixes
// are case-sensitive: "5m" is five minutes and "5M" is five million bytes.
#include "dataplane/base/units.h"

#include "dataplane/base/assert.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define DIGITS "0123456789"

static const struct suffix {
    const char *text;
    uint64_t scale;  // in microseconds or bytes
    const char *name;
} suffixes[] = {
    [UNITS_US] = {"us", 1, "microseconds"},
    [UNITS_MS] = {"ms", 1000, "milliseconds"},
    [UNITS_SECONDS] = {"s", 1000000, "seconds"},
    [UNITS_MINUTES] = {"m", 60000000, "minutes"},
    [UNITS_HOURS] = {"h", UINT64_C(3600000000), "hours"},
    [UNITS_DAYS] = {"d", UINT64_C(86400000000), "days"},
    [UNITS_BYTES] = {"B", 1, "bytes"},
    [UNITS_KIB] = {"KiB", UINT64_C(1) << 10, "KiB"},
    [UNITS_MIB] = {"MiB", UINT64_C(1) << 20, "MiB"},
    [UNITS_GIB] = {"GiB", UINT64_C(1) << 30, "GiB"},
    [UNITS_TIB] = {"TiB", UINT64_C(1) << 40, "TiB"},
    {"kB", 1000, NULL},
    {"MB", 1000000, NULL},
    {"GB", 1000000000, NULL},
    {"TB", UINT64_C(1000000000000), NULL},
    {"KB", 1000, NULL},
    {"k", 1000, NULL},
    {"M", 1000000, NULL},
    {"G", 1000000000, NULL},
};

enum { SUFFIX_COUNT = sizeof(suffixes) / sizeof(suffixes[0]) };

enum flaw { FLAW_NONE, FLAW_SYNTAX, FLAW_FRACTION, FLAW_RANGE };

static bool is_size(size_t suffix) {
    return suffix >= UNITS_BYTES;
}

const char *units_name(enum units_unit unit) {
    ASSERT(unit != UNITS_NONE);
    return suffixes[unit].name;
}

enum units_unit units_of_setting(const char *name) {
    const char *suffix = strrchr(name, '_');
    if (suffix == NULL) { return UNITS_NONE; }
    if (strcmp(suffix, "_ms") == 0) { return UNITS_MS; }
    if (strcmp(suffix, "_mb") == 0) { return UNITS_MIB; }
    return strcmp(suffix, "_bytes") == 0 ? UNITS_BYTES : UNITS_NONE;
}

// --- Parsing

// Returns the scale of a suffix of the same kind as `unit`, or 0.
static uint64_t scale_of(const char *text, size_t size, enum units_unit unit) {
    for (size_t i = UNITS_US; i < SUFFIX_COUNT; i++) {
        if (is_size(i) == is_size(unit) && strlen(suffixes[i].text) == size &&
            memcmp(suffixes[i].text, text, size) == 0) {
            return suffixes[i].scale;
        }
    }
    return 0;
}

// Adds `scale` times the decimal number in the first `size` characters of `text` to *sum.
static enum flaw add_scaled(const char *text, size_t size, uint64_t scale, uint64_t *sum) {
    const size_t point = strspn(text, DIGITS);
    uint64_t fraction = 0;
    for (size_t i = size - 1; i > point; i--) {
        fraction += (uint64_t)(text[i] - '0') * scale;
        if (fraction % 10 != 0) { return FLAW_FRACTION; }
        fraction /= 10;
    }
    uint64_t whole = 0;
    for (size_t i = 0; i < point; i++) {
        if (__builtin_mul_overflow(whole, 10, &whole) ||
            __builtin_add_overflow(whole, (uint64_t)(text[i] - '0') * scale, &whole)) {
            return FLAW_RANGE;
        }
    }
    return __builtin_add_overflow(*sum, whole, sum) || __builtin_add_overflow(*sum, fraction, sum)
               ? FLAW_RANGE
               : FLAW_NONE;
}

// Returns the length of the "12" or "12.5" that the text starts with, or 0.
static size_t number_size(const char *text) {
    const size_t whole = strspn(text, DIGITS);
    const size_t fraction = whole > 0 && text[whole] == '.' ? strspn(text + whole + 1, DIGITS) : 0;
    return fraction > 0 ? whole + 1 + fraction : whole;
}

static enum flaw read_value(const char *text, struct units_range range, uint64_t *value) {
    size_t size = number_size(text);
    if (size > 0 && text[size] == '\0' && !range.needs_unit) {
        return add_scaled(text, size, 1, value);
    }
    uint64_t sum = 0;
    do {
        size = number_size(text);
        const size_t suffix_size = strcspn(text + size, is_size(range.unit) ? "" : DIGITS);
        const uint64_t scale = scale_of(text + size, suffix_size, range.unit);
        if (size == 0 || scale == 0) { return FLAW_SYNTAX; }
        const enum flaw flaw = add_scaled(text, size, scale, &sum);
        if (flaw != FLAW_NONE) { return flaw; }
        text += size + suffix_size;
    } while (*text != '\0');
    *value = sum / suffixes[range.unit].scale;
    return sum % suffixes[range.unit].scale == 0 ? FLAW_NONE : FLAW_FRACTION;
}

static enum status explain(const char *text, struct units_range range, enum flaw flaw,
                           struct err *err) {
    static const char *const problems[] = {[FLAW_SYNTAX] = "not a valid ",
                                           [FLAW_FRACTION] = "not a whole number of ",
                                           [FLAW_RANGE] = "out of range"};
    const char *const subjects[] = {[FLAW_SYNTAX] = is_size(range.unit) ? "size" : "duration",
                                    [FLAW_FRACTION] = units_name(range.unit),
                                    [FLAW_RANGE] = ""};
    const bool bounded = range.max != UINT64_MAX;
    char ends[2][UNITS_TEXT_SIZE];
    char limits[3 * UNITS_TEXT_SIZE];
    (void)snprintf(limits, sizeof(limits), "; expected %s %s %s",
                   units_format(range.min, range.unit, ends[0]), bounded ? "to" : "or",
                   bounded ? units_format(range.max, range.unit, ends[1]) : "more");
    const bool bare = range.needs_unit && text[0] != '\0' && text[number_size(text)] == '\0';
    const char *all =
        is_size(range.unit) ? "B, KiB, MiB, GiB, TiB, kB, MB, GB, TB" : "us, ms, s, m, h, d";
    return err_set(err, STATUS_INVALID_ARGUMENT, "\"%.40s\" is %s%s%s%s (units: %s%s%s)", text,
                   problems[flaw], subjects[flaw], bare ? ": the unit is missing" : "",
                   bounded || range.min > 0 ? limits : "",
                   range.unit == UNITS_MIB ? "MiB, GiB, TiB" : all,
                   range.needs_unit ? "" : "; a bare number means ",
                   range.needs_unit ? "" : units_name(range.unit));
}

enum status units_parse(const char *text, struct units_range range, uint64_t *out,
                        struct err *err) {
    ASSERT(range.unit != UNITS_NONE);
    uint64_t value = 0;
    enum flaw flaw = read_value(text, range, &value);
    if (flaw == FLAW_NONE && (value < range.min || value > range.max)) { flaw = FLAW_RANGE; }
    if (flaw != FLAW_NONE) { return explain(text, range, flaw, err); }
    *out = value;
    return STATUS_OK;
}

// --- Formatting

char *units_format(uint64_t value, enum units_unit unit, char out[UNITS_TEXT_SIZE]) {
    const struct suffix *best = &suffixes[unit];
    uint64_t total = 0;
    if (unit == UNITS_NONE || __builtin_mul_overflow(value, best->scale, &total)) {
        // A plain count, or too large for anything but a bare number.
        (void)snprintf(out, UNITS_TEXT_SIZE, "%" PRIu64, value);
        return out;
    }
    for (size_t i = UNITS_US; i < SUFFIX_COUNT && total > 0; i++) {
        if (is_size(i) == is_size(unit) && suffixes[i].scale > best->scale &&
            total % suffixes[i].scale == 0) {
            best = &suffixes[i];
        }
    }
    (void)snprintf(out, UNITS_TEXT_SIZE, "%" PRIu64 "%s", total / best->scale, best->text);
    return out;
}

char *units_format_duration(uint64_t ns, char out[UNITS_TEXT_SIZE]) {
    const uint64_t seconds = ns / 1000000000;
    const uint64_t minutes = seconds / 60;
    const uint64_t hours = minutes / 60;
    if (ns < 1000) {
        (void)snprintf(out, UNITS_TEXT_SIZE, "%" PRIu64 " ns", ns);
    } else if (ns < 1000000) {
        (void)snprintf(out, UNITS_TEXT_SIZE, "%.1f us", (double)ns / 1e3);
    } else if (seconds == 0) {
        (void)snprintf(out, UNITS_TEXT_SIZE, "%.2f ms", (double)ns / 1e6);
    } else if (minutes == 0) {
        (void)snprintf(out, UNITS_TEXT_SIZE, "%.2f s", (double)ns / 1e9);
    } else if (hours == 0) {
        (void)snprintf(out, UNITS_TEXT_SIZE, "%" PRIu64 " min %02" PRIu64 " s", minutes,
                       seconds % 60);
    } else if (hours < 24) {
        (void)snprintf(out, UNITS_TEXT_SIZE, "%" PRIu64 " h %02" PRIu64 " min", hours,
                       minutes % 60);
    } else {
        (void)snprintf(out, UNITS_TEXT_SIZE, "%" PRIu64 " d %" PRIu64 " h", hours / 24, hours % 24);
    }
    return out;
}

char *units_format_size(uint64_t size, char out[UNITS_TEXT_SIZE]) {
    static const char *const names[] = {"KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
    if (size < 1024) {
        (void)snprintf(out, UNITS_TEXT_SIZE, "%" PRIu64 " B", size);
        return out;
    }
    double scaled = (double)size / 1024;
    size_t unit = 0;
    while (scaled >= 1024 && unit + 1 < sizeof(names) / sizeof(names[0])) {
        scaled /= 1024;
        unit++;
    }
    (void)snprintf(out, UNITS_TEXT_SIZE, "%.1f %s", scaled, names[unit]);
    return out;
}
