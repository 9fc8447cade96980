// SPDX-License-Identifier: Apache-2.0
// node_skew.h - what a node thinks of its clock, and what follows: whether it leads and
// coordinates.
// Invariants: a quarantined node gives its leaderships away, obeys no transfer to it, campaigns
//             only where nobody else can win, and coordinates nothing; it votes, follows and serves
//             its replicas; a node alone, or one that sees no majority agree, is never quarantined.
// Ownership:  the clock, see node_clock.h.
// Thread:     confined to the shard loop.
// See:        controlplane/node/README.md; docs/internals/protocols/clocks.md "Skew"
#pragma once

#include "controlplane/node/clock/node_clock.h"
#include "dataplane/hlc/hlc_skew.h"
#include "txn/router/router.h"

enum { NODE_SKEW_TEXT_SIZE = 400 };

// Names the table whose leaderships are given away. Call it before the first turn.
void node_skew_set_table(struct node_clock *self, struct replica_table *table);
// The catalogue or the peers changed: who counts, and where they are.
void node_skew_update_peers(struct node_clock *self);
// Ends the exchanges with the nodes that the catalog has removed.
void node_skew_forget_removed(struct node_clock *self);
// After a boot: lets majorities count once the catalogue has told which nodes there are.
void node_skew_complete(struct node_clock *self);
// Judges when an answer came or `due`, and acts on it.
void node_skew_turn(struct node_clock *self, bool due);
// As the latest exchanges show it.
enum router_wall node_skew_wall_of(const struct node_clock *self, struct node_id node);
// The state that was last acted upon.
enum hlc_skew_state node_skew_state(const struct node_clock *self);

// All that is known: read-only.
const struct hlc_skew *node_skew_measurements(const struct node_clock *self);
// Whether clients' commits and strong reads may start here. If not, and text is given, it says how
// far the clock is off and which other node to ask.
bool node_skew_may_coordinate(const struct node_clock *self, char text[NODE_SKEW_TEXT_SIZE]);
