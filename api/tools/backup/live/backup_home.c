// SPDX-License-Identifier: Apache-2.0
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "dataplane/base/minmax.h"

#include <string.h>

const char *backup_home_base(const char *name, char out[BACKUP_NAME_SIZE]) {
    (void)snprintf(out, BACKUP_NAME_SIZE, "%.*s", (int)strcspn(name, "@"), name);
    return out;
}

const char *backup_home_target(const struct backup_manifest *backup, char out[BACKUP_NAME_SIZE]) {
    return backup_home_base(backup->keyspace, out);
}

struct backup_home backup_home_named(uint32_t id, const char *name) {
    struct backup_home home = {id, .reachable = true};
    const char *at = strchr(name, '@');
    const char *region = at != NULL ? at + 1 : "";
    (void)snprintf(home.name, sizeof(home.name), "%s", name);
    (void)snprintf(home.region, sizeof(home.region), "%.*s", (int)strcspn(region, "~"), region);
    return home;
}

const struct backup_home *backup_home_in(const struct backup_homes *homes, const char *region) {
    for (size_t i = 0; i < homes->count; i++) {
        if (strcmp(homes->items[i].region, region) == 0) { return &homes->items[i]; }
    }
    return NULL;
}

struct session backup_home_session(const struct session *session, const struct backup_home *home) {
    struct session copy = *session;
    copy.keyspace = home->id;
    return copy;
}

enum status backup_home_list(const struct session *session, const char *name,
                             struct backup_homes *out, struct err *err) {
    ARENA_SCOPE;
    uint32_t id = 0;
    const enum status st = lookup_keyspace(session, name, &id, err);
    *out = (struct backup_homes){0};
    if (st != STATUS_OK || id == 0) { return st; }
    if (!shard_is_home(id)) {
        out->items[out->count++] = backup_home_named(id, name);
        return STATUS_OK;
    }
    Lightcone__V1__KeyspaceHomesRequest request = LIGHTCONE__V1__KEYSPACE_HOMES_REQUEST__INIT;
    request.keyspace = (char *)name;
    Lightcone__V1__KeyspaceHomesResponse *list =
        CALL(session, KeyspaceHomes, &request, err, CALL_RETRY);
    if (list == NULL) { return err->status; }
    for (; out->count < min_u64(list->n_homes, SHARD_HOME_NUMBERS); out->count++) {
        const Lightcone__V1__HomeStatus *it = list->homes[out->count];
        struct backup_home *home = &out->items[out->count];
        *home = backup_home_named(it->keyspace->id, it->keyspace->name);
        home->reachable = it->reachable && !it->keyspace->home->initializing;
        home->detached = it->keyspace->home->detached;
    }
    return STATUS_OK;
}

// --- In a store

bool backup_home_is_sibling(const struct backup_manifest *a, const struct backup_manifest *b) {
    return shard_is_home(a->keyspace_id) && shard_is_home(b->keyspace_id) &&
           shard_keyspace_serial(a->keyspace_id) == shard_keyspace_serial(b->keyspace_id) &&
           strcmp(a->cluster_id, b->cluster_id) == 0;
}

const struct backup_manifest *backup_home_newest(const struct backup_inventory *inventory,
                                                 const struct backup_manifest *backup,
                                                 uint32_t home, uint64_t at) {
    for (size_t i = inventory->count; i > 0; i--) {
        const struct backup_manifest *it = &inventory->items[i - 1];
        if (it->finished && it->keyspace_id == home && it->timestamp <= at &&
            backup_home_is_sibling(it, backup)) {
            return it;
        }
    }
    return NULL;
}

// A log that cannot be listed fails the restore that needs it.
uint64_t backup_home_reach(const struct backup_manifest *backup, uint64_t until) {
    return min_u64(backup_reach(backup), until);
}

static const json_t *positions_of(const struct backup_manifest *backup) {
    return json_object_get(backup->definition, "positions");
}

uint64_t backup_home_position(const struct backup_manifest *backup, const char *region) {
    return backup_json_number(positions_of(backup), region);
}

// Backups of release 0.3 have no positions, and compare by their rows.
static bool has_more(const struct backup_manifest *a, const struct backup_manifest *b) {
    __int128_t lead = 0;
    const struct backup_manifest *const both[] = {a, b};
    for (size_t i = 0; i < 2; i++) {
        json_t *positions = (json_t *)positions_of(both[i]);
        __int128_t sum = positions != NULL ? both[i]->timestamp : 0;
        for (void *it = json_object_iter(positions); it != NULL;
             it = json_object_iter_next(positions, it)) {
            sum += backup_json_number(positions, json_object_iter_key(it));
        }
        lead += i == 0 ? sum : -sum;
    }
    return lead != 0 ? lead > 0 : a->state.rows > b->state.rows;
}

const struct backup_manifest *backup_home_best(const struct backup_inventory *inventory,
                                               const struct backup_manifest *backup,
                                               uint64_t until) {
    if (!shard_is_home(backup->keyspace_id)) { return backup; }
    const struct backup_manifest *best = backup;
    uint64_t furthest = until != 0 ? backup_home_reach(backup, until) : backup->timestamp;
    for (uint32_t number = 0; number < SHARD_HOME_NUMBERS; number++) {
        const uint32_t home =
            shard_home_keyspace(shard_keyspace_serial(backup->keyspace_id), number);
        const struct backup_manifest *it =
            backup_home_newest(inventory, backup, home, until != 0 ? until : backup->timestamp);
        if (it == NULL || home == backup->keyspace_id) { continue; }
        const uint64_t reach = until != 0 ? backup_home_reach(it, until) : it->timestamp;
        if (reach > furthest || (reach == furthest && has_more(it, best))) {
            best = it;
            furthest = reach;
        }
    }
    return best;
}

void backup_home_group(const struct backup_inventory *inventory,
                       const struct backup_manifest **members, uint64_t until) {
    size_t count = 0;
    for (size_t i = 0; members[i] != NULL; i++) {
        size_t earlier = 0;
        while (earlier < count && !backup_home_is_sibling(members[earlier], members[i])) {
            earlier++;
        }
        if (earlier == count) { members[count++] = backup_home_best(inventory, members[i], until); }
    }
    members[count] = NULL;
}
