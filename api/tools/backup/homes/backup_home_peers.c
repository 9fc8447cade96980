// SPDX-License-Identifier: Apache-2.0
// A copy without replication state does not show whether a missing row was deleted or never
// arrived. It cannot be merged, so it is compared with the restored rows instead.
#include "api/toolkit/base/text.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/homes/backup_homes.h"
#include "api/tools/backup/live/backup_live.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <string.h>

// --- Opening

// Backups of release 0.3 do not list the homes, so all that have a backup count.
static void list_saved(const struct backup_restore *spec, struct backup_homes *out) {
    const struct backup_manifest *of = spec->of;
    backup_definition_homes(of->definition, out);
    const bool is_listed = out->count > 0;
    for (uint32_t number = 0; number < SHARD_HOME_NUMBERS && !is_listed; number++) {
        const uint32_t id = shard_home_keyspace(shard_keyspace_serial(of->keyspace_id), number);
        const struct backup_manifest *it =
            backup_home_newest(spec->inventory, of, id, of->timestamp);
        if (it != NULL) { out->items[out->count++] = backup_home_named(id, it->keyspace); }
    }
}

void backup_home_saved(const struct backup_restore *spec, struct backup_homes *out) {
    *out = (struct backup_homes){0};
    if (spec->inventory != NULL) {
        list_saved(spec, out);
    } else {
        backup_definition_homes(spec->of->definition, out);
    }
}

// Reads the rows once, so that a damaged backup is left out as a whole.
static enum status open_saved(struct cli *cli, const struct backup_restore *spec,
                              struct backup_home_peer *peer, struct err *err) {
    const struct backup_manifest *backup =
        backup_home_newest(spec->inventory, spec->of, peer->home.id, spec->of->timestamp);
    if (backup == NULL) {
        return err_set(err, STATUS_NOT_FOUND, "there is no backup of it up to that time");
    }
    enum status st = STATUS_OK;
    if (spec->replays) {
        const struct backup_fallback moment = {cli, spec->inventory, backup,
                                               backup_home_reach(backup, spec->of->timestamp)};
        st = backup_fallback_open(&moment, &peer->saved, err);
        peer->rows = peer->saved.rows;
        peer->records = peer->saved.records;
    } else {
        st = backup_source_open(spec->inventory, backup, &peer->rows, err);
        peer->records = backup_records_open(spec->inventory, backup);
    }
    if (st != STATUS_OK) { return st; }
    peer->of = peer->saved.rows != NULL ? &peer->saved.state : backup;
    peer->base = backup;
    backup_stale_warn(cli, peer->of->definition, backup->keyspace);
    struct store_row row;
    do {
        st = peer->rows->next(peer->rows, &row, err);
    } while (st == STATUS_OK && row.key.size > 0);
    peer->rows->rewind(peer->rows);
    return st;
}

// As for the source itself, a live home is pinned under the timestamp, and keeps its messages.
static enum status open_live(const struct session *session, uint64_t at,
                             struct backup_home_peer *peer, struct err *err) {
    if (!peer->home.reachable) { return err_set(err, STATUS_UNAVAILABLE, "it is not serving"); }
    peer->session = backup_home_session(session, &peer->home);
    peer->live.pin = peer->live.timestamp = peer->outbox.timestamp = at;
    enum status st = backup_describe(&peer->session, &peer->live, err);
    if (st == STATUS_OK) { st = backup_pin(&peer->session, &peer->live, err); }
    if (st == STATUS_OK) { st = backup_home_read_progress(&peer->session, &peer->live, err); }
    if (st != STATUS_OK) { return st; }
    peer->base = peer->of = &peer->live;
    peer->rows = backup_live_open(&peer->session, &peer->live, SLICE_EMPTY);
    peer->live_records = backup_records_of(&peer->session, &peer->outbox);
    peer->records = backup_records_outcomes(peer->live_records);
    return STATUS_OK;
}

static void close_peer(struct backup_home_peer *peer) {
    if (peer->saved.rows != NULL) {
        backup_replay_close(&peer->saved);
        return;
    }
    struct store_source *const sources[] = {peer->rows, peer->records, peer->live_records};
    for (size_t i = 0; i < sizeof(sources) / sizeof(sources[0]); i++) {
        if (sources[i] != NULL) { sources[i]->close(sources[i]); }
    }
    // A pin that cannot be released expires.
    if (peer->live.pin != 0) { (void)!retain_release(&peer->session, peer->live.pin, &peer->err); }
    backup_manifest_deinit(&peer->live);
}

