// SPDX-License-Identifier: Apache-2.0
// migrate.h - brings the data directory of a stopped node from any release to today's formats.
// Invariants: the identity requires CLUSTER_VERSION_MIN before the log changes. The boot number,
//             the log's records and the data store stay as they are. Any step can be repeated.
// Thread:     any one; the calls block on the disk.
// See:        api/node/migrate/README.md; tests/upgrade/migrate_test.py
#pragma once

#include "dataplane/base/err.h"

#include <stdbool.h>
#include <stdint.h>

// What a directory still needs.
struct migrate_plan {
    uint32_t cluster_version;  // the last that the node has seen; 0 = it has joined no cluster
    bool rewrites_identity;
    bool copies_log;       // from RocksDB into segments
    bool removes_old_log;  // RocksDB's files; implied by copies_log
};

static inline bool migrate_is_needed(const struct migrate_plan *plan) {
    return plan->rewrites_identity || plan->removes_old_log;
}

// Changes nothing and takes no lock. Fails if the directory has no identity that this release can
// read.
NODISCARD enum status migrate_inspect(const char *data_dir, struct migrate_plan *out_plan,
                                      struct err *err);

// Locks the directory and carries out its plan, which it returns. FAILED_PRECONDITION if the
// directory is in use, and NO_SPACE if the disk is full.
NODISCARD enum status migrate_directory(const char *data_dir, struct migrate_plan *out_plan,
                                        struct err *err);
