// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/retry.h"

#include "api/toolkit/base/interrupt.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/runner.h"
#include "api/toolkit/base/wait.h"
#include "dataplane/base/minmax.h"

#include <pthread.h>
#include <string.h>

#define REMIND_NS UINT64_C(60000000000)
#define STALL_NS  UINT64_C(30000000000)
enum { DELAY_STEP_MS = 1000, DELAY_STEPS_MAX = 10, TICK_MS = 50 };

static pthread_mutex_t failing_lock = PTHREAD_MUTEX_INITIALIZER;
static struct retry *failing;  // guarded by failing_lock, as are their causes; the oldest first

// NULL = it has recovered.
static void set_cause(struct retry *self, const char *cause) {
    (void)pthread_mutex_lock(&failing_lock);
    struct retry **link = &failing;
    while (*link != NULL && *link != self) {
        link = &(*link)->next;
    }
    (void)snprintf(self->cause, sizeof(self->cause), "%s", cause != NULL ? cause : "");
    *link = cause != NULL ? self : self->next;
    if (cause == NULL) { self->next = NULL; }
    runner_report_problem(failing != NULL ? failing->cause : "");
    (void)pthread_mutex_unlock(&failing_lock);
}

bool retry_is_transient(enum status st) {
    return status_is_retryable(st) || st == STATUS_DEADLINE_EXCEEDED ||
           st == STATUS_UNKNOWN_OUTCOME;
}

void retry_fail(struct retry *self, const struct err *err) {
    const bool is_new = self->failures++ == 0 || strcmp(self->cause, err->message) != 0;
    if (!is_new && progress_now_ns() < self->remind_ns) { return; }
    self->remind_ns = progress_now_ns() + REMIND_NS;
    set_cause(self, err->message);
    struct err line = *err;
    err_wrap(&line, "retrying");
    flockfile(self->cli->err);
    if (self->prints_errors) {
        (void)cli_fail_err(self->cli, &line, NULL);
    } else {
        cli_warn_always(self->cli, "%s", line.message);
    }
    funlockfile(self->cli->err);
}

uint32_t retry_delay_ms(const struct retry *self) {
    return (uint32_t)min_u64(self->failures, DELAY_STEPS_MAX) * DELAY_STEP_MS;
}

void retry_pause(struct retry *self, const struct err *err) {
    retry_fail(self, err);
    const struct wait delay = wait_start(retry_delay_ms(self), 0);
    while (!(self->stopping != NULL ? *self->stopping : interrupt_came()) &&
           !wait_is_over(&delay)) {
        wait_pause(TICK_MS);
    }
}

void retry_succeed(struct retry *self) {
    if (self->failures > 0) { set_cause(self, NULL); }
    self->failures = 0;
    self->progress_ns = progress_now_ns();
}

void retry_deinit(struct retry *self) {
    retry_succeed(self);
}

void retry_expect_progress(struct retry *self, uint64_t progress, const char *cause) {
    if (self->progress_ns == 0) {
        self->progress_ns = progress_now_ns();
    } else if (progress != self->progress) {
        retry_succeed(self);
    } else if (progress_now_ns() > self->progress_ns + STALL_NS) {
        struct err err = {0};
        (void)err_set(&err, STATUS_UNAVAILABLE, "%s", cause);
        retry_fail(self, &err);
    }
    self->progress = progress;
}
