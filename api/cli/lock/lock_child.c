// SPDX-License-Identifier: Apache-2.0
// A guard stands between this process and the command:
//
//   lightcone --(a socket: signals down, the end up)-- guard -- command -- what that starts
//
// The guard adopts orphans, so it finds all processes of the command without a process group, which
// would take the command off the terminal. The socket closes when this process is killed. The guard
// is forked from a process with threads, so it allocates nothing and uses no stream.
#include "api/cli/lock/lock.h"
#include "api/toolkit/base/wait.h"
#include "dataplane/base/system_time.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    CANNOT_RUN = 126,
    NOT_FOUND = 127,
    SIGNALLED = 128,
    FAMILY_MAX = 4096,  // processes a round of signals
    DEPTH_MAX = 256,
    ROUND_MS = 20,
};

static const int passed[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
enum { PASSED_COUNT = sizeof(passed) / sizeof(passed[0]) };
static volatile sig_atomic_t guard_socket = -1;

struct guard {
    const struct lock_child *child;
    int socket;
    pid_t command;     // 0 = it has ended
    bool interrupted;  // the command did not end of its own accord
    bool orphaned;     // lightcone is gone
    struct lock_child_end end;
};

static int code_of(int status) {
    return WIFSIGNALED(status) ? SIGNALLED + WTERMSIG(status) : WEXITSTATUS(status);
}

// --- The processes below the guard

// Returns 0 for a process that is gone.
static pid_t parent_of(pid_t pid) {
    char text[256];
    (void)snprintf(text, sizeof(text), "/proc/%d/stat", pid);
    const int fd = open(text, O_RDONLY | O_CLOEXEC);
    if (fd < 0) { return 0; }
    const ssize_t size = read(fd, text, sizeof(text) - 1);
    (void)close(fd);
    text[size > 0 ? size : 0] = '\0';
    const char *behind_name = strrchr(text, ')');  // ") STATE PARENT"
    return behind_name == NULL || strlen(behind_name) < 5
               ? 0
               : (pid_t)strtol(behind_name + 4, NULL, 10);
}

static bool is_below(pid_t pid, pid_t guard) {
    for (int depth = 0; pid > 1 && depth < DEPTH_MAX; depth++) {
        pid = parent_of(pid);
        if (pid == guard) { return true; }
    }
    return false;
}

// Finds none where /proc is missing, or counts the processes of another namespace.
static size_t list_family(pid_t out[FAMILY_MAX]) {
    const pid_t guard = getpid();
    char own[32] = "";
    if (readlink("/proc/self", own, sizeof(own) - 1) < 0 || strtol(own, NULL, 10) != guard) {
        return 0;
    }
    const int fd = open("/proc", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) { return 0; }
    size_t count = 0;
    _Alignas(struct dirent64) char entries[8192];
    for (ssize_t size; (size = getdents64(fd, entries, sizeof(entries))) > 0;) {
        for (ssize_t at = 0; at < size && count < FAMILY_MAX;) {
            const struct dirent64 *entry = (const void *)(entries + at);
            const pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
            if (is_below(pid, guard)) { out[count++] = pid; }
            at += entry->d_reclen;
        }
    }
    (void)close(fd);
    return count;
}

// Lists before it signals, which spares what a handler starts to clean up.
static void signal_family(const struct guard *self, int number) {
    pid_t family[FAMILY_MAX];
    const size_t count = list_family(family);
    if (self->command != 0) { (void)kill(self->command, number); }
    for (size_t i = 0; i < count; i++) {
        if (family[i] != self->command) { (void)kill(family[i], number); }
    }
}

// Returns whether any process is left.
static bool reap(struct guard *self) {
    for (;;) {
        int status = 0;
        const pid_t pid = waitpid(-1, &status, WNOHANG);
        if (pid <= 0) { return pid == 0; }
        if (pid != self->command) { continue; }
        self->command = 0;
        self->end.code = code_of(status);
        self->interrupted = self->interrupted || WIFSIGNALED(status);
    }
}

// --- The guard

static uint64_t now_ms(void) {
    return system_time_ns(CLOCK_BOOTTIME) / 1000000;
}

// Passes on the signals that lightcone has sent.
static void hear(struct guard *self) {
    unsigned char number = 0;
    ssize_t size = 0;
    while ((size = recv(self->socket, &number, 1, MSG_DONTWAIT)) > 0) {
        if (self->command != 0) { (void)kill(self->command, number); }
        self->interrupted = self->interrupted || number == SIGTERM || number == SIGINT;
    }
    self->orphaned = size == 0 || errno != EAGAIN;
}

static void await_end(struct guard *self, int children_fd) {
    struct pollfd fds[] = {{.fd = self->child->lost_fd, .events = POLLIN},
                           {.fd = self->socket, .events = POLLIN},
                           {.fd = children_fd, .events = POLLIN}};
    while (self->command != 0 && !self->orphaned && !self->end.lost) {
        struct signalfd_siginfo info;
        (void)poll(fds, sizeof(fds) / sizeof(fds[0]), -1);
        (void)!read(children_fd, &info, sizeof(info));
        self->end.lost = fds[0].revents != 0;
        hear(self);
        (void)reap(self);
    }
}

static void stop_family(struct guard *self) {
    const uint64_t kill_at_ms = now_ms() + self->child->grace_ms;
    if (!self->orphaned) {
        signal_family(self, SIGTERM);
        signal_family(self, SIGCONT);
    }
    while (reap(self)) {
        hear(self);
        if (self->orphaned || now_ms() >= kill_at_ms) { signal_family(self, SIGKILL); }
        wait_pause(ROUND_MS);
    }
}

// Sends an end up the socket, and exits.
static _Noreturn void report(int socket, const struct lock_child_end *end) {
    (void)send(socket, end, sizeof(*end), MSG_NOSIGNAL);
    _exit(end->code);
}

static struct lock_child_end not_started(int error) {
    return (struct lock_child_end){.code = error == ENOENT ? NOT_FOUND : CANNOT_RUN,
                                   .error = error};
}

static _Noreturn void become_command(const struct guard *self, pid_t guard, const sigset_t *mask) {
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != guard) { _exit(CANNOT_RUN); }
    // Undoes process_ignore_write_signals.
    (void)signal(SIGPIPE, SIG_DFL);
    (void)signal(SIGXFSZ, SIG_DFL);
    (void)sigprocmask(SIG_SETMASK, mask, NULL);
    (void)execvpe(self->child->words[0], self->child->words, self->child->environment);
    const struct lock_child_end end = not_started(errno);
    report(self->socket, &end);
}

