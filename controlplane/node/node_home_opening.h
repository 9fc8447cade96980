// SPDX-License-Identifier: Apache-2.0
// node_home_opening.h - opens an initializing home for clients once it has the data.
// Invariants: the home then has every commit that an open home acknowledged before it was added.
// Ownership:  the caller owns a list with one entry per initializing home that this node has led.
// Thread:     the shard loop.
// See:        docs/internals/protocols/active-active.md; tests/sim/home_opening_test.c
#pragma once

#include "controlplane/node/node_home_goal.h"

struct node_home_opening;

// Forgets the homes that are no longer initializing. Call it after the catalog has changed.
void node_home_opening_prune(struct node_home_opening **list, struct node_core *core);
// Call it regularly for an initializing home whose first shard this node leads.
void node_home_opening_tend(struct node_home_opening **list, struct node_core *core,
                            const struct catalog_keyspace *home);
void node_home_opening_on_goal(struct node_home_opening *list, struct node_home_goal goal);
// See node_home_silent_source.
uint32_t node_home_opening_silent_source(const struct node_home_opening *list,
                                         const struct node_core *core, uint32_t keyspace);
// Call it before the router ends.
void node_home_opening_clear(struct node_home_opening **list, struct node_core *core);
