// SPDX-License-Identifier: Apache-2.0
// O_NONBLOCK belongs to the open file, which a shell or another program may share, and not to the
// descriptor. So pipes and terminals are opened once more by their name in /proc and get a state of
// their own. What cannot be opened that way (a socket, a pipe that another user made) is changed
// where it is: those who share it write lines, too, and lose them when the reader sleeps.
#include "api/daemon/process.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

// The lowest free number is the one that open gives, so the three are filled in order.
static void hold_standard(void) {
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        if (fcntl(fd, F_GETFD) >= 0) { continue; }
        // Open for the wrong direction: the input cannot be read, the outputs cannot be written.
        const int flags = fd == STDIN_FILENO ? O_WRONLY : O_RDONLY;
        if (open("/dev/null", flags) != fd && open("/", O_RDONLY | O_DIRECTORY) != fd) {
            _exit(EXIT_FAILURE);  // without /dev/null and /, and nobody could hear why
        }
    }
}

// Libraries open files in their constructors, so this comes before all of them.
__attribute__((section(".preinit_array"), used)) static void (*const first)(void) = hold_standard;

void process_unblock(int fd) {
    struct stat info;
    if (fstat(fd, &info) != 0) { return; }
    const bool is_terminal = isatty(fd) == 1;
    if (S_ISFIFO(info.st_mode) || is_terminal) {
        char path[32];
        (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
        const int own = open(path, O_WRONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
        if (own >= 0) {
            (void)dup2(own, fd);
            (void)close(own);
            return;
        }
    }
    const int flags = fcntl(fd, F_GETFL);
    if (flags >= 0 && (S_ISFIFO(info.st_mode) || S_ISSOCK(info.st_mode))) {
        (void)fcntl(fd, F_SETFL, flags | O_NONBLOCK);
    }
}

uint64_t process_raise_files(void) {
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0) { return 0; }
    const rlim_t before = limit.rlim_cur;
    limit.rlim_cur = limit.rlim_max;
    return setrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : before;
}

uint64_t process_files_used(void) {
    const int fd = fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0);
    if (fd < 0) { return UINT64_MAX; }
    (void)close(fd);
    return (uint64_t)fd;
}

struct process_files process_files_count(void) {
    struct process_files count = {0};
    DIR *files = opendir("/proc/self/fd");
    if (files == NULL) { return count; }
    for (const struct dirent *file = readdir(files); file != NULL; file = readdir(files)) {
        char target[sizeof("socket:")] = {0};
        if (readlinkat(dirfd(files), file->d_name, target, sizeof(target) - 1) <= 0) { continue; }
        count.named += target[0] == '/';
        count.sockets += strcmp(target, "socket:") == 0;
    }
    (void)closedir(files);
    return count;
}

static uint64_t resident_size(void) {
    char text[128] = "";
    const int fd = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
    if (fd < 0) { return 0; }
    const char *second = read(fd, text, sizeof(text) - 1) > 0 ? strchr(text, ' ') : NULL;
    (void)close(fd);
    return second == NULL ? 0 : strtoull(second, NULL, 10) * (uint64_t)sysconf(_SC_PAGESIZE);
}

static uint64_t open_files(void) {
    DIR *files = opendir("/proc/self/fd");
    if (files == NULL) { return 0; }
    uint64_t count = 0;
    for (const struct dirent *file = readdir(files); file != NULL; file = readdir(files)) {
        count += file->d_name[0] != '.';
    }
    (void)closedir(files);
    return count - 1;  // without that of the listing
}

struct process_usage process_usage(void) {
    struct timespec cpu = {0};
    struct rlimit limit = {0};
    (void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &cpu);
    (void)getrlimit(RLIMIT_NOFILE, &limit);
    return (struct process_usage){(uint64_t)cpu.tv_sec * 1000000000 + (uint64_t)cpu.tv_nsec,
                                  resident_size(), open_files(), limit.rlim_cur};
}

// The kernel ignores the limit if it pipes dumps to a program, so the filter also excludes every
// mapping. PR_SET_DUMPABLE would deny the node's own user its files in /proc.
void process_disable_core_dumps(void) {
    (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
    const int fd = open("/proc/self/coredump_filter", O_WRONLY | O_CLOEXEC);
    if (fd < 0) { return; }
    (void)!write(fd, "0", 1);
    (void)close(fd);
}

void process_ignore_write_signals(void) {
    (void)signal(SIGPIPE, SIG_IGN);
    (void)signal(SIGXFSZ, SIG_IGN);
}
