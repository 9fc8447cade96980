// SPDX-License-Identifier: Apache-2.0
// Finds what ties a key range to the rest of its keyspace.
//
// A message does not say which rows its commit wrote. It has that commit's timestamp, however, and
// so have the rows. Two commits rarely share a timestamp, and then the restore merely has to wait.
#include "api/client/lightcone_stream.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/keyset.h"
#include "api/toolkit/session/retain.h"
#include "api/tools/backup/restore/backup_restore_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/codec/tuple.h"

// --- Collections

// Returns the packed string that the prefix begins with, or nothing unless more follows it.
static struct slice collection_of(struct slice prefix) {
    const size_t size = tuple_string_size(prefix);
    return slice_make(prefix.data, size < prefix.size ? size : 0);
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

enum { SEARCHES_MAX = 4 };

// The pending messages whose keys are outside the range.
struct outsiders {
    const struct backup_prefix_check *check;
    struct keyset commits;
    uint64_t gc;     // the target's history has the later commits
    uint64_t first;  // of those
    uint64_t last;
    struct backup_log log;  // of the source, for the earlier commits
    uint64_t *logged;       // by segment: one of the commits in it, or 0
    uint64_t undone;        // a commit that has written in the range; 0 = none
    uint64_t unchecked;     // one that neither the history nor the log covers; 0 = none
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
    if (commit > self->gc) {
        self->first = min_u64(self->first, commit);
        self->last = max_u64(self->last, commit);
        return;
    }
    const struct backup_segment *segment = backup_log_next(&self->log, NULL, commit - 1);
    *(segment != NULL ? &self->logged[segment - self->log.segments] : &self->unchecked) = commit;
}

static enum status note_entry(void *ctx, enum backup_entry kind, const struct store_row *row,
                              struct err *err) {
    struct outsiders *self = ctx;
    (void)err;
    if (kind == BACKUP_ENTRY_ROW && backup_scope_contains(self->check->range, row->key) &&
        keyset_has(&self->commits, bytes_of(&row->version))) {
        self->undone = row->version;
    }
    return STATUS_OK;
}

static enum status search_log(struct outsiders *self) {
    for (size_t i = 0; i < self->log.count && self->undone == 0; i++) {
        if (self->logged[i] == 0) { continue; }
        const enum status st =
            backup_segment_read(&self->log, &self->log.segments[i], note_entry, self, self->err);
        if (st != STATUS_OK && !backup_is_damage(st)) { return st; }
        if (st != STATUS_OK) { self->unchecked = self->logged[i]; }
    }
    return STATUS_OK;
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
    return st;
}

static void note_gc(void *ctx, const Lightcone__V1__ShardRetainResponse *shard) {
    struct outsiders *self = ctx;
    self->gc = max_u64(self->gc, shard->gc);
}

// SNAPSHOT_TOO_OLD: repeat it with `reads_gc`, which costs a request per shard.
static enum status search(struct outsiders *self, struct backup_effects *pending, bool reads_gc) {
    const struct backup_prefix_check *check = self->check;
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    request.keyspace_id = check->target->keyspace;
    enum status st =
        reads_gc ? retain_walk(check->target, request, note_gc, self, self->err) : STATUS_OK;
    if (st == STATUS_OK && self->gc > check->after && !check->foreign &&
        check->spec->inventory != NULL) {
        st = backup_log_open(&self->log, check->spec->of, self->err);
    }
    self->logged = mem_alloc_array(self->log.count + 1, sizeof(*self->logged));
    keyset_init(&self->commits);
    if (st == STATUS_OK) { st = backup_effects_amend(check->target, pending, self->err); }
    if (st == STATUS_OK && self->last != 0) { st = search_history(self); }
    if (st == STATUS_OK) { st = search_log(self); }
    keyset_deinit(&self->commits);
    mem_free(self->logged);
    backup_log_deinit(&self->log);
    return st;
}

static void refuse(void *ctx, const char *topic, const Lightcone__V1__WaitingEffect *it) {
    ARENA_SCOPE;
    struct outsiders *self = ctx;
    const bool is_known = self->undone != 0;
    if (undone_commit_of(self, it) != (is_known ? self->undone : self->unchecked)) { return; }
    (void)err_set(self->err, STATUS_FAILED_PRECONDITION,
                  "a commit %s has a pending message outside the prefix, with key %.40s in topic "
                  "%.30s: %s",
                  is_known ? "to be undone" : "too old to check", key_quote(key_of(it)), topic,
                  is_known ? "wait for its delivery, remove it with `outbox skip`, or use "
                             "--effects keep"
                           : "if it is another tenant's, use --effects keep-unchecked");
}

static enum status check_messages(const struct backup_prefix_check *check, struct err *err) {
    struct outsiders self;
    struct backup_effects pending = {check->name, max_u64(check->after, check->checked),
                                     check->until, .visit = note_message, .ctx = &self};
    enum status st = STATUS_SNAPSHOT_TOO_OLD;
    for (int i = 0; i < SEARCHES_MAX && st == STATUS_SNAPSHOT_TOO_OLD; i++) {
        self = (struct outsiders){check, .first = UINT64_MAX, .err = err};
        st = search(&self, &pending, i > 0);
    }
    if (check->spec->keeps_unchecked) { self.unchecked = 0; }
    if (st != STATUS_OK) { return st; }
    *err = (struct err){0};
    if (self.undone == 0 && self.unchecked == 0) { return st; }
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
