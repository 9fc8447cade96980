// SPDX-License-Identifier: Apache-2.0
#include "api/daemon/sizing.h"

#include "tests/lib/test.h"

static void expect_threads(struct sizing_threads threads, struct sizing_threads expected) {
    assert_int_equal(threads.pollers, expected.pollers);
    assert_int_equal(threads.readers, expected.readers);
    assert_int_equal(threads.cache_readers, expected.cache_readers);
    assert_int_equal(threads.compactions, expected.compactions);
}

TEST(test_sizing_nodes_share_the_cores_equally) {
    assert_int_equal(sizing_cores(32, UINT64_MAX, 1), 32);
    assert_int_equal(sizing_cores(32, UINT64_MAX, 4), 8);
    assert_int_equal(sizing_cores(2, UINT64_MAX, 3), 1);
}

// Each node has a cgroup of its own.
TEST(test_sizing_does_not_divide_the_quota_of_the_cgroup) {
    assert_int_equal(sizing_cores(32, 6, 4), 6);
    assert_int_equal(sizing_cores(32, 16, 4), 8);
}

TEST(test_sizing_threads_follow_the_cores) {
    static const struct node_config config;
    expect_threads(sizing_threads(&config, 1, 65536), (struct sizing_threads){1, 4, 0, 2});
    expect_threads(sizing_threads(&config, 2, 65536), (struct sizing_threads){1, 4, 0, 2});
    expect_threads(sizing_threads(&config, 3, 65536), (struct sizing_threads){1, 4, 2, 2});
    expect_threads(sizing_threads(&config, 16, 65536), (struct sizing_threads){4, 16, 4, 4});
    expect_threads(sizing_threads(&config, 192, 65536), (struct sizing_threads){8, 32, 8, 8});
}

TEST(test_sizing_little_memory_limits_readers_and_compactions) {
    static const struct node_config config;
    expect_threads(sizing_threads(&config, 64, 512), (struct sizing_threads){8, 4, 8, 2});
    expect_threads(sizing_threads(&config, 64, 2048), (struct sizing_threads){8, 16, 8, 4});
}

TEST(test_sizing_explicit_settings_win) {
    static struct node_config config = {
        .pollers = 3, .read_threads = 100, .read_offload = NODE_CONFIG_ON};
    expect_threads(sizing_threads(&config, 1, 512), (struct sizing_threads){3, 100, 2, 2});
    config.read_offload = NODE_CONFIG_OFF;
    expect_threads(sizing_threads(&config, 64, 65536), (struct sizing_threads){3, 100, 0, 8});
}
