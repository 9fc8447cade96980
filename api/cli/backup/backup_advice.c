// SPDX-License-Identifier: Apache-2.0
// The newest backup is not always the most complete: it may be of a keyspace that was deleted and
// created again, or of a survivor that had missed commits.
#include "api/cli/backup/backup_advice.h"

#include "api/cli/backup/format/backup_log.h"
#include "api/cli/base/text.h"

#include <string.h>

static void warn_of_break(struct cli *cli, const struct backup_manifest *previous,
                          const struct backup_manifest *backup) {
    char time[TEXT_SIZE];
    const uint64_t reach = backup_reach(previous);
    const bool same_keyspace = backup_shares_log(previous, backup);
    if (same_keyspace && (reach == previous->timestamp || reach >= backup->timestamp)) { return; }
    cli_warn(cli, "warning: %s before backup %s; --until %s restores the state before that",
             same_keyspace ? "the log was interrupted, possibly by an unsafe recovery,"
                           : "the keyspace was swapped or recreated",
             backup->id, text_format_timestamp(reach, time));
}

void backup_advise(struct cli *cli, const struct backup_shelf *shelf,
                   const struct backup_manifest *backup, bool until_latest) {
    const struct backup_manifest *previous = NULL;
    const struct backup_manifest *foreign = NULL;
    if (!args_has(&cli->args, "until") && !args_has(&cli->args, "backup") &&
        backup_reach(backup) > backup->timestamp) {
        cli_warn(cli, "warning: the log of %s continues after this backup; --until replays it",
                 backup->keyspace);
    }
    for (size_t i = 0; i < shelf->count && until_latest; i++) {
        const struct backup_manifest *it = &shelf->items[i];
        if (!it->finished || strcmp(it->keyspace, backup->keyspace) != 0) { continue; }
        const bool same_cluster = strcmp(it->cluster_id, backup->cluster_id) == 0;
        if (it < backup && same_cluster) { previous = it; }
        if (it > backup && !same_cluster) { foreign = it; }
    }
    if (previous != NULL) { warn_of_break(cli, previous, backup); }
    if (foreign != NULL) {
        cli_warn(cli, "warning: backup %s, from another cluster, is newer", foreign->id);
    }
}
