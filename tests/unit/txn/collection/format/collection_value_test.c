// SPDX-License-Identifier: Apache-2.0
// The spellings that release 0.5 accepts are covered by release_test.c.
#include "txn/collection/collection_value.h"

#include "tests/unit/txn/collection/format/format_kit.h"

TEST(test_value_ordinary_spellings_name_the_same_time) {
    const char *const texts[] = {"2026-01-02 03:04:00Z",           "2026-01-02t03:04:00z",
                                 "2026-01-02 04:04:00+01",         "2026-01-02T01:34:00-0130",
                                 "2026-01-02 04:04:00 +01:00",     "2026-01-02T03:04Z",
                                 "2026-01-02T03:04:00.0000009999Z"};
    for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++) {
        int64_t us = 0;
        assert_int_equal(collection_time_parse(S(texts[i]), &us), COLLECTION_FIT_LOOSE_TIME);
        assert_int_equal(us, INT64_C(1767323040000000));
    }
}

TEST(test_value_a_time_needs_a_zone_and_a_real_date) {
    const char *const texts[] = {"",
                                 "2026-01-02",
                                 "2026-01-02 03:04:05",
                                 "2026-01-02 03:04:05 ",
                                 "2026-02-29 03:04:05Z",
                                 "2026-01-02 03:04:05+1",
                                 "2026-01-02 03:04:05+013",
                                 "2026-01-02 03:04:05+01:",
                                 "2026-01-02 03:04:05.Z",
                                 "2026-01-02 03:04:05Z "};
    for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++) {
        assert_int_equal(collection_time_parse(S(texts[i]), &(int64_t){0}), COLLECTION_FIT_NONE);
    }
}
