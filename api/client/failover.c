// SPDX-License-Identifier: Apache-2.0
// The client's thread ticks while a call waits or a node is frozen. Calls on other threads do not
// register anywhere: they wait in short slices and check in after each, so fast calls pay nothing.
//
// HTTP/2 keepalive would be simpler, but its timeout is fixed, it counts the client's own stalls,
// and it closes the connection even when no other node could serve.
#include "api/client/failover.h"

#include "api/client/link.h"
#include "api/client/stream.h"
#include "dataplane/base/minmax.h"

enum {
    WITNESSES_PER_TICK = 3,
    NOISE_SIZE = 1024,  // per sample; more than pings need
};
static const uint64_t TICK_NS = LC_TICK_MS * UINT64_C(1000000);
static const uint64_t AVOID_NS = UINT64_C(1000000000);
static const char FROZEN[] = "the node is not responding";
static const char NOT_SERVING[] = "the node is not serving";

static void cancel(grpc_call *call, const char *why) {
    (void)grpc_call_cancel_with_status(call, GRPC_STATUS_UNAVAILABLE, why, NULL);
}

// --- Ticks ---

void lc__failover_start(struct lc_client *self, uint64_t now_ns) {
    if (self->tick_ns != UINT64_MAX) { return; }
    self->tick_ns = now_ns + TICK_NS;
    lc__wake_for(self, self->tick_ns);
}

void lc__failover_answered(struct lc_node *node) {
    lc__liveness_answered(&node->liveness);
    node->unconfirmed = false;
    node->has_delivered = true;
    node->client->any_answered = true;
}

// Data that completes no message belongs to a large response, and probes are queued behind it.
static void sample(struct lc_node *node, uint64_t now_ns) {
    if (now_ns < node->sampled_ns + TICK_NS) { return; }
    const uint64_t size = lc__link_received(node->link);
    if (size > node->sampled_size + NOISE_SIZE && !node->has_delivered) {
        node->receiving_ns = now_ns;
        lc__liveness_answered(&node->liveness);
    }
    node->sampled_ns = now_ns;
    node->sampled_size = size;
    node->has_delivered = false;
}

// Asks a few nodes at a time, so that a freeze does not connect every client to every node.
static void probe_others(struct lc_client *self, uint64_t now_ns) {
    for (uint32_t i = 0; i < WITNESSES_PER_TICK; i++) {
        lc__health_ask(self->nodes[self->witness_rotor++ % self->node_count], now_ns);
    }
}

// A node that owes the answer to a probe may be frozen too, or be the same node by another name.
static void avoid_unresponsive(struct lc_client *self, uint64_t now_ns) {
    for (uint32_t i = 0; i < self->node_count; i++) {
        struct lc_node *node = self->nodes[i];
        if (node->probed_ns != 0 && node->probed_ns + 2 * TICK_NS < now_ns &&
            node->usable_at_ns < now_ns + AVOID_NS) {
            node->usable_at_ns = now_ns + AVOID_NS;
        }
    }
}

static void move_calls(struct lc_node *node, const char *why) {
    struct lc_client *self = node->client;
    self->map_wanted = true;
    if (node->stream != NULL) { cancel(node->stream->call, why); }
    for (struct lc_unary *unary = self->unaries; unary != NULL; unary = unary->next) {
        if (unary->node == node && unary->tag.event != LC_EVENT_HEALTH) {
            cancel(unary->call, why);
        }
    }
    const struct lc_error error = {.status = STATUS_UNAVAILABLE, .message = slice_from_string(why)};
    lc__fail_sent(node, &error, false);
    // Callbacks of requests that ran out of time may have started new ones.
    (void)pthread_mutex_unlock(&self->mu);
    lc__streams_flush(self);
    (void)pthread_mutex_lock(&self->mu);
}

// The probe stays in flight, and its answer brings the node back.
static void leave(struct lc_node *node, uint64_t now_ns) {
    node->left_ns = now_ns;
    avoid_unresponsive(node->client, now_ns);
    for (struct lc_request *it = node->sent; it != NULL; it = it->next) {
        it->was_left = it->was_left || it->handed;
    }
    move_calls(node, FROZEN);
}

