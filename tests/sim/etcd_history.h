// SPDX-License-Identifier: Apache-2.0
// etcd_history.h - checks calls of the etcd API against a replay of the keyspace's events.
// Invariants: keys are single bytes, values are unique, and no lease id is used twice.
// Ownership:  messages are borrowed; the caller owns the struct, which starts zeroed.
// Thread:     one.
// See:        tests/sim/etcd_history_test.c
#pragma once

#include "api/etcd/core/etcd.pb-c.h"

#include <stdbool.h>

enum { ETCD_HISTORY_MAX = 20000 };

struct etcd_history_call {
    const ProtobufCMessage *request;
    const ProtobufCMessage *response;  // NULL after an error
    int64_t seen_revision;             // the highest revision that anyone had seen at its start
    bool is_in_doubt;
};

struct etcd_history_lease {
    uint64_t promised_ns;  // it must last until then
    uint64_t revoked_ns;   // when the first Revoke began; 0 = never
    uint64_t missed_ns;    // when a call first found it gone; 0 = never
};

struct etcd_history {
    struct etcd_history_call calls[ETCD_HISTORY_MAX];
    struct etcd_history_lease leases[ETCD_HISTORY_MAX];  // by id
    Etcdpb__Event *events[ETCD_HISTORY_MAX];
    uint64_t seen_ns[ETCD_HISTORY_MAX];  // when a watch first got each event
    uint32_t call_count;
    uint32_t lease_count;
    uint32_t event_count;
    // Set by the check.
    bool is_explained[ETCD_HISTORY_MAX];
    uint32_t expiries;     // that deleted keys
    uint32_t unconfirmed;  // writes that applied although their call failed
};

int64_t etcd_history_revision(const ProtobufCMessage *response);
// Records a watch's event at this position, or compares it with what other watches got there.
void etcd_history_add_event(struct etcd_history *self, uint32_t position, Etcdpb__Event *event,
                            uint64_t now_ns);
// Fails the cmocka case unless the history is valid. All leases must have ended.
void etcd_history_check(struct etcd_history *self);
