// SPDX-License-Identifier: Apache-2.0
// The pipe carries lines: "position TIMESTAMP", "pin KEYSPACE ID", "problem TEXT" and "alive NS".
// NS is the monotonic time of the oldest heartbeat among the monitored threads.
#include "api/cli/base/runner.h"

#include "api/cli/base/progress.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/tables.h"

#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { ALIVE_MS = 500 };

struct thread {
    struct thread *next;
    _Atomic uint64_t heartbeat_ns;  // 0 = it is not monitored
};

static pthread_mutex_t threads_lock = PTHREAD_MUTEX_INITIALIZER;
static struct thread *threads;  // the monitored ones; guarded by threads_lock
static _Thread_local struct thread current;

bool runner_is_present(void) {
    return getenv(RUNNER_PIPE_VARIABLE) != NULL;
}

// One write of less than PIPE_BUF, so that the lines of threads do not mix.
__attribute__((format(printf, 1, 2))) static void report(const char *format, ...) {
    const char *pipe = getenv(RUNNER_PIPE_VARIABLE);
    char line[2 * ERR_MESSAGE_SIZE];
    if (pipe == NULL) { return; }
    va_list values;
    va_start(values, format);
    (void)vsnprintf(line, sizeof(line), format, values);
    va_end(values);
    const size_t size = strcspn(line, "\n");
    line[size] = '\n';
    (void)!write((int)strtol(pipe, NULL, 10), line, size + 1);
}

void runner_report_position(uint64_t timestamp) {
    report("position %" PRIu64, timestamp);
}

void runner_report_pin(uint32_t keyspace, uint64_t pin) {
    report("pin %" PRIu32 " %" PRIu64, keyspace, pin);
}

void runner_report_problem(const char *problem) {
    report("problem %s", problem);
}

bool runner_monitor_thread(bool is_on) {
    const bool was_on = current.heartbeat_ns != 0;
    (void)pthread_mutex_lock(&threads_lock);
    if (was_on) { LL_DELETE(threads, &current); }
    if (is_on) { LL_PREPEND(threads, &current); }
    current.heartbeat_ns = is_on ? progress_now_ns() : 0;
    (void)pthread_mutex_unlock(&threads_lock);
    return was_on;
}

void runner_lock_mutex(pthread_mutex_t *mutex) {
    const bool was_on = runner_monitor_thread(false);
    (void)pthread_mutex_lock(mutex);
    runner_monitor_thread(was_on);
}

void runner_heartbeat(void) {
    if (current.heartbeat_ns != 0) { current.heartbeat_ns = progress_now_ns(); }
}

// It needs no help from a runner that is frozen or dead, and never blocks on a full pipe.
static void *watch(void *ctx) {
    struct pollfd *fds = ctx;
    while (poll(fds, 2, ALIVE_MS) <= 0) {
        uint64_t oldest_ns = progress_now_ns();
        (void)pthread_mutex_lock(&threads_lock);
        for (const struct thread *it = threads; it != NULL; it = it->next) {
            oldest_ns = min_u64(oldest_ns, it->heartbeat_ns);
        }
        (void)pthread_mutex_unlock(&threads_lock);
        if (poll(&(struct pollfd){fds[1].fd, .events = POLLOUT}, 1, 0) > 0) {
            report("alive %" PRIu64, oldest_ns);
        }
    }
    _exit(CLI_FAILED);
}

static int descriptor_in(const char *variable) {
    const char *text = getenv(variable);
    const int fd = text != NULL ? (int)strtol(text, NULL, 10) : -1;
    return fcntl(fd, F_SETFD, FD_CLOEXEC) == 0 ? fd : -1;
}

void runner_attach(void) {
    static struct pollfd fds[2];
    pthread_t thread;
    if (getenv(RUNNER_LOCK_VARIABLE) == NULL) { return; }
    fds[0] = (struct pollfd){.fd = descriptor_in(RUNNER_LOCK_VARIABLE), .events = POLLIN};
    fds[1] = (struct pollfd){.fd = descriptor_in(RUNNER_PIPE_VARIABLE)};  // fails without a reader
    runner_monitor_thread(true);
    if (pthread_create(&thread, NULL, watch, fds) != 0) { FATAL("cannot start a thread"); }
}
