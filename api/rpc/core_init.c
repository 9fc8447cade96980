// SPDX-License-Identifier: Apache-2.0
// What a process does to the C core once, before it uses it, as a server or as a client.
#include "api/rpc/core_init.h"

#include <grpc/support/log.h>

#include <dlfcn.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

// The core logs what remote peers do wrong, at a rate that they choose. Errors of ours come back as
// statuses; so the lines are dropped unless the operator asked for them in the core's own way.
// Only these lines tell of a failed TLS handshake.
static _Atomic uint64_t rpc_handshakes_failed;

#if !RPC_CORE_IS_NEW
static void rpc_log_drop(gpr_log_func_args *args) {
    if (strstr(args->message, "Handshake failed with fatal error") != NULL) {
        rpc_handshakes_failed++;
    }
}
#endif

uint64_t rpc_core_handshakes_failed(void) {
    return rpc_handshakes_failed;
}

#define ABSEIL_SET_MODE(abi) \
    "_ZN4absl7" abi "29SetMutexDeadlockDetectionModeENS0_15OnDeadlockCycleE"

// Debian builds abseil with its lock-order checker on, which costs a global lock in every mutex of
// the core (10 to 15 % of the CPU of a small call). Its switch is a C++ function without a C name;
// where it is absent, or renamed by another version, nothing happens.
static void rpc_abseil_checks_off(void) {
    void *symbol = dlsym(RTLD_DEFAULT, ABSEIL_SET_MODE("debian3"));                    // Debian 12
    if (symbol == NULL) { symbol = dlsym(RTLD_DEFAULT, ABSEIL_SET_MODE("debian7")); }  // Debian 13
    if (symbol == NULL) { return; }
    void (*set_mode)(int mode);
    *(void **)&set_mode = symbol;
    set_mode(0);
}

static void rpc_core_once(void) {
    rpc_abseil_checks_off();
#if !RPC_CORE_IS_NEW
    if (getenv("GRPC_VERBOSITY") == NULL) { gpr_set_log_function(rpc_log_drop); }
#endif
}

void rpc_core_init(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, rpc_core_once);
}
