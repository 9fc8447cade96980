// SPDX-License-Identifier: Apache-2.0
// Each test builds /proc/self and the cgroup mounts in a temporary working directory.
#include "api/daemon/os.h"
#include "tests/lib/test.h"
#include "tests/unit/storage/engine/scratch_dir.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

static int setup(void **state) {
    struct scratch_dir *dir = test_malloc(sizeof(*dir));
    scratch_dir_init(dir);
    *state = dir;
    return chdir(dir->path);
}

static int teardown(void **state) {
    scratch_dir_deinit(*state);
    test_free(*state);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void put(const char *path, const char *text) {
    for (const char *slash = path; (slash = strchr(slash + 1, '/')) != NULL;) {
        char parent[128];
        (void)snprintf(parent, sizeof(parent), "%.*s", (int)(slash - path), path);
        (void)mkdir(parent, 0700);
    }
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    (void)fprintf(file, "%s\n", text);
    assert_int_equal(fclose(file), 0);
}

TEST(test_cgroup_v2_takes_the_lowest_ancestor) {
    put("self/cgroup", "0::/a/b:c");
    put("self/mountinfo",
        "1 0 8:1 / . rw - ext4 disk rw\n2 1 0:2 / fs/v2 rw shared:9 - cgroup2 none rw");
    put("fs/memory.max", "1");
    put("fs/v2/sibling/memory.max", "1");
    put("fs/v2/a/b:c/memory.max", "max");
    assert_int_equal(cgroup_memory_limit("self"), UINT64_MAX);
    put("fs/v2/a/b:c/memory.max", "900");
    put("fs/v2/memory.max", "1000");
    assert_int_equal(cgroup_memory_limit("self"), 900);
    put("fs/v2/a/memory.max", "800");
    assert_int_equal(cgroup_memory_limit("self"), 800);
    put("fs/v2/a/memory.high", "700");
    assert_int_equal(cgroup_memory_limit("self"), 700);
    put("self/cgroup", "0::/");  // in a cgroup namespace
    assert_int_equal(cgroup_memory_limit("self"), 1000);
    put("self/cgroup", "0::/../outside");
    assert_int_equal(cgroup_memory_limit("self"), UINT64_MAX);
}

TEST(test_cgroup_v1_in_a_container) {
    put("self/cgroup", "5:cpu:/pod\\x2d1/other\n4:blkio,memory:/pod\\x2d1/app\n0::/");
    put("self/mountinfo", "2 1 0:2 / v2 rw - cgroup2 none rw\n"
                          "3 1 0:3 /pod wrong rw - cgroup none rw,blkio,memory\n"
                          "4 1 0:3 /pod\\134x2d1 v\\0401 rw - cgroup none rw,blkio,memory");
    put("wrong\\x2d1/memory.limit_in_bytes", "1");
    put("v 1/other/memory.limit_in_bytes", "1");
    put("v 1/app/memory.limit_in_bytes", "9223372036854771712");
    assert_int_equal(cgroup_memory_limit("self"), UINT64_MAX);
    put("v 1/memory.limit_in_bytes", "8589934592");
    assert_int_equal(cgroup_memory_limit("self"), UINT64_C(8) << 30);
    put("v 1/app/memory.stat",
        "cache 1\nhierarchical_memory_limit 500\nhierarchical_memsw_limit 600");
    assert_int_equal(cgroup_memory_limit("self"), 500);
}

TEST(test_cgroup_missing_or_malformed_files_impose_no_limit) {
    assert_int_equal(cgroup_memory_limit("self"), UINT64_MAX);
    put("self/cgroup", "\ntext\n1:memory\n0::/");
    assert_int_equal(cgroup_memory_limit("self"), UINT64_MAX);
    put("self/mountinfo", " - cgroup2 \n2 1 0:2 / v2 rw - cgroup2 none rw");
    static const char *const values[] = {"", "-1", "12x", "99999999999999999999999"};
    for (size_t i = 0; i < sizeof(values) / sizeof(values[0]); i++) {
        put("v2/memory.max", values[i]);
        assert_int_equal(cgroup_memory_limit("self"), UINT64_MAX);
    }
}

TEST(test_cgroup_cpu_quota_is_rounded_up) {
    put("self/cgroup", "3:cpuset:/other\n2:cpu,cpuacct:/\n0::/a");
    put("self/mountinfo", "2 1 0:2 / v2 rw - cgroup2 none rw\n"
                          "3 1 0:3 / v1 rw - cgroup none rw,cpu,cpuacct");
    put("v2/a/cpu.max", "max 100000");
    put("v1/cpu.cfs_quota_us", "-1");
    put("v1/cpu.cfs_period_us", "50000");
    put("v1/other/cpu.cfs_quota_us", "1");
    put("v1/other/cpu.cfs_period_us", "1");
    assert_int_equal(cgroup_cpu_limit("self"), UINT64_MAX);
    put("v2/cpu.max", "750000 100000");
    assert_int_equal(cgroup_cpu_limit("self"), 8);
    put("v1/cpu.cfs_quota_us", "200000");
    assert_int_equal(cgroup_cpu_limit("self"), 4);
}
