// SPDX-License-Identifier: Apache-2.0
// What the answers of replicas add to the story of a call (session_story.h).
#include "txn/session/session_internal.h"

void session__note_attempt(struct session_slot *slot, uint64_t now_ns) {
    struct session_story *story = slot->call->story;
    if (story == NULL) { return; }
    const bool here = node_id_equal(slot->target, slot->exec.session->config.self);
    session_story_turn(story, now_ns, here ? COMMAND_WAIT_NODE : COMMAND_WAIT_PEER);
    story->place = (struct session_place){slot->shard, slot->target};
    story->attempts += slot->target.v != 0;
}

void session__note_pending(const struct session_exec *exec) {
    if (exec->story == NULL || command_only_reads(exec->kind)) { return; }
    const struct replica *replica = session__replica(exec);
    if (replica != NULL && replica_waits_for_disk(replica, &exec->proposal)) {
        session_story_blame(exec->story, COMMAND_WAIT_DISK);
    }
}

void session__note_answer(struct session_slot *slot, struct node_id from,
                          const struct command_response *response) {
    struct session_story *story = slot->call->story;
    if (story == NULL) { return; }
    const bool leads = response->certificate.method != COMMAND_METHOD_NONE ||
                       node_id_equal(response->leader, from);
    if (leads && slot->silent.v != 0) {
        if (!node_id_equal(slot->silent, from)) { session_story_superseded(story); }
        slot->silent = (struct node_id){0};
    }
    if (command_waits_us(&response->waits) > 0) {
        session_story_explain(story, session__now(slot->exec.session), &response->waits);
    } else if (leads && response->status == STATUS_UNAVAILABLE &&
               story->cause == COMMAND_WAIT_PEER) {
        // Before version 5 a leader says that much: a lock was in the way.
        session_story_blame(story, COMMAND_WAIT_LOCK);
    }
}

enum command_wait session__pause_cause(const struct command_response *response, bool locked) {
    if (locked) { return COMMAND_WAIT_LOCK; }
    if (response->status == STATUS_OVERLOADED) { return COMMAND_WAIT_OVERLOAD; }
    return response->waits.us[COMMAND_WAIT_CLOCK] > 0 ? COMMAND_WAIT_CLOCK : COMMAND_WAIT_LEADER;
}
