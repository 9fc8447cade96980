// SPDX-License-Identifier: Apache-2.0
#include "api/tools/backup/format/backup_legacy.h"

#include "api/client/admin.h"
#include "api/toolkit/base/text.h"
#include "dataplane/shard/shard_keyspace.h"
#include "txn/command/command_meta.h"

bool backup_legacy_is_unstamped(const json_t *snapshot) {
    return json_is_true(json_object_get(snapshot, BACKUP_LEGACY_UNSTAMPED));
}

enum status backup_legacy_check_records(const struct backup_manifest *backup, struct err *err) {
    const bool is_whole = json_is_true(json_object_get(backup->definition, "whole_records"));
    if (is_whole || !shard_has_records(backup->keyspace_id)) { return STATUS_OK; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "an older CLI saved the keys without their versions and leases");
}

void backup_legacy_add_metadata(struct store_row *row, struct buf *value) {
    const struct command_meta none = {0};
    const struct command_meta meta = command_meta_next(none, none, (struct hlc_ts){row->version});
    buf_reset(value);
    text_add(value, command_meta_store(&meta, (uint8_t[COMMAND_META_SIZE_MAX]){0}));
    text_add(value, row->value);
    row->value = buf_slice(value);
    row->type = LC_RECORD;
}
