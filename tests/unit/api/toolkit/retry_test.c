// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/retry.h"

#include "api/toolkit/base/runner.h"
#include "tests/lib/test.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

static void fail_with(struct retry *retry, const char *cause) {
    struct err err = {0};
    (void)err_set(&err, STATUS_UNAVAILABLE, "%s", cause);
    retry_fail(retry, &err);
}

// The runner hears the oldest problem until all are solved. A repeated cause is printed once.
TEST(test_retry_reports_each_cause_once) {
    char log[256] = "";
    char reports[256] = "";
    char number[16];
    int fds[2];
    assert_int_equal(pipe2(fds, O_NONBLOCK), 0);
    (void)snprintf(number, sizeof(number), "%d", fds[1]);
    assert_int_equal(setenv(RUNNER_PIPE_VARIABLE, number, 1), 0);
    struct cli cli = {.out = stdout, .err = fmemopen(log, sizeof(log), "w"), .quiet = true};
    struct retry first = {.cli = &cli};
    struct retry second = {.cli = &cli};
    for (uint32_t i = 1; i <= 12; i++) {
        fail_with(&first, "a");
        assert_int_equal(retry_delay_ms(&first), i < 10 ? i * 1000 : 10000);
    }
    fail_with(&second, "b");
    retry_succeed(&first);
    retry_deinit(&second);
    retry_deinit(&first);
    assert_int_equal(fclose(cli.err), 0);
    assert_string_equal(log, "retrying: a\nretrying: b\n");
    assert_true(read(fds[0], reports, sizeof(reports) - 1) > 0);
    assert_string_equal(reports, "problem a\nproblem a\nproblem b\nproblem \n");
}
