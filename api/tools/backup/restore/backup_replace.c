// SPDX-License-Identifier: Apache-2.0
// The fence is short because the keys that differ are listed before it, and a watch adds those that
// change meanwhile. Whenever that list may be incomplete, the run compares all keys instead.
#include "api/client/lightcone_stream.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/session/lifetime.h"
#include "api/toolkit/session/retain.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/restore/backup_restore.h"
#include "api/tools/backup/restore/backup_restore_internal.h"
#include "api/tools/backup/staging/backup_staging.h"
#include "dataplane/base/checksum.h"
#include "dataplane/hlc/hlc.h"
#include "dataplane/shard/shard_keyspace.h"

#define ACTION(name)   LIGHTCONE__V1__FENCE_ACTION__FENCE_ACTION_##name
#define DECISION(name) LIGHTCONE__V1__FENCE_DECISION__FENCE_DECISION_##name

enum {
    KEYS_SIZE_MAX = 64 << 20,
    NOTE_SIZE_MAX = 128,
    CATCH_UP_ROUNDS = 4,
    CAUGHT_UP_NS = 500000000,
};

struct side {
    struct session session;
    Lightcone__V1__KeyspaceFenceResponse fence;  // the latest answer, without its note
};

struct run {
    struct cli *cli;
    const struct backup_restore *spec;
    struct backup_staging restore;
    uint64_t number;
    struct side target;
    struct side staging;
    struct backup_manifest settings;  // of the target
    struct backup_manifest snapshot;  // of the target: where it was listed, and later F
    struct backup_keys keys;
    struct lc_watch *watch;
    uint64_t resolved;
    uint64_t checked;    // backup_prefix_check has covered the commits up to this time
    struct err refusal;  // its objection, which turns the run into an abort
    struct backup_report report;
    struct err err;
};

static bool plans(const struct run *self, enum backup_plan_flag flag) {
    return (self->restore.plan.flags & flag) != 0;
}

static bool touches_target(const struct run *self) {
    return !plans(self, BACKUP_PLAN_ABANDONED) && self->restore.plan.target != self->restore.id;
}

static bool has_staging(const struct run *self) {
    return self->restore.name[0] != '\0';
}

static const struct backup_scope *range_of(const struct run *self) {
    return &self->restore.progress.range;
}

// The range is lost with the staging keyspace. It then covers all keys, which suits only an abort.
static bool knows_range(const struct run *self) {
    return !plans(self, BACKUP_PLAN_PREFIX) || self->restore.progress.filled;
}

static bool aborts(const struct run *self) {
    return self->spec->abort || self->refusal.status != STATUS_OK;
}

static bool is_finished(const struct run *self) {
    return self->target.fence.restore == shard_restore_id(self->restore.id) &&
           self->target.fence.decision == DECISION(FINISH);
}

static bool is_superseded(const struct run *self) {
    return self->target.fence.restore > shard_restore_id(self->restore.id);
}

// The first FENCE gives the run its number, and the plan that counts.
static enum status send_action(struct run *self, struct side *side,
                               Lightcone__V1__FenceAction action) {
    ARENA_SCOPE;
    Lightcone__V1__KeyspaceFenceRequest request = LIGHTCONE__V1__KEYSPACE_FENCE_REQUEST__INIT;
    Lightcone__V1__KeyspaceFenceResponse *answer = NULL;
    struct buf note;
    buf_init(&note, NOTE_SIZE_MAX);
    backup_plan_encode(&self->restore.plan, &note);
    request.keyspace_id = side->session.keyspace;
    request.action = action;
    request.restore = shard_restore_id(self->restore.id);
    request.run = self->number;
    request.note = (ProtobufCBinaryData){note.size, note.data};
    enum status st = retain_fence(&side->session, &request, &answer, &self->err);
    buf_deinit(&note);
    if (st != STATUS_OK) { return st; }
    if (action == ACTION(FENCE) && self->number == 0) {
        self->number = answer->run;
        lc_set_restore(side->session.client, shard_restore_id(self->restore.id), self->number);
        st = backup_plan_decode(slice_make(answer->note.data, answer->note.len),
                                &self->restore.plan, &self->err);
    }
    side->fence = *answer;
    side->fence.note = (ProtobufCBinaryData){0};
    return st;
}

