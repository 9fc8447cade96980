// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/retain.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/staging/backup_staging.h"

// --- The last replace of a keyspace

struct finished {
    uint32_t restore;  // 0 = none is known
    struct backup_plan plan;
};

enum status backup_resume_record(const struct session *staging, struct backup_plan plan,
                                 struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__KeyspaceFenceRequest request = LIGHTCONE__V1__KEYSPACE_FENCE_REQUEST__INIT;
    Lightcone__V1__KeyspaceFenceResponse *fenced = NULL;
    Lightcone__V1__KeyspaceFenceResponse *opened = NULL;
    struct buf note;
    plan.target = request.keyspace_id = staging->keyspace;
    request.restore = shard_keyspace_serial(staging->keyspace);
    buf_init(&note, TEXT_BUF_MAX);
    backup_plan_encode(&plan, &note);
    request.note = (ProtobufCBinaryData){note.size, note.data};
    request.action = LIGHTCONE__V1__FENCE_ACTION__FENCE_ACTION_FENCE;
    enum status st = retain_fence(staging, &request, &fenced, err);
    if (st == STATUS_OK) {
        request.run = fenced->run;
        request.action = LIGHTCONE__V1__FENCE_ACTION__FENCE_ACTION_FINISH;
        st = retain_fence(staging, &request, &opened, err);
    }
    buf_deinit(&note);
    return st;
}

// The target of a swap may have lost a shard, and then still needs its restore.
static enum status find_finished(const struct session *target, bool swap, struct finished *out,
                                 struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__KeyspaceFenceRequest request = LIGHTCONE__V1__KEYSPACE_FENCE_REQUEST__INIT;
    Lightcone__V1__KeyspaceFenceResponse *fence = NULL;
    struct backup_plan plan;
    if (target->keyspace == 0) { return STATUS_OK; }
    request.keyspace_id = target->keyspace;
    const enum status st = retain_fence(target, &request, &fence, err);
    if (swap && backup_is_unavailable(st)) { return STATUS_OK; }
    if (st != STATUS_OK) { return st; }
    const struct slice note = slice_make(fence->note.data, fence->note.len);
    if (!fence->fenced && fence->decision == LIGHTCONE__V1__FENCE_DECISION__FENCE_DECISION_FINISH &&
        backup_plan_decode(note, &plan, &(struct err){0}) == STATUS_OK &&
        plan.target == target->keyspace) {
        *out = (struct finished){fence->restore, plan};
    }
    return STATUS_OK;
}

// --- One keyspace

static bool has_begun(const json_t *unfinished, struct backup_restore spec, uint64_t at) {
    struct backup_manifest source = *spec.of;
    source.timestamp = at;
    spec.of = &source;
    return backup_staging_begun(unfinished, &spec) != NULL;
}

// The source and the time cannot tell a finished restore from a new one: the newest backup, a
// relative time and the name of a live source all mean something else after the swap.
enum status backup_resume_check_new(const struct session *session,
                                    const struct backup_restore *spec, struct err *err) {
    struct backup_homes homes = {0};
    struct finished last = {0};
    char text[TEXT_SIZE];
    enum status st = spec->replace && !spec->all
                         ? backup_home_list(session, spec->into, &homes, err)
                         : STATUS_OK;
    if (st != STATUS_OK || !shard_is_home(homes.items[0].id)) { return st; }
    for (size_t i = 0; i < homes.count && last.restore == 0; i++) {
        const struct session home = backup_home_session(session, &homes.items[i]);
        // This only improves the message.
        if (homes.items[i].reachable) { (void)!find_finished(&home, false, &last, err); }
    }
    if (last.restore == 0) {
        return err_set(err, STATUS_NOT_FOUND,
                       "found no such unfinished restore of %.63s: omit --resume to start one",
                       spec->into);
    }
    return err_set(err, STATUS_NOT_FOUND,
                   "the last restore of %.63s to %s has finished: omit --resume to restore "
                   "again, which undoes later writes",
                   spec->into, text_format_timestamp(last.plan.timestamp, text));
}

// A new restore must not take the place of one that has a prefix. The other staging keyspace may be
// unavailable, as when a swap replaces a keyspace that has lost a shard.
static bool has_prefix(const struct session *session, json_t *unfinished) {
    for (void *it = json_object_iter(unfinished); it != NULL;
         it = json_object_iter_next(unfinished, it)) {
        struct backup_progress progress;
        struct err err;
        uint32_t id = 0;
        if (lookup_keyspace(session, json_object_iter_key(it), &id, &err) == STATUS_OK && id != 0 &&
            backup_progress_read(session, id, &progress, &err) == STATUS_OK &&
            !backup_scope_is_all(&progress.range)) {
            return true;
        }
    }
    return false;
}

