// SPDX-License-Identifier: Apache-2.0
// core_init.h - process-wide settings of the gRPC core.
// Invariants: done once, however often it is called.
// Ownership:  none.
// Thread:     any.
// See:        api/rpc/README.md
#pragma once

#include <grpc/grpc.h>
#include <grpc/grpc_security.h>

#include <stdint.h>

// Newer versions of gRPC declare credentials in a header of their own, and log through Abseil.
#if __has_include(<grpc/credentials.h>)
#include <grpc/credentials.h>
#define RPC_CORE_IS_NEW 1
#else
#define RPC_CORE_IS_NEW 0
#endif

// Newer versions ignore this option: they always enforce deadlines.
#define RPC_ARG_DEADLINE_CHECKS "grpc.enable_deadline_checking"

// Before grpc_init: silences the core's log (unless GRPC_VERBOSITY is set) and switches off the
// lock-order checker of Debian's abseil.
void rpc_core_init(void);
// Counts the TLS handshakes that have failed in this process, unless GRPC_VERBOSITY is set.
uint64_t rpc_core_handshakes_failed(void);
