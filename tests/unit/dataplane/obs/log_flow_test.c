// SPDX-License-Identifier: Apache-2.0
// Many lines: their order, their limit, and readers that sleep.
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"

#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <termios.h>
#include <unistd.h>

enum { SECOND_US = 1000000, TEXT_SIZE = 1 << 20, COUNTER_BITS = 12 };

// The log's descriptor, which would wait, and what came out of its other end.
struct scene {
    int reader;
    int writer;
    uint64_t now_us;
    uint64_t step_us;  // of the clock, each time it is read
    size_t size;
    char text[TEXT_SIZE];
};

static uint64_t read_clock(void *ctx) {
    struct scene *self = ctx;
    self->now_us += self->step_us;
    return self->now_us;
}

static int setup_with(void **state, const int ends[2]) {
    struct scene *self = test_calloc(1, sizeof(*self));
    self->reader = ends[0];
    self->writer = ends[1];
    self->now_us = SECOND_US;
    log_set_fd(self->writer);
    log_set_clock(read_clock, self);
    log_reset_counts();
    *state = self;
    return 0;
}

static int setup_pipe(void **state) {
    int ends[2];
    assert_int_equal(pipe(ends), 0);
    return setup_with(state, ends);
}

static int setup_pipe_that_refuses(void **state) {
    int ends[2];
    assert_int_equal(pipe2(ends, O_NONBLOCK), 0);
    return setup_with(state, ends);
}

