// SPDX-License-Identifier: Apache-2.0
// A corrupt data store cannot be repaired in place, because all shards share its files. The node
// moves its leaderships away, and keeps voting until the store is replaced (node_recovery.h).
#include "controlplane/node/health/node_health_internal.h"
#include "dataplane/base/minmax.h"
#include "dataplane/replica/replica_recover.h"
#include "dataplane/replica/replica_resign.h"
#include "storage/engine/engine_fault.h"

#define IO_ERROR_NS          UINT64_C(60000000000)
#define TRANSFER_INTERVAL_NS UINT64_C(5000000000)
#define FLUSH_INTERVAL_NS    UINT64_C(1000000000)

static void poll_log(struct node_core *core, uint64_t now_ns) {
    const struct node_host *host = node_host(core);
    struct node_corruption *self = &host->health->corruption;
    if (!raftlog_repair(host->log) && !self->in_log) { return; }
    const enum replica_repair state = replica_table_repair_state(host->table);
    self->in_log = state != REPLICA_REPAIR_NONE;
    if (state == REPLICA_REPAIR_NEEDS_FLUSH && now_ns >= self->flush_due_ns) {
        self->flush_due_ns = now_ns + FLUSH_INTERVAL_NS;
        node_host_request_flush(core);
    }
}

// A corrupt peer probably has other bad blocks. Going in member order gives each voter a turn.
static void transfer_to_next_voter(struct node_core *core, struct replica *replica) {
    const struct raft_membership *members = replica_members(replica);
    const struct raft_member *own = raft_membership_find(members, node_host(core)->id);
    for (uint32_t i = 1; own != NULL && i < members->count; i++) {
        const struct node_id node =
            members->members[(own - members->members + i) % members->count].node;
        const enum operations_fault fault = node_core_health_of(core, node).fault;
        if ((fault == OPERATIONS_HEALTHY || fault == OPERATIONS_FAULT_CORRUPT) &&
            replica_transfer(replica, node) == STATUS_OK) {
            return;
        }
    }
}

static void poll_data(struct node_core *core, uint64_t now_ns) {
    const struct node_host *host = node_host(core);
    struct node_corruption *self = &host->health->corruption;
    struct engine_fault fault;
    if (engine_take_fault(host->data, &fault)) {
        const uint64_t until_ns =
            fault.status == STATUS_CORRUPT ? UINT64_MAX : now_ns + IO_ERROR_NS;
        self->data_until_ns = max_u64(self->data_until_ns, until_ns);
    }
    if (now_ns >= self->data_until_ns) { return; }
    if (now_ns >= self->transfer_due_ns) {
        self->transfer_due_ns = now_ns + TRANSFER_INTERVAL_NS;
        (void)replica_table_give_away(host->table, RAFT_REASON_DISK);
    }
    for (uint32_t i = 0; i < replica_table_count(host->table); i++) {
        struct replica *replica = replica_table_at(host->table, i);
        if (replica_take_unreadable(replica, TRANSFER_INTERVAL_NS)) {
            transfer_to_next_voter(core, replica);
        }
    }
}

void node_corruption_poll(struct node_core *core) {
    const uint64_t now_ns = env_now(node_host(core)->env);
    poll_log(core, now_ns);
    poll_data(core, now_ns);
}

bool node_corruption_is_present(const struct node_core *core) {
    const struct node_host *host = node_host(core);
    return host->health->corruption.in_log || host->health->corruption.is_rebuilding ||
           node_host_has_closed_replica(core) ||
           env_now(host->env) < host->health->corruption.data_until_ns;
}

void node_corruption_set_rebuilding(struct node_core *core, bool is_rebuilding) {
    node_host(core)->health->corruption.is_rebuilding = is_rebuilding;
}

bool node_corruption_is_rebuilding(const struct node_core *core) {
    return node_host(core)->health->corruption.is_rebuilding;
}