// Runs with all signals blocked. `mask` is that of the command.
static _Noreturn void guard(const struct lock_child *child, int socket, const sigset_t *mask) {
    struct guard self = {.child = child, .socket = socket};
    const pid_t own = getpid();
    sigset_t children;
    (void)sigemptyset(&children);
    (void)sigaddset(&children, SIGCHLD);
    (void)signal(SIGCHLD, SIG_DFL);
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1);
    (void)prctl(PR_SET_NAME, "lock guard");
    const int children_fd = signalfd(-1, &children, SFD_CLOEXEC | SFD_NONBLOCK);
    self.command = children_fd < 0 ? -1 : fork();
    if (self.command == 0) { become_command(&self, own, mask); }
    if (self.command < 0) {
        self.end = not_started(errno);
    } else {
        await_end(&self, children_fd);
        if (self.interrupted || self.orphaned || self.end.lost) { stop_family(&self); }
    }
    report(socket, &self.end);
}

// --- This process

static void on_signal(int number, siginfo_t *info, void *context) {
    (void)context;
    // The terminal has sent these to the command itself.
    if (info->si_code == SI_KERNEL && (number == SIGINT || number == SIGQUIT)) { return; }
    const int error = errno;
    const unsigned char byte = (unsigned char)number;
    (void)send(guard_socket, &byte, 1, MSG_DONTWAIT | MSG_NOSIGNAL);
    errno = error;
}

// Leaves ignored what is ignored, as under nohup.
static void catch_signals(struct sigaction before[PASSED_COUNT]) {
    const struct sigaction action = {.sa_sigaction = on_signal,
                                     .sa_flags = SA_SIGINFO | SA_RESTART};
    for (size_t i = 0; i < PASSED_COUNT; i++) {
        (void)sigaction(passed[i], NULL, &before[i]);
        if (before[i].sa_handler != SIG_IGN) { (void)sigaction(passed[i], &action, NULL); }
    }
}

static void release_signals(const struct sigaction before[PASSED_COUNT]) {
    for (size_t i = 0; i < PASSED_COUNT; i++) {
        (void)sigaction(passed[i], &before[i], NULL);
    }
}

// The first report counts. Without any, the guard was killed, and the command with it.
static struct lock_child_end await_report(int socket, pid_t guard_pid) {
    struct lock_child_end end = {.code = SIGNALLED + SIGKILL};
    // ECONNRESET says that the guard has left a signal unread; its report is there all the same.
    while (recv(socket, &end, sizeof(end), 0) < 0 && (errno == EINTR || errno == ECONNRESET)) {}
    while (waitpid(guard_pid, NULL, 0) < 0 && errno == EINTR) {}
    return end;
}

struct lock_child_end lock_child_run(const struct lock_child *child) {
    int sockets[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, sockets) != 0) {
        return not_started(errno);
    }
    struct sigaction before[PASSED_COUNT];
    sigset_t all;
    sigset_t mask;
    guard_socket = sockets[0];
    catch_signals(before);
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &mask);
    const pid_t pid = fork();
    if (pid == 0) {
        (void)close(sockets[0]);
        release_signals(before);
        guard(child, sockets[1], &mask);
    }
    struct lock_child_end end = not_started(errno);
    (void)pthread_sigmask(SIG_SETMASK, &mask, NULL);
    (void)close(sockets[1]);
    if (pid > 0) { end = await_report(sockets[0], pid); }
    release_signals(before);
    guard_socket = -1;
    (void)close(sockets[0]);
    return end;
}