// Runs before the fence, and again under it for the commits in between.
static enum status check_prefix(struct run *self) {
    const struct backup_prefix_check check = {.target = &self->target.session,
                                              .name = self->spec->into,
                                              .range = range_of(self),
                                              .after = self->restore.plan.timestamp,
                                              .until = self->snapshot.timestamp,
                                              .keeps_messages =
                                                  plans(self, BACKUP_PLAN_KEEP_EFFECTS),
                                              .checked = self->checked,
                                              .spec = self->spec,
                                              .foreign = plans(self, BACKUP_PLAN_FOREIGN)};
    if (aborts(self)) { return STATUS_OK; }
    const enum status st = backup_prefix_check(&check, &self->err);
    self->checked = self->snapshot.timestamp;
    if (st != STATUS_FAILED_PRECONDITION) { return st; }
    self->refusal = self->err;
    return STATUS_OK;
}

// --- Phase 1: list the keys that differ

static void watch_until(struct run *self, uint64_t until) {
    while (self->resolved < until && !backup_keys_are_all(&self->keys)) {
        struct lc_changes changes;
        if (lc_watch_next(self->watch, BACKUP_WATCH_WAIT_MS, &changes, &self->err) != STATUS_OK ||
            changes.resolved == self->resolved) {
            backup_keys_set_all(&self->keys);
            return;
        }
        self->resolved = changes.resolved;
        for (uint32_t i = 0; i < changes.count; i++) {
            backup_keys_add(&self->keys, changes.items[i].row.key);
        }
    }
}

// A watch from the past searches the stores, which must not happen under the fence.
static enum status catch_up(struct run *self) {
    const struct lc_watch_options options = {.keyspace = self->target.session.keyspace,
                                             .start = backup_scope_start(range_of(self)),
                                             .end = backup_scope_end(range_of(self)),
                                             .after = self->snapshot.timestamp,
                                             .resolved_interval_ms = BACKUP_RESOLVED_INTERVAL_MS};
    self->watch = lc_watch_open(self->target.session.client, &options);
    for (int round = 0; round < CATCH_UP_ROUNDS; round++) {
        struct backup_manifest now = {.pin = self->snapshot.pin};
        const enum status st = backup_pin(&self->target.session, &now, &self->err);
        if (st != STATUS_OK) { return st; }
        const uint64_t begin_ns = progress_now_ns();
        watch_until(self, now.timestamp);
        if (progress_now_ns() < begin_ns + CAUGHT_UP_NS) { break; }
    }
    return STATUS_OK;
}

static enum status list_keys(struct run *self) {
    struct backup_diff diff = {self->cli,
                               &self->target.session,
                               &self->snapshot,
                               &self->staging.session,
                               .keys = &(struct backup_keys){0},
                               .range = range_of(self),
                               .drops_locks = true};
    self->keys.size_left = KEYS_SIZE_MAX;
    enum status st = backup_pin(&self->target.session, &self->snapshot, &self->err);
    if (st == STATUS_OK) { st = backup_diff_list(&diff, &self->keys, &self->err); }
    if (st == STATUS_OK) { st = check_prefix(self); }
    return st == STATUS_OK ? catch_up(self) : st;
}

// --- Phase 2: fence

static enum status fence_target(struct run *self) {
    cli_note(self->cli,
             "fencing %s; if interrupted, run: lightcone backup restore --into %s --resume",
             self->spec->into, self->spec->into);
    const enum status st = send_action(self, &self->target, ACTION(FENCE));
    if (st != STATUS_OK) { return st; }
    const uint64_t frozen = self->target.fence.frozen;
    // If an earlier run got here first, the listing has seen its writes.
    if (self->snapshot.timestamp > frozen) { backup_keys_set_all(&self->keys); }
    watch_until(self, frozen);
    lc_watch_close(self->watch);
    self->watch = NULL;
    self->snapshot.timestamp = frozen;
    if (!backup_keys_are_all(&self->keys) || self->target.fence.opened) { return STATUS_OK; }
    return backup_pin(&self->target.session, &self->snapshot, &self->err);
}

// --- Phase 3: write and decide

static enum status write_previous_rows(struct run *self, const struct side *to, uint64_t rate) {
    struct backup_diff diff = {self->cli,   &self->target.session, &self->snapshot, &to->session,
                               &self->keys, range_of(self),        .rate = rate};
    diff.drops_locks = to == &self->staging;
    return backup_diff_write(&diff, &self->err);
}

