// SPDX-License-Identifier: Apache-2.0
// etcd_lease_fixture.h - lease calls, streams, and a service that can be paused between its steps.
// Invariants: etcds[PAUSED] does nothing except in run_paused and pause_after.
// Ownership:  the test closes its streams; teardown frees the rest.
// Thread:     one.
// See:        tests/sim/etcd_fixture.h
#pragma once

#include "api/etcd/core/etcd.h"
#include "tests/sim/etcd_fixture.h"

// A request with the given fields, such as MESSAGE(PutRequest, put_request, .lease = 1).
#define MESSAGE(type, name, ...) \
    (&(Etcdpb__##type){PROTOBUF_C_MESSAGE_INIT(&etcdpb__##name##__descriptor), __VA_ARGS__}.base)
#define GRANT(lease, seconds) \
    MESSAGE(LeaseGrantRequest, lease_grant_request, .id = (lease), .ttl = (seconds))
#define REVOKE(lease)     MESSAGE(LeaseRevokeRequest, lease_revoke_request, .id = (lease))
#define KEEP_ALIVE(lease) MESSAGE(LeaseKeepAliveRequest, lease_keep_alive_request, .id = (lease))
#define TIME_TO_LIVE(lease) \
    MESSAGE(LeaseTimeToLiveRequest, lease_time_to_live_request, .id = (lease), .keys = true)

enum { PAUSED = 0, HOUR = 3600 };

struct test_stream {
    struct etcd_stream stream;
    const struct etcd_stream_method *method;  // NULL unless it is open
    bool is_full;
    bool wants_request;
    uint32_t count;  // of responses
    void *last;
    void (*received)(struct test_stream *self);  // may be NULL
};

int lease_teardown(void **state);

void stream_open(struct test_stream *self, uint32_t node, const struct etcd_stream_method *method,
                 const ProtobufCMessage *request);
void stream_send(struct test_stream *self, const ProtobufCMessage *request);
void stream_close(struct test_stream *self);

void grant(int64_t lease, int64_t ttl);
void revoke_lease(int64_t lease);
// Returns the TTL in the response.
int64_t keep_alive(uint32_t node, int64_t lease);
Etcdpb__LeaseTimeToLiveResponse *time_to_live(int64_t lease);
// Counts the reserved keys of one kind.
uint64_t reserved_count(uint8_t kind);

// Creates etcds[PAUSED] on a node.
void create_paused(uint32_t node);
void run_paused(uint32_t ms);
// Runs it until it is about to see the result of a call whose lowest user key has this prefix.
void pause_after(enum command_kind kind, const char *prefix);
