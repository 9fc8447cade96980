// SPDX-License-Identifier: Apache-2.0
// Durations and sizes: accepted spellings, rejected ones with their reason, and formatting.
#include "dataplane/base/units.h"

#include "tests/lib/test.h"

#include <stddef.h>
#include <string.h>

struct example {
    const char *text;
    enum units_unit unit;
    uint64_t value;
};

static uint64_t parsed(const char *text, enum units_unit unit) {
    const struct units_range range = {.unit = unit, .max = UINT64_MAX};
    uint64_t value = 0;
    struct err err = {0};
    if (units_parse(text, range, &value, &err) != STATUS_OK) { fail_msg("%s", err.message); }
    return value;
}

static void assert_rejected(const char *text, struct units_range range, const char *reason) {
    uint64_t value = 77;
    struct err err = {0};
    assert_int_equal(units_parse(text, range, &value, &err), STATUS_INVALID_ARGUMENT);
    assert_int_equal(value, 77);
    if (strstr(err.message, reason) == NULL) { fail_msg("%s", err.message); }
}

TEST(test_units_parse_converts_exactly) {
    static const struct example examples[] = {
        {"250", UNITS_MS, 250},          {"010", UNITS_MIB, 10},
        {"1.001s", UNITS_MS, 1001},      {"1h30m", UNITS_SECONDS, 5400},
        {"30m1h", UNITS_MINUTES, 90},    {"48h", UNITS_DAYS, 2},
        {"0.25ms", UNITS_US, 250},       {"1.5000000000000000000000d", UNITS_HOURS, 36},
        {"1.5GiB", UNITS_MIB, 1536},     {"2KB", UNITS_BYTES, 2000},
        {"2k", UNITS_BYTES, 2000},       {"1.5M", UNITS_BYTES, 1500000},
        {"1G", UNITS_BYTES, 1000000000},
    };
    for (size_t i = 0; i < sizeof(examples) / sizeof(examples[0]); i++) {
        assert_int_equal(parsed(examples[i].text, examples[i].unit), examples[i].value);
    }
}

TEST(test_units_parse_says_what_is_wrong) {
    const struct units_range time = {.unit = UNITS_MS, .min = 1, .max = 3600000};
    const struct units_range size = {.unit = UNITS_MIB, .max = UINT64_MAX, .needs_unit = true};
    static const char *const malformed[] = {"",    "s",    "-1s", "+1s", " 1s",    "1 s",     "1.s",
                                            ".5s", "1h30", "1e3", "5S",  "1.2.3s", "1GiB1MiB"};
    for (size_t i = 0; i < sizeof(malformed) / sizeof(malformed[0]); i++) {
        assert_rejected(malformed[i], time, "not a valid duration");
        assert_rejected(malformed[i], size, "not a valid size");
    }
    assert_rejected("5M", time,
                    "\"5M\" is not a valid duration; expected 1ms to 1h "
                    "(units: us, ms, s, m, h, d; a bare number means milliseconds)");
    assert_rejected("5m", size, "not a valid size (units: MiB, GiB, TiB)");
    assert_rejected("5", size, "not a valid size: the unit is missing");
    assert_rejected("1.5", time, "not a whole number of milliseconds");
    assert_rejected("1500us", time, "not a whole number of milliseconds");
    assert_rejected("1.0000001s", time, "not a whole number of milliseconds");
    assert_rejected("64MB", size, "not a whole number of MiB");
    assert_rejected("0s", time, "out of range");
    assert_rejected("1h1ms", time, "out of range");
    // Each of these would wrap around to a value in range.
    assert_rejected("18446744073709551617", time, "out of range");
    assert_rejected("18446744073709551615us1001us", time, "out of range");
    assert_rejected("16777217TiB", size, "out of range");
}

TEST(test_units_format_is_read_back) {
    static const struct example examples[] = {
        {"0s", UNITS_SECONDS, 0},
        {"1500ms", UNITS_MS, 1500},
        {"90s", UNITS_MS, 90000},
        {"7d", UNITS_SECONDS, 604800},
        {"1023B", UNITS_BYTES, 1023},
        {"4KiB", UNITS_BYTES, 4096},
        {"64MB", UNITS_BYTES, 64000000},
        {"1000MiB", UNITS_MIB, 1000},
        {"2TiB", UNITS_GIB, 2048},
        {"3TB", UNITS_BYTES, 3000000000000},
        {"18446744073709551615", UNITS_MS, UINT64_MAX},
    };
    char text[UNITS_TEXT_SIZE];
    for (size_t i = 0; i < sizeof(examples) / sizeof(examples[0]); i++) {
        assert_string_equal(units_format(examples[i].value, examples[i].unit, text),
                            examples[i].text);
        assert_int_equal(parsed(text, examples[i].unit), examples[i].value);
    }
}

TEST(test_units_measurements_use_a_readable_unit) {
    char text[UNITS_TEXT_SIZE];
    assert_string_equal(units_format_duration(999, text), "999 ns");
    assert_string_equal(units_format_duration(12300, text), "12.3 us");
    assert_string_equal(units_format_duration(4560000, text), "4.56 ms");
    assert_string_equal(units_format_duration(1200000000, text), "1.20 s");
    assert_string_equal(units_format_duration(125000000000, text), "2 min 05 s");
    assert_string_equal(units_format_duration(3900000000000, text), "1 h 05 min");
    assert_string_equal(units_format_duration(UINT64_MAX, text), "213503 d 23 h");
    assert_string_equal(units_format_size(512, text), "512 B");
    assert_string_equal(units_format_size(3565158, text), "3.4 MiB");
    assert_string_equal(units_format_size(UINT64_MAX, text), "16.0 EiB");
}
