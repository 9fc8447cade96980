// SPDX-License-Identifier: Apache-2.0
// keepalive.h - closes gRPC connections whose peer has stopped answering pings.
// Invariants: only a socket that has the tag is shut down. gRPC copies its keepalive timeout to
//             TCP_USER_TIMEOUT, so an unusual timeout serves as a tag.
// Ownership:  gRPC owns the sockets, and may close them at any time.
// Thread:     any.
// See:        api/rpc/README.md "Frozen peers"; tests/unit/api/rpc/keepalive_test.c
#pragma once

#include <dirent.h>
#include <stdbool.h>
#include <stdint.h>

struct rpc_keepalive {
    int tag;
    uint32_t silent_ms_max;  // the keepalive time plus its timeout
    uint32_t step_ms_max;    // of a longer time between two checks, only this much counts
};

// The state of one connection. It starts as zeros.
struct rpc_silence {
    uint64_t checked_ns;  // on the monotonic clock
    uint32_t ms;
};

bool rpc_keepalive_has_tag(int fd, int tag);
// Returns the next socket with the tag, or -1. `fds` is /proc/self/fd, or NULL.
int rpc_keepalive_next(DIR *fds, int tag);
// Updates the silence of a connection, and shuts it down at the maximum.
void rpc_keepalive_check(const struct rpc_keepalive *self, int fd, struct rpc_silence *silence);