enum status backup_resume_check(struct cli *cli, const struct session *target,
                                const struct backup_restore *spec, struct err *err) {
    json_t *unfinished = backup_staging_list(target, spec->into, err);
    if (unfinished == NULL) { return err->status; }
    const bool starts = backup_staging_begun(unfinished, spec) == NULL;
    const char *other = starts ? json_object_iter_key(json_object_iter(unfinished)) : NULL;
    enum status st = STATUS_OK;
    if (other != NULL && (spec->relative || (shard_is_home(target->keyspace) && !spec->all) ||
                          has_prefix(target, unfinished))) {
        st = err_set(
            err, STATUS_ALREADY_EXISTS,
            "the unfinished restore has a different time, source or options: use the original "
            "ones, or %s %.63s to start again",
            shard_is_home(target->keyspace) ? "use --abort to discard" : "delete keyspace", other);
    } else if (starts) {
        st = backup_resume_check_new(target, spec, err);
    }
    if (st == STATUS_OK && other != NULL) {
        cli_warn(cli, "warning: starting a new restore; keyspace %s remains from a different one",
                 other);
    } else if (st == STATUS_OK && starts && target->keyspace != 0 && !spec->all) {
        cli_warn(cli,
                 "warning: no restore of %s is unfinished, so a new one starts; it also undoes "
                 "the writes since the last one",
                 spec->into);
    }
    json_decref(unfinished);
    return st;
}

enum cli_exit backup_resume_find_time(struct cli *cli, const struct backup_restore *spec,
                                      uint64_t *at) {
    const struct backup_inventory *inventory = spec->inventory;
    const bool has_log = spec->replays;
    struct backup_log log = {0};
    struct session session;
    struct err err = {0};
    const enum cli_exit exit = session_open(cli, &(struct session_options){0}, &session);
    if (exit != CLI_OK) { return exit; }
    json_t *unfinished = backup_staging_list(&session, spec->into, &err);
    session_close(&session);
    if (unfinished == NULL) { return cli_fail_err(cli, &err, NULL); }
    const enum status st = has_log ? backup_log_open(&log, spec->of, &err) : STATUS_OK;
    for (size_t i = 0; i < (has_log ? log.count : inventory->count); i++) {
        const uint64_t time = has_log ? log.segments[i].to : inventory->items[i].timestamp;
        if ((!has_log || time >= spec->of->timestamp) && has_begun(unfinished, *spec, time)) {
            *at = time;
        }
    }
    backup_log_deinit(&log);
    json_decref(unfinished);
    return st == STATUS_OK ? CLI_OK : cli_fail_err(cli, &err, NULL);
}

// --- All keyspaces

// Sets *out if a restore of the keyspace with this id, or a later one, is unfinished.
static enum status is_restoring(const struct session *session, const struct backup_manifest *member,
                                uint32_t since, bool *out, struct err *err) {
    char name[BACKUP_NAME_SIZE];
    json_t *unfinished = backup_staging_list(session, backup_home_target(member, name), err);
    if (unfinished == NULL) { return err->status; }
    for (void *it = json_object_iter(unfinished); it != NULL;
         it = json_object_iter_next(unfinished, it)) {
        *out |= json_integer_value(json_object_iter_value(it)) >= since;
    }
    json_decref(unfinished);
    return STATUS_OK;
}

// Members are restored in order, under rising ids. So the highest id shows how far the last command
// came, even if an earlier one restored the same backup.
static enum status find_newest(const struct session *session, const struct backup_resume_all *all,
                               struct finished *newest, size_t *count, struct err *err) {
    enum status st = STATUS_OK;
    for (size_t i = 0; all->members[i] != NULL && st == STATUS_OK; i++) {
        struct finished last = {0};
        struct session target = *session;
        char name[BACKUP_NAME_SIZE];
        target.notice =
            &(struct session_notice){all->cli, backup_home_target(all->members[i], name),
                                     .advice = all->swap ? NULL : BACKUP_RESTORE_LOST_SHARD};
        st = lookup_keyspace(session, name, &target.keyspace, err);
        if (st == STATUS_OK) { st = find_finished(&target, all->swap, &last, err); }
        if (last.restore <= newest->restore) { continue; }
        if ((last.plan.flags & BACKUP_PLAN_ALL) != 0) {
            *newest = last;
            *count = i + 1;
        } else if (i > 0 && *count == i) {  // the operator has restored it separately since
            *count = i + 1;
        }
    }
    return st;
}

static bool has_time(const struct backup_resume_all *all, const struct backup_plan *plan) {
    if (all->timestamp != BACKUP_LATEST) { return plan->timestamp == all->timestamp; }
    for (size_t i = 0; all->members[i] != NULL; i++) {
        if (plan->source == backup_staging_source(all->members[i])) {
            return (plan->flags & BACKUP_PLAN_LATEST) != 0;
        }
    }
    return false;
}

enum status backup_resume_count(const struct session *session, const struct backup_resume_all *all,
                                size_t *out, struct err *err) {
    struct finished newest = {0};
    char text[TEXT_SIZE];
    size_t count = 0;
    bool restarted = false;
    bool cleaning = false;
    *out = 0;
    enum status st = find_newest(session, all, &newest, &count, err);
    if (st != STATUS_OK || count == 0) { return st; }
    st = is_restoring(session, all->members[0], newest.restore + 1, &restarted, err);
    if (st != STATUS_OK || restarted) { return st; }
    st = is_restoring(session, all->members[count - 1], newest.restore, &cleaning, err);
    count -= cleaning;
    if (has_time(all, &newest.plan)) {
        *out = count;
    } else if (st == STATUS_OK && all->is_newest && all->members[count] != NULL) {
        st = err_set(
            err, STATUS_ALREADY_EXISTS,
            "the unfinished restore is to %s, not to the newest backup: specify that time, or "
            "omit --resume",
            text_format_timestamp(newest.plan.timestamp, text));
    }
    return st;
}
