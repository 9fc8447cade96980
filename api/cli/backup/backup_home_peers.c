// SPDX-License-Identifier: Apache-2.0
// Backups hold the values that readers see, without the entries that a join needs. So the rows of
// two homes cannot be merged, but they can be compared.
#include "api/cli/backup/backup_home_peers.h"

#include "api/cli/backup/backup_definition.h"
#include "api/cli/backup/backup_live.h"
#include "api/cli/backup/backup_records.h"
#include "api/cli/backup/backup_replay.h"
#include "api/cli/backup/format/backup_json.h"
#include "api/cli/base/text.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "dataplane/base/plural.h"

#include <inttypes.h>
#include <string.h>

enum { KEYS_LISTED = 100, KEYS_PRINTED = 10 };

// Another home of the source, at the restored time or as close before it as possible.
struct peer {
    struct backup_home home;
    struct backup_replay saved;
    struct backup_manifest live;
    struct backup_manifest outbox;
    struct session session;
    const struct backup_manifest *of;  // NULL = there is no copy
    struct backup_source *rows;
    struct backup_source *records;  // NULL = none
    struct backup_source *live_records;
};

enum status backup_home_import(const struct backup_home_merge *self,
                               const struct backup_manifest *of, struct backup_source *records,
                               struct err *err) {
    const struct backup_home from = backup_home_named(of->keyspace_id, of->keyspace);
    const struct backup_home *local = backup_home_in(self->to, from.region);
    struct backup_source *outcomes = backup_records_outcomes(records);
    enum status st = STATUS_OK;
    for (size_t i = 0; i < self->to->count && st == STATUS_OK; i++) {
        struct session home = *self->session;
        home.keyspace = self->to->items[i].id;
        if (local != NULL && local->id != home.keyspace) { continue; }
        const bool takes_messages = local != NULL || i == 0 || MUTANT(MESSAGES_IN_EVERY_HOME);
        records->rewind(records);
        st = backup_definition_add_topics(&home, of->definition, false, err);
        if (st == STATUS_OK) {
            st = backup_records_import(self->cli, &home, of, takes_messages ? records : outcomes,
                                       err);
        }
    }
    outcomes->close(outcomes);
    return st;
}

// --- Finding the other homes

// Backups of release 0.3 do not list the homes, so all that have a backup count.
static void list_saved(const struct backup_restore *order, struct backup_homes *out) {
    const struct backup_manifest *of = order->of;
    backup_definition_homes(of->definition, out);
    const bool is_listed = out->count > 0;
    for (uint32_t number = 0; number < SHARD_HOME_NUMBERS && !is_listed; number++) {
        const uint32_t id = shard_home_keyspace(shard_keyspace_serial(of->keyspace_id), number);
        const struct backup_manifest *it = backup_home_newest(order->shelf, of, id, of->timestamp);
        if (it != NULL) { out->items[out->count++] = backup_home_named(id, it->keyspace); }
    }
}

void backup_home_saved(const struct backup_restore *order, struct backup_homes *out) {
    *out = (struct backup_homes){0};
    if (order->shelf != NULL) {
        list_saved(order, out);
    } else {
        backup_definition_homes(order->of->definition, out);
    }
}

static enum status open_saved(const struct backup_home_merge *self, struct peer *peer,
                              struct err *err) {
    const struct backup_restore *order = self->order;
    const struct backup_manifest *backup =
        backup_home_newest(order->shelf, order->of, peer->home.id, order->of->timestamp);
    if (backup == NULL) { return err_set(err, STATUS_NOT_FOUND, "there is no backup of it"); }
    enum status st = STATUS_OK;
    if (args_has(&self->cli->args, "until")) {
        st = backup_replay_open(order->shelf, backup,
                                backup_home_reach(backup, order->of->timestamp), &peer->saved, err);
        peer->rows = peer->saved.rows;
        peer->records = peer->saved.records;
    } else {
        st = backup_source_open(order->shelf, backup, &peer->rows, err);
        peer->records = backup_records_open(order->shelf, backup);
    }
    if (st == STATUS_OK) { peer->of = peer->saved.rows != NULL ? &peer->saved.state : backup; }
    return st;
}

// As for the source itself, a live home gives its outcomes and keeps its messages.
static enum status open_live(const struct backup_home_merge *self, struct peer *peer,
                             struct err *err) {
    if (!peer->home.reachable) { return err_set(err, STATUS_UNAVAILABLE, "it is not serving"); }
    peer->session = *self->session;
    peer->session.keyspace = peer->home.id;
    peer->live.timestamp = peer->outbox.timestamp = self->order->of->timestamp;
    const enum status st = backup_describe(&peer->session, &peer->live, err);
    if (st != STATUS_OK) { return st; }
    peer->of = &peer->live;
    peer->rows = backup_live_open(&peer->session, &peer->live, SLICE_EMPTY);
    peer->live_records = backup_records_of(&peer->session, &peer->outbox);
    peer->records = backup_records_outcomes(peer->live_records);
    return STATUS_OK;
}

