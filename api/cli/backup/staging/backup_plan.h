// SPDX-License-Identifier: Apache-2.0
// backup_plan.h - what an in-place restore needs besides its staged rows. It is stored in the
// fences, so that a later run needs neither the source nor the options.
// Invariants: the first plan stored for a restore is final.
// Ownership:  a value.
// Thread:     pure.
// See:        docs/internals/protocols/restore.md; tests/unit/api/cli/backup_replace_test.c
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

enum backup_plan_flag {
    BACKUP_PLAN_INCLUDE_LOCKS = 1,
    BACKUP_PLAN_KEEP_EFFECTS = 2,
    BACKUP_PLAN_FOREIGN = 4,    // the source is another keyspace than the target
    BACKUP_PLAN_ABANDONED = 8,  // aborted while the staging keyspace was being filled
    BACKUP_PLAN_IGNORE_POLICY = 16,
    BACKUP_PLAN_ALL = 32,
    BACKUP_PLAN_LATEST = 64,
    BACKUP_PLAN_FLAGS = 127,
};

enum { BACKUP_LINEAGE_MAX = 3 };  // what fits into the note of a fence

// The outboxes that a restored home continues. It has taken over each one's messages up to `until`.
struct backup_lineage {
    size_t count;
    struct backup_ancestor {
        uint32_t source;  // see backup_staging_source
        uint64_t until;
    } items[BACKUP_LINEAGE_MAX];
};

struct backup_plan {
    uint64_t timestamp;
    uint32_t target;  // the staging keyspace itself, if that is to be renamed
    uint32_t pinned;  // the source keyspace of --from live; 0 = none
    uint8_t flags;
    uint8_t replicas;  // 0 = unchanged
    uint64_t retention_ms;
    uint64_t ttl_ms;
    // Of the source, for the report.
    uint64_t rows;
    uint64_t rows_expired;
    uint64_t bytes;
    uint32_t source;  // see backup_staging_source
    struct backup_lineage lineage;
};

void backup_plan_encode(const struct backup_plan *self, struct buf *out);
// NOT_SUPPORTED: another program or a newer release has written it.
NODISCARD enum status backup_plan_decode(struct slice note, struct backup_plan *out,
                                         struct err *err);
