// SPDX-License-Identifier: Apache-2.0
// Pins go through the log. Every answer reports what the shard holds, and where it ends: a caller
// goes through a keyspace from key to key, and the halves of a split take the pins with them.
#include "txn/apply/apply_follower.h"
#include "txn/apply/apply_range.h"
#include "txn/participant/participant_internal.h"

static const char *explain_follower(enum status st) {
    static const char *const texts[STATUS_COUNT] = {
        [STATUS_INVALID_ARGUMENT] = "the follower with this ID has another range",
        [STATUS_FAILED_PRECONDITION] = "another process has taken over this follower",
        [STATUS_ALREADY_EXISTS] = "another process is running this follower",
        [STATUS_RESOURCE_EXHAUSTED] =
            "the keyspace has no room for another follower; see `pin list`",
    };
    return texts[st];
}

static const char *explain_loss(const struct command_held *held,
                                const struct command_retain *order) {
    const struct command_followers_item *item = command_followers_find(&held->followers, order->id);
    if (item != NULL && command_follower_is_undone(&item->follower, &held->checks)) {
        return "a shard was reset to older files, or has lost commits in an unsafe recovery";
    }
    return item == NULL && order->action == COMMAND_RETAIN_SAVE
               ? "its pin expired or was released"
               : "the keyspace has no snapshot at that time, or was reset to older files";
}

static const char *explain(const struct command_held *held, const struct command_retain *order,
                           enum status st) {
    if (st == STATUS_SNAPSHOT_TOO_OLD && order->action >= COMMAND_RETAIN_CLAIM) {
        return explain_loss(held, order);
    }
    if (st == STATUS_SNAPSHOT_TOO_OLD) {
        return "at: the timestamp is older than the retention period, "
               "predates the keyspace, or falls within a restore; or the pin to renew is lost";
    }
    if (command_retain_sets_follower(order)) { return explain_follower(st); }
    if (st == STATUS_FAILED_PRECONDITION && order->action == COMMAND_RETAIN_PIN) {
        return "a later release has taken over this backup, ledger or feed: upgrade this program";
    }
    return st == STATUS_RESOURCE_EXHAUSTED
               ? "the shard has reached its limit of 64 pins; see `pin list`"
               : NULL;
}

// Followers come all the time, so they are spared the estimates and each other's records.
static struct command_space describe(struct participant_exec *self,
                                     const struct command_retain *order) {
    struct apply *apply = self->participant->config.apply;
    struct command_space space = {*apply_held(apply, self->shard),
                                  .end = apply_range(apply, self->shard).end};
    if (order->action < COMMAND_RETAIN_LOOK_AT_HOLD) { apply_space(apply, self->shard, &space); }
    struct command_followers *list = &space.held.followers;
    const struct command_followers_item *own =
        command_retain_sets_follower(order) ? command_followers_find(list, order->id) : NULL;
    if (own != NULL) {
        *list = (struct command_followers){1, list->items + (own - list->items)};
    } else if (order->action != COMMAND_RETAIN_LOOK && order->action != COMMAND_RETAIN_UNPIN) {
        list->count = 0;
    }
    return space;
}

void participant__answer_space(struct participant_exec *self, struct command_response *out) {
    const struct command_retain order = {self->retain.action, .id = self->retain.id};
    const char *detail =
        explain(apply_held(self->participant->config.apply, self->shard), &order, out->status);
    if (detail != NULL) { out->detail = slice_from_string(detail); }
    if (out->status != STATUS_OK) { return; }
    const struct command_space space = describe(self, &order);
    struct codec_writer w;
    self->rows = participant__buf_take(self->participant);
    codec_writer_init(&w, &self->rows);
    command_space_encode(&w, &space);
    out->status = w.status;
    out->payload = buf_slice(&self->rows);
}

bool participant__exec_retain(struct participant_exec *self, struct replica *replica,
                              struct command_response *out) {
    if (command_is_fence_order(self->payload)) {
        self->retain = (struct participant_retain){.action = COMMAND_RETAIN_FRONTIER};
        return participant__exec_fence(self, replica, out);
    }
    struct command_retain order;
    if (command_retain_decode(self->payload, &order) != STATUS_OK) {
        participant__refuse(out, STATUS_INVALID_ARGUMENT, "cannot decode the pin request");
        return true;
    }
    self->retain = (struct participant_retain){order.action, order.id};
    if (order.action != COMMAND_RETAIN_LOOK && order.action != COMMAND_RETAIN_LOOK_AT_HOLD) {
        return participant__propose(self, replica, out);
    }
    participant__answer_space(self, out);
    return true;
}