static enum status write_staged_rows(struct run *self) {
    struct backup_diff diff = {
        self->cli,           &self->staging.session,  .to = &self->target.session,
        .keys = &self->keys, .range = range_of(self), .locks = &self->report.locks};
    if (!has_staging(self) || !knows_range(self)) {
        return err_set(&self->err, STATUS_FAILED_PRECONDITION,
                       "the staging keyspace was deleted, so the restore can only be aborted");
    }
    diff.locks->timestamp = self->restore.plan.timestamp;
    const enum status st = backup_diff_write(&diff, &self->err);
    self->report.rows_changed = diff.changed;
    return st;
}

static enum status decide(struct run *self) {
    enum status st = check_prefix(self);
    if (st != STATUS_OK) { return st; }
    if (!aborts(self)) {
        st = write_staged_rows(self);
        return st == STATUS_OK ? send_action(self, &self->target, ACTION(DECIDE)) : st;
    }
    st = write_previous_rows(self, &self->target, 0);
    return st == STATUS_OK ? send_action(self, &self->target, ACTION(ABORT)) : st;
}

// --- Phase 4: settings and outbox, then reopen

static void warn_of_ttl(const struct run *self) {
    char texts[2][TEXT_SIZE];
    const char *old = lifetime_format_ttl(self->settings.ttl_ms, texts[0]);
    cli_warn(self->cli,
             "warning: the keyspace's TTL changes from %s to %s, and undoing the restore does not "
             "change it back; to revert it, run: lightcone keyspace alter %s --ttl %s",
             old, lifetime_format_ttl(self->restore.plan.ttl_ms, texts[1]), self->spec->into, old);
}

static enum status apply_settings(struct run *self) {
    const struct backup_plan *plan = &self->restore.plan;
    Lightcone__V1__KeyspaceAlterRequest request = LIGHTCONE__V1__KEYSPACE_ALTER_REQUEST__INIT;
    Lightcone__V1__Policy policy = LIGHTCONE__V1__POLICY__INIT;
    if (plans(self, BACKUP_PLAN_PREFIX)) { return STATUS_OK; }  // the other keys share them
    request.keyspace = (char *)self->spec->into;
    policy.voters = plan->replicas;
    if (plan->replicas != 0) { request.policy = &policy; }
    if (plan->pinned != plan->target && (plan->retention_ms != self->settings.retention_ms ||
                                         plan->ttl_ms != self->settings.ttl_ms)) {
        // A shorter retention would discard the history, and with it the way to undo the restore.
        request.keep_all = plan->retention_ms == 0;
        if (self->settings.retention_ms != 0 && plan->retention_ms > self->settings.retention_ms) {
            request.retention_ms = plan->retention_ms;
        }
        if (plan->ttl_ms != self->settings.ttl_ms) { warn_of_ttl(self); }
        request.ttl_ms = plan->ttl_ms;
        request.no_ttl = plan->ttl_ms == 0;
    } else if (request.policy == NULL) {
        return STATUS_OK;
    }
    return CALL_STATUS(&self->target.session, KeyspaceAlter, &request, &self->err, CALL_RETRY);
}

// Another run may have reopened the target and emptied the staged outbox. Nothing is left to do.
static enum status undo_messages(struct run *self, struct backup_outbox *outbox) {
    if (self->restore.plan.lineage.count == 0 || !has_staging(self)) {
        return backup_outbox_undo(outbox, &self->err);
    }
    struct backup_manifest staged = {.timestamp = self->staging.fence.frozen};
    struct store_source *records = backup_records_of(&self->staging.session, &staged);
    struct backup_pending saved = {.at = outbox->timestamp};
    struct side now = self->target;
    keyset_init(&saved.names);
    outbox->saved = &saved;
    enum status st = backup_pending_add(&saved, records, &self->err);
    if (st == STATUS_OK) { st = send_action(self, &now, ACTION(LOOK)); }
    if (st == STATUS_OK && now.fence.restore == self->target.fence.restore && !now.fence.opened) {
        st = backup_outbox_undo(outbox, &self->err);
    }
    outbox->saved = NULL;
    keyset_deinit(&saved.names);
    records->close(records);
    return st;
}

