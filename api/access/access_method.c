// SPDX-License-Identifier: Apache-2.0
// A request is judged as protobuf-c unpacks it, which is how its handler sees it: a second parser
// could read the same bytes as a plan that the handler reads as an order.
#include "api/access/access_method.h"

#include "api/proto/lightcone.pb-c.h"

#include <string.h>

static bool lists_settings(const void *request) {
    return ((const Lightcone__V1__ClusterSettingsRequest *)request)->n_set == 0;
}

static bool omits_hashes(const void *request) {
    return ((const Lightcone__V1__TokenListRequest *)request)->hashes == 0;
}

static bool plans_nodes(const void *request) {
    return ((const Lightcone__V1__NodeChangeRequest *)request)->plan != 0;
}

static bool plans_members(const void *request) {
    return ((const Lightcone__V1__ShardPlaceRequest *)request)->plan != 0;
}

static bool plans_recovery(const void *request) {
    return ((const Lightcone__V1__ShardUnsafeRecoverRequest *)request)->confirm == 0;
}

static bool plans_rebuild(const void *request) {
    return ((const Lightcone__V1__ClusterUnsafeRecoverRequest *)request)->confirm == 0;
}

static bool lists_pins(const void *request) {
    const Lightcone__V1__ShardRetainRequest *retain = request;
    return retain->pin == NULL && retain->release == 0 && retain->backup == NULL;
}

#define DATA          "/lightcone.v1.Data/"
#define OUTBOX        "/lightcone.v1.Outbox/"
#define ADMIN         "/lightcone.v1.Admin/"
#define REQUEST(name) (&lightcone__v1__##name##_request__descriptor)

