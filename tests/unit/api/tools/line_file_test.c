// SPDX-License-Identifier: Apache-2.0
// Senders that share a file. This program replaces the C library's writes, so that other senders
// can act while one is frozen before any of them.
#include "api/tools/send/sink/line_file.h"

#include "tests/lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <unistd.h>

#define A    "{\"kind\":\"a\"}\n"
#define B    "{\"kind\":\"b\"}\n"
#define C    "{\"kind\":\"c\"}\n"
#define TORN "{\"kind\":\"to"

enum { FILE_SIZE_MAX = 1 << 16, LONG_LINE_SIZE = 10000, NFS = 0x6969 };

static char path[PATH_MAX];
static struct faults {
    void (*meanwhile)(void);  // runs once
    int writes_before;        // that pass before it runs
    size_t free_size;         // of the disk
    int file_system;
} faults;

static void freeze_if_due(void) {
    void (*meanwhile)(void) = faults.meanwhile;
    if (meanwhile == NULL || faults.writes_before-- > 0) { return; }
    faults.meanwhile = NULL;
    meanwhile();
}

// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name)
ssize_t write(int fd, const void *data, size_t size) {
    freeze_if_due();
    if (faults.free_size == 0) {
        errno = ENOSPC;
        return -1;
    }
    size = size < faults.free_size ? size : faults.free_size;
    faults.free_size -= size;
    return syscall(SYS_write, fd, data, size);
}

ssize_t pwrite(int fd, const void *data, size_t size, off_t offset) {
    freeze_if_due();
    return syscall(SYS_pwrite64, fd, data, size, offset);
}

int fstatfs(int fd, struct statfs *out) {
    (void)fd;
    *out = (struct statfs){.f_type = faults.file_system};
    return 0;
}
// NOLINTEND(readability-inconsistent-declaration-parameter-name)

static void put(const char *mode, const char *text) {
    FILE *file = fopen(path, mode);
    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
}

static int setup(void **state) {
    (void)state;
    const char *folder = getenv("TEST_TMPDIR");
    (void)snprintf(path, sizeof(path), "%s/lines", folder != NULL ? folder : ".");
    faults = (struct faults){.free_size = SIZE_MAX};
    put("w", "");
    return 0;
}

static int teardown(void **state) {
    (void)state;
    faults = (struct faults){.free_size = SIZE_MAX};
    return unlink(path);
}

TEST_FIXTURE(setup, teardown);

static int append(const char *lines) {
    return line_file_append(path, slice_from_string(lines));
}

// Returns the file from an offset on, without the spaces that begin a line.
static const char *content(long offset) {
    static char text[FILE_SIZE_MAX];
    FILE *file = fopen(path, "r");
    assert_non_null(file);
    assert_int_equal(fseek(file, offset, SEEK_SET), 0);
    size_t size = 0;
    for (int it = fgetc(file); it != EOF; it = fgetc(file)) {
        if (it != ' ' || (size > 0 && text[size - 1] != '\n')) { text[size++] = (char)it; }
    }
    text[size] = '\0';
    assert_int_equal(fclose(file), 0);
    return text;
}

static void expect_only_whole_lines(void) {
    for (const char *it = content(0); *it != '\0'; it += strlen(A)) {
        assert_true(strncmp(it, A, strlen(A)) == 0 || strncmp(it, B, strlen(B)) == 0 ||
                    strncmp(it, C, strlen(C)) == 0);
    }
}

static void succeed(void) {
    assert_int_equal(append(C), 0);
    assert_non_null(strstr(content(0), C));
}

static void die(void) {
    put("a", TORN);
}

static void die_and_succeed(void) {
    die();
    succeed();
}

static void succeed_and_die(void) {
    succeed();
    die();
}

// Regression: a sender that froze with the file's lock stalled its successor.
TEST(test_a_frozen_sender_neither_delays_nor_damages_another) {
    void (*const others[])(void) = {succeed, die_and_succeed, succeed_and_die};
    char long_line[LONG_LINE_SIZE] = TORN;
    memset(long_line + strlen(TORN), 'x', sizeof(long_line) - strlen(TORN) - 1);
    const char *const tails[] = {"", "{", TORN, long_line};
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        for (size_t j = 0; j < sizeof(tails) / sizeof(tails[0]); j++) {
            for (int writes = 0;; writes++) {
                (void)setup(state);
                put("w", tails[j]);
                faults.meanwhile = others[i];
                faults.writes_before = writes;
                assert_int_equal(append(A B), 0);
                if (faults.meanwhile != NULL) {
                    assert_true(writes > 0);
                    break;
                }
                expect_only_whole_lines();
                assert_non_null(strstr(content(0), A B));
                assert_non_null(strstr(content(0), C));
            }
        }
    }
}

static void finish_line(void) {
    put("a", "\"c\"}\n");
}

TEST(test_a_write_in_progress_is_not_taken_for_a_torn_line) {
    put("w", "{\"kind\":");
    faults.meanwhile = finish_line;
    assert_int_equal(append(A B), 0);
    assert_string_equal(content(0), C A B);
}

TEST(test_a_reader_that_has_consumed_a_torn_line_misses_no_other) {
    put("w", C TORN);
    assert_int_equal(append(A B), 0);
    assert_string_equal(strchr(content((long)strlen(C TORN)), '\n') + 1, A B);
    assert_string_equal(content(0), C A A B);
}

static void add_note(void) {
    put("a", "a note");
}

TEST(test_a_line_of_another_program_is_ended) {
    put("w", "{\"kind\":\"c\"}");
    assert_int_equal(append(A), 0);
    faults.meanwhile = add_note;
    assert_int_equal(append(B), 0);
    assert_string_equal(content(0), C A "a note\n" B);
}

TEST(test_a_full_disk_fails_the_append_and_leaves_no_damage) {
    for (size_t size = 0; size < strlen(A B); size++) {
        (void)setup(state);
        faults.free_size = size;
        assert_int_equal(append(A B), ENOSPC);
        faults.free_size = SIZE_MAX;
        assert_int_equal(append(A B), 0);
        expect_only_whole_lines();
        assert_non_null(strstr(content(0), A B));
    }
}

static void expect_no_exclusive_lock(void) {
    const int fd = open(path, O_RDONLY);
    assert_int_equal(flock(fd, LOCK_EX | LOCK_NB), -1);
    assert_int_equal(close(fd), 0);
}

// A sender of 0.5 truncates an incomplete line while it holds the exclusive lock.
TEST(test_an_append_and_an_exclusive_lock_exclude_each_other) {
    const int fd = open(path, O_RDONLY);
    assert_int_equal(flock(fd, LOCK_EX), 0);
    assert_int_equal(append(A), EWOULDBLOCK);
    assert_int_equal(close(fd), 0);
    faults.meanwhile = expect_no_exclusive_lock;
    assert_int_equal(append(B), 0);
    assert_true(faults.meanwhile == NULL);
    assert_string_equal(content(0), B);
}

static void expect_to_wait(void) {
    assert_int_equal(append(C), EWOULDBLOCK);
}

TEST(test_senders_take_turns_on_a_network_file_system) {
    faults.file_system = NFS;
    faults.meanwhile = expect_to_wait;
    assert_int_equal(append(A), 0);
    assert_true(faults.meanwhile == NULL);
}

void test_program_setup(void) {
    faults.free_size = SIZE_MAX;
}
