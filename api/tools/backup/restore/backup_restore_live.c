// SPDX-License-Identifier: Apache-2.0
// `backup restore --from live`. The pin's id is its timestamp, so that a later run finds it.
#include "api/client/lightcone_stream.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/home.h"
#include "api/toolkit/session/retain.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/restore/backup_restore.h"
#include "api/tools/backup/staging/backup_staging.h"
#include "dataplane/hlc/hlc.h"

#include <string.h>

enum { HISTORY_WAIT_MS = 30000, LEAD_US_MAX = 60000000 };

static enum status is_empty(const struct session *session, struct backup_manifest *snapshot,
                            bool *out, struct err *err) {
    struct store_source *rows = backup_live_open(session, snapshot, SLICE_EMPTY);
    struct store_row row = {0};
    const enum status st = rows->next(rows, &row, err);
    *out = row.key.size == 0;
    rows->close(rows);
    return st;
}

static void note_gc(void *ctx, const Lightcone__V1__ShardRetainResponse *shard) {
    uint64_t *highest = ctx;
    if (shard->gc > *highest) { *highest = shard->gc; }
}

// Returns whether the retained history shows a change up to `at`; false if it cannot be read.
static bool was_written(const struct session *source, uint64_t at) {
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    struct lc_watch_options options = {.keyspace = source->keyspace, .after = 1};
    struct lc_changes changes = {0};
    struct err err;
    request.keyspace_id = source->keyspace;
    enum status st = retain_walk(source, request, note_gc, &options.after, &err);
    struct lc_watch *watch = lc_watch_open(source->client, &options);
    const uint64_t end_ns = progress_now_ns() + HISTORY_WAIT_MS * UINT64_C(1000000);
    while (st == STATUS_OK && changes.count == 0 && changes.resolved < at &&
           progress_now_ns() < end_ns) {
        st = lc_watch_next(watch, HISTORY_WAIT_MS, &changes, &err);
    }
    const bool found = st == STATUS_OK && changes.count > 0 && changes.items[0].row.version <= at;
    lc_watch_close(watch);
    return found;
}

// A time before the creation of a keyspace reads as empty.
static enum status check_existed(const struct session *source, struct backup_manifest *moment,
                                 struct err *err) {
    char text[TEXT_SIZE];
    bool empty = false;
    const enum status st = is_empty(source, moment, &empty, err);
    if (st != STATUS_OK || !empty || was_written(source, moment->timestamp)) { return st; }
    return err_set(
        err, STATUS_FAILED_PRECONDITION,
        "keyspace %s had no rows at %s, and may not have existed: choose a later time, or use "
        "--allow-empty",
        moment->keyspace, text_format_timestamp(moment->timestamp, text));
}

// A read of the future would wait for it. This machine's clock may be a little ahead.
static enum status pin_past(const struct session *source, struct backup_manifest *moment,
                            struct err *err) {
    char texts[2][TEXT_SIZE];
    const enum status st = backup_pin(source, moment, err);
    if (st != STATUS_OK ||
        moment->timestamp <= hlc_add_us((struct hlc_ts){moment->pinned_at}, LEAD_US_MAX).v) {
        return st;
    }
    return err_set(err, STATUS_CLOCK_AHEAD, "%s is in the future: the cluster's time is %s",
                   text_format_timestamp(moment->timestamp, texts[0]),
                   text_format_timestamp(moment->pinned_at, texts[1]));
}

