// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/call.h"
#include "api/tools/backup/live/backup_live.h"

#include <string.h>

enum status backup_origin_fetch(const struct session *session, char out[BACKUP_CLUSTER_ID_SIZE],
                                struct err *err) {
    ARENA_SCOPE;
    const Lightcone__V1__MapGetResponse *map = CALL(session, MapGet, NULL, err);
    if (map == NULL) { return err->status; }
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    text_hex(&text, slice_make(map->cluster_id.data, map->cluster_id.len));
    (void)snprintf(out, BACKUP_CLUSTER_ID_SIZE, "%s", text_string(&text));
    buf_deinit(&text);
    return STATUS_OK;
}

bool backup_is_foreign(const struct backup_manifest *backup, const char *cluster_id) {
    return backup->cluster_id[0] != '\0' && strcmp(backup->cluster_id, cluster_id) != 0;
}

static bool is_mixed(const struct backup_inventory *inventory, const char *keyspace) {
    const char *first = "";
    for (size_t i = 0; i < inventory->count; i++) {
        const struct backup_manifest *it = &inventory->items[i];
        char name[BACKUP_NAME_SIZE];
        if (keyspace != NULL && strcmp(it->keyspace, keyspace) != 0 &&
            strcmp(backup_home_target(it, name), keyspace) != 0) {
            continue;
        }
        if (first[0] == '\0') { first = it->cluster_id; }
        if (backup_is_foreign(it, first)) { return true; }
    }
    return false;
}

enum cli_exit backup_origin_required(struct cli *cli, const struct backup_inventory *inventory,
                                     const char *keyspace, char out[BACKUP_CLUSTER_ID_SIZE]) {
    struct session session;
    struct err err = {0};
    out[0] = '\0';
    if (args_has(&cli->args, "backup") || !is_mixed(inventory, keyspace)) { return CLI_OK; }
    const enum cli_exit exit = session_open(cli, &(struct session_options){0}, &session);
    if (exit != CLI_OK) { return exit; }
    const enum status st = backup_origin_fetch(&session, out, &err);
    session_close(&session);
    return st == STATUS_OK ? CLI_OK : cli_fail_err(cli, &err, NULL);
}

bool backup_origin_matches(const struct backup_manifest *backup, const char *required) {
    return required[0] == '\0' || strcmp(backup->cluster_id, required) == 0;
}

enum status backup_origin_ambiguous(struct err *err) {
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "found backups of several clusters, but none matches this cluster: choose one "
                   "with --backup");
}
