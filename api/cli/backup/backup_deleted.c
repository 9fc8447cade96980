// SPDX-License-Identifier: Apache-2.0
// Unlike backup_names.h, this infers nothing from names: a wrong guess would remove the only backup
// of a keyspace that was just renamed.
#include "api/cli/backup/backup_deleted.h"

#include "api/cli/backup/backup_call.h"
#include "api/cli/backup/format/backup_history.h"
#include "api/cli/backup/format/backup_json.h"
#include "api/cli/backup/format/backup_log.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/base/system_time.h"
#include "dataplane/hlc/hlc.h"
#include "dataplane/shard/shard_home.h"

#include <string.h>

// An unsafe recovery starts a new generation of the catalog, and adds 2^32 to its version.
enum { GENERATION_SHIFT = 32 };

struct evidence {
    uint64_t cutoff;
    struct backup_snapshots at_cutoff;
    struct backup_snapshots latest;
};

static const json_t *entry_of(const json_t *snapshot, uint32_t id) {
    return backup_history_entry(json_object_get(snapshot, "keyspaces"), id);
}

// Returns a time by which the keyspace was deleted, or UINT64_MAX if the snapshot does not show
// that. A snapshot lists a deleted keyspace until it is erased.
static uint64_t deleted_by(const json_t *snapshot, const struct backup_manifest *last) {
    const uint64_t time = backup_json_number(snapshot, "timestamp");
    const json_t *entry = entry_of(snapshot, last->keyspace_id);
    if (time <= last->timestamp) { return UINT64_MAX; }
    if (entry != NULL && !json_is_true(json_object_get(entry, "deleted"))) { return UINT64_MAX; }
    const uint64_t since = backup_json_number(entry, "since");
    return since != 0 ? since : time;
}

static bool is_deleted(const struct evidence *self, const struct backup_manifest *last) {
    const uint64_t time = deleted_by(self->latest.before, last);
    // Snapshots leave out staging keyspaces.
    if (time == UINT64_MAX || backup_is_staging(last->keyspace)) { return false; }
    if (entry_of(self->latest.before, last->keyspace_id) != NULL && !MUTANT(PRUNE_BEFORE_ERASURE)) {
        return false;
    }
    const json_t *next = self->at_cutoff.after;
    if (time <= self->cutoff || deleted_by(next, last) <= self->cutoff) { return true; }
    return entry_of(next, last->keyspace_id) == NULL &&
           deleted_by(self->at_cutoff.before, last) <= self->cutoff;
}

// A removed home has the only backup of its keyspace until a remaining home gets one.
static bool is_only_backup(const struct evidence *self, const struct backup_shelf *shelf,
                           const struct backup_manifest *last) {
    const json_t *keyspaces = json_object_get(self->latest.before, "keyspaces");
    bool has_sibling = false;
    for (size_t i = 0; i < json_array_size(keyspaces); i++) {
        const uint32_t id = (uint32_t)backup_json_number(json_array_get(keyspaces, i), "id");
        if (shard_keyspace_serial(id) != shard_keyspace_serial(last->keyspace_id)) { continue; }
        if (backup_shelf_newest(shelf, last->cluster_id, id, UINT64_MAX) != NULL) { return false; }
        has_sibling = true;
    }
    return has_sibling;
}

static const struct backup_manifest *last_of(const struct backup_shelf *shelf,
                                             const struct backup_manifest *backup) {
    const struct backup_manifest *last = &shelf->items[shelf->count - 1];
    while (!backup_shares_log(last, backup)) {
        last--;
    }
    return last;
}

// --- Proof of erasure

// A keyspace is also missing from a stale catalog, and from one that lost it in an unsafe recovery.
struct candidate {
    const struct backup_manifest *backup;
    uint64_t listed;  // the highest catalog version that has the keyspace undeleted; 0 = none
    bool proven;
};

struct candidates {
    struct candidate *items;
    size_t count;
};

static void note_listed(void *ctx, const json_t *snapshot) {
    const struct candidates *self = ctx;
    for (struct candidate *it = self->items; it < self->items + self->count; it++) {
        const json_t *entry = entry_of(snapshot, it->backup->keyspace_id);
        if (entry != NULL && json_object_get(entry, "deleted") == NULL) {
            it->listed = max_u64(it->listed, backup_json_number(snapshot, "version"));
        }
    }
}

