// SPDX-License-Identifier: Apache-2.0
// The failing thread may hold any lock, including those of the allocator and the dynamic linker. So
// the modules are listed at startup, and frames are logged as offsets for addr2line. Before glibc
// 2.35 the unwinder itself takes a lock; the alarm covers that, and a disk that does not respond.
#include "api/daemon/os.h"
#include "api/diagnostics/diagnostics.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/release.h"
#include "dataplane/obs/log_output.h"

#include <dlfcn.h>
#include <execinfo.h>
#include <link.h>
#include <setjmp.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

// Only sanitizer builds go without jemalloc.
#if defined(LIGHTCONE_JEMALLOC) && !LIGHTCONE_JEMALLOC
#define IS_SANITIZED 1
#else
#define IS_SANITIZED 0
#endif

enum { FRAMES_MAX = 48, MODULES_MAX = 256, NAME_SIZE = 48, TEXT_SIZE = NAME_SIZE + 20 };
enum { SIGNAL_STACK_SIZE = 64 << 10, REPORT_TIMEOUT_S = 2, HEAD_FIELDS = 6 };

static struct module {
    char prefix[NAME_SIZE];  // "libc.so.6+"
    uintptr_t base, code, code_size;
} modules[MODULES_MAX];
static size_t module_count;
static struct slice build_id;
static const struct retained_log *_Atomic retained;

static atomic_int first_signal;  // the thread that sets it owns `frames`
static void *frames[FRAMES_MAX];
static _Thread_local sigjmp_buf *volatile unwinding;

// --- In the signal handler

static void set_handler(int number, void (*handler)(int)) {
    sigset_t only;
    (void)sigemptyset(&only);
    (void)sigaddset(&only, number);
    (void)sigaction(number, &(struct sigaction){.sa_handler = handler}, NULL);
    (void)pthread_sigmask(SIG_UNBLOCK, &only, NULL);
}

static void die(int unused) {
    (void)unused;
    set_handler(first_signal, SIG_DFL);
    (void)raise(first_signal);
    _exit(128 + first_signal);  // process 1 of a container cannot signal itself
}

// Returns the failing instruction. A call through a bad pointer leads where the unwinder cannot
// start, so that call is undone first.
static uintptr_t failing_instruction(mcontext_t *cpu, uintptr_t address) {
#if defined(__x86_64__)
    if ((uintptr_t)cpu->gregs[REG_RIP] == address) {
        // NOLINTNEXTLINE(performance-no-int-to-ptr)
        cpu->gregs[REG_RIP] = *(const greg_t *)cpu->gregs[REG_RSP] - 1;
        cpu->gregs[REG_RSP] += (greg_t)sizeof(greg_t);
    }
    return (uintptr_t)cpu->gregs[REG_RIP];
#else
    if (cpu->pc == address) { cpu->pc = cpu->regs[30] - 4; }
    return cpu->pc;
#endif
}

// Fills `frames`, and returns the index of the failing one. A corrupt stack ends the trace early.
static size_t unwind(const siginfo_t *info, ucontext_t *context) {
    static volatile uintptr_t top;
    const mcontext_t original = context->uc_mcontext;
    sigjmp_buf escape;
    if (sigsetjmp(escape, 0) == 0) {
        unwinding = &escape;
        const bool is_bad_access = info->si_signo == SIGSEGV && info->si_code > 0;
        top = failing_instruction(&context->uc_mcontext,
                                  is_bad_access ? (uintptr_t)info->si_addr : UINTPTR_MAX);
        (void)backtrace(frames, FRAMES_MAX);
    }
    unwinding = NULL;
    context->uc_mcontext = original;  // for the core file
    for (size_t i = 0; i < FRAMES_MAX; i++) {
        if ((uintptr_t)frames[i] == top) { return i; }
    }
    return 0;
}

static const char *format_hex(const char *prefix, uint64_t value, char out[TEXT_SIZE]) {
    char *at = stpcpy(stpcpy(out, prefix), "0x");
    for (int shift = 60; shift >= 0; shift -= 4) {
        if (value >> shift != 0 || shift == 0) { *at++ = "0123456789abcdef"[value >> shift & 15]; }
    }
    *at = '\0';
    return out;
}

static const char *format_frame(uintptr_t address, char out[TEXT_SIZE]) {
    for (const struct module *it = modules; it < modules + module_count; it++) {
        if (address - it->code < it->code_size) {
            return format_hex(it->prefix, address - it->base, out);
        }
    }
    return "unknown";  // on a corrupt stack, the value could be a user's data
}