static enum cli_exit restore(struct cli *cli, const struct session *source,
                             struct backup_restore spec, uint64_t at) {
    struct backup_manifest moment = {.timestamp = at, .pin = spec.previews ? 0 : at};
    struct err err = {0};
    struct err refusal = {0};
    spec.of = &moment;
    enum status st = backup_describe(source, &moment, &err);
    if (st == STATUS_OK) { st = pin_past(source, &moment, &err); }
    // A finished swap has put a keyspace without history in the place of the source.
    if (st == STATUS_SNAPSHOT_TOO_OLD && spec.resume && !backup_staging_may_exist(source, &spec) &&
        backup_resume_check_new(source, &spec, &refusal) == STATUS_NOT_FOUND) {
        err = refusal;
        st = err.status;
    }
    // The keyspace exists now. If it has rows, "now" may come from a clock that is behind.
    const char *time = args_text(&cli->args, "at");
    bool existed = spec.allow_empty || !backup_scope_is_all(&spec.range);  // checked later
    if (st == STATUS_OK && !existed && time != NULL && strcmp(time, "now") == 0) {
        st = is_empty(source, NULL, &existed, &err);
    }
    if (st == STATUS_OK && !existed) { st = check_existed(source, &moment, &err); }
    if (st == STATUS_OK) { st = backup_home_read_progress(source, &moment, &err); }
    spec.rows = backup_live_open(source, &moment, SLICE_EMPTY);
    backup_live_limit(spec.rows, backup_scope_start(&spec.range), backup_scope_end(&spec.range));
    // Messages stay with the source, whose consumers keep delivering them.
    struct backup_manifest outbox = {.timestamp = moment.timestamp};
    struct store_source *records = backup_records_of(source, &outbox);
    struct store_source *outcomes = backup_records_outcomes(records);
    if (!args_flag(&cli->args, "rows-only")) { spec.records = outcomes; }
    const enum cli_exit exit =
        st == STATUS_OK
            ? backup_restore(cli, &spec)
            : cli_fail_err(cli, &err, st == STATUS_SNAPSHOT_TOO_OLD ? "restore a backup" : NULL);
    if (exit == CLI_OK) {
        home_warn_of_omitted(cli, moment.keyspace, backup_live_rows_with_others(spec.rows));
    }
    spec.rows->close(spec.rows);
    outcomes->close(outcomes);
    records->close(records);
    if (exit == CLI_OK || spec.previews || !backup_staging_may_exist(source, &spec)) {
        (void)!retain_release(source, moment.pin, &err);  // otherwise it expires
    }
    backup_manifest_deinit(&moment);
    return exit;
}

// The first run may have read another home than the nearest. The session then moves to that one.
static enum status find_unfinished(struct session *source, struct backup_unfinished *out,
                                   struct err *err) {
    if (!out->spec.all_homes) { return backup_staging_find_live(source, out, err); }
    const char *name = out->source;
    struct backup_homes homes;
    enum status st = backup_home_list(source, name, &homes, err);
    for (size_t i = 0; st == STATUS_OK && i < homes.count && out->staging == 0; i++) {
        const struct session home = backup_home_session(source, &homes.items[i]);
        out->source = homes.items[i].name;
        if (homes.items[i].reachable) { st = backup_staging_find_live(&home, out, err); }
        if (out->staging != 0) { source->keyspace = home.keyspace; }
    }
    out->source = name;
    return st;
}

enum cli_exit backup_restore_live(struct cli *cli, const struct backup_restore *spec,
                                  const char *source, uint64_t at, bool adopt) {
    struct backup_unfinished found = {source, *spec, .timestamp = at};
    struct session session;
    struct err err = {0};
    enum cli_exit exit = session_open(
        cli, &(struct session_options){.keyspace = source, .raw = true, .background = true},
        &session);
    if (exit != CLI_OK) { return exit; }
    found.spec.all_homes = session.home != NULL && strchr(source, '@') == NULL;
    enum status st = adopt ? find_unfinished(&session, &found, &err) : STATUS_OK;
    if (st == STATUS_OK && found.timestamp == 0) {
        st = err_set(&err, STATUS_NOT_FOUND,
                     "found no unfinished restore of %.63s; if one was still "
                     "reading its source, repeat its command with --resume",
                     spec->into);
    }
    found.spec.allow_empty |= found.staging != 0;  // the first run has checked
    exit = st == STATUS_OK ? restore(cli, &session, found.spec, found.timestamp)
                           : cli_fail_err(cli, &err, NULL);
    session_close(&session);
    return exit;
}
