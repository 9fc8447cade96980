// SPDX-License-Identifier: Apache-2.0
// Finds what ties a key range to the rest of its keyspace.
//
// A message does not say which rows its commit wrote. It has that commit's timestamp, however, and
// so have the rows. Two commits rarely share a timestamp, and then the restore merely has to wait.
#include "api/cli/backup/restore/backup_restore_internal.h"
#include "api/cli/base/key.h"
#include "api/cli/base/text.h"
#include "api/cli/formats/keyset.h"
#include "api/client/lightcone_stream.h"
#include "dataplane/base/minmax.h"

// --- Collections

enum { TUPLE_STRING = 2, TUPLE_ESCAPE = 0xff };

// Returns the packed string that the prefix begins with, or nothing unless more follows it.
static struct slice collection_of(struct slice prefix) {
    for (size_t i = 1; i + 1 < prefix.size && prefix.data[0] == TUPLE_STRING; i++) {
        if (prefix.data[i] == 0 && prefix.data[i + 1] != TUPLE_ESCAPE) {
            return slice_make(prefix.data, i + 1);
        }
    }
    return SLICE_EMPTY;
}

static enum status check_collection(const struct backup_scope *range, const struct session *session,
                                    struct err *err) {
    ARENA_SCOPE;
    const struct slice name = collection_of(backup_scope_start(range));
    if (name.size == 0 || name.size + sizeof("\2schema") > SHARD_USER_KEY_SIZE_MAX) {
        return STATUS_OK;
    }
    struct buf key;
    buf_init(&key, TEXT_BUF_MAX);
    text_add(&key, name);
    text_add(&key, SLICE_LITERAL("\2schema\0"));
    const enum status st = backup_scope_get(session, buf_slice(&key), NULL, err);
    buf_deinit(&key);
    if (st != STATUS_OK) { return st == STATUS_NOT_FOUND ? STATUS_OK : st; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "the prefix covers only part of collection %.60s, whose indexes would no longer "
                   "match: restore the whole collection, or restore into a new keyspace",
                   key_quote(name));
}

enum status backup_prefix_check_staged(const struct backup_scope *range,
                                       const struct session *staging, struct err *err) {
    const enum status st = check_collection(range, staging, err);
    if (st != STATUS_FAILED_PRECONDITION) { return st; }
    return err_set(err, st,
                   "the prefix covers a collection's index definitions, but not the whole "
                   "collection: use --abort, and give the collection's name as the prefix");
}

// --- Messages

// The pending messages whose keys are outside the range.
struct outsiders {
    const struct backup_prefix_check *check;
    struct keyset commits;
    uint64_t first;
    uint64_t last;
    uint64_t undone;  // one of those commits that has written in the range; 0 = none
    bool is_suspect;  // or that may have, for all that the history shows
    struct err *err;
};

static struct slice bytes_of(const uint64_t *timestamp) {
    return slice_make(timestamp, sizeof(*timestamp));
}

static struct slice key_of(const Lightcone__V1__WaitingEffect *message) {
    return slice_make(message->effect->key.data, message->effect->key.len);
}

// Returns the commit of a message outside the range, or 0 if that commit is not undone.
static uint64_t undone_commit_of(const struct outsiders *self,
                                 const Lightcone__V1__WaitingEffect *it) {
    const uint64_t commit = it->n_earlier_periods > 0 ? it->earlier_periods[0] : it->timestamp;
    const bool is_inside = backup_scope_contains(self->check->range, key_of(it));
    return !is_inside && commit > self->check->after ? commit : 0;
}

static void note_message(void *ctx, const char *topic, const Lightcone__V1__WaitingEffect *it) {
    struct outsiders *self = ctx;
    const uint64_t commit = undone_commit_of(self, it);
    (void)topic;
    if (commit == 0) { return; }
    (void)keyset_add(&self->commits, bytes_of(&commit));
    self->first = min_u64(self->first, commit);
    self->last = max_u64(self->last, commit);
}

static enum status search_history(struct outsiders *self) {
    const struct backup_prefix_check *check = self->check;
    const struct lc_watch_options options = {
        check->target->keyspace, backup_scope_start(check->range), backup_scope_end(check->range),
        self->first - 1, .resolved_interval_ms = BACKUP_RESOLVED_INTERVAL_MS};
    struct lc_watch *watch = lc_watch_open(check->target->client, &options);
    struct lc_changes changes = {0};
    enum status st = STATUS_OK;
    while (st == STATUS_OK && self->undone == 0 && changes.resolved < self->last) {
        const uint64_t before = changes.resolved;
        st = lc_watch_next(watch, BACKUP_WATCH_WAIT_MS, &changes, self->err);
        if (st == STATUS_OK && changes.resolved == before) {
            st = err_set(self->err, STATUS_UNAVAILABLE, "cannot read the history of the prefix");
        }
        for (uint32_t i = 0; st == STATUS_OK && i < changes.count; i++) {
            const uint64_t version = changes.items[i].row.version;
            if (keyset_has(&self->commits, bytes_of(&version))) { self->undone = version; }
        }
    }
    lc_watch_close(watch);
    if (st != STATUS_SNAPSHOT_TOO_OLD) { return st; }
    self->undone = self->first;
    self->is_suspect = true;
    return STATUS_OK;
}

static void refuse(void *ctx, const char *topic, const Lightcone__V1__WaitingEffect *it) {
    ARENA_SCOPE;
    struct outsiders *self = ctx;
    if (undone_commit_of(self, it) != self->undone) { return; }
    (void)err_set(self->err, STATUS_FAILED_PRECONDITION,
                  "%s has a pending message outside the prefix, with key %.40s in topic %.30s: "
                  "wait for its delivery, remove it with `outbox skip`, or use --effects keep",
                  self->is_suspect ? "a commit too old to check" : "a commit to be undone",
                  key_quote(key_of(it)), topic);
}

static enum status check_messages(const struct backup_prefix_check *check, struct err *err) {
    struct outsiders self = {check, .first = UINT64_MAX, .err = err};
    struct backup_effects pending = {check->name, max_u64(check->after, check->checked),
                                     check->until, .visit = note_message, .ctx = &self};
    keyset_init(&self.commits);
    enum status st = backup_effects_amend(check->target, &pending, err);
    if (st == STATUS_OK && self.last != 0) { st = search_history(&self); }
    keyset_deinit(&self.commits);
    if (st != STATUS_OK || self.undone == 0) { return st; }
    // This stands if the message has been delivered meanwhile, since there may be others.
    (void)err_set(err, STATUS_FAILED_PRECONDITION,
                  "commits to be undone have pending messages outside the prefix: wait for their "
                  "delivery, or use --effects keep");
    pending.visit = refuse;
    (void)!backup_effects_amend(check->target, &pending, &(struct err){0});
    return STATUS_FAILED_PRECONDITION;
}

enum status backup_prefix_check(const struct backup_prefix_check *self, struct err *err) {
    if (backup_scope_is_all(self->range)) { return STATUS_OK; }
    const enum status st = check_collection(self->range, self->target, err);
    return st == STATUS_OK && !self->keeps_messages ? check_messages(self, err) : st;
}
