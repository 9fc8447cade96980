// SPDX-License-Identifier: Apache-2.0
// Decides what an order does about an earlier restore of its keyspace.
#include "api/cli/backup_replace.h"
#include "api/cli/text.h"

enum cli_exit backup_replace_fail(struct cli *cli, const char *into, const struct err *err) {
    char hint[ERR_MESSAGE_SIZE];
    (void)snprintf(hint, sizeof(hint),
                   "lightcone backup restore --into %.63s --resume; "
                   "lightcone backup restore --into %.63s --abort",
                   into, into);
    return cli_fail_err(cli, err, hint);
}

// Plans to discard a staging keyspace that is not sealed, and to release the pin of an undo.
static enum status abandon(const struct backup_restore *order, const struct session *target,
                           struct backup_staging *staging, struct err *err) {
    struct backup_plan *plan = &staging->plan;
    struct backup_unfinished undo = {order->into, .order = *order};
    *plan = (struct backup_plan){.target = target->keyspace, .flags = BACKUP_PLAN_ABANDONED};
    if (staging->id == 0) {
        return err_set(err, STATUS_NOT_FOUND, "found no unfinished restore of %.63s", order->into);
    }
    if (target->keyspace == 0) { return STATUS_OK; }
    const enum status st = backup_staging_find_live(target, &undo, err);
    if (undo.staging == staging->id) {
        plan->pinned = target->keyspace;
        plan->timestamp = undo.timestamp;
    }
    return st;
}

static enum status check(const struct backup_restore *order, uint64_t timestamp,
                         const struct backup_plan *plan, struct err *err) {
    char text[TEXT_SIZE];
    if (!order->resume || (timestamp != 0 && timestamp != plan->timestamp)) {
        return err_set(err, STATUS_ALREADY_EXISTS, "the restore of %.63s to %s is unfinished",
                       order->into, text_format_timestamp(plan->timestamp, text));
    }
    if (order->of != NULL && backup_staging_source(order->of) != plan->source) {
        return err_set(err, STATUS_ALREADY_EXISTS,
                       "a restore of %.63s from another source is unfinished", order->into);
    }
    if ((order->include_locks && (plan->flags & BACKUP_PLAN_INCLUDE_LOCKS) == 0) ||
        (order->keep_effects && (plan->flags & BACKUP_PLAN_KEEP_EFFECTS) == 0) ||
        (order->replicas != 0 && order->replicas != plan->replicas)) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "--include-locks, --effects and --replicas cannot change during a restore");
    }
    return STATUS_OK;
}

static enum cli_exit take_over(struct cli *cli, const struct backup_restore *order,
                               uint64_t timestamp, const struct session *target,
                               struct backup_staging *staging) {
    struct err err = {0};
    if (!staging->sealed && abandon(order, target, staging, &err) != STATUS_OK) {
        return cli_fail_err(cli, &err, "lightcone keyspace list");
    }
    if (!order->abort && check(order, timestamp, &staging->plan, &err) != STATUS_OK) {
        return backup_replace_fail(cli, order->into, &err);
    }
    return backup_replace(cli, order, target, staging);
}

bool backup_replace_take_over(struct cli *cli, const struct backup_restore *order,
                              uint64_t timestamp, enum cli_exit *out_exit) {
    struct backup_staging staging = {0};
    struct session target;
    struct err err = {0};
    if (!order->abort && (!order->replace || order->swap)) { return false; }
    *out_exit = session_open(cli, &(struct session_options){0}, &target);
    if (*out_exit != CLI_OK) { return true; }
    enum status st = backup_keyspace_id(&target, order->into, &target.keyspace, &err);
    if (st == STATUS_OK) { st = backup_staging_find(&target, order->into, &staging, &err); }
    const bool handled = st != STATUS_OK || staging.sealed || order->abort;
    if (st != STATUS_OK) {
        const bool down = st == STATUS_UNAVAILABLE || st == STATUS_DEADLINE_EXCEEDED;
        *out_exit =
            cli_fail_err(cli, &err, down ? "if a shard is lost, use --replace --swap" : NULL);
    } else if (handled) {
        *out_exit = take_over(cli, order, timestamp, &target, &staging);
    }
    session_close(&target);
    return handled;
}
