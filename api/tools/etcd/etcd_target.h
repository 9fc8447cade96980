// SPDX-License-Identifier: Apache-2.0
// etcd_target.h - keeps a keyspace from its clients while an import fills it.
// Invariants: only an empty keyspace is taken. It has its name back only if the import is complete.
//             Only the latest run can write to it.
// Ownership:  the caller owns the struct.
// Thread:     one.
// See:        api/tools/etcd/README.md; tests/cluster/etcd/import_test.py
#pragma once

#include "api/toolkit/session/session.h"

enum { ETCD_TARGET_NAME_SIZE = 64, ETCD_TARGET_HINT_SIZE = 400 };

struct etcd_target {
    struct session session;  // connected by the caller, without a keyspace
    const char *name;
    char hint[ETCD_TARGET_HINT_SIZE];  // read-only: what to do after a failure at this point
    // Private.
    char staging[ETCD_TARGET_NAME_SIZE];
    bool is_staged;
    uint64_t run;
};

// Writes the name that the keyspace has during an import.
void etcd_target_staging_name(const char *name, char out[ETCD_TARGET_NAME_SIZE]);

// Takes the keyspace, possibly from an earlier run. The session then reads and writes raw records.
NODISCARD enum status etcd_target_acquire(struct etcd_target *self, int64_t source_revision,
                                          struct err *err);
// Hands the keyspace to its clients, which compacts its history. All commits must have returned.
NODISCARD enum status etcd_target_release(struct etcd_target *self, struct err *err);
