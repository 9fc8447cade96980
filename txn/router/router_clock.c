// SPDX-License-Identifier: Apache-2.0
// Whether the clock of a peer is followed that leads this one by more than is permitted.
//
// Clocks that were ahead for a while, all of them, stand there when the walls have come back, and a
// node that was not there (it joined since, or holds no replica) would refuse them until the walls
// have caught up. So it asks the members of the control plane how far they are. What a majority of
// them has reached is no single clock's error, and nothing can be had below it: that is adopted. A
// peer whose wall clock differs from this node's is not believed, nor does its word count.
#include "txn/router/router_clock.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/obs/log.h"
#include "txn/router/router_internal.h"

#define FRESH_NS UINT64_C(5000000000)  // older words do not count; all are asked again by then

static struct router_clock_word *word_of(struct router_clocks *self, struct node_id node) {
    struct router_clock_word *oldest = &self->words[0];
    for (uint32_t i = 0; i < self->count; i++) {
        if (node_id_equal(self->words[i].node, node)) { return &self->words[i]; }
        if (self->words[i].heard_ns < oldest->heard_ns) { oldest = &self->words[i]; }
    }
    return self->count < SHARD_REPLICAS_MAX ? &self->words[self->count++] : oldest;
}

void router_clocks_heard(struct router_clocks *self, struct node_id node, struct hlc_ts hlc,
                         uint64_t now_ns) {
    ASSERT(node.v != 0);
    *word_of(self, node) = (struct router_clock_word){node, hlc, now_ns};
}

static struct hlc_ts said_by(const struct router_clocks *self, struct node_id node,
                             struct hlc_ts silent, uint64_t since_ns) {
    for (uint32_t i = 0; i < self->count; i++) {
        const struct router_clock_word *word = &self->words[i];
        if (node_id_equal(word->node, node) && word->heard_ns >= since_ns) { return word->hlc; }
    }
    return silent;
}

struct hlc_ts router_clocks_reached(const struct router_clocks *self, const struct node_id *nodes,
                                    uint32_t count, struct hlc_ts silent, uint64_t since_ns) {
    struct hlc_ts reached = HLC_ZERO;
    for (uint32_t i = 0; i < count; i++) {
        const struct hlc_ts candidate = said_by(self, nodes[i], silent, since_ns);
        uint32_t there = 0;
        for (uint32_t k = 0; k < count; k++) {
            there += !hlc_before(said_by(self, nodes[k], silent, since_ns), candidate);
        }
        if (there > count / 2) { reached = hlc_larger(reached, candidate); }
    }
    return reached;
}

// --- The router's part ---

static enum router_wall wall_of(const struct router *self, struct node_id node) {
    if (self->config.wall_of == NULL || node_id_equal(node, self->config.self)) {
        return ROUTER_WALL_NEAR;
    }
    return self->config.wall_of(self->config.ctx, node);
}

static bool is_off(const struct router *self, struct node_id node) {
    return wall_of(self, node) == ROUTER_WALL_OFF;
}

bool router__wall_agrees(void *router, struct node_id node) {
    return wall_of(router, node) == ROUTER_WALL_NEAR;
}

static void ask(struct router *self, const struct node_id *nodes, uint32_t count) {
    static const uint8_t any[sizeof(struct txn_id)] = {1};
    MARK("router.clocks_asked");
    self->clocks.asked_ns = router__now(self);
    for (uint32_t i = 0; i < count; i++) {
        if (node_id_equal(nodes[i], self->config.self)) { continue; }
        const struct command_request request = {
            .id = ROUTER_CLOCK_QUESTION,
            .boot = self->boot,
            .sequence = ++self->sequence,
            .kind = COMMAND_TXN_STATUS,
            .shard = ROUTER_NO_SHARD,
            .hlc = hlc_peek(self->config.hlc, router__wall(self)),
            .budget_us = self->config.attempt_ns / 1000,
            .payload = slice_make(any, sizeof(any)),
        };
        struct codec_writer w = codec_rewrite(&self->message);
        command_request_encode(&w, &request);
        if (w.status != STATUS_OK) { return; }
        env_send(self->config.env, nodes[i], PEER_REQUEST, buf_slice(&self->message));
    }
}

void router__clock_said(struct router *self, struct node_id from, struct hlc_ts hlc) {
    if (!is_off(self, from)) { router_clocks_heard(&self->clocks, from, hlc, router__now(self)); }
}

enum participant_belief router__follow(struct router *self, struct node_id from,
                                       struct hlc_ts hlc) {
    struct hlc_clock *own = self->config.hlc;
    const uint64_t now = router__now(self);
    if (hlc_observe_peer(own, hlc, router__wall(self)) == STATUS_OK) {
        return PARTICIPANT_FOLLOWED;
    }
    self->stats.clock_ahead++;
    if (is_off(self, from) || hlc_equal(hlc, HLC_MAX)) { return PARTICIPANT_REFUSED; }
    struct node_id nodes[SHARD_REPLICAS_MAX];
    const uint32_t count = self->config.catalog_nodes(self->config.ctx, nodes);
    const enum router_wall first = count == 1 ? wall_of(self, nodes[0]) : ROUTER_WALL_NEAR;
    if (first != ROUTER_WALL_NEAR) {
        // The only member is a majority, but one clock: it counts once it is known to agree.
        MARK("router.clock_of_the_only_member");
        return first == ROUTER_WALL_OFF ? PARTICIPANT_REFUSED : PARTICIPANT_UNDECIDED;
    }
    const uint64_t since = now > FRESH_NS ? now - FRESH_NS : 0;
    router_clocks_heard(&self->clocks, from, hlc, now);
    router_clocks_heard(&self->clocks, self->config.self, own->last, now);
    const struct hlc_ts reached =
        router_clocks_reached(&self->clocks, nodes, count, HLC_ZERO, since);
    if (!hlc_before(hlc_add_us(reached, own->lead_us_max), hlc)) {
        MARK("router.clock_of_a_majority");
        LOG_WARN("session.clock.follows_majority", LOG_U64("from_us", hlc_wall_us(own->last)),
                 LOG_U64("to_us", hlc_wall_us(reached)));
        hlc_adopt(own, reached);
        return hlc_observe_peer(own, hlc, router__wall(self)) == STATUS_OK ? PARTICIPANT_FOLLOWED
                                                                           : PARTICIPANT_REFUSED;
    }
    const struct hlc_ts at_most = router_clocks_reached(&self->clocks, nodes, count, hlc, since);
    if (hlc_before(hlc_add_us(at_most, own->lead_us_max), hlc)) { return PARTICIPANT_REFUSED; }
    const uint64_t asked = self->clocks.asked_ns;
    if (asked == 0 || now - asked >= FRESH_NS) { ask(self, nodes, count); }
    return now - self->clocks.asked_ns < self->config.attempt_ns ? PARTICIPANT_UNDECIDED
                                                                 : PARTICIPANT_REFUSED;
}
