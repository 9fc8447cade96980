// SPDX-License-Identifier: Apache-2.0
// Each side watches its own queue. Incoming bytes would not tell a gateway whether its response is
// among them, so a busy link would hide a loss.
#include "txn/participant/participant_transit.h"

struct participant_transit participant_transit_send(const struct env *env, struct node_id peer,
                                                    enum peer_message_type type,
                                                    struct slice body) {
    env_send(env, peer, type, body);
    if (body.size < PARTICIPANT_TRANSIT_SIZE_MIN) { return (struct participant_transit){0}; }
    const struct env_queue queue = env_queue(env, peer, false);
    return (struct participant_transit){peer, queue.hop, env_now(env), .end = queue.added};
}

uint64_t participant_transit_until_ns(struct participant_transit *self, const struct env *env,
                                      uint64_t timeout_ns) {
    if (self->hop.v == 0) { return 0; }
    // The message stays on its link if a detour begins or ends.
    const struct env_queue queue = env_queue(env, self->hop, true);
    if (queue.hop.v == 0 || queue.idle_ns >= timeout_ns) { return 0; }
    const bool is_waiting = queue.waiting > queue.added - self->end;
    // If it left since the last check, its end may still be in the network.
    if (is_waiting || self->was_waiting) {
        self->until_ns = env_now(env) + timeout_ns - queue.idle_ns;
    }
    // A probe would overtake that end on another route, so it gets as long again as the rest took.
    if (self->was_waiting && !is_waiting &&
        !node_id_equal(env_queue(env, self->peer, false).hop, self->hop)) {
        self->until_ns += env_now(env) - self->sent_ns;
    }
    self->was_waiting = is_waiting;
    return self->until_ns;
}
