// SPDX-License-Identifier: Apache-2.0
// backup_restore.h - fills a new keyspace with the rows of a backup or of a past moment.
// Invariants: the keyspace gets its name only after all its rows have been read back and compared.
// Ownership:  the order is borrowed.
// Thread:     one.
// See:        docs/BACKUP.md; tests/e2e/backup_test.py
#pragma once

#include "api/cli/backup_live.h"

struct backup_restore {
    const struct backup_manifest *of;  // names the source; has its cuts, retention and ttl
    struct backup_source *rows;
    struct backup_source *records;  // NULL = none
    bool ignore_policy;
    const char *into;
    uint32_t replicas;  // 0 = as for a new keyspace
    uint64_t rate;
    bool resume;
    bool replace;
};
// Reports the result or the failure.
enum cli_exit backup_restore(struct cli *cli, const struct backup_restore *order);