static enum status adjust_outbox(struct run *self) {
    struct backup_outbox outbox = {
        .target = &self->target.session,
        .name = self->spec->into,
        .range = range_of(self),
        .timestamp = self->restore.plan.timestamp,
        .undone_until = plans(self, BACKUP_PLAN_KEEP_EFFECTS) ? 0 : self->target.fence.frozen,
        .foreign = plans(self, BACKUP_PLAN_FOREIGN)};
    if (!knows_range(self)) {
        cli_warn_always(self->cli, "warning: the prefix was deleted with the staging keyspace, so "
                                   "messages of undone commits may still be pending");
        return STATUS_OK;
    }
    const bool is_live = self->restore.plan.pinned != 0;
    enum status st = undo_messages(self, &outbox);
    if (st == STATUS_OK && (outbox.foreign || !is_live)) {
        if (has_staging(self)) {
            st = backup_outbox_restore(&outbox, self->cli, &self->staging.session,
                                       self->staging.fence.frozen, &self->err);
        } else {
            cli_warn(self->cli,
                     "warning: the backup's outbox was deleted with the staging keyspace");
        }
    }
    self->report.requeued = outbox.requeued;
    self->report.dead_letters = outbox.dead_letters;
    const bool omits_records = self->spec->of != NULL && self->spec->records == NULL;
    self->report.lacks_messages =
        outbox.has_topics && !outbox.foreign && (is_live || omits_records);
    return st;
}

// An open shard shows that the other steps are done. Repeating them would undo later work.
static enum status reopen(struct run *self) {
    enum status st = STATUS_OK;
    if (is_finished(self) && !self->target.fence.opened) {
        st = adjust_outbox(self);
        if (st == STATUS_OK) { st = apply_settings(self); }
    }
    return st == STATUS_OK ? send_action(self, &self->target, ACTION(FINISH)) : st;
}

static enum status overwrite(struct run *self) {
    const Lightcone__V1__KeyspaceFenceResponse *fence = &self->target.fence;
    const bool begun = fence->restore == shard_restore_id(self->restore.id);
    enum status st = backup_describe(&self->target.session, &self->settings, &self->err);
    if (st == STATUS_OK && !begun && !self->spec->abort && !self->spec->ignore_policy &&
        !plans(self, BACKUP_PLAN_IGNORE_POLICY)) {
        st = backup_staging_check_policy(&self->staging.session, self->settings.definition,
                                         &self->err);
    }
    if (st == STATUS_OK && !begun && !fence->fenced) { st = list_keys(self); }
    const uint64_t begin_ns = progress_now_ns();
    if (st == STATUS_OK) { st = fence_target(self); }
    if (st == STATUS_OK && fence->decision == DECISION(NONE)) { st = decide(self); }
    if (st == STATUS_OK) { st = reopen(self); }
    self->report.previous = fence->frozen;
    self->report.fenced_us = begun ? (fence->reopened - fence->frozen) >> HLC_LOGICAL_BITS
                                   : (progress_now_ns() - begin_ns) / 1000;
    return st;
}

// --- Phase 5: keep the previous rows as a deleted keyspace

// The decision of the staging keyspace says whether it holds them.
static enum status close_staging(struct run *self) {
    struct backup_effects staged = {self->restore.name, .until = UINT64_MAX,
                                    .amendment = LIGHTCONE__V1__AMENDMENT__AMENDMENT_SKIP};
    if (!is_finished(self) || self->staging.fence.decision != DECISION(NONE)) {
        return send_action(self, &self->staging, ACTION(ABORT));
    }
    enum status st = backup_pin(&self->target.session, &self->snapshot, &self->err);
    if (st == STATUS_SNAPSHOT_TOO_OLD) {
        cli_warn(self->cli,
                 "warning: the previous rows are older than the retention: no copy is kept");
        return send_action(self, &self->staging, ACTION(ABORT));
    }
    if (st == STATUS_OK) { st = write_previous_rows(self, &self->staging, self->spec->rate); }
    if (st == STATUS_OK) { st = backup_effects_amend(&self->staging.session, &staged, &self->err); }
    return st == STATUS_OK ? send_action(self, &self->staging, ACTION(FINISH)) : st;
}

// A pin that cannot be released expires.
static void release_pin(const struct run *self, uint32_t keyspace, uint64_t id) {
    const struct session session = {self->target.session.client, .keyspace = keyspace};
    if (keyspace != 0) { (void)!retain_release(&session, id, &(struct err){0}); }
}

