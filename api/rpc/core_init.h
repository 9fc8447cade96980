// SPDX-License-Identifier: Apache-2.0
// core_init.h - process-wide settings of the gRPC core.
// Invariants: done once, however often it is called.
// Ownership:  none.
// Thread:     any.
// See:        api/rpc/README.md
#pragma once

#include <grpc/grpc.h>
#include <grpc/grpc_security.h>

#include <stdbool.h>

// Newer versions of gRPC declare credentials in a header of their own, and log through Abseil.
#if __has_include(<grpc/credentials.h>)
#include <grpc/credentials.h>
#define RPC_CORE_IS_NEW 1
#else
#define RPC_CORE_IS_NEW 0
#endif

// Newer versions ignore this option: they always enforce deadlines.
#define RPC_ARG_DEADLINE_CHECKS "grpc.enable_deadline_checking"
// They also time out bandwidth probes, which on a narrow link wait behind megabytes of data.
#define RPC_ARG_PING_TIMEOUT_MS "grpc.http2.ping_timeout_ms"
enum { RPC_PING_TIMEOUT_MS = 600000 };

// Before grpc_init: silences the core's log (unless GRPC_VERBOSITY is set) and switches off the
// lock-order checker of Debian's abseil. Returns whether Abseil had the functions for that.
bool rpc_core_init(void);
