// SPDX-License-Identifier: Apache-2.0
// The pipe carries lines: "position TIMESTAMP", "pin KEYSPACE ID", "problem TEXT" and "alive NS".
// NS is the last monotonic time at which every monitored thread was alive.
#include "api/toolkit/base/runner.h"

#include "api/toolkit/base/progress.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/system_time.h"
#include "dataplane/base/tables.h"

#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { ALIVE_MS = 500, CALL_SIZE = 16 };

struct thread {
    struct thread *next;
    pid_t id;         // 0 = it is not monitored
    clockid_t clock;  // of its CPU time
    uint64_t cpu_ns;
    uint64_t alive_ns;
};

static pthread_mutex_t threads_lock = PTHREAD_MUTEX_INITIALIZER;
static struct thread *threads;  // the monitored ones; guarded by threads_lock
static _Thread_local struct thread current;

bool runner_is_present(void) {
    return getenv(RUNNER_PIPE_VARIABLE) != NULL;
}

uint32_t runner_keyspace(void) {
    const char *id = getenv(RUNNER_KEYSPACE_VARIABLE);
    return id != NULL ? (uint32_t)strtoul(id, NULL, 10) : 0;
}

bool runner_allows_keyspace(uint32_t id) {
    return runner_keyspace() == 0 || runner_keyspace() == id;
}

uint64_t runner_job(void) {
    const char *id = getenv(RUNNER_JOB_VARIABLE);
    return id != NULL ? strtoull(id, NULL, 10) : 0;
}

const char *runner_region(void) {
    const char *region = getenv(RUNNER_REGION_VARIABLE);
    return region != NULL ? region : "";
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

void runner_monitor_thread(bool is_on) {
    (void)pthread_mutex_lock(&threads_lock);
    if (current.id != 0) { LL_DELETE(threads, &current); }
    current = (struct thread){.alive_ns = progress_now_ns()};
    if (is_on && pthread_getcpuclockid(pthread_self(), &current.clock) == 0) {
        current.id = gettid();
        LL_PREPEND(threads, &current);
    }
    (void)pthread_mutex_unlock(&threads_lock);
}

// Waiting for another thread, a timer or a file lock may rightly take hours, and a restart would
// not shorten it. A thread that cannot be inspected gets the benefit of the doubt.
static bool is_blocked(const struct thread *self) {
    char path[PATH_MAX];
    char text[CALL_SIZE] = "";
    (void)snprintf(path, sizeof(path), "/proc/self/task/%d/syscall", self->id);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) { return false; }
    (void)!read(fd, text, sizeof(text) - 1);
    (void)close(fd);
    char *end = NULL;
    const long call = strtol(text, &end, 10);  // the text is "running" if it is not blocked
    return end != text && call != SYS_futex && call != SYS_clock_nanosleep && call != SYS_fcntl;
}

static uint64_t sample_threads(void) {
    const uint64_t now_ns = progress_now_ns();
    uint64_t oldest_ns = now_ns;
    (void)pthread_mutex_lock(&threads_lock);
    for (struct thread *it = threads; it != NULL; it = it->next) {
        const uint64_t cpu_ns = system_time_ns(it->clock);
        if (cpu_ns != it->cpu_ns || !is_blocked(it)) { it->alive_ns = now_ns; }
        it->cpu_ns = cpu_ns;
        oldest_ns = min_u64(oldest_ns, it->alive_ns);
    }
    (void)pthread_mutex_unlock(&threads_lock);
    return oldest_ns;
}

// It needs no help from a runner that is frozen or dead, and never blocks on a full pipe.
static void *watch(void *ctx) {
    struct pollfd *fds = ctx;
    while (poll(fds, 2, ALIVE_MS) <= 0) {
        if (poll(&(struct pollfd){fds[1].fd, .events = POLLOUT}, 1, 0) > 0) {
            report("alive %" PRIu64, sample_threads());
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
