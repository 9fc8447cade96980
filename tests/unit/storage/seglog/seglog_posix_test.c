// SPDX-License-Identifier: Apache-2.0
// The log's files on a full disk, which this program imitates by replacing pwrite.
#include "storage/seglog/seglog_posix.h"

#include "tests/lib/test.h"
#include "tests/unit/storage/engine/scratch_dir.h"

#include <stddef.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { BALLAST_SIZE = 8 << 20, DATA_SIZE = 1000000, THEFTS = 3, LOST_SIZE_MAX = 256 << 10 };

static struct ballast *ballast;
static uint64_t taken_size;  // of what the ballast has released
static uint32_t thefts;      // how often another program has taken the free space

static uint64_t released_size(void) {
    return BALLAST_SIZE - ballast_status(ballast).size;
}

ssize_t pwrite(int fd, const void *data, size_t size, off_t offset) {
    if (thefts < THEFTS && taken_size < released_size()) {
        thefts++;
        taken_size = released_size();
    }
    // It also takes what is free whenever a write fails.
    if (taken_size + size > released_size()) {
        taken_size = released_size();
        errno = ENOSPC;
        return -1;
    }
    taken_size += size;
    return syscall(SYS_pwrite64, fd, data, size, offset);
}

// Regression: each lost race cost as much as the whole write.
TEST(test_another_program_gets_little_of_the_ballast) {
    static uint8_t data[DATA_SIZE];
    static uint8_t stored[DATA_SIZE];
    for (size_t i = 0; i < DATA_SIZE; i++) {
        data[i] = (uint8_t)(i % 251);
    }
    struct scratch_dir scratch;
    scratch_dir_init(&scratch);
    ballast = ballast_create(scratch.path);
    ballast_fill(ballast, BALLAST_SIZE);
    struct seglog_dir *dir = seglog_posix_create(scratch.path);
    seglog_posix_set_ballast(dir, ballast);
    int file = -1;
    assert_int_equal(dir->create(dir, "segment", &file), STATUS_OK);

    assert_int_equal(dir->write(dir, file, 512, slice_make(data, DATA_SIZE)), STATUS_OK);
    assert_int_equal(thefts, THEFTS);
    assert_in_range(released_size(), DATA_SIZE, DATA_SIZE + LOST_SIZE_MAX);
    assert_int_equal(dir->read(dir, file, 512, DATA_SIZE, stored), STATUS_OK);
    assert_memory_equal(stored, data, DATA_SIZE);

    dir->close(dir, file);
    seglog_posix_destroy(dir);
    ballast_destroy(ballast);
    scratch_dir_deinit(&scratch);
}
