// SPDX-License-Identifier: Apache-2.0
// What a process does to the C core once, before it uses it, as a server or as a client.
#include "api/rpc/core_init.h"

#include <grpc/support/log.h>

#include <absl/base/options.h>
#include <dlfcn.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#define QUOTE(name)   #name
#define TEXT_OF(name) QUOTE(name)

static bool is_complete = true;

// Calls a public function of Abseil that takes an enum. It has no C name, and its C++ name includes
// Abseil's version.
static void abseil_set(const char *function, int value) {
    static const char version[] = TEXT_OF(ABSL_OPTION_INLINE_NAMESPACE_NAME);
    char name[128];
    (void)snprintf(name, sizeof(name), "_ZN4absl%zu%s%s", sizeof(version) - 1, version, function);
    void (*set)(int value);
    *(void **)&set = dlsym(RTLD_DEFAULT, name);
    if (set != NULL) { set(value); }
    is_complete = is_complete && set != NULL;
}

static void rpc_core_once(void) {
    // Debian builds Abseil with its lock-order checker on, which costs a global lock in every mutex
    // of the core (10 to 15 % of the CPU of a small call).
    abseil_set("29SetMutexDeadlockDetectionModeENS0_15OnDeadlockCycleE", 0);
    // The core logs what remote peers do wrong, at a rate that they choose. Errors of ours come
    // back as statuses. Setting the variable here would race with the application's threads.
    if (getenv("GRPC_VERBOSITY") != NULL) { return; }
#if RPC_CORE_IS_NEW
    abseil_set("14SetMinLogLevelENS0_18LogSeverityAtLeastE", 3);  // only fatal errors
#else
    gpr_set_log_verbosity(GPR_LOG_SEVERITY_ERROR + 1);
#endif
}

bool rpc_core_init(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, rpc_core_once);
    return is_complete;
}
