// SPDX-License-Identifier: Apache-2.0
// For each keyspace the latest evidence counts: a manifest, a cluster backup, or a snapshot of the
// catalog. The first snapshot after the time counts too, since it says when each name was given.
// Stores from release 0.3 have no snapshots.
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/format/backup_legacy.h"
#include "dataplane/base/mem.h"
#include "dataplane/shard/shard_home.h"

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
    if (item.since == 0 && agrees(known, &item)) {
        item.since = known->since;
        item.previous = known->previous;
    }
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
                                   .seen = seen,
                                   .previous = backup_json_number(it, "previous"),
                                   .version = backup_json_number(it, "version")};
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
    for (size_t i = 0; i < sources->inventory->count; i++) {
        const struct backup_manifest *it = &sources->inventory->items[i];
        if (it->timestamp > at || strcmp(it->cluster_id, sources->cluster_id) != 0) { continue; }
        struct backup_name item = {.id = it->keyspace_id, .seen = it->timestamp};
        memcpy(item.name, it->keyspace, sizeof(item.name));
        note(self, item);
    }
}

// --- Between two snapshots

struct interval {
    const struct backup_name_sources *sources;
    struct backup_names before;
    struct backup_names after;
    uint64_t at;
    bool unobserved;  // no follower is known to have watched the names at that time
};

// Returns the first backup of a keyspace after the time, unless the next snapshot comes first.
static const struct backup_manifest *next_backup(const struct interval *self, uint32_t id) {
    const struct backup_inventory *inventory = self->sources->inventory;
    const uint64_t end = backup_json_number(self->sources->snapshots->after, "timestamp");
    for (const struct backup_manifest *it = inventory->items;
         it < inventory->items + inventory->count; it++) {
        if (it->keyspace_id == id && it->timestamp > self->at &&
            strcmp(it->cluster_id, self->sources->cluster_id) == 0) {
            return end == 0 || it->timestamp < end ? it : NULL;
        }
    }
    return NULL;
}

// The catalog has the times of a keyspace's last two changes. If the earlier one follows the
// evidence, its result is unknown, and any number of others may have preceded it.
static bool has_missed_change(const struct interval *self, const struct backup_name *known) {
    const struct backup_name *earlier = backup_names_find(&self->before, known->id);
    const struct backup_name *later = backup_names_find(&self->after, known->id);
    if (later == NULL) { return false; }
    const bool is_from_snapshot = earlier != NULL && earlier->seen == known->seen;
    return later->previous > (is_from_snapshot ? earlier->since : known->seen) &&
           (self->unobserved || later->previous <= self->at);
}

// Erasures have no time, and neither have the renames in a legacy snapshot.
static bool may_have_undated_change(const struct interval *self, const struct backup_name *known) {
    const struct backup_name *earlier = backup_names_find(&self->before, known->id);
    const struct backup_name *later = backup_names_find(&self->after, known->id);
    if (earlier != NULL && later != NULL) {
        if (backup_legacy_is_unstamped(self->sources->snapshots->before)) {
            return later->version != earlier->version || later->since != earlier->since;
        }
        return later->since == 0 && !agrees(known, later);
    }
    if (later != NULL && later->previous != 0) { return agrees(known, later); }
    const struct backup_manifest *next = next_backup(self, known->id);
    if (next != NULL) { return known->deleted || strcmp(next->keyspace, known->name) != 0; }
    if (later == NULL) { return self->sources->snapshots->after != NULL && !known->deleted; }
    return later->since != 0 || !agrees(known, later);
}

static void add_later(struct backup_names *self, const struct interval *interval) {
    const struct backup_names *after = &interval->after;
    for (size_t i = 0; i < self->count; i++) {
        struct backup_name *known = &self->items[i];
        const struct backup_name *earlier = backup_names_find(&interval->before, known->id);
        const struct backup_name *later = backup_names_find(after, known->id);
        // A backup reads the name after it has chosen its timestamp, so it may have a later name.
        if (earlier != NULL && later != NULL && later->since > interval->at &&
            agrees(known, later)) {
            *known = *earlier;
        }
        known->ambiguous = has_missed_change(interval, known);
        known->uncertain =
            known->ambiguous || (interval->unobserved && may_have_undated_change(interval, known));
        known->deleted_later =
            interval->sources->snapshots->after != NULL && (later == NULL || later->deleted);
    }
    for (size_t i = 0; i < after->count; i++) {
        struct backup_name later = after->items[i];
        later.seen = interval->at;
        if (later.since != 0 && later.since <= interval->at) { note(self, later); }
    }
}