static void report(const siginfo_t *info, size_t top) {
    char name[NAME_SIZE] = "SIG", thread[NAME_SIZE] = "", address[TEXT_SIZE] = "";
    (void)stpcpy(name + strlen(name), sigabbrev_np(info->si_signo));
    (void)prctl(PR_GET_NAME, thread);
    if (info->si_code > 0) { (void)format_hex("", (uintptr_t)info->si_addr, address); }
    struct log_field fields[HEAD_FIELDS + FRAMES_MAX + 1] = {LOG_STR("why", name),
                                                             LOG_I64("signal", info->si_signo),
                                                             LOG_STR("version", RELEASE_VERSION),
                                                             LOG_HEX("build_id", build_id),
                                                             LOG_STR("thread", thread),
                                                             LOG_STR("address", address)};
    char keys[FRAMES_MAX][sizeof("pc00")], texts[FRAMES_MAX][TEXT_SIZE];
    for (size_t i = 0; top + i < FRAMES_MAX && frames[top + i] != NULL; i++) {
        const char key[] = {'p', 'c', (char)('0' + i / 10), (char)('0' + i % 10), '\0'};
        memcpy(keys[i], key, sizeof(key));
        // A return address may already belong to the next line or function.
        const uintptr_t call = (uintptr_t)frames[top + i] - (i > 0);
        fields[HEAD_FIELDS + i] = LOG_STR(keys[i], format_frame(call, texts[i]));
    }
    char line[LOG_LINE_SIZE_MAX];
    const size_t size = log_format(LOG_LEVEL_ERROR, "node.fatal", fields, line);
    (void)!write(STDERR_FILENO, line, size);
    const struct retained_log *log = retained;
    if (log != NULL) { retained_log_add_last(log, slice_make(line, size)); }
}

static void on_signal(int number, siginfo_t *info, void *context) {
    if (unwinding != NULL) { siglongjmp(*unwinding, 1); }
    int none = 0;
    if (atomic_compare_exchange_strong(&first_signal, &none, number)) {
        set_handler(SIGALRM, die);
        (void)alarm(REPORT_TIMEOUT_S);
        report(info, unwind(info, context));
    } else {
        (void)sleep(REPORT_TIMEOUT_S);  // lets the first report finish
    }
    die(0);
}

// --- Preparation

#if !IS_SANITIZED
struct thread_start {
    void *(*run)(void *ctx);
    void *ctx;
};

// The signal stack is the first part of the thread's own, which an overflow leaves intact.
static void *run_thread(void *argument) {
    const struct thread_start start = *(struct thread_start *)argument;
    mem_free(argument);
    char stack[SIGNAL_STACK_SIZE];
    (void)sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof(stack)}, NULL);
    void *result = start.run(start.ctx);
    (void)sigaltstack(&(stack_t){.ss_flags = SS_DISABLE}, NULL);
    return result;
}

// Wraps pthread_create, because the threads of gRPC and RocksDB need a signal stack too.
int crash__create_thread(pthread_t *out, const pthread_attr_t *attributes, void *(*run)(void *),
                         void *ctx) __asm__("pthread_create")
    __attribute__((used, visibility("default")));
int crash__create_thread(pthread_t *out, const pthread_attr_t *attributes, void *(*run)(void *),
                         void *ctx) {
    __typeof__(&crash__create_thread) create;
    *(void **)&create = dlsym(RTLD_NEXT, "pthread_create");
    struct thread_start *start = mem_alloc(sizeof(*start));
    *start = (struct thread_start){run, ctx};
    const int error = create(out, attributes, run_thread, start);
    if (error != 0) { mem_free(start); }
    return error;
}
#endif

static void find_build_id(uintptr_t at, uintptr_t end) {
    while (at + sizeof(Elf64_Nhdr) <= end) {
        const Elf64_Nhdr *note = (const void *)at;  // NOLINT(performance-no-int-to-ptr)
        const char *value = (const char *)(note + 1) + ((note->n_namesz + 3) & ~3U);
        at = (uintptr_t)value + ((note->n_descsz + 3) & ~3U);
        if (note->n_type == NT_GNU_BUILD_ID) { build_id = slice_make(value, note->n_descsz); }
    }
}

static int add_module(struct dl_phdr_info *info, size_t size, void *ctx) {
    (void)size;
    (void)ctx;
    const bool is_program = module_count == 0;
    struct module *module = &modules[module_count++];
    (void)snprintf(module->prefix, NAME_SIZE, "%.40s+",
                   is_program ? "lightconed" : basename(info->dlpi_name));
    module->base = info->dlpi_addr;
    for (const Elf64_Phdr *it = info->dlpi_phdr; it < info->dlpi_phdr + info->dlpi_phnum; it++) {
        const uintptr_t start = info->dlpi_addr + it->p_vaddr;
        if (it->p_type == PT_NOTE && is_program) { find_build_id(start, start + it->p_memsz); }
        if (it->p_type == PT_LOAD && (it->p_flags & PF_X) != 0) {
            module->code = start;
            module->code_size = it->p_memsz;
        }
    }
    return module_count == MODULES_MAX;
}

void crash_init(void) {
    static const int signals[] = {SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGABRT, SIGTRAP, SIGSYS};
    static char stack[SIGNAL_STACK_SIZE];
    if (IS_SANITIZED) { return; }
    (void)dl_iterate_phdr(add_module, NULL);
    (void)backtrace(frames, 1);  // the first call loads the unwinder, which allocates
    (void)sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = sizeof(stack)}, NULL);
    const struct sigaction action = {.sa_sigaction = on_signal,
                                     .sa_flags = SA_SIGINFO | SA_ONSTACK | SA_NODEFER};
    for (size_t i = 0; i < sizeof(signals) / sizeof(signals[0]); i++) {
        (void)sigaction(signals[i], &action, NULL);
    }
}

void crash_set_log(const struct retained_log *log) {
    retained = log;
}
