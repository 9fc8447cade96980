// SPDX-License-Identifier: Apache-2.0
// The libraries send a commit to its leader, so this node's replicas know who else is using it.
#include "txn/gateway/gateway_bulk.h"

#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_turns.h"
#include "txn/gateway/gateway_internal.h"

uint64_t gateway_pause_after_commit_ns(struct gateway *self, struct slice key,
                                       struct slice commit) {
    if (!gateway_has_other_clients(self, shard_keyspace_of(key))) { return 0; }
    return replica_table_reserve_pause(router_table(self->config.router),
                                       command_commit_cost(commit));
}

bool gateway_has_other_clients(const struct gateway *self, uint32_t keyspace) {
    return replica_table_has_other_clients(router_table(self->config.router), keyspace);
}

// With only one batch in flight, the job would starve behind the pauses of other jobs.
uint64_t gateway_pause_after_rows_ns(struct gateway *self, uint32_t row_count) {
    const uint64_t cost = shard_commit_cost(0, row_count);
    return min_u64(replica_table_reserve_pause(router_table(self->config.router), cost),
                   replica_pause_gap_ns_max(cost));
}
