// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/retain.h"
#include "api/tools/backup/create/backup_create.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "dataplane/shard/shard.h"
#include "dataplane/shard/shard_home.h"
#include "txn/command/command_retain.h"

#include <inttypes.h>
#include <string.h>

static enum status record(const struct session *session, Lightcone__V1__BackupStatus status,
                          uint64_t ttl_ms, struct err *err) {
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    request.keyspace_id = session->keyspace;
    request.backup = &status;
    request.ttl_ms = ttl_ms;
    return CALL_STATUS(session, ShardRetain, &request, err);
}

static Lightcone__V1__BackupStatus status_of(uint64_t id, uint64_t saved) {
    Lightcone__V1__BackupStatus status = LIGHTCONE__V1__BACKUP_STATUS__INIT;
    status.id = id;
    status.saved = saved;
    return status;
}

void backup_alert_follow(const struct session *session, uint64_t pin, uint64_t saved) {
    if (saved != 0) { (void)!record(session, status_of(pin, saved), 0, &(struct err){0}); }
}

// --- After a swap

static enum status release_if_own(const struct session *session, struct store *store,
                                  const char *cluster_id, uint64_t id, struct err *err) {
    struct backup_manifest replaced = {.store = store,
                                       .keyspace_id = command_backup_predecessor(id)};
    struct backup_log log;
    (void)snprintf(replaced.cluster_id, sizeof(replaced.cluster_id), "%s", cluster_id);
    const enum status st = backup_log_open(&log, &replaced, err);
    const bool is_own = command_backup_inherited_id(replaced.keyspace_id, log.pin) == id;
    backup_log_deinit(&log);
    return st == STATUS_OK && is_own ? retain_release(session, id, err) : st;
}

// Listing a log is slow, so it happens only when the inherited statuses have changed.
void backup_alert_take_over(const struct session *session, struct store *store,
                            const char *cluster_id, uint64_t *foreign) {
    ARENA_SCOPE;
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    request.keyspace_id = session->keyspace;
    struct err err;
    const Lightcone__V1__ShardRetainResponse *shard = CALL(session, ShardRetain, &request, &err);
    if (shard == NULL) { return; }
    uint64_t digest = 0;
    for (size_t i = 0; i < shard->n_backups; i++) {
        const uint64_t id = shard->backups[i]->id;
        if (command_backup_predecessor(id) != 0) { digest ^= id; }
    }
    enum status st = STATUS_OK;
    for (size_t i = 0; i < shard->n_backups && digest != *foreign && st == STATUS_OK; i++) {
        const uint64_t id = shard->backups[i]->id;
        if (command_backup_predecessor(id) != 0) {
            st = release_if_own(session, store, cluster_id, id, &err);
        }
    }
    if (st == STATUS_OK) { *foreign = digest; }
}

// --- Scheduled backups

static void record_schedule(struct cli *cli, const struct session *session, const char *name,
                            uint64_t saved) {
    const uint64_t ttl_ms = args_number(&cli->args, "alert-after") / 1000;
    struct err err = {0};
    if (record(session, status_of(COMMAND_BACKUP_SCHEDULE, saved), ttl_ms, &err) != STATUS_OK) {
        cli_warn(cli, "warning: cannot set the backup alert of keyspace %s: %s", name, err.message);
    }
}

// The bare name of an active-active keyspace stands for all its homes.
static bool is_named(const struct cli *cli, const struct session *session, uint32_t keyspace) {
    return strchr(args_operand(&cli->args, 0), '@') != NULL
               ? keyspace == session->keyspace
               : shard_keyspace_serial(keyspace) == shard_keyspace_serial(session->keyspace);
}

