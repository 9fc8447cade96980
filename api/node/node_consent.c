// SPDX-License-Identifier: Apache-2.0
// Keeps two nodes that get `cluster init` at the same time from creating two clusters.
//
// A node first asks every node that it is connected to for consent. A node that consents creates no
// cluster for longer than its consent is valid. If both are asking, the lower incarnation wins.
// Nothing is stored: a node that restarts has to ask again, and then learns of the other one.
#include "api/node/node_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/loop/clock.h"

#define SILENT_NS UINT64_C(2500000000)
#define VALID_NS  UINT64_C(6000000000)
#define YIELD_NS  UINT64_C(8000000000)
enum { BODY_SIZE_MAX = 32 };

static void send_vote(struct node *self, struct transport_connection_id to, struct join_vote vote) {
    struct buf body;
    buf_init(&body, BODY_SIZE_MAX);
    struct codec_writer w = codec_rewrite(&body);
    join_vote_encode(&w, &vote);
    ASSERT(w.status == STATUS_OK);
    (void)!transport_send_to_connection(self->transport, to, buf_slice(&body));
    buf_deinit(&body);
}

static void ask(struct node *self, struct transport_connection_id to) {
    struct node_consent *consent = &self->consent;
    if (transport_connection_hello(self->transport, to) == NULL) { return; }
    consent->awaited[consent->awaited_count++] = to;
    send_vote(self, to, (struct join_vote){JOIN_VOTE_ASK, consent->asked_ns});
}

void node__consent_ask(struct node *self) {
    self->consent.asked_ns = loop_monotonic_ns();
    self->consent.awaited_count = 0;
    for (uint32_t i = 0; i < self->options.join_count; i++) {
        ask(self, self->join_dialled[i]);
    }
    for (uint32_t i = 0; i < self->joiner_count; i++) {
        ask(self, self->joiners[i].connection);
    }
}

static bool is_asking(const struct node *self) {
    return self->consent.asked_ns != 0 && loop_monotonic_ns() < self->consent.asked_ns + VALID_NS;
}

static void yield(struct node *self) {
    self->consent = (struct node_consent){.yields_until_ns = loop_monotonic_ns() + YIELD_NS};
}

void node__on_vote(struct node *self, struct transport_connection_id from, struct join_vote vote) {
    struct node_consent *consent = &self->consent;
    const struct transport_hello *hello = transport_connection_hello(self->transport, from);
    if (hello == NULL) { return; }
    if (vote.kind == JOIN_VOTE_ASK) {
        const bool refuses = self->cluster.self.v != 0 ||
                             (is_asking(self) && self->self.incarnation < hello->incarnation);
        if (!refuses) { yield(self); }
        send_vote(self, from,
                  (struct join_vote){refuses ? JOIN_VOTE_NO : JOIN_VOTE_YES, vote.round});
        return;
    }
    if (vote.round != consent->asked_ns) { return; }
    if (vote.kind == JOIN_VOTE_NO) { yield(self); }
    for (uint32_t i = 0; i < consent->awaited_count; i++) {
        if (consent->awaited[i].v == from.v) { consent->awaited[i].v = 0; }
    }
}

enum status node__check_not_yielding(const struct node *self, struct err *err) {
    if (loop_monotonic_ns() >= self->consent.yields_until_ns) { return STATUS_OK; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "another node is initializing the cluster; if this node has not joined it in "
                   "10 s, run `cluster init` again");
}

enum status node__check_consent(const struct node *self, struct err *err) {
    const struct node_consent *consent = &self->consent;
    // A frozen node must ask for consent itself when it resumes, and is then refused.
    const bool skips = loop_monotonic_ns() >= consent->asked_ns + SILENT_NS;
    for (uint32_t i = 0; i < consent->awaited_count && !skips; i++) {
        const struct transport_hello *hello =
            transport_connection_hello(self->transport, consent->awaited[i]);
        if (hello == NULL) { continue; }
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "the node at %s is connected but does not respond; resume or stop it, or "
                       "allow a timeout of 10 s",
                       hello->address);
    }
    // A node that has yielded must ask again, however long ago that was.
    if (!is_asking(self)) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "the other nodes responded too late; run `cluster init` again");
    }
    return STATUS_OK;
}
