// SPDX-License-Identifier: Apache-2.0
// Lines are numbered, so that a reader can account for each one. Holding the lock of the `events`
// directory stands in for a hung disk, and a file size limit for a full one.
#include "api/diagnostics/diagnostics.h"
#include "tests/lib/test.h"
#include "tests/unit/storage/engine/scratch_dir.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#define LINE_SIZE UINT64_C(100)
#define MIB       (UINT64_C(1) << 20)
static const uint64_t PATIENT_NS = UINT64_C(60000000000);
static const char FIRST_FILE[] = LOG_FILES_DIR "/0000000000000000.log";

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

static struct slice format(unsigned number, char out[LINE_SIZE + 1]) {
    assert_int_equal(snprintf(out, LINE_SIZE + 1,
                              "ts=T hlc=%010u level=info event=test pad=%042d skew_ms=-5\n", number,
                              0),
                     LINE_SIZE);
    return slice_make(out, LINE_SIZE);
}

static void add(struct retained_log *log, unsigned from, unsigned to) {
    for (char line[LINE_SIZE + 1]; from < to; from++) {
        retained_log_add(log, LOG_LEVEL_INFO, line, format(from, line).size);
    }
}

static void append(const struct log_files *files, unsigned from, unsigned to) {
    for (char line[LINE_SIZE + 1]; from < to; from++) {
        size_t size = 0;
        assert_int_equal(log_files_append(files, format(from, line), &size, NULL), STATUS_OK);
        assert_int_equal(size, LINE_SIZE);
    }
}

struct reader {
    uint64_t cursor;
    unsigned next;  // the expected line
    unsigned lost;
    bool skipped;
};

static void check_line(struct reader *self, struct slice line) {
    char expected[LINE_SIZE + 1];
    const unsigned number =
        (unsigned)strtoul((const char *)line.data + strlen("ts=T hlc="), NULL, 10);
    if (line.size == LINE_SIZE) {
        (void)format(self->next, expected);
    } else {
        const unsigned count = number + 1 - self->next;
        (void)snprintf(expected, sizeof(expected),
                       "ts=T hlc=%010u level=warn event=log.lines_lost count=%u skew_ms=-5\n",
                       number, count);
        self->lost += count;
    }
    assert_true(slice_equal(line, slice_from_string(expected)));
    self->next = number + 1;
}

// Frees the page, and returns whether another follows.
static bool consume(struct reader *self, struct log_page *page) {
    for (size_t at = 0; at < page->lines.size;) {
        const uint8_t *start = page->lines.data + at;
        const uint8_t *newline = memchr(start, '\n', page->lines.size - at);
        assert_non_null(newline);
        check_line(self, slice_make(start, (size_t)(newline + 1 - start)));
        at += (size_t)(newline + 1 - start);
    }
    buf_deinit(&page->lines);
    self->skipped |= page->skipped;
    self->cursor = page->next_cursor;
    return self->cursor != 0;
}

static bool read_files(struct reader *self, const struct log_files *files) {
    struct log_page page = {0};
    buf_init(&page.lines, LOG_FILES_PAGE_SIZE);
    log_files_read(files, self->cursor, &page);
    return consume(self, &page);
}

static void expect_files(const struct log_files *files, unsigned from, unsigned to) {
    struct reader reader = {.next = from};
    while (read_files(&reader, files)) {}
    assert_int_equal(reader.next, to);
    assert_false(reader.skipped);
}

static bool read_log(struct reader *self, struct retained_log *log, uint64_t timeout_ns) {
    struct log_page page;
    retained_log_read(log, self->cursor, timeout_ns, &page);
    return consume(self, &page);
}

TEST(test_the_oldest_files_make_room) {
    struct log_files files = {AT_FDCWD, 80 * LINE_SIZE};
    append(&files, 0, 200);
    expect_files(&files, 120, 200);
    append(&files, 200, 201);
    expect_files(&files, 130, 201);
    files.size_max = 16 * LINE_SIZE;
    append(&files, 201, 202);
    expect_files(&files, 190, 202);
    scratch_dir_remove(LOG_FILES_DIR);
    append(&files, 202, 205);
    expect_files(&files, 202, 205);
}

