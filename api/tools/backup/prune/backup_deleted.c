// SPDX-License-Identifier: Apache-2.0
// Unlike backup_names.c, this infers nothing from names: a wrong guess would remove the only backup
// of a keyspace that was just renamed.
#include "api/tools/backup/prune/backup_deleted.h"

#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "controlplane/catalog/catalog_recover.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/system_time.h"
#include "dataplane/hlc/hlc.h"
#include "dataplane/shard/shard_home.h"

#include <string.h>

static const json_t *entry_of(const json_t *snapshot, uint32_t id) {
    return backup_history_entry(json_object_get(snapshot, "keyspaces"), id);
}

static bool is_listed(const json_t *snapshot, uint32_t id) {
    const json_t *entry = entry_of(snapshot, id);
    return entry != NULL && json_object_get(entry, "deleted") == NULL;
}

// Returns a time by which the keyspace was deleted, or UINT64_MAX if the snapshot does not show
// that. A snapshot lists a deleted keyspace until it is erased.
static uint64_t deleted_by(const json_t *snapshot, const struct backup_verdict *keyspace) {
    const uint64_t time = backup_json_number(snapshot, "timestamp");
    const json_t *entry = entry_of(snapshot, keyspace->keyspace_id);
    if (time <= keyspace->timestamp || is_listed(snapshot, keyspace->keyspace_id)) {
        return UINT64_MAX;
    }
    const uint64_t since = backup_json_number(entry, "since");
    return since != 0 ? since : time;
}

// --- The latest snapshot

struct evidence {
    const struct backup_inventory *inventory;
    uint64_t cutoff;
    struct backup_snapshots at_cutoff;
    struct backup_snapshots latest;
};

static bool is_missing(const struct evidence *self, const struct backup_verdict *keyspace) {
    return deleted_by(self->latest.before, keyspace) != UINT64_MAX &&
           !backup_is_skipped(keyspace->keyspace) &&
           entry_of(self->latest.before, keyspace->keyspace_id) == NULL;
}

static bool is_past_cutoff(const struct evidence *self, const struct backup_verdict *keyspace) {
    const json_t *next = self->at_cutoff.after;
    if (min_u64(deleted_by(self->latest.before, keyspace), deleted_by(next, keyspace)) <=
        self->cutoff) {
        return true;
    }
    return entry_of(next, keyspace->keyspace_id) == NULL &&
           deleted_by(self->at_cutoff.before, keyspace) <= self->cutoff;
}

// A removed home has the only backup of its keyspace until a remaining home gets one.
static bool is_only_backup(const struct evidence *self, const struct backup_verdict *home) {
    const json_t *keyspaces = json_object_get(self->latest.before, "keyspaces");
    bool has_sibling = false;
    for (size_t i = 0; i < json_array_size(keyspaces); i++) {
        const uint32_t id = (uint32_t)backup_json_number(json_array_get(keyspaces, i), "id");
        if (shard_keyspace_serial(id) != shard_keyspace_serial(home->keyspace_id)) { continue; }
        if (backup_inventory_newest(self->inventory, home->cluster_id, id, UINT64_MAX) != NULL) {
            return false;
        }
        has_sibling = true;
    }
    return has_sibling;
}

// Without a follower, only the leap in the ids reveals an unsafe recovery. The survivor's catalog
// may have been behind, which shortens the leap.
static bool precedes_recovery(const struct backup_inventory *inventory,
                              const struct backup_verdict *keyspace) {
    const uint32_t serial = shard_keyspace_serial(keyspace->keyspace_id);
    for (const struct backup_manifest *it = inventory->items;
         it < inventory->items + inventory->count; it++) {
        if (shard_keyspace_serial(it->keyspace_id) > serial + CATALOG_REBUILD_ID_LEAP / 2 &&
            strcmp(it->cluster_id, keyspace->cluster_id) == 0) {
            return true;
        }
    }
    return false;
}

