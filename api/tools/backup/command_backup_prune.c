// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/cli.h"
#include "api/tools/backup/prune/backup_prune.h"

static const struct args_option options[] = {
    {.name = "keep",
     .kind = ARGS_NUMBER,
     .placeholder = "N",
     .help = "keep the newest N backups of each keyspace and cluster",
     .fallback = "1",
     .number_min = 1,
     .number_max = 1000000},
    {.name = "older-than",
     .kind = ARGS_NUMBER,
     .placeholder = "DURATION",
     .unit = UNITS_US,
     .number_max = UINT64_MAX,
     .help = "remove only backups older than this, such as 30d"},
    {.name = "keyspace",
     .kind = ARGS_TEXT,
     .placeholder = "NAME",
     .help = "remove only backups of this keyspace"},
    {.name = "deleted",
     .kind = ARGS_FLAG,
     .help = "also remove the last backups and the logs of erased keyspaces; with --older-than, "
             "only of those deleted that long ago"},
    {.name = "dry-run",
     .kind = ARGS_FLAG,
     .help = "list the backups that would be removed, without removing them"},
    STORE_KEY_OPTION,
    STORE_S3_OPTION,
};

const struct cli_command commands_backup_prune = {
    .noun = "backup",
    .verb = "prune",
    .operands = "DIR",
    .summary = "remove old backups that no other backup needs",
    .details =
        "Keeps unfinished backups and the parents of every retained backup. Take a full backup "
        "regularly so that older incremental chains and their logs can be removed.",
    .examples = "  lightcone backup prune /srv/backups --keep 7 --older-than 30d\n",
    .operand_min = 1,
    .operand_max = 1,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = backup_prune,
};
