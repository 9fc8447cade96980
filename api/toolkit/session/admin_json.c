// SPDX-License-Identifier: Apache-2.0
// The JSON forms that several commands share.
#include "api/toolkit/session/admin_json.h"

#include "api/toolkit/base/text.h"
#include "api/toolkit/session/json_fields.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/shard/shard.h"

#include <stdlib.h>

const char *admin_json_node_state(Lightcone__V1__NodeState state) {
    static const char *const names[] = {"unknown", "joining",        "live",    "suspect",
                                        "drained", "decommissioned", "leaving", "dead"};
    return (size_t)state < sizeof(names) / sizeof(names[0]) ? names[state] : "?";
}

const char *admin_json_skew_state(Lightcone__V1__SkewState state) {
    static const char *const names[] = {"unknown", "synced", "degraded", "quarantined"};
    return (size_t)state < sizeof(names) / sizeof(names[0]) ? names[state] : "?";
}

const char *admin_json_raft_role(Lightcone__V1__RaftRole role) {
    static const char *const names[] = {"unknown", "follower", "precandidate", "candidate",
                                        "leader"};
    return (size_t)role < sizeof(names) / sizeof(names[0]) ? names[role] : "?";
}

json_t *admin_json_node(const Lightcone__V1__Node *node) {
    json_t *object = json_of(node, "id state");
    const bool ordered = node->state == LIGHTCONE__V1__NODE_STATE__NODE_STATE_DRAINED ||
                         node->state == LIGHTCONE__V1__NODE_STATE__NODE_STATE_LEAVING;
    cli_json_bool(object, "alive",
                  node->state == LIGHTCONE__V1__NODE_STATE__NODE_STATE_LIVE ||
                      (ordered && node->silent_ms == 0));
    (void)json_fields(object, node,
                      "silent_ms disk_state(disk_state disk_free_percent) clock_state? rpc_address "
                      "peer_address region zone host?");
    (void)json_object_set_new(object, "latitude", json_real(node->latitude_microdegrees / 1e6));
    (void)json_object_set_new(object, "longitude", json_real(node->longitude_microdegrees / 1e6));
    return json_fields(object, node, "version");
}

json_t *admin_json_keyspace(const Lightcone__V1__Keyspace *keyspace) {
    return json_of(
        keyspace,
        "id name replicas version retention_ms ttl_ms strict? etcd? "
        "options?{provenance? max_size? max_ops? max_bandwidth? used_size? manual_compaction?} "
        "home?{keyspace region number detached initializing removed} "
        "deletion?{since:time by left_ms} "
        "policy?{voters survive regions leaders read_regions? max_read_age_ms?}");
}

json_t *admin_json_recovery(const Lightcone__V1__ShardRecovery *recovery) {
    return json_of(recovery,
                   "survivor last_term last_index config_epoch since(since:time by reason)");
}

void admin_json_cluster_id(json_t *object, ProtobufCBinaryData id) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    text_hex(&text, slice_make(id.data, id.len));
    text_add(&text, slice_make("", 1));
    cli_json_string(object, "cluster_id", id.len == 0 ? NULL : (const char *)text.data);
    buf_deinit(&text);
}

// --- Shards

static uint32_t prefix_of(struct slice key) {
    return key.size >= SHARD_KEYSPACE_PREFIX_SIZE ? shard_keyspace_of(key) : 0;
}

static struct slice without_prefix(struct slice key) {
    if (key.size <= SHARD_KEYSPACE_PREFIX_SIZE) { return SLICE_EMPTY; }
    return shard_user_key(key);
}

struct admin_json_range admin_json_range_of(const Lightcone__V1__Shard *shard) {
    struct slice start = slice_make(shard->start.data, shard->start.len);
    struct slice end = slice_make(shard->end.data, shard->end.len);
    struct admin_json_range range = {.keyspace = prefix_of(start)};
    range.start = without_prefix(start);
    range.end = without_prefix(end);
    range.unbounded = end.size == 0 || prefix_of(end) != range.keyspace;
    return range;
}

