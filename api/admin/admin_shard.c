// SPDX-License-Identifier: Apache-2.0
// admin_shard.c - shards: listed from this node's map, shown with what their replicas say,
// leadership transferred.

#include "api/admin/admin_internal.h"
#include "controlplane/node/node_operations.h"
#include "controlplane/operations/operations_load.h"
#include "dataplane/base/assert.h"

#include <assert.h>

enum { ADMIN_SHARDS_DEFAULT = 1000, ADMIN_SHARDS_MAX = 10000 };

bool admin__keyspace_asked(struct admin_call *call, const char *name, uint32_t id,
                           uint32_t *out_id) {
    *out_id = 0;
    if (name[0] == '\0' && id == 0) { return true; }
    const struct catalog_keyspace *keyspace = admin__keyspace_of(call, name, id);
    if (keyspace != NULL) { *out_id = keyspace->id; }
    return keyspace != NULL;
}

uint32_t admin__shard_keyspace(const struct shard_descriptor *shard) {
    const struct slice start = bytes_slice(shard->start);
    return start.size >= SHARD_KEYSPACE_PREFIX_SIZE ? shard_keyspace_of(start) : 0;
}

bool admin__shard_is_shown(const struct catalog *catalog, const struct shard_descriptor *shard) {
    const uint32_t keyspace = admin__shard_keyspace(shard);
    return keyspace == 0 || catalog_keyspace_shown(catalog, keyspace) != NULL;
}

void admin__shard_list(struct admin_call *call) {
    const Lightcone__V1__ShardListRequest *request = (const void *)call->request;
    uint32_t keyspace = 0;
    if (!admin__keyspace_asked(call, request->keyspace, request->keyspace_id, &keyspace)) {
        return;
    }
    uint32_t limit = request->limit == 0 ? ADMIN_SHARDS_DEFAULT : request->limit;
    if (limit > ADMIN_SHARDS_MAX) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "limit", "a page can hold at most 10000 shards");
        return;
    }
    struct catalog *catalog = node_core_catalog(admin__core(call));
    const struct shard_map *map = catalog_shard_map(catalog);
    const struct operations *operations = node_core_operations(admin__core(call));
    Lightcone__V1__ShardListResponse response = LIGHTCONE__V1__SHARD_LIST_RESPONSE__INIT;
    response.shards = admin__alloc(call, limit * sizeof(*response.shards));
    const struct shard_descriptor *at =
        shard_map_at_or_after(map, slice_make(request->resume.data, request->resume.len));
    while (at != NULL && response.n_shards < limit) {
        if (keyspace == 0 ? admin__shard_is_shown(catalog, at)
                          : admin__shard_keyspace(at) == keyspace) {
            // The catalogue's own entry shows what was ordered, too; the map routes.
            const struct shard_descriptor *entry = catalog_shard(catalog, at->id);
            const bool current = entry != NULL && entry->epoch == at->epoch;
            Lightcone__V1__Shard *shard = admin__shard(call, current ? entry : at);
            const struct operations_usage usage = operations_usage_of(operations, at);
            shard->size_mib = operations_size_mib(operations, at->id);
            shard->commits_per_second = usage.commits;
            shard->cross_shard_per_second = usage.crossing;
            response.shards[response.n_shards++] = shard;
        }
        at = at->end->size == 0 ? NULL : shard_map_at_or_after(map, bytes_slice(at->end));
    }
    response.more = at != NULL;
    if (at != NULL) { response.resume = admin__bytes(call, bytes_slice(at->start)); }
    admin__reply(call, &response.base);
}

static Lightcone__V1__RaftRole role_of(enum raft_role role) {
    switch (role) {
    case RAFT_FOLLOWER:
        return LIGHTCONE__V1__RAFT_ROLE__RAFT_ROLE_FOLLOWER;
    case RAFT_PRECANDIDATE:
        return LIGHTCONE__V1__RAFT_ROLE__RAFT_ROLE_PRECANDIDATE;
    case RAFT_CANDIDATE:
        return LIGHTCONE__V1__RAFT_ROLE__RAFT_ROLE_CANDIDATE;
    case RAFT_LEADER:
        return LIGHTCONE__V1__RAFT_ROLE__RAFT_ROLE_LEADER;
    case RAFT_ROLE_COUNT:
        break;
    }
    return LIGHTCONE__V1__RAFT_ROLE__RAFT_ROLE_UNSPECIFIED;
}

