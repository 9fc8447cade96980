// SPDX-License-Identifier: Apache-2.0
// Points in time as clocks, logs and people write them.
#include "api/toolkit/base/moment.h"

#include "tests/lib/test.h"

#include <stddef.h>
#include <string.h>

#define NOON_US UINT64_C(1795176000000000)  // 2026-11-20T12:00:00Z

static uint64_t parse(const char *text) {
    uint64_t timestamp = 0;
    struct err err = {0};
    if (moment_parse(text, NOON_US + UINT64_C(5400000000), &timestamp, &err) != STATUS_OK) {
        fail_msg("%s", err.message);
    }
    return timestamp;
}

TEST(test_moment_has_many_spellings) {
    static const char *const noon[] = {"2026-11-20T12:00:00Z",
                                       "2026-11-20t12:00:00z",
                                       "2026-11-20T13:00:00+01:00",
                                       "2026-11-20 06:30:00 -0530",
                                       "2026-11-21 01:00+13",
                                       "2026-11-20 12:00:00 UTC",
                                       "1795176000",
                                       "@1795176000",
                                       "1795176000s",
                                       "1795176000000",
                                       "1795176000000ms",
                                       "1795176000000000",
                                       "1795176000000000999",
                                       "7353040896000000000",
                                       "-90m",
                                       "-1h30m"};
    for (size_t i = 0; i < sizeof(noon) / sizeof(noon[0]); i++) {
        assert_int_equal(parse(noon[i]), NOON_US * 4096);
    }
    assert_int_equal(parse("2026-11-20T12:00:00.000000Z+7"), NOON_US * 4096 + 7);
    assert_int_equal(parse("2026-11-20T13:00:00,123456789+01:00"), (NOON_US + 123456) * 4096);
    assert_int_equal(parse("7364414672896000007"), UINT64_C(7364414672896000007));
    assert_int_equal(parse("1999-12-31T23:59:59Z"), UINT64_C(946684799000000) * 4096);
    assert_int_equal(parse("1795176000.25"), (NOON_US + 250000) * 4096);
    assert_int_equal(parse("1795176000250"), (NOON_US + 250000) * 4096);
}

TEST(test_moment_is_not_guessed) {
    static const char *const rows[][2] = {{"2026-11-20", "zone"},
                                          {"2026-11-20 12:00:00", "zone"},
                                          {"2026-11-20 12:00:00 CET", "zone"},
                                          {"2026-02-30T12:00:00Z", "a valid date"},
                                          {"20261120", "Unix"},
                                          {"20261120120000", "Unix"},
                                          {"1795176000ms", "Unix"},
                                          {"noon", "not a valid timestamp"},
                                          {"5m", "-5m"},
                                          {"30s", "-5m"},
                                          {"-5", "-5m"},
                                          {"-", "-5m"},
                                          {"", "-5m"},
                                          {"-99999d", "-5m"}};
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        uint64_t timestamp = 0;
        struct err err = {0};
        assert_int_equal(moment_parse(rows[i][0], NOON_US, &timestamp, &err),
                         STATUS_INVALID_ARGUMENT);
        assert_non_null(strstr(err.message, rows[i][1]));
    }
}
