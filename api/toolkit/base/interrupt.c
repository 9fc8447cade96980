// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/interrupt.h"

#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>
#include <unistd.h>

enum { CLEANUP_TIMEOUT_S = 5, SIGNAL_EXIT_BASE = 128 };

static atomic_bool came;
static struct sigaction before_int;
static struct sigaction before_term;
static void (*_Atomic cleanups[INTERRUPT_CLEANUP_COUNT])(void);

static void terminate(int number) {
    // timeout(1) sends its signal twice, and the second one may reach another thread.
    static atomic_flag terminating = ATOMIC_FLAG_INIT;
    while (atomic_flag_test_and_set(&terminating)) {
        (void)pause();
    }
    (void)alarm(CLEANUP_TIMEOUT_S);  // standard error may be a pipe that nobody reads
    for (size_t i = 0; i < INTERRUPT_CLEANUP_COUNT; i++) {
        void (*cleanup)(void) = cleanups[i];
        if (cleanup != NULL) { cleanup(); }
    }
    sigset_t only;
    (void)sigemptyset(&only);
    (void)sigaddset(&only, number);
    (void)signal(number, SIG_DFL);
    (void)pthread_sigmask(SIG_UNBLOCK, &only, NULL);
    (void)raise(number);
    _exit(SIGNAL_EXIT_BASE + number);  // process 1 of a container survives its own signals
}

static void terminate_on(int number) {
    struct sigaction action = {.sa_handler = terminate};
    (void)sigfillset(&action.sa_mask);
    (void)sigdelset(&action.sa_mask, SIGALRM);
    (void)sigaction(number, &action, NULL);
}

void interrupt_set_cleanup(enum interrupt_cleanup which, void (*cleanup)(void)) {
    static const int signals[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGABRT};
    cleanups[which] = cleanup;
    for (size_t i = 0; i < sizeof(signals) / sizeof(signals[0]); i++) {
        struct sigaction current;
        (void)sigaction(signals[i], NULL, &current);
        if (current.sa_handler == SIG_DFL) { terminate_on(signals[i]); }
    }
}

static void on_signal(int number) {
    terminate_on(number);
    came = true;
}

void interrupt_catch(void) {
    const struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART};
    came = false;
    (void)sigaction(SIGINT, &action, &before_int);
    (void)sigaction(SIGTERM, &action, &before_term);
}

bool interrupt_came(void) {
    return came;
}

void interrupt_release(void) {
    (void)sigaction(SIGINT, &before_int, NULL);
    (void)sigaction(SIGTERM, &before_term, NULL);
}
