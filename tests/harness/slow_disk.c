// SPDX-License-Identifier: Apache-2.0
// A slow disk, preloaded into a server by slow_sync.py. It reads its delays from the files
// CONTROL.sync_ms and CONTROL.read_ms, so they can change at any time, even during a wait.
//
// With SLOW_DISK_CONTROL, a delay replaces every sync, because servers that share one real disk
// would wait for each other. Without it, only the syncs below DATA_DIR/STORE are delayed, and
// CONTROL is DATA_DIR.
//
// Go programs such as etcd bypass the C library. With SLOW_DISK_TRAP, a seccomp filter hands their
// syncs to threads of this library instead.
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#ifndef STORE
#define STORE "/log/"
#endif

enum { STEP_MS = 10, READ_ENDS = 1021, TRAP_THREADS = 8 };

static char control_copy[PATH_MAX];  // PostgreSQL overwrites its environment.
static const char *control;
static int listener = -1;
// Where recent reads have ended. A collision only makes a sequential read wait.
static _Atomic uint64_t read_ends[READ_ENDS];

static long wanted_ms(const char *prefix, const char *name) {
    char path[PATH_MAX + 16];
    char text[32] = "";
    (void)snprintf(path, sizeof(path), "%s.%s", prefix, name);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) { return 0; }
    const ssize_t size = read(fd, text, sizeof(text) - 1);
    close(fd);
    return size > 0 ? strtol(text, NULL, 10) : 0;
}

static void delay(const char *prefix, const char *name) {
    for (long ms = 0, left; (left = wanted_ms(prefix, name) - ms) > 0; ms += STEP_MS) {
        nanosleep(&(struct timespec){.tv_nsec = (left < STEP_MS ? left : STEP_MS) * 1000000}, NULL);
    }
}

// Returns where the file's path contains the text, or NULL.
static char *find_in_path(int fd, const char *text, char path[PATH_MAX]) {
    char link[32];
    (void)snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    const ssize_t size = readlink(link, path, PATH_MAX - 1);
    path[size > 0 ? size : 0] = '\0';
    return strstr(path, text);
}

// --- Syncs ---

static int sync_with(const char *name, int fd) {
    if (control != NULL && listener < 0) {
        delay(control, "sync_ms");
        return 0;
    }
    char path[PATH_MAX];
    char *store = control == NULL ? find_in_path(fd, STORE, path) : NULL;
    if (store != NULL) {
        *store = '\0';
        delay(path, "sync_ms");
    }
    int (*next)(int) = NULL;
    *(void **)&next = dlsym(RTLD_NEXT, name);
    return next(fd);
}

int fsync(int fd) {
    return sync_with("fsync", fd);
}

int fdatasync(int fildes) {
    return sync_with("fdatasync", fildes);
}

static void *serve_trapped_syncs(void *unused) {
    (void)unused;
    (void)prctl(PR_SET_NAME, "slow_disk");
    for (;;) {
        struct seccomp_notif call = {0};
        if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) { continue; }  // it was canceled
        delay(control, "sync_ms");
        (void)ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND,
                    &(struct seccomp_notif_resp){.id = call.id});
    }
    return NULL;
}

static bool trap_syncs(void) {
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0),  // the number of the system call
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
    };
    const struct sock_fprog filter = {sizeof(steps) / sizeof(steps[0]), steps};
    // Without SPEC_ALLOW, some kernels slow a filtered process down with Spectre mitigations.
    const unsigned long flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0) { return false; }
    listener = (int)syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &filter);
    sigset_t all;
    sigset_t before;
    sigfillset(&all);  // Signals are for the program's own threads.
    pthread_sigmask(SIG_SETMASK, &all, &before);
    bool ok = listener >= 0;
    for (int i = 0; ok && i < TRAP_THREADS; i++) {
        pthread_t thread;
        ok = pthread_create(&thread, NULL, serve_trapped_syncs, NULL) == 0;
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return ok;
}

__attribute__((constructor)) static void start(void) {
    const char *prefix = getenv("SLOW_DISK_CONTROL");
    if (prefix == NULL) { return; }
    (void)snprintf(control_copy, sizeof(control_copy), "%s", prefix);
    control = control_copy;
    if (getenv("SLOW_DISK_TRAP") != NULL && !trap_syncs()) {
        perror("slow_disk: cannot trap syncs");
        _exit(1);
    }
}

// --- Reads ---

// The kernel reads ahead, so a read that continues an earlier one does not wait.
static bool is_sequential(int fd, size_t size, off_t offset) {
    const uint64_t start = ((uint64_t)fd << 40) + (uint64_t)offset;
    uint64_t expected = start;
    const bool found = atomic_compare_exchange_strong(&read_ends[start % READ_ENDS], &expected, 0);
    atomic_store(&read_ends[(start + size) % READ_ENDS], start + size);
    return found;
}

ssize_t pread(int fd, void *buf, size_t nbytes, off_t offset) {
    char path[PATH_MAX];
    if (control != NULL && !is_sequential(fd, nbytes, offset) &&
        (find_in_path(fd, ".sst", path) != NULL || strstr(path, ".blob") != NULL)) {
        delay(control, "read_ms");
    }
    return syscall(SYS_pread64, fd, buf, nbytes, offset);
}

ssize_t pread64(int fd, void *buf, size_t nbytes, off64_t offset) __attribute__((alias("pread")));