static enum status clean_up(struct run *self) {
    enum status st = self->staging.fence.restore != 0 ? close_staging(self) : STATUS_OK;
    if (st != STATUS_OK) { return st; }
    release_pin(self, self->restore.plan.pinned, self->restore.plan.timestamp);
    release_pin(self, self->restore.plan.target, self->snapshot.pin);
    if (!has_staging(self)) { return STATUS_OK; }
    const bool is_copy = touches_target(self) && self->staging.fence.decision == DECISION(FINISH);
    if (is_copy && plans(self, BACKUP_PLAN_PREFIX)) {
        lc_set_restore(self->staging.session.client, 0, 0);  // the run has ended
        st = backup_progress_delete(&self->staging.session, &self->err);
    }
    if (st == STATUS_OK && is_copy) {
        st = retain_start_history(&self->staging.session, &self->err);
    }
    if (st != STATUS_OK) { return st; }
    return backup_staging_delete(&self->staging.session, &self->restore,
                                 is_copy ? self->spec->into : "", &self->err);
}

// --- The run

// No earlier run can change the progress once this one has its number.
static enum status read_progress(struct run *self) {
    struct backup_staging *restore = &self->restore;
    const enum status st =
        backup_progress_read(&self->staging.session, restore->id, &restore->progress, &self->err);
    restore->plan.rows = restore->progress.rows;
    restore->plan.rows_expired = restore->progress.rows_expired;
    restore->plan.bytes = restore->progress.bytes;
    return st;
}

// The fill of a prefix was interrupted, so the target is as it was.
static bool has_nothing_to_undo(const struct run *self) {
    return !knows_range(self) && self->target.fence.restore != shard_restore_id(self->restore.id);
}

static enum status run_phases(struct run *self) {
    enum status st = STATUS_OK;
    if (has_staging(self)) {
        st = send_action(self, &self->staging, ACTION(FENCE));
        if (st == STATUS_OK && plans(self, BACKUP_PLAN_PREFIX)) { st = read_progress(self); }
    }
    if (st == STATUS_OK && touches_target(self)) {
        st = send_action(self, &self->target, ACTION(LOOK));
        if (st == STATUS_OK && !is_superseded(self) && !has_nothing_to_undo(self)) {
            st = overwrite(self);
        }
    }
    return st == STATUS_OK ? clean_up(self) : st;
}

static enum cli_exit conclude(struct run *self) {
    const char *surprise = NULL;
    self->report.aborted = !is_finished(self);
    self->report.range = range_of(self);
    if (self->report.aborted && self->refusal.status != STATUS_OK) {
        cli_warn(self->cli, "the restore was aborted, and changed nothing");
        return cli_fail_err(self->cli, &self->refusal, NULL);
    }
    if (is_superseded(self)) {
        surprise = "a later restore has superseded this one; its staging keyspace is now deleted";
    } else if (self->report.aborted != self->spec->abort) {
        surprise = self->spec->abort ? "it was too late to abort: the restore is now complete"
                                     : "the restore had been aborted; the abort is now complete";
    }
    if (surprise != NULL) {
        return cli_fail_text(self->cli, STATUS_FAILED_PRECONDITION, surprise, NULL);
    }
    backup_report_print(self->cli, self->spec, &self->restore.plan, &self->report);
    return CLI_OK;
}

enum cli_exit backup_replace(struct cli *cli, const struct backup_restore *spec,
                             const struct session *target, const struct backup_staging *staging) {
    struct run self = {cli,
                       spec,
                       *staging,
                       .target.session = *target,
                       .staging.session = *target,
                       .snapshot.pin = hash64_u64(staging->id) | 1,
                       .report = {.in_place = true, .other_homes = spec->other_homes}};
    self.staging.session.keyspace = staging->id;
    self.restore.sealed = true;  // by the first step
    const enum cli_exit exit =
        run_phases(&self) == STATUS_OK
            ? conclude(&self)
            : backup_replace_fail(cli, spec, target, &self.restore, &self.err);
    lc_watch_close(self.watch);
    backup_keys_set_all(&self.keys);
    backup_locks_reset(&self.report.locks);
    backup_manifest_deinit(&self.settings);
    return exit;
}
