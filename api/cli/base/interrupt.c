// SPDX-License-Identifier: Apache-2.0
#include "api/cli/base/interrupt.h"

#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>

static atomic_bool came;
static struct sigaction before_int;
static struct sigaction before_term;

static void on_signal(int number) {
    (void)number;
    came = true;
}

void interrupt_catch(void) {
    const struct sigaction action = {.sa_handler = on_signal,
                                     .sa_flags = (int)(SA_RESETHAND | SA_RESTART)};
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
