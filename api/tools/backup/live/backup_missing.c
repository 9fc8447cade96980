// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/fan_out.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"

#include <string.h>

enum { PROBE_MS = 5000, PAUSE_MS = 200 };

static enum status probe_range(void *ctx, const struct fan_range *range, struct err *err) {
    const struct session *session = ctx;
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    request.keyspace_id = session->keyspace;
    request.key = (ProtobufCBinaryData){range->start.size, (uint8_t *)range->start.data};
    const size_t mark = arena_mark();
    do {
        const Lightcone__V1__ShardRetainResponse *shard =
            CALL(session, ShardRetain, &request, err, .timeout_ms = PROBE_MS);
        if (shard == NULL) { return err->status; }
        arena_release(mark, shard);
        request.key = shard->next;
    } while (fan_range_continues(range, slice_make(request.key.data, request.key.len)));
    return STATUS_OK;
}

enum status backup_missing_probe(const struct session *session, uint64_t until_ns,
                                 struct err *err) {
    for (;; wait_pause(PAUSE_MS)) {
        const enum status st = fan_out(session, probe_range, (void *)session, err);
        if (!backup_is_unavailable(st) || progress_now_ns() > until_ns) { return st; }
        session_note_retry(session, err);
    }
}

void backup_missing_add(json_t *cluster, size_t place, const struct err *why) {
    json_t *keyspaces = json_object_get(cluster, "keyspaces");
    json_t *missing = json_object_get(cluster, "missing");
    if (missing == NULL) { missing = cli_json_array(cluster, "missing"); }
    cli_json_string(json_array_get(keyspaces, place), "reason", why->message);
    (void)json_array_append(missing, json_array_get(keyspaces, place));
    (void)json_array_remove(keyspaces, place);
}

static bool has_id(const json_t *list, uint64_t id) {
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (backup_json_number(json_array_get(list, i), "id") == id) { return true; }
    }
    return false;
}

void backup_missing_add_unknown(json_t *cluster, const json_t *others) {
    const struct err why = {.message = "the keyspace is unknown without the catalog's quorum"};
    json_t *keyspaces = json_object_get(cluster, "keyspaces");
    for (size_t i = 0; i < json_array_size(others); i++) {
        json_t *it = json_array_get(others, i);
        const uint64_t id = backup_json_number(it, "id");
        if (has_id(keyspaces, id) || has_id(json_object_get(cluster, "missing"), id)) { continue; }
        (void)json_array_append_new(keyspaces, json_copy(it));
        backup_missing_add(cluster, json_array_size(keyspaces) - 1, &why);
    }
}

json_t *backup_missing_names(const json_t *cluster) {
    const json_t *missing = json_object_get(cluster, "missing");
    json_t *names = json_array();
    for (size_t i = 0; i < json_array_size(missing); i++) {
        (void)json_array_append(names, json_object_get(json_array_get(missing, i), "name"));
    }
    if (backup_ledgers_are_missing(cluster)) {
        (void)json_array_append_new(names, json_string(SHARD_JOBS_KEYSPACE));
    }
    return names;
}

const char *backup_missing_text(const json_t *cluster, struct buf *out) {
    json_t *names = backup_missing_names(cluster);
    for (size_t i = 0; i < json_array_size(names); i++) {
        text_addf(out, ", %s%s", i == 0 ? "without " : "",
                  json_string_value(json_array_get(names, i)));
    }
    json_decref(names);
    return text_string(out);
}

static bool is_of(const struct backup_manifest *backup, const json_t *cluster, uint32_t keyspace) {
    return shard_keyspace_serial(backup->keyspace_id) == shard_keyspace_serial(keyspace) &&
           strcmp(backup->cluster_id, backup_json_text(cluster, "cluster_id")) == 0;
}

static void warn(struct cli *cli, const struct backup_inventory *inventory, const json_t *cluster,
                 uint32_t keyspace, const char *name) {
    const struct backup_manifest *newest = NULL;
    char time[TEXT_SIZE];
    for (size_t i = 0; i < inventory->count; i++) {
        const struct backup_manifest *it = &inventory->items[i];
        if (it->finished && is_of(it, cluster, keyspace)) { newest = it; }
    }
    if (newest == NULL) {
        cli_warn(
            cli,
            "warning: keyspace %s was unavailable during the backup, and has no other backup here",
            name);
        return;
    }
    cli_warn(cli,
             "warning: keyspace %s was unavailable during the backup, and is not restored; for its "
             "state at %s, restore with --backup %s --into %s",
             name, text_format_timestamp(newest->timestamp, time), newest->id, name);
}

json_t *backup_missing_warn(struct cli *cli, const struct backup_inventory *inventory,
                            const json_t *cluster, const struct backup_manifest *const *members) {
    const json_t *missing = json_object_get(cluster, "missing");
    json_t *names = json_array();
    uint32_t previous = 0;  // the homes of a keyspace are listed together
    for (size_t i = 0; i < json_array_size(missing); i++) {
        const json_t *it = json_array_get(missing, i);
        const uint32_t id = (uint32_t)backup_json_number(it, "id");
        const struct backup_manifest *const *member = members;
        char name[BACKUP_NAME_SIZE];
        while (*member != NULL && !is_of(*member, cluster, id)) {
            member++;
        }
        if (*member != NULL || shard_keyspace_serial(id) == previous) { continue; }
        previous = shard_keyspace_serial(id);
        warn(cli, inventory, cluster, id, backup_home_base(backup_json_text(it, "name"), name));
        (void)json_array_append_new(names, json_string(name));
    }
    return names;
}
