// SPDX-License-Identifier: Apache-2.0
// The libraries send a commit to its leader, so this node's replicas know who else is using it.
#include "txn/gateway/gateway_bulk.h"

#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_turns.h"
#include "txn/gateway/gateway_internal.h"

uint64_t gateway_pause_after_commit_ns(struct gateway *self, struct slice commit) {
    struct command_commit_reader reader;
    struct command_mutation first;
    if (command_commit_open(&reader, commit) != STATUS_OK) { return 0; }
    const uint64_t cost = shard_commit_cost(commit.size, reader.mutation_count);
    if (cost < SHARD_BULK_COST) { return 0; }
    reader = command_commit_mutations(commit);
    struct replica_table *table = router_table(self->config.router);
    return command_commit_each(&reader, &first) &&
                   replica_table_has_other_clients(table, shard_keyspace_of(first.key), false)
               ? replica_table_reserve_pause(table, cost)
               : 0;
}

bool gateway_has_other_clients(const struct gateway *self, uint32_t keyspace) {
    return replica_table_has_other_clients(router_table(self->config.router), keyspace, true);
}

void gateway_note_job_commit(struct gateway *self, uint32_t keyspace, struct txn_id txn) {
    replica_table_note_job_commit(router_table(self->config.router), keyspace, txn);
}

// With only one batch in flight, the job would starve behind the pauses of others. Clients that
// ignore theirs keep those a second long.
uint64_t gateway_pause_after_rows_ns(struct gateway *self, uint32_t row_count) {
    const uint64_t cost = shard_commit_cost(0, row_count);
    return min_u64(replica_table_reserve_pause(router_table(self->config.router), cost),
                   replica_pause_gap_ns_max(cost));
}
