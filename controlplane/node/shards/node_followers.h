// SPDX-License-Identifier: Apache-2.0
// node_followers.h - copies of the holds that followers have on the first shards of keyspaces.
// Ownership:  the retention owns it.
// Thread:     the shard loop.
// See:        docs/internals/protocols/followers.md
#pragma once

#include "controlplane/node/shards/node_lane.h"

struct node_followers;

struct node_followers *node_followers_create(struct node_lane *lane);
// Call it after the router is destroyed.
void node_followers_destroy(struct node_followers *self);
// Returns this node's copy of the hold of the keyspace's first shard, and keeps it fresh. NULL: the
// shard needs none.
const struct command_hold *node_followers_first_hold(struct node_followers *self,
                                                     const struct shard_descriptor *shard);
// Frees the copies that are no longer used.
void node_followers_expire(struct node_followers *self);