static bool has_known(const json_t *snapshot, const struct candidate *candidate) {
    const uint64_t generation = backup_json_number(snapshot, "version") >> GENERATION_SHIFT;
    const uint32_t serial = shard_keyspace_serial(candidate->backup->keyspace_id);
    const json_t *keyspaces = json_object_get(snapshot, "keyspaces");
    for (size_t i = 0; i < json_array_size(keyspaces); i++) {
        const uint32_t other =
            shard_keyspace_serial((uint32_t)backup_json_number(json_array_get(keyspaces, i), "id"));
        // Serials have no gaps until the first recovery.
        if (other == serial || (generation == 0 && other > serial)) { return true; }
    }
    return candidate->listed != 0 && candidate->listed >> GENERATION_SHIFT == generation;
}

static void note_proof(void *ctx, const json_t *snapshot) {
    const struct candidates *self = ctx;
    const uint64_t version = backup_json_number(snapshot, "version");
    for (struct candidate *it = self->items; it < self->items + self->count; it++) {
        it->proven = it->proven || (version > it->listed && has_known(snapshot, it));
    }
}

static enum status require_proof(const struct backup_shelf *shelf,
                                 const struct backup_history *history, json_t *out,
                                 struct err *err) {
    struct candidates all = {.items = mem_alloc_array(shelf->count, sizeof(*all.items))};
    for (const struct backup_manifest *it = shelf->items; it < shelf->items + shelf->count; it++) {
        if (strcmp(it->cluster_id, history->cluster_id) == 0 &&
            json_is_string(json_object_get(out, it->folder))) {
            all.items[all.count++].backup = it;
        }
    }
    enum status st = STATUS_OK;
    if (all.count > 0) {
        st = backup_history_visit(history, note_listed, &all, err);
        if (st == STATUS_OK) { st = backup_history_visit(history, note_proof, &all, err); }
    }
    for (const struct candidate *it = all.items; it < all.items + all.count; it++) {
        if (!it->proven) {
            (void)json_object_set_new_nocheck(out, it->backup->folder, json_null());
        }
    }
    mem_free(all.items);
    return st;
}

// --- The result

static enum status find_in_cluster(const struct backup_shelf *shelf, const char *cluster_id,
                                   uint64_t cutoff, json_t *out, struct err *err) {
    const struct backup_history history = {shelf->store, cluster_id, BACKUP_HISTORY_NAMES};
    struct evidence evidence = {.cutoff = cutoff};
    enum status st = backup_history_read(&history, cutoff, &evidence.at_cutoff, err);
    if (st == STATUS_OK) { st = backup_history_read(&history, UINT64_MAX, &evidence.latest, err); }
    for (size_t i = 0; i < shelf->count && st == STATUS_OK; i++) {
        const struct backup_manifest *it = &shelf->items[i];
        if (strcmp(it->cluster_id, cluster_id) != 0) { continue; }
        const struct backup_manifest *last = last_of(shelf, it);
        const json_t *entry = entry_of(evidence.latest.before, it->keyspace_id);
        if (is_deleted(&evidence, last) && !is_only_backup(&evidence, shelf, last)) {
            (void)json_object_set_new_nocheck(out, it->folder, json_string_nocheck(last->keyspace));
        } else if (entry != NULL && json_object_get(entry, "deleted") == NULL &&
                   it == backup_shelf_newest(shelf, cluster_id, it->keyspace_id, UINT64_MAX)) {
            (void)json_object_set_new_nocheck(out, it->folder, json_false());
        }
    }
    backup_snapshots_deinit(&evidence.at_cutoff);
    backup_snapshots_deinit(&evidence.latest);
    return st == STATUS_OK ? require_proof(shelf, &history, out, err) : st;
}

enum status backup_deleted_find(const struct backup_shelf *shelf, uint64_t age_us, json_t *out,
                                struct err *err) {
    const uint64_t now_us = system_time_ns(CLOCK_REALTIME) / 1000;
    if (age_us >= now_us) { return STATUS_OK; }
    const uint64_t cutoff = hlc_from_wall(now_us - age_us).v;
    json_t *seen = json_object();
    enum status st = STATUS_OK;
    for (size_t i = 0; i < shelf->count && st == STATUS_OK; i++) {
        const char *cluster_id = shelf->items[i].cluster_id;
        if (cluster_id[0] == '\0' || json_object_get(seen, cluster_id) != NULL) { continue; }
        (void)json_object_set_new_nocheck(seen, cluster_id, json_true());
        st = find_in_cluster(shelf, cluster_id, cutoff, out, err);
    }
    json_decref(seen);
    return st;
}