static void close_peer(struct peer *peer) {
    if (peer->saved.rows != NULL) {
        backup_replay_close(&peer->saved);
        return;
    }
    struct backup_source *const sources[] = {peer->rows, peer->records, peer->live_records};
    for (size_t i = 0; i < sizeof(sources) / sizeof(sources[0]); i++) {
        if (sources[i] != NULL) { sources[i]->close(sources[i]); }
    }
    backup_manifest_deinit(&peer->live);
}

// --- Comparing

struct difference {
    uint64_t rows;
    uint64_t stocks;
    json_t *keys;
    uint64_t unsure_from;  // equal counters count as different from this version of the other home
    uint64_t first_lost;   // the earliest version in which the other home is ahead
};

static void note_difference(struct difference *self, const struct backup_row *row) {
    self->stocks += row->stock;
    if (self->rows++ >= KEYS_LISTED) { return; }
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    text_escape(&text, row->key, TEXT_LINE);
    (void)json_array_append_new(self->keys, json_string(text_string(&text)));
    buf_deinit(&text);
}

static bool may_lack(const struct backup_row *ours, const struct backup_row *theirs,
                     struct difference *out) {
    if (backup_rows_equal(ours, theirs)) {
        // Equal sums prove nothing: each home may have sold as much as the other.
        return (theirs->type == LC_COUNTER || theirs->type == LC_GROW_COUNTER) &&
               theirs->version >= out->unsure_from;
    }
    if (!slice_equal(ours->key, theirs->key) || theirs->version > ours->version) {
        out->first_lost = min_u64(out->first_lost, theirs->version);
    }
    return true;
}

// Leaves out the rows in which the other home is known to be the one that is behind.
static enum status compare(struct backup_source *restored, const struct peer *peer,
                           uint64_t position, struct difference *out, struct err *err) {
    struct backup_row ours = {0};
    struct backup_row theirs = {0};
    enum status st = STATUS_OK;
    restored->rewind(restored);
    for (int order = 0; st == STATUS_OK;) {
        if (order <= 0) { st = restored->next(restored, &ours, err); }
        if (order >= 0 && st == STATUS_OK) { st = peer->rows->next(peer->rows, &theirs, err); }
        if (st != STATUS_OK || ours.key.size + theirs.key.size == 0) { break; }
        order = ours.key.size == 0     ? 1
                : theirs.key.size == 0 ? -1
                                       : slice_compare(ours.key, theirs.key);
        if (order < 0 ? ours.version <= peer->of->timestamp
                      : theirs.version > position && may_lack(&ours, &theirs, out)) {
            note_difference(out, order < 0 ? &ours : &theirs);
        }
    }
    return st;
}

// Only a backup has the position at the restored time. Otherwise the earliest write that is seen to
// be lost stands in for it, which takes a second pass.
static enum status find_losses(const struct backup_restore *order, const struct peer *peer,
                               uint64_t position, struct difference *out, struct err *err) {
    const bool is_exact =
        position != 0 && order->base != NULL && order->base->timestamp == order->of->timestamp;
    out->unsure_from = is_exact ? position : UINT64_MAX;
    out->first_lost = UINT64_MAX;
    const enum status st = compare(order->rows, peer, position, out, err);
    if (st != STATUS_OK || out->first_lost >= out->unsure_from) { return st; }
    (void)json_array_clear(out->keys);
    *out = (struct difference){.keys = out->keys, .unsure_from = out->first_lost};
    peer->rows->rewind(peer->rows);
    return compare(order->rows, peer, position, out, err);
}

// A damaged copy of another home must not stop the restore.
static bool is_unusable(enum status st) {
    return st == STATUS_CORRUPT || st == STATUS_NOT_FOUND || st == STATUS_SNAPSHOT_TOO_OLD;
}

