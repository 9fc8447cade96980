// SPDX-License-Identifier: Apache-2.0
// interrupt.h - lets a command that runs for ever end in order at SIGINT or SIGTERM.
// Invariants: a second signal ends the process.
// Ownership:  one command at a time has the signals.
// Thread:     the main thread.
// See:        api/cli/base/README.md
#pragma once

#include <stdbool.h>

void interrupt_catch(void);
bool interrupt_came(void);
// Gives the signals back to their former handlers.
void interrupt_release(void);
