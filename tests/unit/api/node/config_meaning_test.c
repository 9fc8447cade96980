// SPDX-License-Identifier: Apache-2.0
// A configuration means what its author would expect, or the node reports the difference.
#include "api/node/config.h"
#include "tests/lib/test.h"

#include <stdio.h>
#include <string.h>

#define BASE "data_dir: /d\n"

static struct node_config parsed(const char *text) {
    struct node_config config;
    struct err err = {0};
    const enum status st = node_config_parse(slice_from_string(text), "f", &config, &err);
    assert_string_equal(err.message, "");
    assert_int_equal(st, STATUS_OK);
    return config;
}

static void refuse(const char *text, const char *fragment) {
    struct node_config config;
    struct err err = {0};
    assert_int_equal(node_config_parse(slice_from_string(text), "f", &config, &err),
                     STATUS_INVALID_ARGUMENT);
    if (strstr(err.message, fragment) == NULL) { fail_msg("%s", err.message); }
}

static void reported(const char *setting) {
    check_expected_ptr(setting);
}

static void suspected(const char *setting, const char *value, const char *why) {
    (void)value;
    (void)why;
    reported(setting);
}

static void compare(const char *before, const char *after) {
    const struct node_config a = parsed(before);
    const struct node_config b = parsed(after);
    node_config_each_pending(&a, &b, reported);
}

// Regression: null became a region, zone or file of that name.
TEST(test_config_null_means_unset) {
    compare(BASE, BASE "region: ~\nzone: null\naudit: {file: NULL}\ntls: {dir: Null}\n");
    compare(BASE, BASE "tls:\njoin:\nzone:\nlisten: {rpc: ~}\nlimits: {cache_mb: }\nlog: ~\n");
    assert_string_equal(parsed(BASE "zone: 'null'").zone, "null");
    refuse("data_dir: null", "data_dir: a value is required");
}

// Regression: all of these were refused.
TEST(test_config_common_spellings_are_read) {
    compare(BASE "zone: a\n", "\ufeff" BASE "zone: a\r\n");
    compare(BASE "dev: true\nlatitude: 1.5\nlimits: {cache_mb: 16, write_buffer_mb: 2}",
            BASE "insecure: False\ndev: 'TRUE'\nlatitude: '1.5'\nlimits.cache_mb: \"16\"\n"
                 "limits: {write_buffer_mb: 2}");
    refuse(BASE "log.level: warn\nlog: {level: info}", "f:3: log.level: already set on line 2");
    refuse(BASE "log: {level: ~}\nlog.level: warn", "f:3: log.level: already set on line 2");
    struct node_config config;
    static const uint16_t utf16[] = u"\ufeffdata_dir: /d";
    assert_int_equal(node_config_parse(slice_make(utf16, sizeof(utf16) - 2), "f", &config, NULL),
                     STATUS_OK);
    assert_string_equal(config.data_dir, "/d");
}

TEST(test_config_errors_name_invisible_characters) {
    refuse("\ufeff" BASE "# \u00a0\nlog:\n\tlevel: info\n", "line 4 has a tab");
    refuse("data_dir:\u00a0/d\nzone: a\n", "line 1 has a no-break space");
    refuse(BASE "log:\n  level:\u00a0info\n", "line 3 has a no-break space");
    refuse(BASE "log:\n\u00a0\u00a0level: info\n", "line 3 has a no-break space");
    refuse(BASE "zone: \u201ca\u201d\n", "line 2 has a curly quote");
    refuse(BASE "zone\u200b: a\n", "line 2 has a zero-width space");
}

TEST(test_config_suspicious_text_is_reported) {
    static const char *const values[] = {"None",    "false",     "stdout",   "~/a",
                                         "$HOME/a", "'{{ a }}'", "<path>",   "s3://a",
                                         "/a#b",    "/a,",       "/a\u00a0", "\u201c/a\u201d"};
    struct node_config config;
    for (size_t i = 0; i < sizeof(values) / sizeof(values[0]); i++) {
        char text[64];
        (void)snprintf(text, sizeof(text), BASE "audit.file: %s", values[i]);
        config = parsed(text);
        expect_string(reported, setting, "audit.file");
        node_config_each_suspicious(&config, suspected);
    }
    config = parsed("data_dir: /caf\u00e9 1\nregion: 'no'\nzone: 1\njoin: ['[::1]:1', '$SEED:1']");
    expect_string(reported, setting, "join");
    node_config_each_suspicious(&config, suspected);
}

