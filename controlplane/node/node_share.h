// SPDX-License-Identifier: Apache-2.0
// node_share.h - gives the gateway's fair sharing the distances and activity of other nodes, and
// the gateway its rate limits.
// Invariants: distances and activity are hints, which affect only how long commits wait.
// Ownership:  keeps no state.
// Thread:     the shard loop.
// See:        txn/gateway/gateway_share.h
#pragma once

#include "controlplane/node/node_core.h"

struct operations;

// Turns fair sharing on. `window_size` is as in gateway_share_config.
void node_core_share_fairly(struct node_core *self, uint64_t window_size);
// Notes the keyspaces whose leaders report requests. Call it every second.
void node_core__share_note(struct node_core *self, const struct operations *operations);
// Copies the rate limits from the catalog. Call it when that changes.
void node_core__set_rates(struct node_core *self);
