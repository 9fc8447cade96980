// SPDX-License-Identifier: Apache-2.0
// Each of jemalloc's arenas keeps freed memory for a while, and only its own threads can reuse
// it. Bursts on different threads would therefore add up. So all threads take large blocks from
// one arena, the one for "oversize" allocations. A background thread returns freed memory, which
// an idle arena would otherwise keep.
//
// Smaller blocks share two arenas, since any thread may fill the block cache, and each arena keeps
// the metadata of its own peak. Threads cache only small objects, since idle ones never free them.
#include "api/daemon/os.h"
#include "dataplane/base/mem.h"

#include <dlfcn.h>
#include <stdio.h>
#include <sys/types.h>

enum { PURGED_SIZE_MIN = 8 << 20 };

const char *malloc_conf __attribute__((used, visibility("default"))) =
    "narenas:2,tcache_max:4096,oversize_threshold:65536,"
    "dirty_decay_ms:2000,background_thread:true,max_background_threads:1";

// By default, that arena returns every block to the kernel at once, which costs page faults. A
// failure here only leaves it that way.
void allocator_init(void) {
    int (*control)(const char *name, void *out, size_t *out_size, void *in, size_t in_size);
    *(void **)&control = dlsym(RTLD_DEFAULT, "mallctl");
    if (control == NULL) { return; }
    void *block = mem_alloc(PURGED_SIZE_MIN);
    unsigned arena = 0;
    ssize_t decay_ms = 0;
    if (control("opt.dirty_decay_ms", &decay_ms, &(size_t){sizeof(decay_ms)}, NULL, 0) == 0 &&
        control("arenas.lookup", &arena, &(size_t){sizeof(arena)}, &block, sizeof(block)) == 0) {
        char name[64];
        (void)snprintf(name, sizeof(name), "arena.%u.dirty_decay_ms", arena);
        (void)control(name, NULL, NULL, &decay_ms, sizeof(decay_ms));
        (void)snprintf(name, sizeof(name), "arena.%u.oversize_threshold", arena);
        (void)control(name, NULL, NULL, &(size_t){PURGED_SIZE_MIN}, sizeof(size_t));
    }
    mem_free(block);
}