enum status backup_alert_expect(struct cli *cli, const struct session *session, struct err *err) {
    ARENA_SCOPE;
    if (!args_has(&cli->args, "alert-after")) { return STATUS_OK; }
    Lightcone__V1__KeyspaceListResponse *list = CALL(session, KeyspaceList, NULL, err, CALL_RETRY);
    if (list == NULL) { return err->status; }
    for (size_t i = 0; i < list->n_keyspaces; i++) {
        const Lightcone__V1__Keyspace *it = list->keyspaces[i];
        const struct session target = {session->client, .keyspace = it->id};
        if (session->keyspace != 0 ? is_named(cli, session, it->id)
                                   : !backup_is_skipped(it->name)) {
            record_schedule(cli, &target, it->name, 0);
        }
    }
    return STATUS_OK;
}

void backup_alert_confirm(struct cli *cli, const struct session *session,
                          struct backup_inventory *inventory) {
    if (!args_has(&cli->args, "alert-after")) { return; }
    char cluster_id[BACKUP_CLUSTER_ID_SIZE];
    struct err err = {0};
    json_t *known = json_object();
    for (size_t i = 0; i < inventory->count; i++) {
        if (inventory->items[i].finished) {
            (void)json_object_set_new_nocheck(known, inventory->items[i].folder, json_true());
        }
    }
    inventory->skipped = known;
    enum status st = backup_origin_fetch(session, cluster_id, &err);
    if (st == STATUS_OK) { st = backup_inventory_reload(inventory, &err); }
    if (st != STATUS_OK) { cli_warn(cli, "warning: cannot set the backup alert: %s", err.message); }
    for (size_t i = 0; i < inventory->count && st == STATUS_OK; i++) {
        const struct backup_manifest *it = &inventory->items[i];
        const struct session target = {session->client, .keyspace = it->keyspace_id};
        if (it->finished && json_object_get(known, it->folder) == NULL &&
            strcmp(it->cluster_id, cluster_id) == 0 &&
            (session->keyspace == 0 || is_named(cli, session, it->keyspace_id))) {
            record_schedule(cli, &target, it->keyspace, it->timestamp);
        }
    }
    inventory->skipped = NULL;
    json_decref(known);
}

// --- Listing

// Returns the item with that id, which may have been there already.
static json_t *add_item(json_t *list, const Lightcone__V1__BackupStatus *status) {
    char id[TEXT_SIZE];
    (void)snprintf(id, sizeof(id), "%016" PRIx64, status->id);
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (strcmp(backup_json_text(json_array_get(list, i), "id"), id) == 0) {
            return json_array_get(list, i);
        }
    }
    json_t *item =
        json_pack("{s:s,s:s}", "id", id, "kind", status->due != 0 ? "scheduled" : "continuous");
    cli_json_timestamp(item, "saved_until", status->saved);
    if (status->due != 0) { cli_json_timestamp(item, "due", status->due); }
    (void)json_array_append_new(list, item);
    return item;
}

// A ledger's pin has the same prefix, but no effects.
static bool is_follower_pin(const Lightcone__V1__Pin *pin) {
    return pin->effects &&
           slice_has_prefix(slice_from_string(pin->owner), SLICE_LITERAL(SHARD_FOLLOW_PIN_OWNER));
}

// A continuous backup that has no status slot has only its pin.
json_t *backup_alert_list(const struct session *session, struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    request.keyspace_id = session->keyspace;
    const Lightcone__V1__ShardRetainResponse *shard = CALL(session, ShardRetain, &request, err);
    if (shard == NULL) { return NULL; }
    json_t *list = json_array();
    for (size_t i = 0; i < shard->n_backups; i++) {
        (void)add_item(list, shard->backups[i]);
    }
    for (size_t i = 0; i < shard->n_pins; i++) {
        const Lightcone__V1__BackupStatus status =
            status_of(shard->pins[i]->id, shard->pins[i]->at);
        if (!is_follower_pin(shard->pins[i])) { continue; }
        json_t *item = add_item(list, &status);
        if (backup_pin_is_running(shard->pins[i])) {
            cli_json_timestamp(item, "pinned_until", shard->pins[i]->until);
        }
    }
    return list;
}
