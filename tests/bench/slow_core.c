// SPDX-License-Identifier: Apache-2.0
// Preloaded into a node, this gives its shard loop a slow core of its own, and slows its clocks.
// slow_cluster.py sets the pace of all nodes through the file that SLOW_CORE_CONTROL names.
//
// The core: each nanosecond of the loop's CPU time must take `core_factor` nanoseconds. The loop
// sleeps off the difference within its turn, so the node counts that time as busy. Each sleep cools
// the caches, so there is usually one per turn, just before the loop writes to its peers. A turn
// that goes on working after a write sleeps again before it writes or polls; otherwise that work
// would seem to take no time. Time spent waiting for a real core counts as sleep.
//
// The clocks: only the node's own code and libuv see slow time. gRPC and RocksDB pass their
// readings to the kernel as deadlines. So do the node's other threads with CLOCK_MONOTONIC.
#include <dlfcn.h>
#include <fcntl.h>
#include <link.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum {
    SECOND_NS = 1000000000,
    PACES_MAX = 1024,
    CHARGE_EVERY_NS = 500000,  // reading the CPU time is a system call
    CHARGE_AGAIN_NS = 150000,  // after the first write of a turn
    SLEEP_NS_MIN = 1000000,
    UNPAID_CPU_NS_MAX = 2000000,  // for a loop that does not write
    CREDIT_NS_MAX = 50000000,
};

struct pace {
    int64_t from_ns;  // real time; it is published before then, so that no clock runs backward
    int64_t slow_from_ns;
    int64_t clock_factor;
    int64_t core_factor;
    int64_t free_ppm;  // the share of a real core that is not charged
};

struct control {
    int64_t wall_offset_ns;
    _Atomic int64_t pace_count;
    struct pace paces[PACES_MAX];
};

struct code {
    uintptr_t start;
    uintptr_t end;
};

static const struct control *control;
static struct code node_code;
static struct code libuv_code;

static _Thread_local struct {
    bool runs_libuv;
    bool is_shard_loop;
    bool is_in_turn;
    bool has_written;    // in this turn
    int64_t charged_ns;  // when
    int64_t cpu_ns;      // at that time
    int64_t polled_ns;   // since that time
    int64_t awake_ns;    // when the sleep that followed it ended
    int64_t debt_ns;
} self __attribute__((tls_model("initial-exec")));

static int real_clock_gettime(clockid_t clock, struct timespec *out) {
    static int (*real)(clockid_t, struct timespec *);
    if (real == NULL) { *(void **)&real = dlsym(RTLD_NEXT, "clock_gettime"); }
    return real(clock, out);
}

static int64_t real_ns(clockid_t clock) {
    struct timespec now;
    (void)real_clock_gettime(clock, &now);
    return now.tv_sec * SECOND_NS + now.tv_nsec;
}

static struct timespec timespec_of(int64_t ns) {
    return (struct timespec){ns / SECOND_NS, ns % SECOND_NS};
}

static bool contains(struct code code, const void *address) {
    return (uintptr_t)address >= code.start && (uintptr_t)address < code.end;
}

static const struct pace *pace_at(int64_t now_ns) {
    const struct pace *pace = &control->paces[control->pace_count - 1];
    while (pace->from_ns > now_ns) {
        pace--;
    }
    return pace;
}

static int find_code(struct dl_phdr_info *object, size_t size, void *ctx) {
    (void)size;
    (void)ctx;
    struct code *code = node_code.end == 0                             ? &node_code
                        : strstr(object->dlpi_name, "/libuv.") != NULL ? &libuv_code
                                                                       : NULL;
    for (int i = 0; code != NULL && i < object->dlpi_phnum; i++) {
        const ElfW(Phdr) *segment = &object->dlpi_phdr[i];
        if (segment->p_type == PT_LOAD && (segment->p_flags & PF_X) != 0) {
            code->start = object->dlpi_addr + segment->p_vaddr;
            code->end = code->start + segment->p_memsz;
        }
    }
    return 0;
}

__attribute__((constructor)) static void attach(void) {
    const char *path = getenv("SLOW_CORE_CONTROL");
    const int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    control = mmap(NULL, sizeof(*control), PROT_READ, MAP_SHARED, fd, 0);
    if (control == MAP_FAILED) { abort(); }
    (void)close(fd);
    (void)dl_iterate_phdr(find_code, NULL);
    if (libuv_code.end == 0) { abort(); }  // the node must link it dynamically
}

static void adopt_thread(void) {
    char name[16] = "";
    (void)pthread_getname_np(pthread_self(), name, sizeof(name));
    self.is_shard_loop = strcmp(name, "shard") == 0;
    self.runs_libuv = true;
    self.charged_ns = real_ns(CLOCK_MONOTONIC);
    self.cpu_ns = real_ns(CLOCK_THREAD_CPUTIME_ID);
}

