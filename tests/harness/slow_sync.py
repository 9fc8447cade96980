# SPDX-License-Identifier: Apache-2.0
"""A slow disk: a library that, preloaded into a node, delays each sync by the milliseconds in the file DATA_DIR.sync_ms.

Emptying the file releases a sync that is waiting.
"""
import os
import pathlib
import subprocess

SOURCE = r"""
#include <dlfcn.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { PATH_SIZE = 4096, STEP_MS = 10 };

static long wanted_ms(const char *control) {
    char text[32] = "";
    int fd = open(control, O_RDONLY | O_CLOEXEC);
    if (fd < 0) { return 0; }
    ssize_t size = read(fd, text, sizeof(text) - 1);
    close(fd);
    return size > 0 ? strtol(text, NULL, 10) : 0;
}

// .../data2/log/000007.log -> .../data2.sync_ms
static void hold(int fd) {
    char link[64];
    char path[PATH_SIZE];
    char control[PATH_SIZE + 16];
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    ssize_t size = readlink(link, path, sizeof(path) - 1);
    if (size <= 0) { return; }
    path[size] = '\0';
    char *at = strstr(path, STORE);
    if (at == NULL) { return; }
    *at = '\0';
    snprintf(control, sizeof(control), "%s.sync_ms", path);
    for (long ms = 0; ms < wanted_ms(control); ms += STEP_MS) {
        nanosleep(&(struct timespec){.tv_nsec = STEP_MS * 1000000L}, NULL);
    }
}

int fdatasync(int fd) {
    int (*next)(int) = (int (*)(int))dlsym(RTLD_NEXT, "fdatasync");
    hold(fd);
    return next(fd);
}

int fsync(int fd) {
    int (*next)(int) = (int (*)(int))dlsym(RTLD_NEXT, "fsync");
    hold(fd);
    return next(fd);
}
"""


def slow_sync_library(folder: str | pathlib.Path, store: str = "log") -> str:
    """Compiles the library for the node's `log` or `data` store, and returns the value for LD_PRELOAD."""
    library = os.path.join(folder, "slow_sync.so")
    subprocess.run([os.environ.get("CC", "gcc"), "-D_GNU_SOURCE", f'-DSTORE="/{store}/"', "-shared", "-fPIC", "-o", library, "-x", "c", "-", "-ldl"],
                   input=SOURCE, text=True, check=True)
    return library
