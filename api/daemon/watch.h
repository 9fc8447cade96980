// SPDX-License-Identifier: Apache-2.0
// watch.h - what the main thread of lightconed does while the node serves: signals and descriptors.
// Invariants: only SIGTERM and SIGINT end the wait.
// Ownership:  the arguments are borrowed for the call.
// Thread:     the main thread; watch_block_signals before any other starts.
// See:        docs/how-to/deploy.md, "Signals"; tests/e2e/process_test.py
#pragma once

#include "api/daemon/daemon.h"
#include "api/daemon/settings.h"

void watch_block_signals(void);

// Returns at SIGTERM and SIGINT. SIGHUP reloads the configuration and the certificates.
// Says when file descriptors run short, and what holds them.
void watch_until_stopped(const struct daemon *daemon, const struct settings *settings,
                         struct certificates *certificates);