// A damaged copy of another home must not stop the restore.
static enum status tolerate(struct backup_home_peer *peer, enum status st, const struct err *err) {
    const bool is_away = peer->rows == NULL && peer->records == NULL && backup_is_unavailable(st);
    if (st != STATUS_CORRUPT && st != STATUS_NOT_FOUND && st != STATUS_SNAPSHOT_TOO_OLD &&
        !is_away) {
        return st;
    }
    peer->err = *err;
    return STATUS_OK;
}

// Returns a command that copies a home's rows at a time into an ordinary keyspace.
static json_t *command_for(const struct backup_manifest *of, uint64_t at) {
    char time[TEXT_SIZE];
    (void)text_format_timestamp(at, time);
    const bool is_live = of->store == NULL;
    const bool has_time = is_live || at != of->timestamp;
    return json_sprintf("lightcone backup restore %s%s%s%s --into NAME --ignore-policy --lossy",
                        is_live ? "" : "DIR --backup ", is_live ? of->keyspace : of->id,
                        is_live    ? " --from live --at "
                        : has_time ? " --until "
                                   : "",
                        has_time ? time : "");
}

// A removed home's successor may have sold its stock again, so its backup is not merged.
static void warn_of_removed(struct cli *cli, const struct backup_home_peers *self,
                            const struct backup_homes *homes) {
    const struct backup_manifest *of = self->spec.of;
    uint32_t listed = 0;
    for (size_t i = 0; i < homes->count; i++) {
        listed |= 1U << shard_home_number(homes->items[i].id);
    }
    for (uint32_t number = 0; number < SHARD_HOME_NUMBERS; number++) {
        const uint32_t id = shard_home_keyspace(shard_keyspace_serial(of->keyspace_id), number);
        const struct backup_manifest *it =
            backup_home_newest(self->spec.inventory, of, id, of->timestamp);
        if (it == NULL || (listed >> number & 1) != 0) { continue; }
        const uint64_t reach = backup_home_reach(it, of->timestamp);
        if (reach <= backup_home_join_position(&self->join, id)) { continue; }
        json_t *command = command_for(it, reach);
        cli_warn_always(cli,
                        "warning: the backup of the removed home %s may have writes that are not "
                        "restored; to see its rows: %s",
                        it->keyspace, json_string_value(command));
        json_decref(command);
    }
}

struct backup_home_peers *backup_home_peers_create(const struct backup_restore *spec) {
    struct backup_home_peers *self = mem_alloc(sizeof(*self));
    self->spec = *spec;
    self->spec.rows = &self->join.source;
    self->spec.concurrent = &self->join.concurrent;
    backup_home_join_init(&self->join, spec->of, spec->rows);
    return self;
}

enum status backup_home_peers_open(struct cli *cli, const struct session *session,
                                   const struct backup_restore *spec,
                                   struct backup_home_peers **out, struct err *err) {
    struct backup_home_peers *self = *out = backup_home_peers_create(spec);
    struct backup_homes homes;
    char name[BACKUP_NAME_SIZE];
    if (!shard_is_home(spec->of->keyspace_id)) { return STATUS_OK; }
    backup_home_saved(spec, &homes);
    enum status st =
        spec->inventory != NULL
            ? STATUS_OK
            : backup_home_list(session, backup_home_target(spec->of, name), &homes, err);
    for (size_t i = 0; i < homes.count && st == STATUS_OK; i++) {
        if (homes.items[i].id == spec->of->keyspace_id) { continue; }
        struct backup_home_peer *peer = &self->items[self->count++];
        peer->home = homes.items[i];
        st = spec->inventory != NULL ? open_saved(cli, spec, peer, err)
                                     : open_live(session, spec->of->timestamp, peer, err);
        peer->is_merged =
            st == STATUS_OK && backup_home_join_add(&self->join, peer->of, peer->rows);
        st = tolerate(peer, st, err);
    }
    if (st == STATUS_OK && spec->inventory != NULL) { warn_of_removed(cli, self, &homes); }
    return st;
}

void backup_home_peers_close(struct backup_home_peers *self) {
    if (self == NULL) { return; }
    self->join.source.close(&self->join.source);
    for (size_t i = 0; i < self->count; i++) {
        if (self->keeps_pins) { self->items[i].live.pin = 0; }
        close_peer(&self->items[i]);
    }
    mem_free(self);
}

// --- Comparing

struct difference {
    struct backup_key_list rows;
    uint64_t stocks;
    struct backup_key_list equal_counters;  // each home may have sold as much as the other
};

