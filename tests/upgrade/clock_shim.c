// SPDX-License-Identifier: Apache-2.0
// Preloaded into the programs that write and open the stored data directories. It adds
// CLOCK_SHIM_OFFSET_S seconds to their wall clock, so that outcomes, pins and TTLs have the same
// age on any date. It also hides the host name, which RocksDB writes into every table.
// The size of the file CLOCK_SHIM_SLEPT_FILE counts as seconds for which the machine was suspended.
// That of CLOCK_SHIM_RAN_FILE advances the monotonic clock instead.
//
// Only calls from the executable are shifted. Libraries pass absolute deadlines to the kernel, and
// would spin or hang on a clock that differs from the kernel's.
#include <link.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static uintptr_t code_start;
static uintptr_t code_size;
static long offset_s;
static const char *slept_file;
static const char *ran_file;

static int find_code(struct dl_phdr_info *info, size_t size, void *ctx) {
    (void)size;
    (void)ctx;
    for (size_t i = 0; i < info->dlpi_phnum; i++) {
        if (info->dlpi_phdr[i].p_type == PT_LOAD && (info->dlpi_phdr[i].p_flags & PF_X) != 0) {
            code_start = info->dlpi_addr + info->dlpi_phdr[i].p_vaddr;
            code_size = info->dlpi_phdr[i].p_memsz;
        }
    }
    return 1;  // the executable is listed first
}

__attribute__((constructor)) static void start(void) {
    const char *offset = getenv("CLOCK_SHIM_OFFSET_S");
    offset_s = offset != NULL ? strtol(offset, NULL, 10) : 0;
    slept_file = getenv("CLOCK_SHIM_SLEPT_FILE");
    ran_file = getenv("CLOCK_SHIM_RAN_FILE");
    (void)dl_iterate_phdr(find_code, NULL);
}

static off_t size_of(const char *path) {
    struct stat file;
    return path != NULL && stat(path, &file) == 0 ? file.st_size : 0;
}

int clock_gettime(clockid_t clock_id, struct timespec *tp) {
    const int result = (int)syscall(SYS_clock_gettime, clock_id, tp);
    const uintptr_t caller = (uintptr_t)__builtin_return_address(0);
    if (result != 0 || caller - code_start >= code_size) { return result; }
    if (clock_id == CLOCK_REALTIME) { tp->tv_sec += offset_s; }
    if (clock_id == CLOCK_BOOTTIME) { tp->tv_sec += size_of(slept_file); }
    if (clock_id == CLOCK_MONOTONIC) { tp->tv_sec += size_of(ran_file); }
    return result;
}

int gethostname(char *name, size_t len) {
    (void)snprintf(name, len, "-");
    return 0;
}
