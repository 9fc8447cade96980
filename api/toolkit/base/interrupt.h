// SPDX-License-Identifier: Apache-2.0
// interrupt.h - lets a command that runs for ever end in order at SIGINT or SIGTERM.
// Invariants: a second signal ends the process.
// Ownership:  one command at a time has the signals.
// Thread:     the main thread.
// See:        api/toolkit/base/README.md
#pragma once

#include <stdbool.h>

void interrupt_catch(void);
bool interrupt_came(void);
// Gives the signals back to their former handlers.
void interrupt_release(void);

enum interrupt_cleanup {
    INTERRUPT_KILL_CHILD,
    INTERRUPT_REMOVE_OUTPUT,
    INTERRUPT_PRINT_REPORT,
    INTERRUPT_CLEANUP_COUNT
};
// Runs `cleanup`, which must be async-signal-safe, before a signal terminates the process. Leaves a
// signal alone that is ignored (nohup) or has a handler (the shell). Any thread may call it.
void interrupt_set_cleanup(enum interrupt_cleanup which, void (*cleanup)(void));
