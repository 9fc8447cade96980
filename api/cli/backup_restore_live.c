// SPDX-License-Identifier: Apache-2.0
// `backup restore --from live`. The pin's id is its timestamp, so that a later run finds it.
#include "api/cli/backup_staging.h"
#include "api/cli/retain.h"
#include "api/cli/text.h"

static enum status is_empty(const struct session *session, struct backup_manifest *snapshot,
                            bool *out, struct err *err) {
    struct backup_source *rows = backup_live_open(session, snapshot, SLICE_EMPTY);
    struct backup_row row = {0};
    const enum status st = rows->next(rows, &row, err);
    *out = row.key.size == 0;
    rows->close(rows);
    return st;
}

// A time before the creation of a keyspace reads as empty.
static enum status refuse_to_empty(const struct session *source, struct backup_manifest *moment,
                                   const char *into, struct err *err) {
    struct session target = *source;
    char text[TEXT_SIZE];
    bool empty = false;
    enum status st = is_empty(source, moment, &empty, err);
    if (st != STATUS_OK || !empty) { return st; }
    st = backup_keyspace_id(source, into, &target.keyspace, err);
    if (st == STATUS_OK && target.keyspace != 0) { st = is_empty(&target, NULL, &empty, err); }
    if (st != STATUS_OK || empty) { return st; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "keyspace %s had no rows at %s, or did not exist: "
                   "choose a later time, or use `kv delete` to empty it",
                   moment->keyspace, text_format_timestamp(moment->timestamp, text));
}

static bool may_be_resumed(const struct session *session, const struct backup_restore *order) {
    char name[BACKUP_NAME_SIZE];
    uint32_t id = 0;
    backup_staging_name(order, name);
    return lc_keyspace(session->client, name, &id, &(struct err){0}) != STATUS_NOT_FOUND;
}

static enum cli_exit restore(struct cli *cli, const struct session *source,
                             struct backup_restore order, uint64_t at) {
    struct backup_manifest moment = {.timestamp = at, .pin = at};
    struct err err = {0};
    enum status st = backup_describe(source, &moment, &err);
    if (st == STATUS_OK) { st = backup_pin(source, &moment, &err); }
    if (st == STATUS_OK && order.replace) {
        st = refuse_to_empty(source, &moment, order.into, &err);
    }
    order.of = &moment;
    order.rows = backup_live_open(source, &moment, SLICE_EMPTY);
    const enum cli_exit exit =
        st == STATUS_OK
            ? backup_restore(cli, &order)
            : cli_fail_err(cli, &err, st == STATUS_SNAPSHOT_TOO_OLD ? "restore a backup" : NULL);
    order.rows->close(order.rows);
    if (exit == CLI_OK || !may_be_resumed(source, &order)) {
        (void)!retain_release(source, moment.pin, &err);  // otherwise it expires
    }
    backup_manifest_deinit(&moment);
    return exit;
}

enum cli_exit backup_restore_live(struct cli *cli, const struct backup_restore *order,
                                  const char *source, uint64_t at, bool adopt) {
    struct backup_unfinished found = {source, *order, .timestamp = at};
    struct session session;
    struct err err = {0};
    enum cli_exit exit = session_open(cli, &(struct session_options){.keyspace = source}, &session);
    if (exit != CLI_OK) { return exit; }
    enum status st = adopt ? backup_staging_find_live(&session, &found, &err) : STATUS_OK;
    if (st == STATUS_OK && found.timestamp == 0) {
        st = err_set(&err, STATUS_NOT_FOUND,
                     "found no unfinished restore of %.63s; if one was still "
                     "reading its source, repeat its command with --resume",
                     order->into);
    }
    exit = st == STATUS_OK ? restore(cli, &session, found.order, found.timestamp)
                           : cli_fail_err(cli, &err, NULL);
    session_close(&session);
    return exit;
}