// Returns whether another keyspace may have had the name of an uncertain one.
static bool may_share_name(const struct backup_names *self, const struct interval *interval,
                           const struct backup_name *item) {
    const uint32_t serial = shard_keyspace_serial(item->id);
    for (const struct backup_name *it = self->items; it < self->items + self->count; it++) {
        if (it->uncertain && shard_keyspace_serial(it->id) != serial) { return true; }
    }
    for (size_t i = 0; i < interval->after.count; i++) {
        const struct backup_name *it = &interval->after.items[i];
        const bool may_be_older = it->since == 0 || it->previous != 0 || it->deleted;
        if (may_be_older && shard_keyspace_serial(it->id) != serial &&
            backup_names_find(self, it->id) == NULL) {
            return true;
        }
    }
    return false;
}

// The homes of a keyspace are restored together, or not at all.
static void mark_ambiguous(struct backup_names *self, const struct interval *interval) {
    const struct backup_name *end = self->items + self->count;
    for (struct backup_name *it = self->items; it < end; it++) {
        it->ambiguous |= it->uncertain && may_share_name(self, interval, it);
        for (struct backup_name *home = self->items; it->ambiguous && home < end; home++) {
            home->ambiguous |= home->deleted == it->deleted &&
                               shard_keyspace_serial(home->id) == shard_keyspace_serial(it->id);
        }
    }
}

// --- The result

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
        if (later == NULL) { it->uncertain = false; }
    }
}

void backup_names_at(const struct backup_name_sources *sources, uint64_t at,
                     struct backup_names *out) {
    const struct backup_snapshots *snapshots = sources->snapshots;
    // The log ends before the first change that the last snapshot lacks.
    const bool is_last = snapshots->before != NULL && snapshots->after == NULL;
    struct interval interval = {
        sources, parse(snapshots->before), parse(snapshots->after), at,
        .unobserved = !is_last && at > backup_json_number(snapshots->before, "confirmed_until") &&
                      at > backup_json_number(snapshots->after, "unchanged_until")};
    *out = (struct backup_names){0};
    add_manifests(out, sources, at);
    const bool cluster_is_last = backup_json_number(sources->cluster, "timestamp") >
                                 backup_json_number(snapshots->before, "timestamp");
    add_list(out, cluster_is_last ? snapshots->before : sources->cluster);
    add_list(out, cluster_is_last ? sources->cluster : snapshots->before);
    add_later(out, &interval);
    settle_conflicts(out, &interval.after);
    mark_ambiguous(out, &interval);
    backup_names_deinit(&interval.before);
    backup_names_deinit(&interval.after);
}

// --- Reused ids

static uint64_t stamp_of(const struct backup_manifest *backup, const char *field) {
    return backup_json_number(json_object_get(backup->definition, "named"), field);
}

bool backup_may_precede_name(const struct backup_manifest *backup,
                             const struct backup_name *later) {
    const uint64_t own = stamp_of(backup, "since");
    const uint64_t first = later->previous != 0 ? later->previous : later->since;
    if (later->previous != 0 && strcmp(later->name, backup->keyspace) == 0) { return false; }
    return own != 0 && first > own && first > backup_reach(backup);
}

bool backup_may_precede(const struct backup_manifest *backup, const struct backup_manifest *later) {
    struct backup_name name = {.since = stamp_of(later, "since"),
                               .previous = stamp_of(later, "previous")};
    memcpy(name.name, later->keyspace, sizeof(name.name));
    return backup_shares_log(backup, later) && backup_may_precede_name(backup, &name);
}