static void fill_whole(Lightcone__V1__ReplicaStatus *out, const struct replica_frontiers *f) {
    out->incarnation = f->incarnation;
    out->config_epoch = f->config_epoch;
    out->health = admin__health(f->health);
    out->snapshot_in = f->snapshot_in;
    out->snapshot_in_bytes = f->snapshot_in_bytes;
    out->snapshot_in_total = f->snapshot_in_total;
    out->snapshots_out = f->snapshots_out;
    out->snapshot_out_bytes = f->snapshot_out_bytes;
    out->snapshot_out_total = f->snapshot_out_total;
    out->digest_index = f->digest_index;
    out->digest = f->digest;
}

static Lightcone__V1__ReplicaStatus *status_of(struct admin_call *call, uint32_t node,
                                               const struct node_replica_status *item) {
    Lightcone__V1__ReplicaStatus *out = ADMIN_NEW(call, replica_status);
    out->node = node;
    if (item == NULL) { return out; }
    const struct replica_frontiers *f = &item->frontiers;
    // Of a node without a replica, nothing but that it answers is told.
    out->present = item->present;
    out->reachable = item->present;
    if (!item->present) { return out; }
    fill_whole(out, f);
    out->role = role_of(f->role);
    out->term = f->term;
    out->leader = f->leader.v;
    out->last = f->last;
    out->durable = f->durable;
    out->applied = f->applied;
    out->commit = f->commit;
    out->trim = f->trim;
    out->closed = f->closed.v;
    static_assert((int)REPLICA_HELD_BY_SILENCE ==
                      (int)LIGHTCONE__V1__CLOSED_HOLD__CLOSED_HOLD_SILENCE,
                  "the names of the interface follow those of the replica");
    out->closed_hold = (Lightcone__V1__ClosedHold)f->closed_hold;
    out->ceiling = f->ceiling.v;
    out->lease_remaining_us = f->lease_remaining_us;
    out->pending = f->pending;
    return out;
}

static Lightcone__V1__ShardMembers *members_of(struct admin_call *call,
                                               const struct node_members_status *members) {
    if (members->leader.v == 0) { return NULL; }
    Lightcone__V1__ShardMembers *out = ADMIN_NEW(call, shard_members);
    out->leader = members->leader.v;
    out->config_epoch = members->config_epoch;
    out->committed_epoch = members->committed_epoch;
    out->members = admin__alloc(call, members->count * sizeof(*out->members));
    for (uint32_t i = 0; i < members->count; i++) {
        Lightcone__V1__ShardMember *member = ADMIN_NEW(call, shard_member);
        member->replica = admin__replica(call, &members->members[i]);
        member->match = members->matches[i];
        member->lag = members->last > member->match ? members->last - member->match : 0;
        out->members[out->n_members++] = member;
    }
    out->step = admin__text(call, replica_members_step_name(members->progress.step));
    out->text = admin__text(call, members->progress.text);
    out->waited_ms = members->waited_ms;
    return out;
}

static const struct node_replica_status *find_item(const struct node_replica_status *items,
                                                   uint32_t count, struct node_id node) {
    for (uint32_t i = 0; i < count; i++) {
        if (node_id_equal(items[i].node, node)) { return &items[i]; }
    }
    return NULL;
}

// A replica does not know by itself that its leader has trimmed what it needs.
static void mark_outrun(const Lightcone__V1__ShardShowResponse *response,
                        const struct node_replica_status *leader) {
    for (size_t i = 0; i < response->n_replicas; i++) {
        Lightcone__V1__ReplicaStatus *replica = response->replicas[i];
        const bool whole = replica->present &&
                           replica->health == LIGHTCONE__V1__REPLICA_HEALTH__REPLICA_HEALTH_WHOLE;
        if (whole &&
            (replica->snapshot_in || (leader != NULL && replica->last < leader->frontiers.trim))) {
            replica->health = LIGHTCONE__V1__REPLICA_HEALTH__REPLICA_HEALTH_OUTRUN;
        }
    }
}

// A replica that says it leads overrides this node's hint, unless its term is older.
static void correct_leader(Lightcone__V1__Shard *shard, const struct node_replica_status *items,
                           uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        const struct replica_frontiers *f = &items[i].frontiers;
        if (!items[i].present || f->role != RAFT_LEADER || f->term < shard->term) { continue; }
        shard->leader = items[i].node.v;
        shard->term = f->term;
    }
}