static int by_bytes(const void *a, const void *b) {
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

struct slice *admin_json_split_keys(const Lightcone__V1__MapGetResponse *map, uint32_t keyspace,
                                    size_t *out_count) {
    struct slice *cuts = mem_alloc_array(map->n_shards + 1, sizeof(*cuts));
    *out_count = 0;
    for (size_t i = 0; i < map->n_shards; i++) {
        const struct admin_json_range range = admin_json_range_of(map->shards[i]);
        if (range.keyspace == keyspace && range.start.size > 0) {
            cuts[(*out_count)++] = range.start;
        }
    }
    qsort(cuts, *out_count, sizeof(*cuts), by_bytes);
    return cuts;
}

const char *admin_json_replica_role(Lightcone__V1__ReplicaRole role) {
    switch (role) {
    case LIGHTCONE__V1__REPLICA_ROLE__REPLICA_ROLE_VOTER:
        return "voter";
    case LIGHTCONE__V1__REPLICA_ROLE__REPLICA_ROLE_LEARNER:
        return "learner";
    case LIGHTCONE__V1__REPLICA_ROLE__REPLICA_ROLE_LEAVING:
        return "leaving";
    case _LIGHTCONE__V1__REPLICA_ROLE_IS_INT_SIZE:
        break;
    }
    return "unknown";
}

const char *admin_json_health(Lightcone__V1__ReplicaHealth health) {
    switch (health) {
    case LIGHTCONE__V1__REPLICA_HEALTH__REPLICA_HEALTH_WHOLE:
        return "whole";
    case LIGHTCONE__V1__REPLICA_HEALTH__REPLICA_HEALTH_HOLLOW:
        return "hollow";
    case LIGHTCONE__V1__REPLICA_HEALTH__REPLICA_HEALTH_DAMAGED:
        return "damaged";
    case LIGHTCONE__V1__REPLICA_HEALTH__REPLICA_HEALTH_OUTRUN:
        return "outrun";
    case _LIGHTCONE__V1__REPLICA_HEALTH_IS_INT_SIZE:
        break;
    }
    return "unknown";
}

json_t *admin_json_replica(const Lightcone__V1__ShardReplica *replica) {
    json_t *object = json_of(replica, "node");
    cli_json_string(object, "role", admin_json_replica_role(replica->role));
    return json_fields(object, replica, "incarnation outgoing");
}

const char *admin_json_merge_state(const Lightcone__V1__Shard *shard) {
    if (shard->merge == LIGHTCONE__V1__SHARD_MERGE_STATE__SHARD_MERGE_STATE_PLANNED) {
        return "planned";
    }
    return shard->merge == LIGHTCONE__V1__SHARD_MERGE_STATE__SHARD_MERGE_STATE_CEDED ? "ceded"
                                                                                     : NULL;
}

json_t *admin_json_shard(const Lightcone__V1__Shard *shard, const char *keyspace_name) {
    struct admin_json_range range = admin_json_range_of(shard);
    json_t *object = json_of(shard, "id");
    cli_json_u64(object, "keyspace_id", range.keyspace);
    if (keyspace_name != NULL) { cli_json_string(object, "keyspace", keyspace_name); }
    cli_json_bytes(object, "start", range.start);
    if (range.unbounded) {
        cli_json_string(object, "end", NULL);
    } else {
        cli_json_bytes(object, "end", range.end);
    }
    (void)json_fields(object, shard, "epoch config_epoch leader term version");
    const char *merge = admin_json_merge_state(shard);
    if (merge != NULL) { cli_json_string(object, "merge", merge); }
    json_t *replicas = cli_json_array(object, "replicas");
    for (size_t i = 0; i < shard->n_replicas; i++) {
        (void)json_array_append_new(replicas, admin_json_replica(shard->replicas[i]));
    }
    json_t *targets = cli_json_array(object, "targets");
    for (size_t i = 0; i < shard->n_targets; i++) {
        (void)json_array_append_new(
            targets, json_pack("{s:I,s:s}", "node", (json_int_t)shard->targets[i]->node, "role",
                               admin_json_replica_role(shard->targets[i]->role)));
    }
    return object;
}

json_t *admin_json_topic(const Lightcone__V1__Topic *topic) {
    return json_of(topic,
                   "keyspace name paused refusals_max visibility_ms bytes_max deliveries_max");
}

json_t *admin_json_message(const ProtobufCMessage *message) {
    const ProtobufCMessageDescriptor *type = message->descriptor;
    const void *any = message;
    if (type == &lightcone__v1__node__descriptor) { return admin_json_node(any); }
    if (type == &lightcone__v1__keyspace__descriptor) { return admin_json_keyspace(any); }
    if (type == &lightcone__v1__topic__descriptor) { return admin_json_topic(any); }
    ASSERT(type == &lightcone__v1__shard_recovery__descriptor);
    return admin_json_recovery(any);
}