TEST(test_config_changes_of_every_type_are_pending) {
    static const char *const names[] = {"tls.dir",      "data_dir", "listen.rpc", "advertise.rpc",
                                        "join",         "zone",     "latitude",   "dev",
                                        "read.threads", "join"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        expect_string(reported, setting, names[i]);
    }
    compare(BASE "join: [a:1, b:1]",
            "{data_dir: /e, listen.rpc: a:1, advertise.rpc: a:1, join: [a:1, c:1], zone: z, "
            "latitude: 1, dev: true, read.threads: 1, tls.dir: /t}");
    compare(BASE "tls.dir: /a", BASE "tls.dir: /b\njoin: [a:1]\nlog: {level: warn, slow_ms: 1}");
}

enum { HOST_MB = 65536 };

TEST(test_config_memory_defaults_follow_the_limit) {
    const struct node_config defaults = parsed(BASE);
    struct node_config config = defaults;
    assert_int_equal(node_config_fit_memory(&config, UINT64_C(2) << 30, HOST_MB).open_calls_max,
                     16384);
    node_config_each_pending(&defaults, &config, reported);
    assert_int_equal(node_config_fit_memory(&config, 512 << 20, HOST_MB).log_write_buffer_size,
                     16 << 20);
    assert_int_equal(config.cache_mb, 64);
    assert_int_equal(config.write_buffer_mb, 16);
    assert_int_equal(config.max_inflight_bytes, 32 << 20);
    assert_int_equal(node_config_fit_memory(&config, 0, HOST_MB).open_calls_max, 1280);
    assert_int_equal(node_config_check(&config, NULL), STATUS_OK);
}

TEST(test_config_a_host_that_may_be_shared_is_not_filled) {
    struct node_config config = parsed(BASE);
    assert_int_equal(node_config_fit_memory(&config, UINT64_MAX, HOST_MB).limit_mb, 0);
    assert_int_equal(config.cache_mb, 256);
}

TEST(test_config_only_the_cache_grows_with_a_large_host) {
    const struct node_config defaults = parsed(BASE "nodes_per_host: 1");
    struct node_config config = defaults;
    const struct node_config_memory memory = node_config_fit_memory(&config, UINT64_MAX, HOST_MB);
    assert_int_equal(memory.limit_mb, 0);
    assert_int_equal(memory.usable_mb, HOST_MB);
    assert_int_equal(config.cache_mb, 16128);
    config.cache_mb = defaults.cache_mb;
    node_config_each_pending(&defaults, &config, reported);
    (void)node_config_fit_memory(&config, UINT64_MAX, 1 << 30);
    assert_int_equal(config.cache_mb, 1 << 20);
}

TEST(test_config_a_small_or_shared_host_is_a_memory_limit) {
    struct node_config config = parsed(BASE);
    assert_int_equal(node_config_fit_memory(&config, UINT64_MAX, 1024).limit_mb, 1024);
    assert_int_equal(config.cache_mb, 128);
    config.nodes_per_host = 4;
    assert_int_equal(node_config_fit_memory(&config, UINT64_MAX, 4096).limit_mb, 1024);
    assert_int_equal(node_config_fit_memory(&config, UINT64_C(32) << 30, HOST_MB).limit_mb, 16384);
    assert_int_equal(node_config_fit_memory(&config, UINT64_C(3) << 30, HOST_MB).limit_mb, 3072);
}

// The limit on the sets that a commit changes grows with any memory limit above 2 GiB.
TEST(test_config_a_share_of_the_host_admits_no_more_than_no_limit) {
    struct node_config config = parsed(BASE);
    for (config.nodes_per_host = 1; config.nodes_per_host <= 4; config.nodes_per_host++) {
        for (uint64_t host_mb = 2048; host_mb <= HOST_MB; host_mb += 512) {
            assert_in_range(node_config_fit_memory(&config, UINT64_MAX, host_mb).limit_mb, 0, 2048);
        }
    }
    config.nodes_per_host = 4;
    assert_int_equal(node_config_fit_memory(&config, UINT64_MAX, HOST_MB).limit_mb, 0);
    assert_int_equal(config.cache_mb, 3840);
}

TEST(test_config_explicit_memory_settings_win) {
    struct node_config config =
        parsed(BASE "limits: {memory_mb: 1GiB, cache_mb: 256, write_buffer_mb: ~}");
    assert_int_equal(node_config_fit_memory(&config, 512 << 20, HOST_MB).limit_mb, 1024);
    assert_int_equal(config.cache_mb, 256);
    assert_int_equal(config.write_buffer_mb, 32);
}
