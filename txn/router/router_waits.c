// SPDX-License-Identifier: Apache-2.0
// Adds the waits that replicas report to a call's latency breakdown (story.h).
#include "txn/router/router_internal.h"

void router__note_attempt(struct router_slot *slot, uint64_t now_ns) {
    struct story *breakdown = slot->call->story;
    if (breakdown == NULL) { return; }
    const bool here = node_id_equal(slot->target, slot->router->config.self);
    story_turn(breakdown, now_ns, here ? COMMAND_WAIT_NODE : COMMAND_WAIT_PEER);
    breakdown->place = (struct story_place){slot->shard, slot->target};
    breakdown->attempts += slot->target.v != 0;
}

void router__note_answer(struct router_slot *slot, struct node_id from,
                         const struct command_response *response) {
    struct story *breakdown = slot->call->story;
    if (breakdown == NULL) { return; }
    const bool leads = response->certificate.method != COMMAND_METHOD_NONE ||
                       node_id_equal(response->leader, from);
    if (leads && slot->silent.v != 0) {
        if (!node_id_equal(slot->silent, from)) { story_superseded(breakdown); }
        slot->silent = (struct node_id){0};
    }
    if (command_waits_us(&response->waits) > 0) {
        story_explain(breakdown, router__now(slot->router), &response->waits);
    }
}

enum command_wait router__pause_cause(const struct command_response *response, bool locked) {
    if (locked) { return COMMAND_WAIT_LOCK; }
    if (response->status == STATUS_OVERLOADED) { return COMMAND_WAIT_OVERLOAD; }
    return response->waits.us[COMMAND_WAIT_CLOCK] > 0 ? COMMAND_WAIT_CLOCK : COMMAND_WAIT_LEADER;
}