static enum backup_fate presume(const struct evidence *self,
                                const struct backup_verdict *keyspace) {
    if (is_missing(self, keyspace)) {
        return is_only_backup(self, keyspace) ? BACKUP_FATE_NEEDED : BACKUP_FATE_MISSING;
    }
    if (deleted_by(self->latest.before, keyspace) != UINT64_MAX) { return BACKUP_FATE_UNKNOWN; }
    const bool may_exist = is_listed(self->latest.before, keyspace->keyspace_id) ||
                           self->latest.unreadable.status != STATUS_OK ||
                           precedes_recovery(self->inventory, keyspace);
    return may_exist ? BACKUP_FATE_NEEDED : BACKUP_FATE_UNKNOWN;
}

// --- Proof of erasure

// A keyspace is also missing from a stale catalog, and from one that lost it in an unsafe recovery
// or a reset. The proof is a snapshot after its last backup, from a catalog that knew the keyspace,
// with a higher version than any that lists it undeleted.
struct candidate {
    struct backup_verdict *keyspace;
    uint64_t reach;   // of its last backup's log
    uint64_t listed;  // the highest catalog version that has the keyspace undeleted; 0 = none
    bool is_proven;
};

struct inquiry {
    struct candidate *candidates;
    size_t candidate_count;
};

static uint64_t generation_of(uint64_t version) {
    return version >> CATALOG_REBUILD_VERSION_SHIFT;
}

// A witness must have existed before the log ended, because a reset of the nodes reuses ids.
static bool is_witness(const json_t *entry, const struct candidate *candidate) {
    const bool has_changed =
        json_object_get(entry, "previous") != NULL || json_object_get(entry, "deleted") != NULL;
    return entry != NULL &&
           backup_json_number(entry, has_changed ? "previous" : "since") <= candidate->reach;
}

// The witness is the keyspace itself or a later one.
static bool has_known(const json_t *snapshot, const struct candidate *candidate) {
    // Serials have no gaps between recoveries.
    const bool same_generation =
        generation_of(backup_json_number(snapshot, "version")) == generation_of(candidate->listed);
    const uint32_t serial = shard_keyspace_serial(candidate->keyspace->keyspace_id);
    const json_t *keyspaces = json_object_get(snapshot, "keyspaces");
    for (size_t i = 0; i < json_array_size(keyspaces); i++) {
        const json_t *it = json_array_get(keyspaces, i);
        const uint32_t other = shard_keyspace_serial((uint32_t)backup_json_number(it, "id"));
        if ((other == serial || (same_generation && other > serial)) && is_witness(it, candidate)) {
            return true;
        }
    }
    const json_t *erased = json_object_get(snapshot, "erased");
    return same_generation &&
           is_witness(backup_history_entry(erased, candidate->keyspace->keyspace_id), candidate);
}

static void note_listed(void *ctx, const json_t *snapshot) {
    struct inquiry *self = ctx;
    for (size_t i = 0; i < self->candidate_count; i++) {
        struct candidate *it = &self->candidates[i];
        if (is_listed(snapshot, it->keyspace->keyspace_id)) {
            it->listed = max_u64(it->listed, backup_json_number(snapshot, "version"));
        }
    }
}

static void note_proof(void *ctx, const json_t *snapshot) {
    struct inquiry *self = ctx;
    for (size_t i = 0; i < self->candidate_count; i++) {
        struct candidate *it = &self->candidates[i];
        const uint64_t saved = it->keyspace->timestamp;
        it->is_proven |= backup_json_number(snapshot, "timestamp") > saved &&
                         backup_json_number(snapshot, "version") > it->listed &&
                         !backup_history_is_stale(snapshot, saved) && has_known(snapshot, it);
    }
}

static struct candidate candidate_for(struct store *store, struct backup_verdict *keyspace) {
    struct backup_manifest last = {
        .store = store, .keyspace_id = keyspace->keyspace_id, .timestamp = keyspace->timestamp};
    memcpy(last.cluster_id, keyspace->cluster_id, sizeof(last.cluster_id));
    return (struct candidate){keyspace, .reach = backup_reach(&last)};
}

// --- The result

