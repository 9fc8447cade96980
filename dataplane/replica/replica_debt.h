// SPDX-License-Identifier: Apache-2.0
// replica_debt.h - what a table does while flushes and compactions are behind: its leaders admit
//             writes more slowly, and as the last resort its replicas apply nothing.
// Invariants: what counts as applied is in the store; only proposals that ask for it are paced; the
//             catalogue is never held back.
// Ownership:  the table copies the configuration.
// Thread:     confined to the shard loop.
// See:        docs/internals/protocols/admission.md;
//             tests/unit/dataplane/replica/replica_debt_test.c
#pragma once

#include "dataplane/replica/replica_brake.h"
#include "dataplane/replica/replica_table.h"

enum {
    REPLICA_DEBT_SLOW = 500,
    REPLICA_DEBT_STOP = 900,
    REPLICA_DEBT_STALL = 1000,
};

// In thousandths.
struct replica_debts {
    uint32_t data;
    uint32_t log;
    bool buffer_full;  // of the data store: pauses applying, but throttles nobody
};

struct replica_debt_config {
    struct replica_debts (*debts)(void *ctx);
    void *ctx;
    struct replica_brake_limits limits;  // stop 0 = REPLICA_DEBT_SLOW and REPLICA_DEBT_STOP
};

// Without this call the stores are never in debt.
void replica_table_watch_debt(struct replica_table *self, const struct replica_debt_config *config);

// While the syncs of the log lag, peers hear of it as they hear of debt. It slows no write.
void replica_table_set_disk_lags(struct replica_table *self, bool lags);

struct replica_debt_status {
    uint32_t debt;      // of the store that is further behind
    const char *state;  // "free", "slowed" or "stalled"
    bool slows;
};
struct replica_debt_status replica_table_debt(const struct replica_table *self);

// Returns the sentence for a client whose proposal was refused with a time to try again.
const char *replica_table_debt_text(const struct replica_table *self);
