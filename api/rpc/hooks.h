// SPDX-License-Identifier: Apache-2.0
// hooks.h - tests whether the loaded gRPC library calls the functions that this package replaces.
// Invariants: the test opens no network port and no file, and counts in no metric.
// Ownership:  the server is borrowed, for its settings.
// Thread:     once per process, before any server starts.
// See:        api/rpc/README.md; tests/cluster/node/hooks_test.py
#pragma once

#include "api/rpc/rpc.h"

struct rpc_hooks {
    bool is_tested;  // false if the test call failed, so that nothing is known
    bool uploads;    // uploads.c
    bool accept;     // accept.c
};

struct rpc_hooks rpc_hooks_test(const struct rpc_server *server);