// `other` is what the other side has at or after the row's key.
static void note_row(struct difference *self, const struct store_row *row,
                     const struct store_row *other) {
    if (!store_rows_equal(row, other)) {
        self->stocks += row->stock;
        backup_key_list_add(&self->rows, row->key, NULL);
    } else if (row->type == LC_COUNTER || row->type == LC_GROW_COUNTER) {
        backup_key_list_add(&self->equal_counters, row->key, NULL);
    }
}

// Leaves out the rows in which the other home is known to be the one that is behind.
static enum status compare(struct store_source *restored, const struct backup_home_peer *peer,
                           uint64_t position, struct difference *out, struct err *err) {
    struct store_row ours = {0};
    struct store_row theirs = {0};
    enum status st = STATUS_OK;
    restored->rewind(restored);
    for (int order = 0; st == STATUS_OK;) {
        if (order <= 0) { st = restored->next(restored, &ours, err); }
        for (bool reads = order >= 0; reads && st == STATUS_OK; reads = theirs.gone) {
            st = peer->rows->next(peer->rows, &theirs, err);
        }
        if (st != STATUS_OK || ours.key.size + theirs.key.size == 0) { break; }
        order = ours.key.size == 0     ? 1
                : theirs.key.size == 0 ? -1
                                       : slice_compare(ours.key, theirs.key);
        if (order < 0 && ours.version <= peer->of->timestamp) { note_row(out, &ours, &theirs); }
        if (order >= 0 && theirs.version > position) { note_row(out, &theirs, &ours); }
    }
    return st;
}

static void put_list(json_t *item, const char *count, const char *keys,
                     struct backup_key_list *list) {
    cli_json_u64(item, count, list->count);
    (void)json_array_extend(cli_json_array(item, keys), list->items);
    backup_key_list_reset(list);
}

// --- Records

static enum status import(struct backup_home_peers *self, const struct backup_home_records *to,
                          const struct backup_home_peer *from, uint64_t complete_until,
                          struct err *err) {
    if (from->of == NULL || from->records == NULL || args_flag(&to->cli->args, "rows-only")) {
        return STATUS_OK;
    }
    const enum status st =
        backup_home_import_source(to, from->of, from->records, complete_until, err);
    if (st == STATUS_OK && from->of->records.saved) {
        self->imported[backup_home_index(from->of->keyspace_id)] = from->of->timestamp;
    }
    return st;
}

// Reads the saved records once, so that an error of the import is never taken for damage.
static enum status check_records(struct cli *cli, const struct backup_restore *spec,
                                 struct backup_home_peer *peer, struct err *err) {
    const bool is_replayed = peer->saved.rows != NULL;  // which has read them
    if (spec->inventory == NULL || is_replayed || args_flag(&cli->args, "rows-only")) {
        return STATUS_OK;
    }
    const enum status st = backup_source_drain(
        cli, backup_records_open(spec->inventory, peer->base), &(struct digest){0}, err);
    peer->lacks_records = st != STATUS_OK;
    return tolerate(peer, st, err);
}

static enum status finish_peer(struct backup_home_peers *self, const struct backup_home_records *to,
                               struct backup_home_peer *peer, json_t *item, struct err *err) {
    const struct backup_restore *spec = &self->spec;
    const uint64_t position = max_u64(
        backup_home_join_position(&self->join, peer->home.id),
        backup_home_position(spec->base != NULL ? spec->base : spec->of, peer->home.region));
    const uint64_t saved = peer->of != NULL ? peer->of->timestamp : 0;
    const uint64_t superseded = to->superseded[backup_home_index(peer->home.id)];
    const bool is_kept = superseded == UINT64_MAX;
    const bool is_readable = peer->err.status == STATUS_OK;
    struct difference difference = {0};
    ASSERT_IF(peer->is_merged, position >= saved);
    enum status st = is_readable && saved > position
                         ? compare(spec->rows, peer, position, &difference, err)
                         : STATUS_OK;
    const bool is_doubtful = saved > position && (!is_readable || difference.rows.count > 0 ||
                                                  difference.equal_counters.count > 0);
    peer->lacks_records = peer->of == NULL;
    if (st == STATUS_OK && saved != 0) { st = check_records(to->cli, spec, peer, err); }
    if (st == STATUS_OK && !peer->lacks_records) {
        st = import(self, to, peer, is_doubtful ? position : UINT64_MAX, err);
    }
    // Its rows were merged, or had replicated, so they cannot be left out as well.
    const bool loses_records = peer->lacks_records && !is_kept;
    if (loses_records) {
        cli_warn_always(to->cli,
                        "warning: the transaction outcomes of %s are lost, so a retry of one of "
                        "its commits may apply twice",
                        peer->home.name);
    }
    if (is_readable && !peer->is_merged) {
        (void)json_object_set_new(item, "command", command_for(peer->base, saved));
    }
    cli_json_bool(item, "merged", peer->is_merged);
    cli_json_timestamp(item, "replicated_until", position);
    cli_json_timestamp(item, "timestamp", saved);
    cli_json_bool(item, "current", saved == spec->of->timestamp);
    cli_json_bool(item, "outbox_kept", is_kept);
    cli_json_bool(item, "records_lost", loses_records);
    cli_json_bool(item, "retries_refused", is_doubtful && !is_kept && !loses_records);
    cli_json_u64(item, "stocks_differing", difference.stocks);
    put_list(item, "rows_differing", "keys", &difference.rows);
    put_list(item, "counters_unverified", "counters", &difference.equal_counters);
    cli_json_string(item, "error", peer->err.status != STATUS_OK ? peer->err.message : NULL);
    return st;
}