static const struct access_method METHODS[] = {
    {"/grpc.health.v1.Health/Check", .level = ACCESS_PUBLIC},
    {"/grpc.health.v1.Health/Watch", .level = ACCESS_PUBLIC},
    {DATA "Hello", .level = ACCESS_PUBLIC},

    {"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", .level = ACCESS_USER},
    {"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", .level = ACCESS_USER},
    {ADMIN "WhoAmI", .level = ACCESS_USER},
    {ADMIN "ClusterStatus", .level = ACCESS_USER},
    {ADMIN "MapGet", .level = ACCESS_USER},
    {ADMIN "KeyspaceList", .level = ACCESS_USER},
    {ADMIN "KeyspaceHomes", .level = ACCESS_OPERATOR},
    {ADMIN "TopicList", .level = ACCESS_USER},
    {OUTBOX "Tally", .level = ACCESS_USER},

    {DATA "Read", .level = ACCESS_DATA},
    {DATA "Scan", ACCESS_DATA, .holds_keys = true},
    {DATA "Count", .level = ACCESS_DATA},
    {DATA "Commit", .level = ACCESS_DATA},
    {DATA "TxnStatus", .level = ACCESS_DATA},
    {DATA "Batch", .level = ACCESS_DATA},
    {DATA "Transact", ACCESS_DATA, .holds_keys = true},
    {DATA "Watch", ACCESS_DATA, .holds_keys = true},
    {OUTBOX "Show", .level = ACCESS_DATA},
    {OUTBOX "Subscribe", ACCESS_DATA, .holds_keys = true},
    {OUTBOX "Amend", ACCESS_DATA, .change = REQUEST(outbox_amend)},
    {ADMIN "KeyHistory", .level = ACCESS_DATA},
    {ADMIN "NodeRescue", .level = ACCESS_DATA},

    {ADMIN "NodeList", .level = ACCESS_OPERATOR},
    {ADMIN "NodeShow", .level = ACCESS_OPERATOR},
    {ADMIN "NodeSkew", .level = ACCESS_OPERATOR},
    {ADMIN "NodeLog", .level = ACCESS_OPERATOR},
    {ADMIN "NodeInspect", .level = ACCESS_OPERATOR},
    {ADMIN "OpList", .level = ACCESS_OPERATOR},
    {ADMIN "ShardList", .level = ACCESS_OPERATOR},
    {ADMIN "ShardShow", .level = ACCESS_OPERATOR},
    {ADMIN "ShardHeat", .level = ACCESS_OPERATOR},
    {ADMIN "ShardTroubles", .level = ACCESS_OPERATOR},
    {ADMIN "TxnList", .level = ACCESS_OPERATOR},
    {ADMIN "TxnWhy", .level = ACCESS_OPERATOR},
    {ADMIN "TxnTrace", .level = ACCESS_OPERATOR},
    {ADMIN "GrantList", .level = ACCESS_OPERATOR},

    {ADMIN "TokenList", ACCESS_ADMIN, .change = REQUEST(token_list), .only_looks = omits_hashes},
    {ADMIN "ClusterSettings", ACCESS_ADMIN, .change = REQUEST(cluster_settings),
     .only_looks = lists_settings},
    {ADMIN "ClusterUnsafeRecover", ACCESS_ADMIN, .change = REQUEST(cluster_unsafe_recover),
     .only_looks = plans_rebuild},
    {ADMIN "NodeChange", ACCESS_ADMIN, .change = REQUEST(node_change), .only_looks = plans_nodes},
    {ADMIN "ShardPlace", ACCESS_ADMIN, .change = REQUEST(shard_place), .only_looks = plans_members},
    {ADMIN "ShardUnsafeRecover", ACCESS_ADMIN, .change = REQUEST(shard_unsafe_recover),
     .only_looks = plans_recovery},
    {ADMIN "ShardRetain", ACCESS_ADMIN, .change = REQUEST(shard_retain), .only_looks = lists_pins},

    {ADMIN "ClusterInit", ACCESS_ADMIN, .change = REQUEST(cluster_init)},
    {ADMIN "ClusterUpgrade", ACCESS_ADMIN, .change = REQUEST(cluster_upgrade)},
    {ADMIN "KeyspaceCreate", ACCESS_ADMIN, .change = REQUEST(keyspace_create)},
    {ADMIN "KeyspaceAlter", ACCESS_ADMIN, .change = REQUEST(keyspace_alter)},
    {ADMIN "KeyspaceDelete", ACCESS_ADMIN, .change = REQUEST(keyspace_retire)},
    {ADMIN "KeyspaceRestore", ACCESS_ADMIN, .change = REQUEST(keyspace_retire)},
    {ADMIN "KeyspaceErase", ACCESS_ADMIN, .change = REQUEST(keyspace_retire)},
    {ADMIN "KeyspaceFence", ACCESS_ADMIN, .change = REQUEST(keyspace_fence)},
    {ADMIN "RecordExport", .level = ACCESS_ADMIN},
    {ADMIN "RecordImport", ACCESS_ADMIN, .change = REQUEST(record_import)},
    {ADMIN "TopicCreate", ACCESS_ADMIN, .change = REQUEST(topic_create)},
    {ADMIN "TopicAlter", ACCESS_ADMIN, .change = REQUEST(topic_alter)},
    {ADMIN "TopicDelete", ACCESS_ADMIN, .change = REQUEST(topic_delete)},
    {ADMIN "ShardCancel", ACCESS_ADMIN, .change = REQUEST(shard_cancel)},
    {ADMIN "ShardSplit", ACCESS_ADMIN, .change = REQUEST(shard_split)},
    {ADMIN "ShardMerge", ACCESS_ADMIN, .change = REQUEST(shard_merge)},
    {ADMIN "ShardTransferLeader", ACCESS_ADMIN, .change = REQUEST(shard_transfer_leader)},
    {ADMIN "GrantAdd", ACCESS_ADMIN, .change = REQUEST(grant_add)},
    {ADMIN "GrantRemove", ACCESS_ADMIN, .change = REQUEST(grant_remove)},
    {ADMIN "TokenCreate", ACCESS_ADMIN, .change = REQUEST(token_create)},
    {ADMIN "TokenRevoke", ACCESS_ADMIN, .change = REQUEST(token_revoke)},
    {ADMIN "NodeTrustClock", ACCESS_ADMIN, .change = REQUEST(node_trust_clock)},
    {ADMIN "DevBlock", ACCESS_ADMIN, .change = REQUEST(dev_block)},
    {ADMIN "DevClock", ACCESS_ADMIN, .change = REQUEST(dev_clock)},
};

const struct access_method *access_method_find(const char *path) {
    for (size_t i = 0; i < sizeof(METHODS) / sizeof(METHODS[0]); i++) {
        if (strcmp(METHODS[i].path, path) == 0) { return &METHODS[i]; }
    }
    return NULL;
}
