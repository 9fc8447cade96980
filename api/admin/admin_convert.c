// SPDX-License-Identifier: Apache-2.0
// admin_convert.c - the catalogue's values as protobuf messages, in the memory of the call.

#include "api/admin/admin_keyspace.h"
#include "controlplane/catalog/catalog_host.h"
#include "dataplane/base/assert.h"
#include "dataplane/shard/shard_recovery.h"

#include <string.h>

void *admin__alloc(struct admin_call *call, size_t size) {
    ProtobufCAllocator *allocator = rpc_call_allocator(call->call);
    void *memory = allocator->alloc(allocator->allocator_data, size == 0 ? 1 : size);
    if (memory == NULL) { FATAL("an admin response does not fit in its arena"); }
    memset(memory, 0, size);
    return memory;
}

void *admin__new(struct admin_call *call, const ProtobufCMessageDescriptor *type) {
    void *message = admin__alloc(call, type->sizeof_message);
    protobuf_c_message_init(type, message);
    return message;
}

char *admin__text(struct admin_call *call, const char *text) {
    size_t size = strlen(text) + 1;
    char *copy = admin__alloc(call, size);
    memcpy(copy, text, size);
    return copy;
}

enum status admin__take_text(const char *field, const char *text, char *out, size_t size,
                             struct err *err) {
    for (size_t i = 0; text[i] != '\0'; i++) {
        if (i + 1 == size || text[i] < ' ' || text[i] > '~') {
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "%s: must be at most %zu bytes of printable ASCII", field, size - 1);
        }
    }
    memcpy(out, text, strlen(text) + 1);
    return STATUS_OK;
}

Lightcone__V1__ReplicaHealth admin__health(enum raft_health health) {
    if (health == RAFT_HOLLOW) { return LIGHTCONE__V1__REPLICA_HEALTH__REPLICA_HEALTH_HOLLOW; }
    return health == RAFT_DAMAGED ? LIGHTCONE__V1__REPLICA_HEALTH__REPLICA_HEALTH_DAMAGED
                                  : LIGHTCONE__V1__REPLICA_HEALTH__REPLICA_HEALTH_WHOLE;
}

ProtobufCBinaryData admin__bytes(struct admin_call *call, struct slice bytes) {
    ASSERT(bytes.size == 0 || bytes.data != NULL);
    ProtobufCBinaryData out = {bytes.size, admin__alloc(call, bytes.size)};
    if (bytes.size > 0) { memcpy(out.data, bytes.data, bytes.size); }
    return out;
}

static Lightcone__V1__NodeState node_state(enum catalog_node_state state) {
    switch (state) {
    case CATALOG_NODE_JOINING:
        return LIGHTCONE__V1__NODE_STATE__NODE_STATE_JOINING;
    case CATALOG_NODE_LIVE:
        return LIGHTCONE__V1__NODE_STATE__NODE_STATE_LIVE;
    case CATALOG_NODE_SUSPECT:
        return LIGHTCONE__V1__NODE_STATE__NODE_STATE_SUSPECT;
    case CATALOG_NODE_DRAINED:
        return LIGHTCONE__V1__NODE_STATE__NODE_STATE_DRAINED;
    case CATALOG_NODE_DECOMMISSIONED:
        return LIGHTCONE__V1__NODE_STATE__NODE_STATE_DECOMMISSIONED;
    case CATALOG_NODE_LEAVING:
        return LIGHTCONE__V1__NODE_STATE__NODE_STATE_LEAVING;
    case CATALOG_NODE_DEAD:
        return LIGHTCONE__V1__NODE_STATE__NODE_STATE_DEAD;
    case CATALOG_NODE_STATE_COUNT:
        break;
    }
    return LIGHTCONE__V1__NODE_STATE__NODE_STATE_UNSPECIFIED;
}

Lightcone__V1__Node *admin__node(struct admin_call *call, const struct catalog_node *node) {
    Lightcone__V1__Node *out = ADMIN_NEW(call, node);
    out->id = node->id.v;
    out->peer_address = admin__text(call, node->peer_address);
    out->rpc_address = admin__text(call, node->rpc_address);
    out->region = admin__text(call, node->region);
    out->zone = admin__text(call, node->zone);
    const struct slice host = catalog_host_name(node);
    out->host = memcpy(admin__alloc(call, host.size + 1), host.data, host.size);
    out->latitude_microdegrees = node->latitude_microdegrees;
    out->longitude_microdegrees = node->longitude_microdegrees;
    out->state = node_state(node->state);
    out->version = node->version;
    return out;
}

