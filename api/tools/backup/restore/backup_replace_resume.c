// SPDX-License-Identifier: Apache-2.0
// Decides what a spec does about an earlier restore of its keyspace.
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/retain.h"
#include "api/tools/backup/homes/backup_homes.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/restore/backup_restore.h"
#include "api/tools/backup/restore/backup_restore_internal.h"
#include "api/tools/backup/staging/backup_staging.h"

enum state { RESUMABLE, ABORTABLE, FINISHED, ENDED };

// A restore counts as resumable unless the cluster shows otherwise.
static enum state state_of(const struct session *target, const char *into,
                           const struct backup_staging *staging) {
    ARENA_SCOPE;
    Lightcone__V1__KeyspaceFenceRequest request = LIGHTCONE__V1__KEYSPACE_FENCE_REQUEST__INIT;
    Lightcone__V1__KeyspaceFenceResponse *fence = NULL;
    struct err err;
    uint32_t id = 0;
    if (lookup_keyspace(target, staging->name, &id, &err) != STATUS_OK || id == staging->id ||
        lookup_keyspace(target, into, &id, &err) != STATUS_OK) {
        return RESUMABLE;
    }
    if (id == staging->id) { return FINISHED; }
    if (id == 0) { return ENDED; }
    request.keyspace_id = id;
    if (retain_fence(target, &request, &fence, &err) != STATUS_OK) { return RESUMABLE; }
    const bool ours = fence->restore == shard_restore_id(staging->id);
    const bool finishes = fence->decision == LIGHTCONE__V1__FENCE_DECISION__FENCE_DECISION_FINISH;
    const bool fenced = fence->fenced;
    if (ours && fenced) { return finishes ? RESUMABLE : ABORTABLE; }
    return ours && finishes ? FINISHED : ENDED;
}

enum cli_exit backup_replace_fail(struct cli *cli, const struct backup_restore *spec,
                                  const struct session *target,
                                  const struct backup_staging *staging, const struct err *err) {
    const enum state state =
        backup_is_unavailable(err->status) || err->status == STATUS_UNKNOWN_OUTCOME
            ? RESUMABLE
            : state_of(target, spec->into, staging);
    if (state == FINISHED || state == ENDED) {
        const char *message =
            state == FINISHED
                ? "another process has finished this restore"
                : "another process has ended this restore, or deleted its staging keyspace";
        return cli_fail_text(cli, err->status, message, NULL);
    }
    if (state == RESUMABLE && !staging->sealed) { return backup_report_failure(cli, spec, err); }
    struct buf hint;
    buf_init(&hint, TEXT_BUF_MAX);
    if (state == RESUMABLE) {
        text_addf(&hint, "lightcone backup restore --into %s --resume; ", spec->into);
    }
    text_addf(&hint, "lightcone backup restore --into %s --abort", spec->into);
    const enum cli_exit exit = cli_fail_err(cli, err, text_string(&hint));
    buf_deinit(&hint);
    return exit;
}

// Plans to discard a staging keyspace that is not sealed, and to release the pin of --from live.
static void abandon(const struct backup_restore *spec, const struct session *target,
                    struct backup_staging *staging) {
    const struct backup_live_pin pin = backup_staging_find_pin(target, spec->into, staging);
    staging->plan = (struct backup_plan){pin.id, target->keyspace, pin.keyspace,
                                         .flags = BACKUP_PLAN_ABANDONED};
}

// A command that names a source or a prefix must cover the same keys as the unfinished restore.
static enum status check_range(const struct cli *cli, const struct backup_restore *spec,
                               const struct backup_staging *staging, struct err *err) {
    const struct backup_scope *range = &staging->progress.range;
    const bool has_prefix = (staging->plan.flags & BACKUP_PLAN_PREFIX) != 0;
    if (backup_scope_is_all(&spec->range) ? !has_prefix || cli->args.operand_count == 0
                                          : (has_prefix && backup_scope_is_all(range)) ||
                                                backup_scopes_equal(&spec->range, range)) {
        return STATUS_OK;
    }
    return err_set(err, STATUS_ALREADY_EXISTS, "the unfinished restore of %.63s has %s %.100s",
                   spec->into, has_prefix ? "the prefix" : "no",
                   has_prefix ? key_quote(backup_scope_start(range)) : "prefix");
}

static enum status check(const struct backup_restore *spec, uint64_t timestamp,
                         const struct backup_plan *plan, struct err *err) {
    char text[TEXT_SIZE];
    if (!spec->resume || (timestamp != 0 && timestamp != plan->timestamp)) {
        return err_set(err, STATUS_ALREADY_EXISTS, "the restore of %.63s to %s is unfinished",
                       spec->into, text_format_timestamp(plan->timestamp, text));
    }
    if (spec->of != NULL && backup_staging_source(spec->of) != plan->source) {
        return err_set(err, STATUS_ALREADY_EXISTS,
                       "a restore of %.63s from another source is unfinished", spec->into);
    }
    if ((spec->keep_effects && (plan->flags & BACKUP_PLAN_KEEP_EFFECTS) == 0) ||
        (spec->replicas != 0 && spec->replicas != plan->replicas)) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "--effects and --replicas cannot change during a restore");
    }
    // The plan of a prefix is stored before the fill, and promises the messages.
    if ((plan->flags & BACKUP_PLAN_PREFIX) != 0 && plan->lineage.count > 0 && spec->of != NULL &&
        !backup_outbox_is_exact(spec)) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "this restore began with the saved messages: repeat its original options");
    }
    return STATUS_OK;
}

static enum cli_exit take_over(struct cli *cli, const struct backup_restore *spec,
                               const struct session *target, struct backup_staging *staging) {
    if (staging->id == 0 || shard_is_home(staging->id)) {
        return backup_home_abort(cli, spec, target, staging);
    }
    if (!staging->sealed) { abandon(spec, target, staging); }
    return backup_replace(cli, spec, target, staging);
}

bool backup_replace_take_over(struct cli *cli, const struct backup_restore *spec,
                              uint64_t timestamp, enum cli_exit *out_exit) {
    struct backup_staging staging = {0};
    struct session target;
    struct err err = {0};
    if (!spec->abort && (!spec->replace || spec->swap)) { return false; }
    *out_exit = session_open(
        cli, &(struct session_options){.raw = true, .background = spec->rate != 0}, &target);
    if (*out_exit != CLI_OK) { return true; }
    target.notice = &(struct session_notice){cli, spec->into, .advice = BACKUP_RESTORE_LOST_SHARD};
    enum status st = lookup_keyspace(&target, spec->into, &target.keyspace, &err);
    if (st == STATUS_OK) { st = backup_staging_find(&target, spec->into, &staging, &err); }
    target.notice = NULL;
    const bool is_refused = st == STATUS_OK && staging.sealed && !spec->abort &&
                            (check_range(cli, spec, &staging, &err) != STATUS_OK ||
                             check(spec, timestamp, &staging.plan, &err) != STATUS_OK);
    const bool handled =
        st != STATUS_OK || is_refused || (staging.sealed && !staging.filling) || spec->abort;
    if (st != STATUS_OK) {
        *out_exit =
            cli_fail_err(cli, &err, backup_is_unavailable(st) ? BACKUP_RESTORE_LOST_SHARD : NULL);
    } else if (is_refused) {
        *out_exit = backup_replace_fail(cli, spec, &target, &staging, &err);
    } else if (handled) {
        *out_exit = take_over(cli, spec, &target, &staging);
    }
    session_close(&target);
    return handled;
}
