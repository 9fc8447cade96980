// SPDX-License-Identifier: Apache-2.0
// store_writer.h - a node's write buffer, with events in place of the store writer thread.
// Invariants: without a buffer in the plan, and while the node is down, node->data is the store.
// Ownership:  the node owns the buffer, and loses it in a crash.
// Thread:     confined to the world.
// See:        tests/sim/README.md "Slow stores"
#pragma once

#include "tests/sim/node.h"

void sim_store_writer_start(struct sim_node *node);
// Discards the buffer.
void sim_store_writer_stop(struct sim_node *node);
void sim_store_writer_turn(struct sim_node *node);
// Moves the buffer to the store at the start of a flush. Returns false if the disk is full.
bool sim_store_writer_drain(struct sim_node *node);

// Like sim_engine_digest_range, but includes the buffer. With one, it reads the whole range.
uint64_t sim_data_digest(const struct sim_node *node, enum engine_family family, struct slice start,
                         struct slice end);
