// SPDX-License-Identifier: Apache-2.0
// heat_internal.h - what the node's sample and the searches for split keys share.
// Invariants: as in heat.h.
// Ownership:  payloads are borrowed for the call.
// Thread:     the shard loop.
// See:        txn/heat/README.md
#pragma once

#include "txn/heat/heat.h"

// Returns the head of the list of running searches.
struct heat_search **heat__searches(struct heat *self);
bool heat__needs_leader(enum command_kind kind, struct slice payload);
// Offers a request to the shard's searches in the list.
void heat__search_note(struct heat_search *list, struct shard_id shard, enum command_kind kind,
                       struct slice payload);