// The members by the catalogue, answering or not, then whoever else answered and holds a replica or
// is to hold one.
static void shown(struct node_status_call *status, const struct node_replica_status *items,
                  uint32_t count) {
    struct admin_call *call =
        (struct admin_call *)(void *)((char *)status - offsetof(struct admin_call, status));
    const struct shard_descriptor *shard =
        catalog_shard(node_core_catalog(admin__core(call)), status->shard);
    if (shard == NULL) {
        admin__shard_not_found(call, status->shard.v);
        return;
    }
    Lightcone__V1__ShardShowResponse response = LIGHTCONE__V1__SHARD_SHOW_RESPONSE__INIT;
    response.shard = admin__shard(call, shard);
    correct_leader(response.shard, items, count);
    response.recovery = admin__recovery(call, shard);
    response.members = members_of(call, &status->members);
    response.replicas =
        admin__alloc(call, (shard->replica_count + count) * sizeof(*response.replicas));
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        struct node_id node = shard->replicas[i].node;
        response.replicas[response.n_replicas++] =
            status_of(call, node.v, find_item(items, count, node));
    }
    for (uint32_t i = 0; i < count; i++) {
        if (shard_descriptor_has_node(shard, items[i].node)) { continue; }
        response.replicas[response.n_replicas++] = status_of(call, items[i].node.v, &items[i]);
    }
    mark_outrun(&response, find_item(items, count, status->members.leader));
    admin__reply(call, &response.base);
}

void admin__shard_show(struct admin_call *call) {
    const Lightcone__V1__ShardShowRequest *request = (const void *)call->request;
    call->status = (struct node_status_call){.shard = {request->shard}, .done = shown};
    if (node_core_shard_status(admin__core(call), &call->status) != STATUS_OK) {
        admin__shard_not_found(call, request->shard);
    }
}

// Orders the transfer. False while the target is not ready to lead: its log lags, or it was not
// heard for a moment, as happens on a busy machine. Both pass by themselves.
static bool transfer_is_settled(struct admin_call *call) {
    const Lightcone__V1__ShardTransferLeaderRequest *request = (const void *)call->request;
    struct replica *replica =
        replica_table_find(node_core_table(admin__core(call)), (struct shard_id){request->shard});
    call->outcome = replica == NULL || !replica_is_leader(replica)
                        ? STATUS_NOT_LEADER
                        : replica_transfer(replica, (struct node_id){request->target_node});
    return call->outcome != STATUS_FAILED_PRECONDITION && call->outcome != STATUS_UNAVAILABLE;
}

static const char *transfer_refusal(enum status st) {
    if (st == STATUS_INVALID_ARGUMENT) { return "the node is not a voter of the shard"; }
    if (st == STATUS_FAILED_PRECONDITION) {
        return "the node is not ready to lead: it is unreachable or its log is behind; see `shard "
               "show`";
    }
    if (st == STATUS_UNAVAILABLE) {
        return "another leadership transfer is in progress for this shard";
    }
    return status_text(st);
}

static void transfer_answer(struct admin_call *call) {
    const Lightcone__V1__ShardTransferLeaderRequest *request = (const void *)call->request;
    struct node_core *core = admin__core(call);
    const struct shard_id id = {request->shard};
    if (call->outcome == STATUS_NOT_LEADER) {
        const struct shard_descriptor *shard =
            shard_map_by_id(catalog_shard_map(node_core_catalog(core)), id);
        struct rpc_error error = {.status = STATUS_NOT_LEADER,
                                  .leader_node = shard == NULL ? 0 : shard->leader.v};
        rpc_fail(call->call, &error);
        return;
    }
    if (call->outcome != STATUS_OK) {
        admin__fail(call, call->outcome, "target_node", transfer_refusal(call->outcome));
        return;
    }
    Lightcone__V1__ShardTransferLeaderResponse response =
        LIGHTCONE__V1__SHARD_TRANSFER_LEADER_RESPONSE__INIT;
    const struct replica *replica = replica_table_find(node_core_table(core), id);
    response.leader = replica_leader(replica, &response.term).v;
    admin__reply(call, &response.base);
}

// LIMIT: only the leader itself can be asked; the command sends the call to it.
void admin__shard_transfer_leader(struct admin_call *call) {
    const Lightcone__V1__ShardTransferLeaderRequest *request = (const void *)call->request;
    const struct catalog *catalog = node_core_catalog(admin__core(call));
    if (catalog_shard(catalog, (struct shard_id){request->shard}) == NULL) {
        admin__shard_not_found(call, request->shard);
        return;
    }
    if (transfer_is_settled(call)) {
        transfer_answer(call);
    } else {
        admin__wait(call, transfer_is_settled, transfer_answer);
    }
}