// Returns the real time afterward.
static int64_t charge(int64_t now_ns, int64_t unpaid_cpu_ns_max) {
    const int64_t elapsed_ns = now_ns - self.charged_ns;
    const struct pace *pace = pace_at(now_ns);
    const int64_t cpu_ns = real_ns(CLOCK_THREAD_CPUTIME_ID);
    const int64_t used_ns = cpu_ns - self.cpu_ns - elapsed_ns * pace->free_ppm / 1000000;
    self.debt_ns += used_ns * pace->core_factor - (elapsed_ns - self.polled_ns);
    if (self.debt_ns < -CREDIT_NS_MAX) { self.debt_ns = -CREDIT_NS_MAX; }
    if (pace->core_factor == 1) { self.debt_ns = 0; }
    self.charged_ns = self.awake_ns = now_ns;
    self.cpu_ns = cpu_ns;
    self.polled_ns = 0;
    if (self.debt_ns < SLEEP_NS_MIN + unpaid_cpu_ns_max * pace->core_factor) { return now_ns; }
    const struct timespec debt = timespec_of(self.debt_ns);
    (void)nanosleep(&debt, NULL);
    self.cpu_ns = real_ns(CLOCK_THREAD_CPUTIME_ID);  // the sleep is not the node's work
    self.awake_ns = real_ns(CLOCK_MONOTONIC);
    return self.awake_ns;
}

static bool is_slow(clockid_t clock, const void *caller) {
    const bool is_monotonic = clock == CLOCK_MONOTONIC || clock == CLOCK_MONOTONIC_COARSE;
    if (contains(libuv_code, caller)) { return is_monotonic; }
    return contains(node_code, caller) && (clock == CLOCK_BOOTTIME || clock == CLOCK_REALTIME ||
                                           (is_monotonic && self.runs_libuv));
}

// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name)
int clock_gettime(clockid_t clock, struct timespec *out) {
    if (!is_slow(clock, __builtin_return_address(0))) { return real_clock_gettime(clock, out); }
    int64_t now_ns = real_ns(CLOCK_MONOTONIC);
    if (self.is_shard_loop && clock == CLOCK_BOOTTIME) {
        // The first reading after a poll marks the start of the turn.
        if (self.is_in_turn && now_ns - self.charged_ns >= CHARGE_EVERY_NS) {
            now_ns = charge(now_ns, UNPAID_CPU_NS_MAX);
        }
        self.is_in_turn = true;
    }
    const struct pace *pace = pace_at(now_ns);
    const int64_t slow_ns = pace->slow_from_ns + (now_ns - pace->from_ns) / pace->clock_factor;
    *out = timespec_of(slow_ns + (clock == CLOCK_REALTIME ? control->wall_offset_ns : 0));
    return 0;
}

static void charge_again(void) {
    const int64_t now_ns = real_ns(CLOCK_MONOTONIC);
    if (now_ns - self.awake_ns >= CHARGE_AGAIN_NS) { (void)charge(now_ns, CHARGE_AGAIN_NS / 2); }
}

static void before_write(const void *caller) {
    if (!self.is_in_turn || !contains(libuv_code, caller)) { return; }
    if (self.has_written) {
        charge_again();
    } else {
        self.has_written = true;
        (void)charge(real_ns(CLOCK_MONOTONIC), 0);
    }
}

ssize_t write(int fd, const void *data, size_t size) {
    static ssize_t (*real)(int, const void *, size_t);
    if (real == NULL) { *(void **)&real = dlsym(RTLD_NEXT, "write"); }
    before_write(__builtin_return_address(0));
    return real(fd, data, size);
}

ssize_t writev(int fd, const struct iovec *parts, int count) {
    static ssize_t (*real)(int, const struct iovec *, int);
    if (real == NULL) { *(void **)&real = dlsym(RTLD_NEXT, "writev"); }
    before_write(__builtin_return_address(0));
    return real(fd, parts, count);
}

// Returns the timeout in real time.
static int before_poll(const void *caller, int timeout_ms) {
    if (!contains(libuv_code, caller)) { return timeout_ms; }
    if (!self.runs_libuv) { adopt_thread(); }
    if (self.has_written) { charge_again(); }
    const int64_t now_ns = real_ns(CLOCK_MONOTONIC);
    self.polled_ns -= now_ns;
    self.is_in_turn = self.has_written = false;
    return timeout_ms < 0 ? -1 : (int)(timeout_ms * pace_at(now_ns)->clock_factor);
}

static int after_poll(const void *caller, int count) {
    if (contains(libuv_code, caller)) { self.polled_ns += real_ns(CLOCK_MONOTONIC); }
    return count;
}

int epoll_wait(int fd, struct epoll_event *events, int count_max, int timeout_ms) {
    static int (*real)(int, struct epoll_event *, int, int);
    if (real == NULL) { *(void **)&real = dlsym(RTLD_NEXT, "epoll_wait"); }
    const void *caller = __builtin_return_address(0);
    return after_poll(caller, real(fd, events, count_max, before_poll(caller, timeout_ms)));
}

int epoll_pwait(int fd, struct epoll_event *events, int count_max, int timeout_ms,
                const sigset_t *mask) {
    static int (*real)(int, struct epoll_event *, int, int, const sigset_t *);
    if (real == NULL) { *(void **)&real = dlsym(RTLD_NEXT, "epoll_pwait"); }
    const void *caller = __builtin_return_address(0);
    return after_poll(caller, real(fd, events, count_max, before_poll(caller, timeout_ms), mask));
}
// NOLINTEND(readability-inconsistent-declaration-parameter-name)
