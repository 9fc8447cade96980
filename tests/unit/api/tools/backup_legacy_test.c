// SPDX-License-Identifier: Apache-2.0
// A log of an etcd keyspace to which release 0.3 has added only the values of records.
#include "api/tools/backup/create/backup_create.h"
#include "api/tools/backup/format/backup_format.h"
#include "dataplane/shard/shard_keyspace.h"
#include "tests/lib/test.h"

#include <stdio.h>
#include <stdlib.h>

#define OLD_SETTINGS "{\"definition\":{}}"
#define NEW_SETTINGS "{\"definition\":{\"whole_records\":true}}"

// Appends a segment to the log of the base, and returns whether a follower may continue that log.
static enum status check_after(const struct backup_manifest *base, const char *settings) {
    struct backup_log log;
    struct backup_segment_writer writer;
    struct err err = {0};
    assert_int_equal(backup_log_open(&log, base, &err), STATUS_OK);
    const uint64_t from = backup_log_reach(&log, base->timestamp);
    assert_int_equal(base->store->lock(base->store, log.folder, &err), STATUS_OK);
    backup_segment_writer_init(&writer, &log, from);
    backup_segment_add(
        &writer, BACKUP_ENTRY_SETTINGS,
        &(struct store_row){BACKUP_ENTRY_KEY, slice_from_string(settings), .version = from + 1});
    assert_int_equal(backup_segment_finish(&writer, from + 1, &err), STATUS_OK);
    backup_segment_writer_deinit(&writer);
    backup_log_deinit(&log);

    uint64_t epoch = 0;
    assert_int_equal(backup_log_open(&log, base, &err), STATUS_OK);
    const enum status st = backup_check_log_end(&log, base, &epoch, &err);
    backup_log_deinit(&log);
    return st;
}

TEST(test_a_log_that_ends_without_whole_records_is_not_continued) {
    const char *root = getenv("TEST_TMPDIR");
    char path[4096];
    (void)snprintf(path, sizeof(path), "%s/backups-XXXXXX", root != NULL ? root : "/tmp");
    assert_non_null(mkdtemp(path));
    struct backup_manifest base = {.keyspace_id = (uint32_t)SHARD_RECORD_TAG << 24 | 1,
                                   .timestamp = 1,
                                   .definition = json_pack("{s:b}", "whole_records", true)};
    assert_true(shard_has_records(base.keyspace_id));
    assert_int_equal(store_directory(path, false, &base.store, NULL), STATUS_OK);
    assert_int_equal(check_after(&base, NEW_SETTINGS), STATUS_OK);
    assert_int_equal(check_after(&base, OLD_SETTINGS), STATUS_FAILED_PRECONDITION);
    base.store->close(base.store);
    json_decref(base.definition);
}
