// SPDX-License-Identifier: Apache-2.0
// Settings: from which version on, their bounds, and that deltas carry them in any order.
#include "controlplane/catalog/catalog_settings.h"

#include "tests/lib/test.h"
#include "tests/unit/controlplane/catalog/catalog_kit.h"

#include <stddef.h>
#include <stdint.h>

static enum status set(struct catalog *catalog, uint64_t splits, uint64_t size) {
    const struct catalog_set command = {
        2, {{CATALOG_KEY_SPLITS, splits}, {CATALOG_KEY_RANGES_SIZE_MAX_MB, size}}};
    struct buf bytes;
    struct codec_writer w;
    buf_init(&bytes, 1024);
    codec_writer_init(&w, &bytes);
    catalog_set_encode(&w, &command);
    const enum status st = kit_apply(catalog, buf_slice(&bytes)).status;
    buf_deinit(&bytes);
    return st;
}

static void take_delta(const struct catalog *catalog, struct buf *out) {
    struct codec_writer w;
    buf_init(out, 1 << 16);
    codec_writer_init(&w, out);
    catalog_encode_delta(catalog, 0, &w);
}

TEST(test_catalog_settings_are_gated_and_taken_as_a_whole) {
    struct catalog *catalog = kit_cluster(1);
    assert_int_equal(set(catalog, 0, 1), STATUS_FAILED_PRECONDITION);
    assert_int_equal(kit_raise(catalog, 6, 1).status, STATUS_OK);
    assert_int_equal(set(catalog, 0, 0), STATUS_INVALID_ARGUMENT);
    assert_int_equal(catalog_setting(catalog, CATALOG_KEY_SPLITS), 1);
    assert_int_equal(set(catalog, 0, 1), STATUS_OK);
    assert_int_equal(catalog_setting(catalog, CATALOG_KEY_SPLITS), 0);
    assert_int_equal(catalog_setting(catalog, CATALOG_KEY_RANGES_SIZE_MAX_MB), 1);
    assert_int_equal(catalog_setting(catalog, CATALOG_KEY_RANGES_PAUSE_MAX_MS), 100);
    const uint64_t version = catalog_version(catalog);
    assert_int_equal(set(catalog, 0, 1), STATUS_OK);
    assert_int_equal(catalog_version(catalog), version);
    catalog_destroy(catalog);
}

TEST(test_catalog_settings_outlast_a_late_delta) {
    struct catalog *catalog = kit_cluster(1);
    struct catalog *copy = catalog_create();
    struct buf early;
    struct buf late;
    assert_int_equal(kit_raise(catalog, 6, 1).status, STATUS_OK);
    assert_int_equal(set(catalog, 0, 7), STATUS_OK);
    take_delta(catalog, &early);
    assert_int_equal(set(catalog, 1, 8), STATUS_OK);
    take_delta(catalog, &late);
    assert_int_equal(catalog_apply_delta(copy, buf_slice(&late)), STATUS_OK);
    assert_int_equal(catalog_apply_delta(copy, buf_slice(&early)), STATUS_OK);
    assert_int_equal(catalog_setting(copy, CATALOG_KEY_RANGES_SIZE_MAX_MB), 8);
    assert_int_equal(catalog_digest(copy), catalog_digest(catalog));
    buf_deinit(&early);
    buf_deinit(&late);
    catalog_destroy(copy);
    catalog_destroy(catalog);
}

TEST(test_catalog_settings_accept_words_in_any_case) {
    struct catalog_set set = {0};
    assert_int_equal(catalog_set_add(&set, "auth", "ON", NULL), STATUS_OK);
    assert_int_equal(catalog_set_add(&set, "detours", "Off", NULL), STATUS_OK);
    assert_int_equal(catalog_set_add(&set, "ranges.size_max_mb", "DEFAULT", NULL), STATUS_OK);
    assert_int_equal(set.items[0].value, 1);
    assert_int_equal(set.items[1].value, 0);
}

TEST(test_catalog_settings_refuse_wrong_text) {
    static const char *const wrong[][2] = {
        {"split", "on"},
        {"splits", "1"},
        {"ranges.size_max_mb", "5s"},
        {"ranges.size_max_mb", "2TiB"},
        {"catalog.voters_max", "3s"},
        {"ranges.size_max_mb", ""},
        {"ranges.size_max_mb", "0"},
        {"ranges.size_max_mb", "-1"},
        {"ranges.size_max_mb", "1048577"},
        {"ranges.size_max_mb", "18446744073709551617"},
    };
    struct catalog_set command = {0};
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        assert_int_equal(catalog_set_add(&command, wrong[i][0], wrong[i][1], NULL),
                         STATUS_INVALID_ARGUMENT);
    }
    assert_int_equal(catalog_set_add(&command, "ranges.size_max_mb", "default", NULL), STATUS_OK);
    assert_int_equal(catalog_set_add(&command, "ranges.size_max_mb", "3", NULL),
                     STATUS_INVALID_ARGUMENT);
    assert_int_equal(command.count, 1);
    assert_int_equal(command.items[0].value, 512);
    assert_int_equal(catalog_set_add(&command, "placement.rest_ms", "2m", NULL), STATUS_OK);
    assert_int_equal(command.items[1].value, 120000);
}
