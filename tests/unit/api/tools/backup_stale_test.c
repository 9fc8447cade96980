// SPDX-License-Identifier: Apache-2.0
// Which of two saved parts of the catalog a restore uses.
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "tests/lib/test.h"

#include <stdint.h>

enum { UNKNOWN = 0 };

static json_t *fresh(uint64_t version) {
    return json_pack("{s:o}", "version", backup_json_from_number(version));
}

static json_t *stale(uint64_t version) {
    return json_pack("{s:o,s:b}", "version", backup_json_from_number(version), "stale", true);
}

// Checks that all comparisons of the two parts agree, and frees both.
static bool later_wins(json_t *earlier, json_t *later) {
    cli_json_timestamp(earlier, "timestamp", 1);
    cli_json_timestamp(later, "timestamp", 2);
    const bool wins = backup_stale_supersedes(later, earlier);
    assert_int_equal(backup_stale_supersedes(earlier, later), !wins);
    assert_int_equal(backup_stale_is_behind(later, earlier), !wins);
    assert_true(backup_stale_supersedes(later, NULL));
    assert_false(backup_stale_supersedes(NULL, later));
    json_decref(earlier);
    json_decref(later);
    return wins;
}

TEST(test_a_stale_part_needs_a_higher_version) {
    assert_false(later_wins(fresh(5), stale(4)));
    assert_false(later_wins(fresh(5), stale(5)));
    assert_true(later_wins(fresh(5), stale(6)));
    assert_false(later_wins(stale(5), stale(4)));
    assert_true(later_wins(stale(5), stale(6)));
}

TEST(test_a_fresh_part_wins_after_a_reset) {
    assert_true(later_wins(fresh(5), fresh(4)));
    assert_true(later_wins(stale(5), fresh(4)));
}

TEST(test_time_decides_if_a_version_is_unknown) {
    assert_true(later_wins(fresh(5), stale(UNKNOWN)));
    assert_true(later_wins(fresh(UNKNOWN), stale(5)));
    assert_true(later_wins(json_object(), stale(UNKNOWN)));
}
