// SPDX-License-Identifier: Apache-2.0
// expiry.h - tells whether a row has already expired, without a request for every row.
// Invariants: only a timestamp from the cluster proves expiry; this machine's clock may be wrong.
// Ownership:  borrows the session.
// Thread:     confined to its owner.
// See:        api/cli/kv/command_kv_import.c; tests/cluster/cli/import_export_test.py
#pragma once

#include "api/toolkit/session/session.h"

struct expiry {
    const struct session *session;
    uint32_t timeout_ms;
    // private
    uint64_t timestamp;  // of the last request; 0 = none yet
    uint64_t asked_ns;   // when that request began
    uint64_t answered_ns;
};

// May ask the key's shard for the time, which can fail. An `expires_at` of 0 means never.
NODISCARD enum status expiry_check(struct expiry *self, struct slice key, uint64_t expires_at,
                                   bool *out_expired, struct err *err);
