// SPDX-License-Identifier: Apache-2.0
// notify.h - tells the service manager that the node is ready or stops, as sd_notify(3) describes.
// Invariants: nothing is sent without $NOTIFY_SOCKET; a failure is logged and the node goes on.
// Ownership:  nothing is kept.
// Thread:     any; waits a few seconds at most for a manager that does not read.
// See:        api/daemon/README.md; tests/unit/api/daemon/notify_test.c
#pragma once

#include <stdbool.h>

// Sends one state, such as "READY=1". Returns whether a manager got it.
bool notify_manager(const char *state);
