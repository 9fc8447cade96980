// SPDX-License-Identifier: Apache-2.0
// For each keyspace the latest evidence counts: a manifest, a cluster backup, or a snapshot of the
// catalog. The first snapshot after the time counts too, since it says when each name was given.
// Stores from release 0.3 have no snapshots.
#include "api/cli/backup/format/backup_names.h"

#include "api/cli/backup/format/backup_json.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/mutant.h"

#include <string.h>

// --- The table

static size_t position_of(const struct backup_names *self, uint32_t id) {
    size_t at = 0;
    while (at < self->count && self->items[at].id < id) {
        at++;
    }
    return at;
}

const struct backup_name *backup_names_find(const struct backup_names *self, uint32_t id) {
    const size_t at = position_of(self, id);
    return at < self->count && self->items[at].id == id ? &self->items[at] : NULL;
}

static bool agrees(const struct backup_name *a, const struct backup_name *b) {
    return a->deleted == b->deleted && strcmp(a->name, b->name) == 0;
}

static void note(struct backup_names *self, struct backup_name item) {
    const size_t at = position_of(self, item.id);
    if (backup_names_find(self, item.id) == NULL) {
        self->items = mem_realloc(self->items, (self->count + 1) * sizeof(*self->items));
        memmove(self->items + at + 1, self->items + at, (self->count++ - at) * sizeof(item));
        self->items[at] = item;
    }
    struct backup_name *known = &self->items[at];
    if (item.since == 0 && agrees(known, &item)) { item.since = known->since; }
    if (item.seen >= known->seen) { *known = item; }
}

void backup_names_deinit(struct backup_names *self) {
    mem_free(self->items);
    *self = (struct backup_names){0};
}

// --- Lists of keyspaces

static void add_array(struct backup_names *self, const json_t *array, uint64_t seen) {
    for (size_t i = 0; i < json_array_size(array); i++) {
        const json_t *it = json_array_get(array, i);
        struct backup_name item = {.id = (uint32_t)backup_json_number(it, "id"),
                                   .deleted = json_is_true(json_object_get(it, "deleted")),
                                   .since = backup_json_number(it, "since"),
                                   .seen = seen};
        (void)snprintf(item.name, sizeof(item.name), "%s", backup_json_text(it, "name"));
        note(self, item);
    }
}

// A cluster backup lists the keyspaces that it could not save separately.
static struct backup_names parse(const json_t *list) {
    struct backup_names names = {0};
    const uint64_t time = backup_json_number(list, "timestamp");
    add_array(&names, json_object_get(list, "keyspaces"), time);
    add_array(&names, json_object_get(list, "missing"), time);
    return names;
}

// A list is complete, so a keyspace that it lacks has been deleted.
static void add_list(struct backup_names *self, const json_t *list) {
    struct backup_names listed = parse(list);
    const uint64_t time = backup_json_number(list, "timestamp");
    for (size_t i = 0; i < self->count; i++) {
        struct backup_name *it = &self->items[i];
        if (it->seen < time && !it->deleted && backup_names_find(&listed, it->id) == NULL) {
            it->deleted = true;
            it->since = 0;
            it->seen = time;
        }
    }
    for (size_t i = 0; i < listed.count; i++) {
        note(self, listed.items[i]);
    }
    backup_names_deinit(&listed);
}

// --- The evidence

static void add_manifests(struct backup_names *self, const struct backup_name_sources *sources,
                          uint64_t at) {
    for (size_t i = 0; i < sources->shelf->count; i++) {
        const struct backup_manifest *it = &sources->shelf->items[i];
        if (it->timestamp > at || strcmp(it->cluster_id, sources->cluster_id) != 0) { continue; }
        struct backup_name item = {.id = it->keyspace_id, .seen = it->timestamp};
        memcpy(item.name, it->keyspace, sizeof(item.name));
        note(self, item);
    }
}

// A backup reads the name after it has chosen its timestamp, so it may have a later name.
static void revert_later_name(struct backup_name *known, const struct backup_name *later,
                              const struct backup_names *before) {
    const struct backup_name *earlier = backup_names_find(before, known->id);
    if (earlier != NULL && agrees(known, later)) { *known = *earlier; }
}

static void add_later(struct backup_names *self, const struct backup_snapshots *snapshots,
                      const struct backup_names *after, uint64_t at) {
    struct backup_names before = parse(snapshots->before);
    const bool unobserved = at > backup_json_number(snapshots->after, "unchanged_until");
    for (size_t i = 0; i < self->count; i++) {
        struct backup_name *known = &self->items[i];
        const struct backup_name *later = backup_names_find(after, known->id);
        if (later != NULL && later->since > at) { revert_later_name(known, later, &before); }
        const bool changed_sometime =
            later != NULL ? later->since == 0 && !agrees(known, later) : !known->deleted;
        // Only the last change has a time, so it is unknown when a name that came back was lost.
        const bool came_back = later != NULL && later->since > at && agrees(known, later);
        known->uncertain = (changed_sometime || came_back) && unobserved;
        known->deleted_later = later == NULL || later->deleted;
    }
    for (size_t i = 0; i < after->count; i++) {
        struct backup_name later = after->items[i];
        later.seen = at;
        if (later.since != 0 && later.since <= at) { note(self, later); }
    }
    backup_names_deinit(&before);
}

static bool is_displaced(const struct backup_names *self, const struct backup_name *item) {
    for (const struct backup_name *it = self->items; it < self->items + self->count; it++) {
        if (it != item && !it->deleted && agrees(it, item) && it->seen >= item->seen) {
            return true;
        }
    }
    return false;
}

// A keyspace whose name another has taken was replaced, or renamed unobserved.
static void settle_conflicts(struct backup_names *self, const struct backup_names *after) {
    for (size_t i = 0; i < self->count; i++) {
        struct backup_name *it = &self->items[i];
        const struct backup_name *later = backup_names_find(after, it->id);
        if (!is_displaced(self, it)) { continue; }
        if (later != NULL && !later->deleted) {
            memcpy(it->name, later->name, sizeof(it->name));
            it->uncertain = true;
        }
        it->since = it->seen = 0;
        it->deleted = is_displaced(self, it);
    }
}

void backup_names_at(const struct backup_name_sources *sources, uint64_t at,
                     struct backup_names *out) {
    const struct backup_snapshots *snapshots =
        MUTANT(NAME_OF_MANIFEST) ? &(struct backup_snapshots){0} : sources->snapshots;
    struct backup_names after = parse(snapshots->after);
    *out = (struct backup_names){0};
    add_manifests(out, sources, at);
    const bool cluster_is_last = backup_json_number(sources->cluster, "timestamp") >
                                 backup_json_number(snapshots->before, "timestamp");
    add_list(out, cluster_is_last ? snapshots->before : sources->cluster);
    add_list(out, cluster_is_last ? sources->cluster : snapshots->before);
    if (snapshots->after != NULL) { add_later(out, snapshots, &after, at); }
    settle_conflicts(out, &after);
    backup_names_deinit(&after);
}
