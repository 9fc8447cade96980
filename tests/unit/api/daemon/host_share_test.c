// SPDX-License-Identifier: Apache-2.0
#include "api/daemon/host_share.h"

#include "tests/lib/test.h"
#include "tests/unit/storage/engine/scratch_dir.h"

#include <string.h>
#include <unistd.h>

enum { HOST_MB = 4096 };

static struct node_config config;
static struct err err;

static int setup(void **state) {
    struct scratch_dir *dir = test_malloc(sizeof(*dir));
    scratch_dir_init(dir);
    *state = dir;
    node_config_defaults(&config);
    return chdir(dir->path);
}

static int teardown(void **state) {
    scratch_dir_deinit(*state);
    test_free(*state);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static enum status claim(struct host_share *share) {
    return host_share_claim(share, "shares", &config, HOST_MB, &err);
}

TEST(test_claims_add_up_until_they_are_released) {
    struct host_share shares[3];
    assert_int_equal(claim(&shares[0]), STATUS_OK);
    config.nodes_per_host = 2;
    assert_int_equal(claim(&shares[1]), STATUS_RESOURCE_EXHAUSTED);
    assert_non_null(strstr(err.message, "needs 2048 MiB, but running nodes have 4096 of"));
    host_share_release(&shares[0]);
    assert_int_equal(claim(&shares[0]), STATUS_OK);
    config.memory_mb = 600;
    assert_int_equal(claim(&shares[2]), STATUS_RESOURCE_EXHAUSTED);
    assert_non_null(strstr(err.message, "needs 600 MiB, but running nodes have 4096 of"));
    for (size_t i = 0; i < 3; i++) {
        host_share_release(&shares[i]);
    }
}

static enum status check(uint64_t nodes, uint64_t memory_mb, uint64_t cache_mb) {
    struct host_share share;
    config.nodes_per_host = nodes;
    config.memory_mb = memory_mb;
    config.cache_mb = cache_mb;
    return host_share_claim(&share, NULL, &config, HOST_MB, &err);
}

TEST(test_equal_shares_must_fit_before_the_other_nodes_run) {
    assert_int_equal(check(8, 0, 64), STATUS_OK);
    assert_int_equal(check(9, 0, 64), STATUS_RESOURCE_EXHAUSTED);
    assert_int_equal(check(2, 2048, 64), STATUS_OK);
    assert_int_equal(check(2, 2049, 64), STATUS_RESOURCE_EXHAUSTED);
    assert_int_equal(check(2, 0, 3000), STATUS_RESOURCE_EXHAUSTED);
    assert_non_null(strstr(err.message, "2 nodes of 3000 MiB each exceed the host's 4096 MiB"));
    assert_int_equal(check(1, 9000, 64), STATUS_OK);
}
