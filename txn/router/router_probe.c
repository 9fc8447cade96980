// SPDX-License-Identifier: Apache-2.0
// A timeout does not tell a slow link from a loss, and copies make a slow link slower. So a node
// gets a request again only after it has answered a small probe. Links keep messages in order: the
// probe arrives after the request, and its response after the result, whichever hop is slow.
//
// Longer timeouts would delay failover. Probes go wherever and whenever the request would have.
// Safety does not depend on them: one that overtakes the request costs only a copy.
//
// A probe is an empty commit for epoch 0, which every release refuses at once: a follower with
// NOT_LEADER, the leader with STALE_SHARD_MAP.
#include "txn/router/router_internal.h"

enum { LARGE_SIZE_MIN = 1024 };  // a smaller request costs a follower little more than a probe

// Nodes that share a bit cost at most a probe or a copy.
static uint64_t bit_of(struct node_id node) {
    return UINT64_C(1) << (node.v % 64);
}

// Takes the place of the attempt in a probe's ID.
static uint64_t round_of(const struct router_probes *self, struct node_id node) {
    return (uint64_t)((self->rounds & bit_of(node)) != 0) << PARTICIPANT_ID_PLACE_BITS;
}

void router__probe_note_timeout(struct router_slot *slot) {
    struct router_probes *self = &slot->probes;
    const struct router_call *call = slot->call;
    const bool is_connected = env_queue(slot->router->config.env, slot->target, false).hop.v != 0;
    if (self->is_probing || !is_connected) { return; }
    self->unanswered |= bit_of(slot->target);
    self->rounds ^= bit_of(slot->target);
    self->seeks_leader = call->payload.size >= LARGE_SIZE_MIN && call->kind != COMMAND_CATALOG &&
                         !router__may_go_anywhere(call);
}

void router__probe_if_needed(struct router_slot *slot, struct command_request *request) {
    struct router_probes *self = &slot->probes;
    self->is_probing = (self->unanswered & bit_of(slot->target)) != 0 ||
                       (self->seeks_leader && !node_id_equal(slot->target, self->leader));
    if (!self->is_probing) { return; }
    request->id = ((request->id & ~PARTICIPANT_ID_ATTEMPT_MASK) ^ PARTICIPANT_ID_PROBE) |
                  round_of(self, slot->target);
    request->kind = COMMAND_COMMIT;
    request->epoch = 0;
    request->payload = SLICE_EMPTY;
    if (!self->seeks_leader) { request->shard = ROUTER_NO_SHARD; }
}

bool router__probe_note_response(struct router_slot *slot, struct node_id from,
                                 const struct command_response *response) {
    struct router_probes *self = &slot->probes;
    if ((response->id & PARTICIPANT_ID_ATTEMPT_MASK) != round_of(self, from)) { return false; }
    self->unanswered &= ~bit_of(from);
    if (response->status != STATUS_NOT_LEADER) { self->leader = from; }
    return true;
}
