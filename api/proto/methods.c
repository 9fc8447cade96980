// SPDX-License-Identifier: Apache-2.0
// A request is classified as protobuf-c unpacks it, which is how its handler sees it: a second
// parser could read the same bytes as a plan that the handler reads as an order.
#include "api/proto/methods.h"

#include "api/proto/lightcone.pb-c.h"
#include "dataplane/base/assert.h"

#include <string.h>

#define PROTO_ACCESS_KEYS PROTO_ACCESS_DATA, .holds_keys = true
#define ROW(Service, Method, name, Messages, ACCESS, EFFECT, HANDLER) \
    {"/lightcone.v1." #Service "/" #Method, PROTO_ACCESS_##ACCESS, .effect = PROTO_##EFFECT},

static const struct proto_method METHODS[] = {
    {"/grpc.health.v1.Health/Check", .access = PROTO_ACCESS_PUBLIC},
    {"/grpc.health.v1.Health/Watch", .access = PROTO_ACCESS_PUBLIC},
    {"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", .access = PROTO_ACCESS_USER},
    {"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", .access = PROTO_ACCESS_USER},
    PROTO_METHODS(ROW)};

const struct proto_method *proto_method_find(const char *path) {
    for (size_t i = 0; i < sizeof(METHODS) / sizeof(METHODS[0]); i++) {
        if (strcmp(METHODS[i].path, path) == 0) { return &METHODS[i]; }
    }
    return NULL;
}

const ProtobufCMethodDescriptor *proto_method_types(const struct proto_method *self) {
    static const ProtobufCServiceDescriptor *const services[] = {&lightcone__v1__data__descriptor,
                                                                 &lightcone__v1__outbox__descriptor,
                                                                 &lightcone__v1__admin__descriptor};
    const char *name = strrchr(self->path, '/') + 1;
    const ProtobufCMethodDescriptor *types = NULL;
    for (size_t i = 0; i < sizeof(services) / sizeof(services[0]); i++) {
        if (strncmp(self->path + 1, services[i]->name, strlen(services[i]->name)) == 0) {
            types = protobuf_c_service_descriptor_get_method_by_name(services[i], name);
        }
    }
    ASSERT(types != NULL);
    return types;
}

#define IS(name) (request->descriptor == &lightcone__v1__##name##_request__descriptor)
#define AS(Name) ((const Lightcone__V1__##Name##Request *)(const void *)request)

bool proto_request_only_reads(const ProtobufCMessage *request) {
    if (IS(cluster_settings)) { return AS(ClusterSettings)->n_set == 0; }
    if (IS(token_list)) { return AS(TokenList)->hashes == 0; }
    if (IS(node_change)) { return AS(NodeChange)->plan != 0; }
    if (IS(shard_place)) { return AS(ShardPlace)->plan != 0; }
    if (IS(shard_unsafe_recover)) { return AS(ShardUnsafeRecover)->confirm == 0; }
    if (IS(cluster_unsafe_recover)) { return AS(ClusterUnsafeRecover)->confirm == 0; }
    return IS(shard_retain) && AS(ShardRetain)->pin == NULL && AS(ShardRetain)->release == 0 &&
           AS(ShardRetain)->backup == NULL;
}

bool proto_request_only_reports(const ProtobufCMessage *request) {
    if (IS(follower_set)) { return AS(FollowerSet)->claim == 0; }
    return IS(shard_retain) && AS(ShardRetain)->backup != NULL && AS(ShardRetain)->ttl_ms == 0;
}

bool proto_request_is_declarative(const ProtobufCMessage *request) {
    return IS(keyspace_create) || IS(topic_create) || IS(topic_alter) || IS(topic_delete);
}

bool proto_method_may_resend(const struct proto_method *self, const ProtobufCMessage *request) {
    return self->effect == PROTO_READS || self->effect == PROTO_IDEMPOTENT ||
           (request != NULL && proto_request_only_reads(request));
}
