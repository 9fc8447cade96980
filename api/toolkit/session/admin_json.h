// SPDX-License-Identifier: Apache-2.0
// admin_json.h - messages of the Admin service as JSON objects, and the names of their enums.
// Invariants: members are only ever added; timestamps stand twice, as decimal text and as time.
// Ownership:  the caller owns what it gets.
// Thread:     pure.
// See:        api/proto/lightcone.proto
#pragma once

#include "api/toolkit/session/columns.h"

const char *admin_json_node_state(Lightcone__V1__NodeState state);
const char *admin_json_skew_state(Lightcone__V1__SkewState state);
const char *admin_json_replica_role(Lightcone__V1__ReplicaRole role);
const char *admin_json_health(Lightcone__V1__ReplicaHealth health);
// Returns the word that text output shows for a value that JSON output has to keep.
const char *admin_json_display_name(const char *value);
// Adds the standard columns of a Node, Keyspace, Topic, ShardReplica or ShardRecovery to a row.
void admin_json_describe(struct columns *out, const ProtobufCMessage *message);
// Returns only their members.
json_t *admin_json_message(const ProtobufCMessage *message);
json_t *admin_json_keyspace(const Lightcone__V1__Keyspace *keyspace);
json_t *admin_json_recovery(const Lightcone__V1__ShardRecovery *recovery);
// "cluster_id" as hexadecimal digits, null when there is none.
void admin_json_cluster_id(json_t *object, ProtobufCBinaryData id);

// Where a shard's range begins and ends inside its keyspace.
struct admin_json_range {
    uint32_t keyspace;   // 0 = the catalogue's own shard
    struct slice start;  // without prefix
    struct slice end;    // without prefix; meaningless when unbounded
    bool unbounded;      // to the end of the keyspace
};
struct admin_json_range admin_json_range_of(const Lightcone__V1__Shard *shard);
// Returns a keyspace's split keys in ascending order, followed by an empty key that is not counted.
// They point into the map.
struct slice *admin_json_split_keys(const Lightcone__V1__MapGetResponse *map, uint32_t keyspace,
                                    size_t *out_count);
// Omits "keyspace" if the name is NULL.
void admin_json_describe_shard(struct columns *out, const Lightcone__V1__Shard *shard,
                               const char *keyspace_name);
json_t *admin_json_shard(const Lightcone__V1__Shard *shard, const char *keyspace_name);
// Returns NULL unless the shard is merging into its left neighbor.
const char *admin_json_merge_state(const Lightcone__V1__Shard *shard);
json_t *admin_json_topic(const Lightcone__V1__Topic *topic);