Lightcone__V1__Keyspace *admin__keyspace(struct admin_call *call,
                                         const struct catalog_keyspace *keyspace) {
    Lightcone__V1__Keyspace *out = ADMIN_NEW(call, keyspace);
    out->id = keyspace->id;
    out->name = admin__text(call, keyspace->name);
    out->replicas = keyspace->replicas;
    out->version = keyspace->version;
    out->policy = admin__policy(call, keyspace);
    out->deletion = admin__deletion(call, keyspace);
    out->retention_ms = keyspace->retention_ms;
    out->ttl_ms = keyspace->ttl_ms;
    out->options = admin__options(call, keyspace);
    out->named_at = keyspace->named_at.v;
    out->previously_named_at = keyspace->previously_named_at.v;
    out->strict = shard_is_strict(keyspace->id);
    out->etcd = shard_has_records(keyspace->id);
    if (!shard_is_home(keyspace->id)) { return out; }
    out->home = ADMIN_NEW(call, home);
    out->home->keyspace = admin__base_name(call, keyspace);
    out->home->number = shard_home_number(keyspace->id);
    out->home->region = admin__text(call, keyspace->homes.regions[out->home->number]);
    out->home->detached = keyspace->homes.detached;
    out->home->initializing = catalog_home_is_initializing(keyspace);
    out->home->removed = catalog_home_is_removed(keyspace);
    return out;
}

static Lightcone__V1__ReplicaRole replica_role(enum shard_role role) {
    switch (role) {
    case SHARD_LEARNER:
        return LIGHTCONE__V1__REPLICA_ROLE__REPLICA_ROLE_LEARNER;
    case SHARD_LEAVING:
        return LIGHTCONE__V1__REPLICA_ROLE__REPLICA_ROLE_LEAVING;
    case SHARD_VOTER:
    case SHARD_ROLE_COUNT:
        break;
    }
    return LIGHTCONE__V1__REPLICA_ROLE__REPLICA_ROLE_VOTER;
}

Lightcone__V1__ShardReplica *admin__replica(struct admin_call *call,
                                            const struct shard_replica *replica) {
    Lightcone__V1__ShardReplica *out = ADMIN_NEW(call, shard_replica);
    out->node = replica->node.v;
    out->role = replica_role(replica->role);
    out->incarnation = replica->incarnation;
    out->outgoing = replica->outgoing;
    return out;
}

Lightcone__V1__Shard *admin__shard(struct admin_call *call, const struct shard_descriptor *shard) {
    Lightcone__V1__Shard *out = ADMIN_NEW(call, shard);
    out->id = shard->id.v;
    out->start = admin__bytes(call, bytes_slice(shard->start));
    out->end = admin__bytes(call, bytes_slice(shard->end));
    out->epoch = shard->epoch;
    out->config_epoch = shard->config_epoch;
    out->version = shard->map_version;
    if (shard->merge != SHARD_MERGE_NONE) {
        out->merge = shard->merge == SHARD_MERGE_PLANNED
                         ? LIGHTCONE__V1__SHARD_MERGE_STATE__SHARD_MERGE_STATE_PLANNED
                         : LIGHTCONE__V1__SHARD_MERGE_STATE__SHARD_MERGE_STATE_CEDED;
    }
    struct shard_recovery recovery;
    if (shard_recovery_of(shard, &recovery)) { out->recovered_at = recovery.since.v; }
    const struct shard_descriptor *hint =
        shard_map_by_id(catalog_shard_map(node_core_catalog(admin__core(call))), shard->id);
    out->leader = hint != NULL ? hint->leader.v : shard->leader.v;
    out->term = hint != NULL ? hint->term : 0;
    out->n_replicas = shard->replica_count;
    out->replicas = admin__alloc(call, shard->replica_count * sizeof(*out->replicas));
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        out->replicas[i] = admin__replica(call, &shard->replicas[i]);
    }
    out->n_targets = shard->target_count;
    out->targets = admin__alloc(call, shard->target_count * sizeof(*out->targets));
    for (uint32_t i = 0; i < shard->target_count; i++) {
        struct shard_replica wanted = {.node = shard->targets[i].node,
                                       .role = shard->targets[i].role};
        out->targets[i] = admin__replica(call, &wanted);
    }
    return out;
}

void admin__add_warning(struct admin_call *call, char ***warnings, size_t *count,
                        const char *text) {
    char **longer = admin__alloc(call, (*count + 1) * sizeof(*longer));
    for (size_t i = 0; i < *count; i++) {
        longer[i] = (*warnings)[i];
    }
    longer[(*count)++] = admin__text(call, text);
    *warnings = longer;
}