enum status backup_home_peers_requeue(struct backup_home_peers *self,
                                      const struct backup_home_records *to, uint64_t *count,
                                      struct err *err) {
    const struct backup_home_peer first = {.of = self->spec.of, .records = self->spec.records};
    struct backup_home_records unfiltered = *to;
    struct backup_consumed consumed;
    enum status st = STATUS_OK;
    if (self->spec.inventory == NULL || self->spec.records == NULL) { return st; }
    memset(unfiltered.superseded, 0, sizeof(unfiltered.superseded));
    unfiltered.restored = self->spec.of->timestamp;
    backup_consumed_init(&consumed, NULL);
    for (size_t i = 0; i < to->to->count && st == STATUS_OK; i++) {
        const struct session home = backup_home_session(to->session, &to->to->items[i]);
        st = backup_consumed_exclude(&consumed, &home, to->to->items[i].name, NULL, err);
    }
    for (size_t i = 0; i <= self->count && st == STATUS_OK; i++) {
        const struct backup_home_peer *from = i < self->count ? &self->items[i] : &first;
        if (from->of == NULL || from->records == NULL || from->lacks_records ||
            to->superseded[backup_home_index(from->of->keyspace_id)] == 0 ||
            json_array_size(json_object_get(from->of->definition, "topics")) == 0) {
            continue;
        }
        consumed.records = from->records;
        st = backup_home_import_source(&unfiltered, from->of, &consumed.source, UINT64_MAX, err);
        *count += from->of->timestamp < unfiltered.restored ? 0 : consumed.pending;
    }
    consumed.source.close(&consumed.source);
    return st;
}

enum status backup_home_peers_pending(struct backup_home_peers *self,
                                      const struct backup_home_records *to,
                                      struct backup_pending *out, uint32_t *places,
                                      struct err *err) {
    const struct backup_home_peer first = {.of = self->spec.of, .records = self->spec.records};
    enum status st = STATUS_OK;
    out->at = self->spec.inventory != NULL && first.records != NULL ? first.of->timestamp : 0;
    for (size_t i = 0; i <= self->count && st == STATUS_OK && out->at != 0; i++) {
        const struct backup_home_peer *from = i < self->count ? &self->items[i] : &first;
        const struct backup_manifest *of = from->of;
        if (of == NULL || from->records == NULL || from->lacks_records || !of->records.saved ||
            of->records.inexact) {
            out->at = 0;
            break;
        }
        const struct backup_home home = backup_home_named(of->keyspace_id, of->keyspace);
        *places |= 1U << backup_home_records_index(to, home.region);
        out->at = min_u64(out->at, of->timestamp);
        if (json_array_size(json_object_get(of->definition, "topics")) > 0) {
            st = backup_pending_add(out, from->records, err);
        }
    }
    return st;
}

enum status backup_home_peers_finish(struct backup_home_peers *self,
                                     const struct backup_home_records *to, json_t *report,
                                     struct err *err) {
    const struct backup_home_peer first = {.of = self->spec.of, .records = self->spec.records};
    enum status st = import(self, to, &first, UINT64_MAX, err);
    for (size_t i = 0; i < self->count && st == STATUS_OK; i++) {
        json_t *item = json_pack("{s:s}", "home", self->items[i].home.name);
        (void)json_array_append_new(report, item);
        st = finish_peer(self, to, &self->items[i], item, err);
    }
    return st;
}
