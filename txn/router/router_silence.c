// SPDX-License-Identifier: Apache-2.0
// A list that is searched from its beginning: there are as many peers as nodes.
#include "txn/router/router_silence.h"

#include "dataplane/base/assert.h"

static const struct router_silence *find(const struct router_silences *self, struct node_id node) {
    for (uint32_t i = 0; i < self->count; i++) {
        if (node_id_equal(self->peers[i].node, node)) { return &self->peers[i]; }
    }
    return NULL;
}

static struct router_silence *take(struct router_silences *self) {
    if (self->count < ROUTER_SILENCE_PEERS_MAX) { return &self->peers[self->count++]; }
    struct router_silence *oldest = &self->peers[0];
    for (uint32_t i = 1; i < self->count; i++) {
        if (self->peers[i].asked_ns < oldest->asked_ns) { oldest = &self->peers[i]; }
    }
    return oldest;
}

void router_silences_asked(struct router_silences *self, struct node_id node, uint64_t now_ns) {
    ASSERT(node.v != 0 && now_ns > 0);
    struct router_silence *peer = (struct router_silence *)find(self, node);
    if (peer == NULL) {
        peer = take(self);
        *peer = (struct router_silence){.node = node};
    }
    if (peer->since_ns == 0) { peer->since_ns = now_ns; }
    peer->asked_ns = now_ns;
}

void router_silences_heard(struct router_silences *self, struct node_id node) {
    struct router_silence *peer = (struct router_silence *)find(self, node);
    if (peer != NULL) { peer->since_ns = 0; }
}

bool router_silences_is_silent(const struct router_silences *self, struct node_id node,
                               uint64_t now_ns, uint64_t interval_ns) {
    const struct router_silence *peer = find(self, node);
    return peer != NULL && peer->since_ns != 0 && now_ns - peer->since_ns >= interval_ns &&
           now_ns - peer->asked_ns < interval_ns;
}

bool router_silences_answered_none_since(const struct router_silences *self, struct node_id node,
                                         uint64_t sent_ns) {
    const struct router_silence *peer = find(self, node);
    return peer != NULL && peer->since_ns != 0 && peer->since_ns <= sent_ns;
}
