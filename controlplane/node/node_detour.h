// SPDX-License-Identifier: Apache-2.0
// node_detour.h - routes peer messages around a broken link, through a third node.
// Invariants: a message is forwarded at most once, and reaches only the boot that it was sent to;
//             nothing extra is sent while all links work.
// Ownership:  all in the config is borrowed; bodies are borrowed for the call.
// Thread:     the shard loop.
// See:        docs/internals/protocols/replication.md; tests/sim/progress_test.c
#pragma once

#include "controlplane/catalog/catalog.h"
#include "dataplane/port/env.h"
#include "dataplane/support/support.h"

struct node_detours;

struct node_detours_config {
    struct node_id self;
    uint32_t boot;
    const struct env *env;  // sends directly
    const struct catalog *catalog;
    const struct support *support;
};

struct node_link_status {
    uint64_t broken_ns;  // how long the link has been broken in either direction; 0 = it works
    uint64_t silent_ns;  // how long nothing has arrived over the broken link
    struct node_id via;  // forwards the messages; 0 = no detour
    struct node_id partitioned_from;  // a node that this one reaches but the peer does not, or 0
};
struct node_link_status node_detours_status(const struct node_detours *self, struct node_id peer);
// Returns whether this node sees, or either end has reported, that the link between them is broken.
bool node_detours_is_broken(const struct node_detours *self, struct node_id a, struct node_id b);

struct node_detours *node_detours_create(const struct node_detours_config *config);
void node_detours_destroy(struct node_detours *self);
// Updates the routes and reports broken links. Called with each round of gossip.
void node_detours_check(struct node_detours *self);
// Notes a message that has arrived directly.
void node_detours_note_heard(struct node_detours *self, struct node_id peer);
enum status node_detours_on_links(struct node_detours *self, struct node_id from,
                                  struct slice body);

struct node_forwarded {
    struct node_id origin;
    enum peer_message_type type;
    struct slice body;
};
// Forwards, drops or opens an envelope. Sets `out` only if there is a message for this node.
enum status node_detours_on_envelope(struct node_detours *self, struct node_id from,
                                     struct slice body, struct node_forwarded *out);
// These implement the core's env.
void node_detours_send(struct node_detours *self, struct node_id peer, enum peer_message_type type,
                       struct slice body);
bool node_detours_is_crowded(const struct node_detours *self, struct node_id peer);
struct env_queue node_detours_queue(const struct node_detours *self, struct node_id peer,
                                    bool direct);