static enum status merge_peer(const struct backup_home_merge *self, struct peer *peer, json_t *item,
                              struct err *err) {
    const struct backup_restore *order = self->order;
    const uint64_t position =
        backup_home_position(order->base != NULL ? order->base : order->of, peer->home.region);
    const bool is_carried = (self->carried >> shard_home_number(peer->home.id) & 1) != 0;
    struct difference difference = {.keys = cli_json_array(item, "keys")};
    cli_json_timestamp(item, "replicated_until", position);
    enum status st =
        order->shelf != NULL ? open_saved(self, peer, err) : open_live(self, peer, err);
    const bool opened = st == STATUS_OK;
    if (opened && !is_carried && !args_flag(&self->cli->args, "rows-only")) {
        st = backup_home_import(self, peer->of, peer->records, err);
    }
    if (opened && st == STATUS_OK && peer->of->timestamp > position &&
        !MUTANT(RESTORE_HIDES_LOSS)) {
        st = find_losses(order, peer, position, &difference, err);
    }
    cli_json_timestamp(item, "timestamp", opened ? peer->of->timestamp : 0);
    cli_json_bool(item, "current", opened && peer->of->timestamp == order->of->timestamp);
    cli_json_bool(item, "outbox_kept", is_carried);
    cli_json_u64(item, "rows_differing", difference.rows);
    cli_json_u64(item, "stocks_differing", difference.stocks);
    cli_json_string(item, "error", st != STATUS_OK ? err->message : NULL);
    const bool is_away = !opened && order->shelf == NULL;
    return is_unusable(st) || is_away ? STATUS_OK : st;
}

static enum status list_peers(const struct backup_home_merge *self, struct backup_homes *out,
                              struct err *err) {
    char name[BACKUP_NAME_SIZE];
    const struct backup_restore *order = self->order;
    backup_home_saved(order, out);
    return order->shelf != NULL
               ? STATUS_OK
               : backup_home_list(self->session, backup_home_target(order->of, name), out, err);
}

enum status backup_home_merge(const struct backup_home_merge *self, struct err *err) {
    const struct backup_restore *order = self->order;
    const uint32_t loaded = order->of->keyspace_id;
    struct backup_homes peers = {0};
    enum status st = shard_is_home(loaded) ? list_peers(self, &peers, err) : STATUS_OK;
    const uint32_t number = shard_is_home(loaded) ? shard_home_number(loaded) : 0;
    if (st == STATUS_OK && order->records != NULL && (self->carried >> number & 1) == 0) {
        st = backup_home_import(self, order->of, order->records, err);
    }
    for (size_t i = 0; i < peers.count && st == STATUS_OK; i++) {
        if (peers.items[i].id == loaded) { continue; }
        struct peer peer = {.home = peers.items[i]};
        json_t *item = json_pack("{s:s}", "home", peer.home.name);
        (void)json_array_append_new(self->report, item);
        st = merge_peer(self, &peer, item, err);
        close_peer(&peer);
    }
    return st;
}

// --- The report

static void print_difference(FILE *out, const char *loaded, const json_t *item) {
    const uint64_t rows = backup_json_number(item, "rows_differing");
    const uint64_t stocks = backup_json_number(item, "stocks_differing");
    const json_t *keys = json_object_get(item, "keys");
    if (rows == 0) { return; }
    (void)fprintf(out, "lost: writes of %s that had not reached %s, in up to %" PRIu64 " row%s:",
                  backup_json_text(item, "home"), loaded, rows, plural(rows));
    for (size_t i = 0; i < json_array_size(keys) && i < KEYS_PRINTED; i++) {
        (void)fprintf(out, " %s", json_string_value(json_array_get(keys, i)));
    }
    (void)fprintf(out, "%s\n", rows > KEYS_PRINTED ? " ..." : "");
    if (stocks > 0) {
        (void)fprintf(out,
                      "  stocks among them, whose sold units may be for sale again: %" PRIu64 "\n",
                      stocks);
    }
    (void)fprintf(out, "  to see its rows, restore %s under another name\n",
                  backup_json_text(item, "home"));
}

void backup_home_print_losses(FILE *out, const char *loaded, const json_t *report) {
    for (size_t i = 0; i < json_array_size(report); i++) {
        const json_t *item = json_array_get(report, i);
        const char *home = backup_json_text(item, "home");
        const char *error = backup_json_text(item, "error");
        const uint64_t position = backup_json_number(item, "replicated_until");
        const bool kept = json_is_true(json_object_get(item, "outbox_kept"));
        char time[TEXT_SIZE];
        print_difference(out, loaded, item);
        if (error[0] == '\0' && json_is_true(json_object_get(item, "current"))) { continue; }
        if (error[0] != '\0') {
            (void)fprintf(out, "home %s could not be read: %s\n", home, error);
        } else {
            (void)fprintf(out, "home %s was last saved at %s\n", home,
                          text_format_timestamp(backup_json_number(item, "timestamp"), time));
        }
        (void)fprintf(out, "lost: any %swrites of %s that had not reached %s",
                      error[0] == '\0' ? "later " : "", home, loaded);
        if (position != 0) {
            (void)fprintf(out, ", which has all up to %s", text_format_timestamp(position, time));
        }
        (void)fprintf(out, "\n");
        if (kept) { continue; }
        (void)fprintf(out, "lost: its %soutbox messages and transaction outcomes\n",
                      error[0] == '\0' ? "later " : "");
    }
}
