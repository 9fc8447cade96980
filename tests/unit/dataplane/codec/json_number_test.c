// SPDX-License-Identifier: Apache-2.0
#include "dataplane/codec/json_number.h"

#include "tests/lib/test.h"

#include <math.h>
#include <stdio.h>

#define S slice_from_string

static void expect_int64(const char *text, int64_t expected) {
    int64_t actual = 1;
    assert_true(json_number_to_int64(S(text), &actual));
    assert_true(actual == expected);
}

TEST(test_json_integers_are_exact_in_any_spelling) {
    expect_int64("-0.0e-9", 0);
    expect_int64("1200e-2", 12);
    expect_int64("0.012E+4", 120);
    expect_int64("9223372036854775807", INT64_MAX);
    expect_int64("-9.223372036854775808e18", INT64_MIN);
    const char *const others[] = {"9223372036854775808",
                                  "-9223372036854775809",
                                  "1e19",
                                  "0.5",
                                  "1.0000000000000000000001",
                                  "18446744073709551617",
                                  "1e99999999999999999999999"};
    for (size_t i = 0; i < sizeof(others) / sizeof(*others); i++) {
        assert_false(json_number_to_int64(S(others[i]), &(int64_t){0}));
    }
}

TEST(test_json_numbers_compare_by_exact_value) {
    assert_true(json_number_equal(S("10.50"), S("1.05e1")));
    assert_true(json_number_equal(S("-0"), S("0e7")));
    assert_false(json_number_equal(S("1"), S("-1")));
    assert_false(json_number_equal(S("9007199254740992"), S("9007199254740993")));
    assert_false(json_number_equal(S("1e99999999999999999998"), S("1e99999999999999999999")));
}

TEST(test_json_a_distant_digit_breaks_a_tie_between_doubles) {
    char text[2000];
    (void)snprintf(text, sizeof(text), "9007199254740993.%01000d", 0);
    assert_true(json_number_to_double(S(text)) == 9007199254740992.0);
    (void)snprintf(text, sizeof(text), "9007199254740993.%01000d", 1);
    assert_true(json_number_to_double(S(text)) == 9007199254740994.0);
    assert_true(isinf(json_number_to_double(S("-1e999"))));
}

TEST(test_json_doubles_print_in_their_shortest_form) {
    const char *const texts[] = {"0",
                                 "-1.5",
                                 "0.30000000000000004",
                                 "0.000001",
                                 "1e-7",
                                 "5e-324",
                                 "100000000000000000000",
                                 "1e21",
                                 "1.7976931348623157e308",
                                 "5.684341886080802e-14"};
    for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++) {
        char text[JSON_NUMBER_TEXT_SIZE];
        (void)json_number_print(json_number_to_double(S(texts[i])), text);
        assert_string_equal(text, texts[i]);
    }
}
