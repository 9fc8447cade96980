// SPDX-License-Identifier: Apache-2.0
#include "api/client/home_state.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/row_scan.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"

// Only the empty key is below a zero byte. A home that has received nothing lacks it.
static enum status scan_progress(const struct session *session, struct backup_manifest *of,
                                 struct err *err) {
    const struct lc_scan_options options = {session->keyspace, .end = slice_make("", 1),
                                            .consistency = LC_AT, .at = of->timestamp};
    struct lc_scan *scan = NULL;
    const struct lc_row *row = NULL;
    enum status st = lc_scan_open_home(session->client, &options, &scan, err);
    if (st == STATUS_OK) { st = lc_scan_next(scan, &row, err); }
    if (st == STATUS_OK) {
        const struct slice encoded = row != NULL ? lc_row_home_state(row) : SLICE_EMPTY;
        (void)json_object_set_new(of->definition, BACKUP_HOME_PROGRESS,
                                  backup_json_from_bytes(encoded));
    }
    lc_scan_close(scan);
    return st;
}

enum status backup_home_read_progress(const struct session *session, struct backup_manifest *of,
                                      struct err *err) {
    const uint64_t begin_ns = progress_now_ns();
    enum status st = shard_is_home(session->keyspace) ? scan_progress(session, of, err) : STATUS_OK;
    while (row_scan_retries(st, begin_ns)) {
        session_note_retry(session, err);
        st = scan_progress(session, of, err);
    }
    return st;
}

// A detached home may have lost entries that its progress covers. A join would delete them.
bool backup_home_progress(const struct backup_manifest *of, struct crdt_progress *out) {
    const char *text = json_string_value(json_object_get(of->definition, BACKUP_HOME_PROGRESS));
    const bool is_detached =
        json_is_true(json_object_get(json_object_get(of->definition, "home"), "detached"));
    if (text == NULL || is_detached) { return false; }
    struct buf encoded;
    buf_init(&encoded, TEXT_BUF_MAX);
    const bool is_valid =
        text_unbase64(&encoded, slice_from_string(text)) == STATUS_OK &&
        crdt_progress_load(out, buf_slice(&encoded), shard_home_number(of->keyspace_id),
                           (struct hlc_ts){of->timestamp}) == STATUS_OK;
    buf_deinit(&encoded);
    return is_valid;
}

enum status backup_home_entries(const struct store_row *row, uint32_t home, struct crdt *out) {
    const struct command_row version = {.found = !row->gone,
                                        .value = row->value,
                                        .version = {row->version},
                                        .type = (uint8_t)row->type,
                                        .meta = row->state};
    return crdt_from_row(&version, home, out);
}

// Such a row looks like an empty plain value, but that would have an item.
bool backup_home_is_tombstone(const struct store_row *row) {
    if (row->state.size == 0 || row->value.size > 0) { return false; }
    struct crdt entries;
    const bool is_tombstone =
        backup_home_entries(row, 0, &entries) == STATUS_OK && entries.item_count == 0;
    crdt_deinit(&entries);
    return is_tombstone;
}