TEST(test_a_cursor_survives_rotation_or_reports_the_gap) {
    const struct log_files files = {AT_FDCWD, 80 * LINE_SIZE};
    struct reader reader = {0};
    append(&files, 0, 80);
    assert_true(read_files(&reader, &files));
    append(&files, 80, 90);
    assert_true(read_files(&reader, &files));
    assert_int_equal(reader.next, 20);
    assert_false(reader.skipped);
    append(&files, 90, 110);
    reader.next = 30;
    assert_true(read_files(&reader, &files));
    assert_true(reader.skipped);
    reader = (struct reader){.cursor = UINT64_MAX};
    assert_false(read_files(&reader, &files));
    assert_true(reader.skipped);
}

TEST(test_a_torn_line_is_dropped) {
    const struct log_files files = {AT_FDCWD, MIB};
    // The last size leaves zeros, as a power failure can.
    const size_t sizes[] = {1, LINE_SIZE - 1, LINE_SIZE + 1, 3 * LINE_SIZE - 1, 20000};
    append(&files, 0, 3);
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        const unsigned complete = sizes[i] < 3 * LINE_SIZE ? (unsigned)(sizes[i] / LINE_SIZE) : 3;
        assert_int_equal(truncate(FIRST_FILE, (off_t)sizes[i]), 0);
        expect_files(&files, 0, complete);
        append(&files, complete, 4);
        expect_files(&files, 0, 4);
        scratch_file_cut(FIRST_FILE, 3 * LINE_SIZE);
    }
}

TEST(test_a_partial_write_resumes_at_the_torn_line) {
    const struct log_files files = {AT_FDCWD, MIB};
    char lines[2 * LINE_SIZE + 1];
    struct rlimit before;
    size_t size = 0;
    (void)format(0, lines);
    (void)format(1, lines + LINE_SIZE);
    (void)signal(SIGXFSZ, SIG_IGN);
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &(struct rlimit){LINE_SIZE + 50, before.rlim_max}), 0);
    const enum status st = log_files_append(&files, slice_from_string(lines), &size, NULL);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
    assert_int_equal(st, STATUS_IO);
    assert_int_equal(size, LINE_SIZE);
    append(&files, 1, 3);
    expect_files(&files, 0, 3);
}

TEST(test_pages_have_every_line_once_during_writes) {
    struct retained_log *log = retained_log_create(10 * MIB);
    append(&(struct log_files){AT_FDCWD, 10 * MIB}, 0, 13000);  // more than a page
    unsigned count = 13000;
    retained_log_start(log, ".");
    for (int round = 0; round < 10; round++) {
        struct reader reader = {0};
        do {
            add(log, count, count + 100);
            count += 100;
        } while (read_log(&reader, log, PATIENT_NS));
        assert_int_equal(reader.next, count);
        assert_int_equal(reader.lost, 0);
        assert_false(reader.skipped);
    }
    retained_log_destroy(log);
    expect_files(&(struct log_files){AT_FDCWD, 0}, 0, count);
}

TEST(test_a_hung_disk_blocks_nothing_and_losses_are_counted) {
    assert_int_equal(mkdir(LOG_FILES_DIR, 0700), 0);
    const int lock = open(LOG_FILES_DIR, O_RDONLY | O_CLOEXEC);
    assert_int_equal(flock(lock, LOCK_EX), 0);
    struct retained_log *log = retained_log_create(10 * MIB);
    retained_log_start(log, ".");
    add(log, 0, 30000);
    struct reader during = {0};
    assert_false(read_log(&during, log, 1000000));
    assert_true(during.skipped);
    assert_int_equal(during.next, 30000);
    assert_in_range(during.lost, 24000, 27000);
    (void)close(lock);
    struct reader after = {0};
    while (read_log(&after, log, PATIENT_NS)) {}
    assert_false(after.skipped);
    assert_int_equal(after.next, 30000);
    assert_int_equal(after.lost, during.lost);
    retained_log_destroy(log);
}