void lc__failover_tick(struct lc_client *self, uint64_t now_ns) {
    if (now_ns < self->tick_ns) { return; }
    const bool any_answered = self->any_answered;
    self->any_answered = false;
    self->tick_ns = UINT64_MAX;
    for (uint32_t i = 0; i < self->node_count && !self->closing; i++) {
        struct lc_node *node = self->nodes[i];
        if (node->sent != NULL) {
            lc__link_await(node->link);
            lc__failover_start(self, now_ns);
        }
        if (self->node_count < 2 && !lc__is_name(node->address)) { return; }  // nowhere to go
        lc__standby_tick(node, now_ns);
        if (node->sent != NULL && lc__standby_replaces(node)) { move_calls(node, NOT_SERVING); }
        if (node->sent != NULL) {
            sample(node, now_ns);
            node->liveness.awaited = true;
        }
        if (node->sent == NULL) { node->patient_until_ns = 0; }
        if (node->liveness.awaited || node->liveness.frozen) { lc__failover_start(self, now_ns); }
        if (now_ns < node->patient_until_ns) { continue; }
        switch (lc__liveness_tick(&node->liveness, any_answered)) {
        case LC_LIVENESS_WAIT:
            break;
        case LC_LIVENESS_PROBE:
            lc__health_ask(node, now_ns);
            break;
        case LC_LIVENESS_PROBE_OTHERS:
            lc__standby_resolve(node, now_ns);
            probe_others(self, now_ns);
            break;
        case LC_LIVENESS_LEAVE:
            leave(node, now_ns);
            break;
        }
    }
}

// --- Calls on a caller's thread ---

uint64_t lc__failover_extend(const struct lc_node *node, uint64_t until_ns, uint64_t silence_ns) {
    return max_u64(until_ns, node->receiving_ns + silence_ns);
}

uint64_t lc__failover_slice_end_ns(uint64_t until_ns) {
    const uint64_t end_ns = lc__now_ns() + TICK_NS / 2;
    return end_ns < until_ns ? end_ns : until_ns;
}

const char *lc__failover_check_in(struct lc_node *node, uint64_t since_ns) {
    lc__link_await(node->link);
    (void)pthread_mutex_lock(&node->client->mu);
    sample(node, lc__now_ns());
    const char *why = lc__standby_replaces(node) ? NOT_SERVING : NULL;
    if (node->liveness.frozen && node->left_ns >= since_ns) { why = FROZEN; }
    if (why == NULL) { node->liveness.awaited = true; }
    lc__failover_start(node->client, lc__now_ns());
    (void)pthread_mutex_unlock(&node->client->mu);
    return why;
}

grpc_event lc__failover_pluck(const struct lc_awaited *awaited, void *tag, uint64_t until_ns) {
    for (;;) {
        const uint64_t end_ns =
            awaited->node == NULL ? until_ns : lc__failover_slice_end_ns(until_ns);
        const grpc_event event =
            grpc_completion_queue_pluck(awaited->cq, tag, lc__timespec(end_ns), NULL);
        if (event.type != GRPC_QUEUE_TIMEOUT || awaited->node == NULL) { return event; }
        const char *why = lc__failover_check_in(awaited->node, awaited->since_ns);
        if (why != NULL) { cancel(awaited->call, why); }
        if (end_ns == until_ns) { return event; }
    }
}

enum lc_reach lc__failover_connect(struct lc_node *node, uint64_t since_ns, uint64_t until_ns) {
    if (lc__link_state(node->link, true) == GRPC_CHANNEL_READY) { return LC_READY; }
    enum lc_reach reach = LC_TRYING;
    do {
        reach = lc__link_wait(node->link, lc__failover_slice_end_ns(until_ns));
        if (reach == LC_TRYING && lc__failover_check_in(node, since_ns) != NULL) {
            return LC_FAILED;
        }
    } while (reach == LC_TRYING && lc__now_ns() < until_ns);
    const uint64_t now_ns = lc__now_ns();
    (void)pthread_mutex_lock(&node->client->mu);
    if (reach == LC_READY) { lc__failover_answered(node); }
    if (reach == LC_FAILED) { lc__node_failed(node, now_ns); }
    lc__failover_start(node->client, now_ns);
    (void)pthread_mutex_unlock(&node->client->mu);
    return reach;
}

struct lc_node *lc__failover_choose(lc_route_fn route, void *ctx, uint64_t until_ns) {
    struct lc_node *before = NULL;
    for (uint32_t tries = 0;; tries++) {
        struct lc_node *node = route(ctx);
        const enum lc_reach reach = lc__failover_connect(node, lc__now_ns(), until_ns);
        if (reach == LC_TRYING || node == before) { return node; }
        (void)pthread_mutex_lock(&node->client->mu);
        const bool is_good = reach == LC_READY && !lc__standby_replaces(node);
        const bool is_last = tries >= node->client->node_count;
        // Only a tick notices when a node that is passed over serves again.
        lc__failover_start(node->client, lc__now_ns());
        (void)pthread_mutex_unlock(&node->client->mu);
        if (is_good || is_last) { return node; }
        before = node;
    }
}