static int setup_socket(void **state) {
    int ends[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    return setup_with(state, ends);
}

static int setup_terminal(void **state) {
    int ends[2] = {posix_openpt(O_RDWR | O_NOCTTY), -1};
    char name[64];
    struct termios mode;
    assert_int_equal(unlockpt(ends[0]), 0);
    assert_int_equal(ptsname_r(ends[0], name, sizeof(name)), 0);
    ends[1] = open(name, O_RDWR | O_NOCTTY);
    assert_int_equal(tcgetattr(ends[1], &mode), 0);
    cfmakeraw(&mode);
    assert_int_equal(tcsetattr(ends[1], TCSANOW, &mode), 0);
    return setup_with(state, ends);
}

static int teardown(void **state) {
    struct scene *self = *state;
    log_follow_hlc(NULL, NULL);
    log_set_clock(NULL, NULL);
    log_set_fd(STDERR_FILENO);
    (void)close(self->reader);
    (void)close(self->writer);
    test_free(self);
    return 0;
}

TEST_FIXTURE(setup_pipe, teardown);

// Reads what is there.
static void take(struct scene *self) {
    struct pollfd ready = {.fd = self->reader, .events = POLLIN};
    while (poll(&ready, 1, 0) == 1) {
        const ssize_t size =
            read(self->reader, self->text + self->size, TEXT_SIZE - 1 - self->size);
        assert_true(size > 0);
        self->size += (size_t)size;
    }
}

static uint64_t count(struct scene *self, const char *text) {
    uint64_t found = 0;
    take(self);
    for (const char *at = strstr(self->text, text); at != NULL; at = strstr(at + 1, text)) {
        found++;
    }
    return found;
}

static uint64_t sum_after(const struct scene *self, const char *text) {
    uint64_t sum = 0;
    for (const char *at = strstr(self->text, text); at != NULL; at = strstr(at + 1, text)) {
        sum += strtoull(at + strlen(text), NULL, 10);
    }
    return sum;
}

// Checks that each line begins as one, above the one before. Returns the last stamp.
static uint64_t last_stamp(struct scene *self) {
    uint64_t last = 0;
    take(self);
    for (const char *at = self->text; *at != '\0'; at = strchr(at, '\n') + 1) {
        assert_memory_equal(at, "ts=", 3);
        assert_memory_equal(strchr(at, ' '), " hlc=", 5);
        const uint64_t stamp = strtoull(strchr(at, ' ') + 5, NULL, 10);
        assert_true(stamp > last);
        last = stamp;
    }
    return last;
}

// --- The limit ---

static void flood(uint32_t lines) {
    for (uint32_t i = 0; i < lines; i++) {
        LOG_ERROR("flood", LOG_U64("n", i));
    }
}

TEST(test_log_flood_is_cut_and_told_without_a_further_line) {
    struct scene *self = *state;
    flood(832);
    LOG_INFO("other");
    self->now_us += SECOND_US - 1;
    log_flush(false);
    assert_int_equal(count(self, "event=flood"), 20);
    assert_int_equal(count(self, "event=other\n"), 1);
    self->now_us++;
    log_flush(false);
    log_flush(true);
    assert_int_equal(count(self, "level=error event=flood suppressed=812\n"), 1);
    assert_int_equal(count(self, "\n"), 22);
    assert_int_equal(log_error_count(), 832);
    assert_int_equal(log_line_count(LOG_LEVEL_INFO), 1);
    assert_int_equal(log_lost_count(), 0);
}

TEST(test_log_twenty_lines_a_second_all_pass) {
    struct scene *self = *state;
    for (uint32_t i = 0; i < 5; i++, self->now_us += SECOND_US) {
        flood(20);
    }
    log_flush(true);
    assert_int_equal(count(self, "event=flood n="), 100);
    assert_int_equal(count(self, "suppressed"), 0);
}

// Goal: a flood that lasts costs three lines a second, and each line is written or counted.
TEST(test_log_long_flood_gets_fewer_lines_until_it_ends) {
    struct scene *self = *state;
    for (uint32_t i = 0; i < 5; i++, self->now_us += SECOND_US) {
        flood(100);
    }
    assert_int_equal(count(self, "event=flood n="), 20 + 4 * 2);
    self->now_us += SECOND_US;
    flood(21);
    log_flush(true);
    assert_int_equal(count(self, "event=flood n="), 48);
    assert_int_equal(sum_after(self, "suppressed="), 521 - 48);
}

// --- Readers that sleep ---

// Goal: lines are lost, not time; the reader gets whole lines, and hears how many are missing.
// Regression: logging blocked on a terminal that could not be reopened.
// Regression: a full socket or terminal tore a log line.
TEST(test_log_full_descriptor_drops_and_tells) {
    struct scene *self = *state;
    const int flags = fcntl(self->writer, F_GETFL);
    uint64_t lines = 0;
    self->step_us = SECOND_US;
    for (; log_lost_count() < 100; lines++) {
        LOG_INFO("x", LOG_STR("pad", "a line of an odd length, which fills no buffer exactly"));
    }
    while (count(self, "exactly\"\n") + sum_after(self, "lines_lost count=") < lines) {
        log_flush(false);
    }
    assert_int_equal(sum_after(self, "lines_lost count="), 100);
    assert_int_equal(count(self, "exactly\"\n"), lines - 100);
    LOG_INFO("back");
    while (count(self, "event=back\n") == 0) {
        log_flush(false);
    }
    assert_int_equal(count(self, "ts="), count(self, "\n"));
    assert_true(last_stamp(self) > 0);
    assert_int_equal(log_lost_count(), 100);
    assert_int_equal(fcntl(self->writer, F_GETFL), flags);
}

TEST_AGAIN(test_log_full_descriptor_drops_and_tells, refuses, setup_pipe_that_refuses, teardown);
TEST_AGAIN(test_log_full_descriptor_drops_and_tells, socket, setup_socket, teardown);
TEST_AGAIN(test_log_full_descriptor_drops_and_tells, terminal, setup_terminal, teardown);

// --- Order ---

enum { THREADS = 4, LINES_EACH = 500 };

static void *log_lines(void *ctx) {
    for (unsigned i = 0; i < LINES_EACH; i++) {
        LOG_INFO("thread.line", LOG_STR("pad", "0123456789012345678901234567890123456789"));
    }
    return ctx;
}

TEST(test_log_lines_of_threads_are_whole_and_in_order) {
    struct scene *self = *state;
    pthread_t writers[THREADS];
    assert_true(fcntl(self->writer, F_SETPIPE_SZ, TEXT_SIZE) > 0);
    self->step_us = SECOND_US;
    for (unsigned i = 0; i < THREADS; i++) {
        assert_int_equal(pthread_create(&writers[i], NULL, log_lines, NULL), 0);
    }
    for (unsigned i = 0; i < THREADS; i++) {
        assert_int_equal(pthread_join(writers[i], NULL), 0);
    }
    assert_int_equal(
        count(self, " event=thread.line pad=0123456789012345678901234567890123456789\n"),
        THREADS * LINES_EACH);
    assert_true(last_stamp(self) > 0);
}

TEST(test_log_stamps_grow_while_the_wall_clock_goes_back) {
    struct scene *self = *state;
    LOG_INFO("x");
    self->now_us = 1;
    LOG_INFO("x");
    assert_int_equal(last_stamp(self), ((uint64_t)SECOND_US << COUNTER_BITS) + 2);
    log_stamp_above(UINT64_C(1) << 40);
    LOG_INFO("x");
    assert_int_equal(last_stamp(self), (UINT64_C(1) << 40) + 1);
}

static uint64_t node_clock(void *ctx, uint64_t stamped) {
    uint64_t *last = ctx;
    if (stamped > *last) { *last = stamped; }
    return *last;
}

static void *log_one(void *ctx) {
    LOG_INFO("elsewhere");
    return ctx;
}

// Goal: a line lies above what the node has heard and not above what it says next, on any thread
// and whatever the wall clock shows.
TEST(test_log_stamps_follow_the_clock_of_the_node) {
    struct scene *self = *state;
    uint64_t clock = 500;
    log_follow_hlc(node_clock, &clock);
    clock = 700;
    LOG_INFO("x");
    assert_int_equal(last_stamp(self), 701);
    assert_int_equal(clock, 701);
    clock = 900;
    log_follow_hlc(node_clock, &clock);
    pthread_t other;
    assert_int_equal(pthread_create(&other, NULL, log_one, NULL), 0);
    assert_int_equal(pthread_join(other, NULL), 0);
    assert_int_equal(last_stamp(self), 901);
    assert_int_equal(clock, 900);  // it is asked on its own thread alone
    log_follow_hlc(node_clock, &clock);
    assert_int_equal(clock, 901);
}

static void count_copy(void *ctx, enum log_level level, const char *line, size_t size) {
    assert_true(level >= LOG_LEVEL_INFO);
    assert_int_equal(line[size - 1], '\n');
    ++*(uint64_t *)ctx;
}

TEST(test_log_copy_ignores_the_level_and_omits_the_audit) {
    uint64_t copied = 0;
    const uint64_t before = log_sequence();
    log_set_copy(count_copy, &copied);
    log_set_level(LOG_LEVEL_ERROR);
    LOG_INFO("test.hidden");
    LOG_INFO("audit.admin");
    log_set_level(LOG_LEVEL_DEBUG);
    LOG_DEBUG("test.detail");
    log_set_level(LOG_LEVEL_INFO);
    log_set_copy(NULL, NULL);
    assert_int_equal(copied, 1);
    assert_int_equal(log_sequence() - before, 1);
    assert_int_equal(count(*state, "test.hidden"), 0);
    assert_int_equal(count(*state, "event="), 2);
}

TEST(test_log_names_every_silent_peer) {
    for (uint32_t peer = 1; peer <= 63; peer++) {
        LOG_INFO("peer.silent", LOG_U64("peer", peer));
    }
    assert_int_equal(count(*state, "peer.silent"), 63);
}
