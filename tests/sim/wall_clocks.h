// SPDX-License-Identifier: Apache-2.0
// wall_clocks.h - wall clocks that are wrong by hours or days, and the checker of true time.
// Invariants: while most clocks are right, no HLC or mark leads true time by a minute, and no
//             commit lags it by more than clock.doubt_ms and a minute.
// Ownership:  the world owns it.
// Thread:     confined to the world.
// See:        tests/sim/README.md "Large clock errors"
#pragma once

#include "tests/sim/node.h"

struct sim_wall_clocks {
    int64_t healed_offset_us;  // from true time
    uint64_t outage_us;        // true time that passed at once, while all nodes were down
    uint32_t wrong;            // bit set of the nodes whose clock was ever wrong
};

// Sets the node's wall clock ahead or back by at least an hour. False if too many are wrong.
bool sim_wall_clocks_break(struct sim_node *node, struct prng *prng);
// Lets 15 to 45 minutes pass, once per run. All nodes must be down.
void sim_wall_clocks_outage(struct sim_world *world, struct prng *prng);
// If too few nodes are left to confirm the time, trusts the clocks in doubt, as an operator would.
// Returns whether there were any.
bool sim_wall_clocks_trust(struct sim_world *world);
// Called when a node is the first to apply an entry.
void sim_wall_clocks_entry(const struct sim_node *node, struct shard_id shard,
                           const struct log_entry *entry);
// Called when a node has created its core.
void sim_wall_clocks_boot(struct sim_node *node);
// Returns how long shards keep outcomes, which allows for large clock errors.
uint64_t sim_outcomes_kept_us(const struct sim_plan *plan);
// Called after each turn of a node.
void sim_wall_clocks_turn(struct sim_wall_clocks *self, const struct sim_node *node);
