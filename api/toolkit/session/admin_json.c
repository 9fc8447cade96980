// SPDX-License-Identifier: Apache-2.0
// The JSON forms that several commands share.
#include "api/toolkit/session/admin_json.h"

#include "api/toolkit/base/text.h"
#include "api/toolkit/session/columns.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/shard/shard.h"

#include <stdlib.h>
#include <string.h>

const char *admin_json_node_state(Lightcone__V1__NodeState state) {
    static const char *const names[] = {"unknown", "joining",        "live",    "suspect",
                                        "drained", "decommissioned", "leaving", "dead"};
    return (size_t)state < sizeof(names) / sizeof(names[0]) ? names[state] : "?";
}

const char *admin_json_skew_state(Lightcone__V1__SkewState state) {
    static const char *const names[] = {"unknown", "synced", "degraded", "quarantined"};
    return (size_t)state < sizeof(names) / sizeof(names[0]) ? names[state] : "?";
}

static void describe_node(struct columns *out, const Lightcone__V1__Node *node) {
    columns_fields(out, node, "id[NODE] state[STATE]");
    const bool ordered = node->state == LIGHTCONE__V1__NODE_STATE__NODE_STATE_DRAINED ||
                         node->state == LIGHTCONE__V1__NODE_STATE__NODE_STATE_LEAVING;
    cli_json_bool(out->json, "alive",
                  node->state == LIGHTCONE__V1__NODE_STATE__NODE_STATE_LIVE ||
                      (ordered && node->silent_ms == 0));
    columns_fields(out, node,
                   "silent_ms[SILENT FOR:ms|-] "
                   "disk_state(disk_state[DISK] disk_free_percent loop_busy_percent) "
                   "clock_state?[CLOCK] rpc_address[CLIENTS] peer_address[PEERS] region[REGION] "
                   "zone[ZONE] host?");
    if (node->disk_state[0] != '\0') {
        columns_cell(out, "LOAD", "%u%%", node->loop_busy_percent);
        columns_cell(out, "FREE", "%u%%", node->disk_free_percent);
    }
    cli_json_set(out->json, "latitude", json_real(node->latitude_microdegrees / 1e6));
    cli_json_set(out->json, "longitude", json_real(node->longitude_microdegrees / 1e6));
    columns_fields(out, node, "version");
}

static void describe_keyspace(struct columns *out, const Lightcone__V1__Keyspace *keyspace) {
    columns_fields(
        out, keyspace,
        "id[ID] name[NAME] replicas version retention_ms ttl_ms strict? etcd? "
        "options?{provenance? max_size? max_ops? max_bandwidth? used_size? manual_compaction?} "
        "home?{keyspace region number detached initializing removed} "
        "deletion?{since:time by left_ms} "
        "policy?{voters survive regions leaders read_regions? max_read_age_ms?}");
}

json_t *admin_json_keyspace(const Lightcone__V1__Keyspace *keyspace) {
    return admin_json_message(&keyspace->base);
}

json_t *admin_json_recovery(const Lightcone__V1__ShardRecovery *recovery) {
    return admin_json_message(&recovery->base);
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

const char *admin_json_display_name(const char *value) {
    static const char *const names[][2] = {
        {"(catalogue)", "(catalog)"}, {"sick", "unhealthy"}, {"whole", "ok"}};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (strcmp(value, names[i][0]) == 0) { return names[i][1]; }
    }
    return value;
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

static void describe_replica(struct columns *out, const Lightcone__V1__ShardReplica *replica) {
    const char *role = admin_json_replica_role(replica->role);
    columns_fields(out, replica, "node[MEMBER]");
    cli_json_string(out->json, "role", role);
    columns_cell(out, "ROLE", "%s%s", role, replica->outgoing != 0 ? ", was voter" : "");
    columns_fields(out, replica, "incarnation[INCARNATION] outgoing");
}

const char *admin_json_merge_state(const Lightcone__V1__Shard *shard) {
    if (shard->merge == LIGHTCONE__V1__SHARD_MERGE_STATE__SHARD_MERGE_STATE_PLANNED) {
        return "planned";
    }
    return shard->merge == LIGHTCONE__V1__SHARD_MERGE_STATE__SHARD_MERGE_STATE_CEDED ? "ceded"
                                                                                     : NULL;
}

void admin_json_describe_shard(struct columns *out, const Lightcone__V1__Shard *shard,
                               const char *keyspace_name) {
    struct admin_json_range range = admin_json_range_of(shard);
    json_t *object = out->json;
    columns_fields(out, shard, "id[SHARD]");
    cli_json_u64(object, "keyspace_id", range.keyspace);
    if (keyspace_name != NULL) { columns_text(out, "KEYSPACE", "keyspace", keyspace_name); }
    cli_json_bytes(object, "start", range.start);
    if (range.unbounded) {
        cli_json_string(object, "end", NULL);
    } else {
        cli_json_bytes(object, "end", range.end);
    }
    columns_fields(out, shard, "epoch[EPOCH] config_epoch leader[LEADER|?] term[TERM] version");
    const char *merge = admin_json_merge_state(shard);
    if (merge != NULL) { cli_json_string(object, "merge", merge); }
    columns_fields(out, shard, "replicas");
    json_t *targets = cli_json_array(object, "targets");
    for (size_t i = 0; i < shard->n_targets; i++) {
        (void)json_array_append_new(
            targets, json_pack("{s:I,s:s}", "node", (json_int_t)shard->targets[i]->node, "role",
                               admin_json_replica_role(shard->targets[i]->role)));
    }
}

json_t *admin_json_shard(const Lightcone__V1__Shard *shard, const char *keyspace_name) {
    json_t *object = json_object();
    admin_json_describe_shard(COLUMNS_MEMBERS_OF(object), shard, keyspace_name);
    return object;
}

json_t *admin_json_topic(const Lightcone__V1__Topic *topic) {
    return admin_json_message(&topic->base);
}

void admin_json_describe(struct columns *out, const ProtobufCMessage *message) {
    const ProtobufCMessageDescriptor *type = message->descriptor;
    const void *any = message;
    if (type == &lightcone__v1__node__descriptor) {
        describe_node(out, any);
    } else if (type == &lightcone__v1__keyspace__descriptor) {
        describe_keyspace(out, any);
    } else if (type == &lightcone__v1__shard_replica__descriptor) {
        describe_replica(out, any);
    } else if (type == &lightcone__v1__topic__descriptor) {
        columns_fields(out, any,
                       "keyspace[KEYSPACE] name[TOPIC] paused refusals_max "
                       "visibility_ms bytes_max deliveries_max");
    } else {
        ASSERT(type == &lightcone__v1__shard_recovery__descriptor);
        columns_fields(out, any,
                       "survivor last_term last_index config_epoch since(since:time by reason)");
    }
}

json_t *admin_json_message(const ProtobufCMessage *message) {
    json_t *object = json_object();
    admin_json_describe(COLUMNS_MEMBERS_OF(object), message);
    return object;
}