// Any snapshot may show that a keyspace was undeleted, so an unreadable one voids every proof.
static enum status check_cluster(struct backup_deleted *self, struct evidence evidence,
                                 const char *cluster_id, struct err *err) {
    const struct backup_history history = {evidence.inventory->store, cluster_id,
                                           BACKUP_HISTORY_NAMES};
    struct inquiry inquiry = {mem_alloc_array(self->count, sizeof(struct candidate)),
                              .candidate_count = 0};
    enum status st = backup_history_read(&history, evidence.cutoff, &evidence.at_cutoff, err);
    if (st == STATUS_OK) { st = backup_history_read(&history, UINT64_MAX, &evidence.latest, err); }
    for (size_t i = 0; i < self->count && st == STATUS_OK; i++) {
        struct backup_verdict *it = &self->items[i];
        if (strcmp(it->cluster_id, cluster_id) != 0) { continue; }
        it->fate = presume(&evidence, it);
        if (it->fate == BACKUP_FATE_MISSING) {
            inquiry.candidates[inquiry.candidate_count++] = candidate_for(history.store, it);
        }
    }
    struct err why = evidence.latest.unreadable;
    if (inquiry.candidate_count > 0) {
        why.status = backup_history_visit(&history, note_listed, &inquiry, &why);
        if (why.status == STATUS_OK) {
            why.status = backup_history_visit(&history, note_proof, &inquiry, &why);
        }
    }
    if (why.status != STATUS_OK) { self->unreadable = why; }
    for (size_t i = 0; i < inquiry.candidate_count; i++) {
        struct backup_verdict *it = inquiry.candidates[i].keyspace;
        if (why.status != STATUS_OK) {
            it->fate = BACKUP_FATE_NEEDED;
        } else if (inquiry.candidates[i].is_proven) {
            it->fate = is_past_cutoff(&evidence, it) ? BACKUP_FATE_ERASED : BACKUP_FATE_UNKNOWN;
        }
    }
    mem_free(inquiry.candidates);
    backup_snapshots_deinit(&evidence.at_cutoff);
    backup_snapshots_deinit(&evidence.latest);
    return st;
}

static size_t position_of(const struct backup_deleted *self, const struct backup_manifest *backup) {
    size_t at = 0;
    while (at < self->count && (self->items[at].keyspace_id != backup->keyspace_id ||
                                strcmp(self->items[at].cluster_id, backup->cluster_id) != 0)) {
        at++;
    }
    return at;
}

enum status backup_deleted_find(const struct backup_inventory *inventory, uint64_t age_us,
                                struct backup_deleted *out, struct err *err) {
    *out = (struct backup_deleted){.items =
                                       mem_alloc_array(inventory->count + 1, sizeof(*out->items))};
    const uint64_t now_us = system_time_ns(CLOCK_REALTIME) / 1000;
    if (age_us >= now_us) { return STATUS_OK; }
    for (size_t i = inventory->count; i > 0; i--) {
        const struct backup_manifest *last = &inventory->items[i - 1];
        if (last->cluster_id[0] == '\0' || position_of(out, last) < out->count) { continue; }
        struct backup_verdict *it = &out->items[out->count++];
        memcpy(it->cluster_id, last->cluster_id, sizeof(it->cluster_id));
        memcpy(it->keyspace, last->keyspace, sizeof(it->keyspace));
        it->keyspace_id = last->keyspace_id;
        it->timestamp = last->timestamp;
    }
    const struct evidence evidence = {inventory, .cutoff = hlc_from_wall(now_us - age_us).v};
    json_t *seen = json_object();
    enum status st = STATUS_OK;
    for (size_t i = 0; i < out->count && st == STATUS_OK; i++) {
        const char *cluster_id = out->items[i].cluster_id;
        if (json_object_get(seen, cluster_id) != NULL) { continue; }
        (void)json_object_set_new_nocheck(seen, cluster_id, json_true());
        st = check_cluster(out, evidence, cluster_id, err);
    }
    json_decref(seen);
    return st;
}

void backup_deleted_deinit(struct backup_deleted *self) {
    mem_free(self->items);
    *self = (struct backup_deleted){0};
}

const struct backup_verdict *backup_deleted_verdict(const struct backup_deleted *self,
                                                    const struct backup_manifest *backup) {
    static const struct backup_verdict none = {.fate = BACKUP_FATE_UNKNOWN};
    const size_t at = position_of(self, backup);
    return at < self->count && backup->timestamp <= self->items[at].timestamp ? &self->items[at]
                                                                              : &none;
}
