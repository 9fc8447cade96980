// SPDX-License-Identifier: Apache-2.0
// A manifest has the id of its keyspace, and with it the mode.
#include "api/cli/backup/backup_mode.h"

#include "api/cli/backup/format/backup_segment.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/shard/shard_keyspace.h"

static const char *conflict_of(const struct backup_restore *order, uint32_t target, bool to_homes) {
    const bool records = shard_has_records(order->of->keyspace_id);
    if (to_homes && (records || order->strict || shard_is_strict(target))) {
        return "a strict or etcd keyspace cannot be active-active; restore under a new "
               "name, without --homes";
    }
    if (shard_has_records(target) && !records) {
        return "the target is an etcd keyspace, but the source is not; restore under a "
               "new name, then copy the rows with `kv export` and `kv import`";
    }
    if (target != 0 && !order->swap &&
        (records != shard_has_records(target) || (order->strict && !shard_is_strict(target)))) {
        return "a keyspace cannot become a strict or etcd keyspace in place; add --swap, "
               "or restore under a new name";
    }
    return NULL;
}

enum status backup_mode_choose(const struct backup_restore *order, const struct session *target,
                               bool to_homes, struct backup_mode *out, struct err *err) {
    const char *conflict = conflict_of(order, target->keyspace, to_homes);
    if (conflict != NULL) { return err_set(err, STATUS_FAILED_PRECONDITION, "%s", conflict); }
    const bool follows_source = !to_homes && (target->keyspace == 0 || order->swap);
    const bool strict = order->strict || shard_is_strict(target->keyspace) ||
                        (follows_source && shard_is_strict(order->of->keyspace_id));
    if (strict && target->cluster_version < CLUSTER_VERSION_STRICT) {
        return err_set(
            err, STATUS_FAILED_PRECONDITION,
            "a strict keyspace requires cluster version 12: run `lightcone cluster upgrade`");
    }
    *out = (struct backup_mode){strict, shard_has_records(order->of->keyspace_id)};
    return STATUS_OK;
}

static enum status check_definition(const json_t *definition, struct err *err) {
    if (json_is_true(json_object_get(definition, "whole_records"))) { return STATUS_OK; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "an older CLI saved the keys without their versions and leases");
}

enum status backup_mode_check(const struct backup_manifest *backup, struct err *err) {
    return shard_has_records(backup->keyspace_id) ? check_definition(backup->definition, err)
                                                  : STATUS_OK;
}

static enum status check_entry(void *ctx, enum backup_entry kind, const struct backup_row *row,
                               struct err *err) {
    (void)ctx;
    if (kind != BACKUP_ENTRY_SETTINGS) { return STATUS_OK; }
    json_t *settings = json_loadb((const char *)row->value.data, row->value.size, 0, NULL);
    const enum status st = check_definition(json_object_get(settings, "definition"), err);
    json_decref(settings);
    return st;
}

enum status backup_mode_check_log(const struct backup_log *log, const struct backup_manifest *base,
                                  struct err *err) {
    if (!shard_has_records(base->keyspace_id) || log->end <= base->timestamp) { return STATUS_OK; }
    const struct backup_segment *last = backup_log_next(log, NULL, log->end - 1);
    return last != NULL ? backup_segment_read(log, last, check_entry, NULL, err) : STATUS_OK;
}
