// SPDX-License-Identifier: Apache-2.0
// etcd_fixture.h - a fleet of three nodes that serve the etcd API, for cmocka cases.
// Invariants: the keyspace is split at "h" and "p". After setup, nodes 1, 2 and 3 lead LEFT, RIGHT
//             and THIRD, which has the reserved keys.
// Ownership:  teardown frees all responses. Every call and stream must have ended before.
// Thread:     one.
// See:        tests/sim/merge_fixture.h, for `fleet`, `lead` and AWAIT
#pragma once

#include "api/etcd/core/etcd.h"
#include "tests/sim/merge_fixture.h"

struct request {
    struct etcd_call call;
    bool has_ended;
    void *response;  // a copy; NULL after an error
    int code;
    char text[ERR_MESSAGE_SIZE];
};

extern struct etcd *etcds[4];  // by node; NULL while it is down
extern uint32_t keyspace;
// For the requests that start later. Setup resets them.
extern struct etcd_caller request_caller;
extern uint32_t request_timeout_ms;

int etcd_setup(void **state);
int etcd_teardown(void **state);
void stop_node(uint32_t node);
void start_node(uint32_t node);

ProtobufCBinaryData binary(const char *text);
// Returns a deep copy that lasts until teardown.
void *keep_message(const ProtobufCMessage *message);
// Copies the message.
void request_start(struct request *self, uint32_t node, etcd_method_fn method,
                   const ProtobufCMessage *message);
// Runs the fleet until the request ends, and returns its response.
void *request_wait(struct request *self);
// These run a whole request, and assert how it ends.
void *request_succeeds(uint32_t node, etcd_method_fn method, const ProtobufCMessage *message);
void request_fails(uint32_t node, etcd_method_fn method, const ProtobufCMessage *message,
                   const struct etcd_error *error);

// Returns the revision.
int64_t put(uint32_t node, const char *key, const char *value, int64_t lease);
// Returns NULL if the key is absent.
Etcdpb__KeyValue *get(uint32_t node, const char *key);
