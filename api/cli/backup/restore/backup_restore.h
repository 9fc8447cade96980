// SPDX-License-Identifier: Apache-2.0
// backup_restore.h - fills a staging keyspace with the rows of a backup or of a past moment.
// Invariants: it gets its name, or overwrites the target, only after its rows have been verified.
// Ownership:  the order is borrowed.
// Thread:     one.
// See:        docs/how-to/restore.md; tests/cluster/backup/backup_test.py
#pragma once

#include "api/cli/backup/backup_live.h"

#define BACKUP_RESTORE_LOST_SHARD "if a shard is lost, restore a backup with --replace --swap"

struct backup_key_list;

struct backup_restore {
    const struct backup_manifest *of;  // names the source; has its cuts, retention and ttl
    struct backup_source *rows;
    struct backup_source *records;       // NULL = none
    const struct backup_shelf *shelf;    // NULL for a live source
    const struct backup_manifest *base;  // in the shelf: `of` before a log was replayed
    bool all_homes;       // the source is an active-active keyspace, and not just this home of it
    json_t *other_homes;  // for the report of an in-place restore, as in backup_report
    const struct backup_key_list *concurrent;  // for the report: what the merge of homes left out
    bool ignore_policy;
    bool strict;  // makes the new keyspace strict
    const char *into;
    uint32_t replicas;  // 0 = as for a new keyspace
    uint64_t rate;
    bool resume;
    bool replace;
    bool abort;
    bool swap;  // replaces by renaming instead of in place
    bool include_locks;
    bool keep_effects;
    bool allow_empty;
    bool all;       // it is part of --all
    bool latest;    // --until latest
    bool relative;  // the same command names another time in each run
};
// Reports the result or the failure.
enum cli_exit backup_restore(struct cli *cli, const struct backup_restore *order);
// Restores the rows that `source` had at a timestamp. With `adopt`, an unfinished restore from that
// source supplies the timestamp instead; there must be one if `at` is 0.
enum cli_exit backup_restore_live(struct cli *cli, const struct backup_restore *order,
                                  const char *source, uint64_t at, bool adopt);
