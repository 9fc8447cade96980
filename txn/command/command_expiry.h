// SPDX-License-Identifier: Apache-2.0
// command_expiry.h - when the value of a put ends.
// Invariants: a put without an expiry has the bytes that it had before cluster version 10; what
//             names a request leaves a keyspace's default out.
// Ownership:  values.
// Thread:     pure.
// See:        docs/internals/protocols/expiry.md; tests/unit/txn/command/command_expiry_test.c
#pragma once

#include "dataplane/base/err.h"
#include "dataplane/hlc/hlc.h"

#define COMMAND_TTL_MS_MAX (UINT64_C(3660) * 24 * 3600 * 1000)

// Lies in logs: append only.
enum command_expiry_kind {
    COMMAND_EXPIRES_NEVER,
    COMMAND_EXPIRES_AFTER,       // `ttl_ms` after the commit timestamp
    COMMAND_EXPIRES_AT,          // at `at`; at or below the commit timestamp, the put is a delete
    COMMAND_EXPIRES_BY_DEFAULT,  // as AFTER, and added by a gateway: a repeat may carry another
    COMMAND_EXPIRY_KIND_COUNT
};

struct command_expiry {
    enum command_expiry_kind kind;
    union {
        uint64_t ttl_ms;   // 1 to COMMAND_TTL_MS_MAX
        struct hlc_ts at;  // neither zero nor HLC_MAX
    };
};

// Names the limit in err. INVALID_ARGUMENT.
NODISCARD enum status command_expiry_check(struct command_expiry self, struct err *err);
// Returns when the value ends if it is committed at `commit`; zero = never.
struct hlc_ts command_expiry_time(struct command_expiry self, struct hlc_ts commit);
