// SPDX-License-Identifier: Apache-2.0
// etcd_source.h - reads the etcd cluster that is imported, through any of its members.
// Invariants: it never writes. All responses come from one cluster, and none is older than the
//             last revision that was read. Memory use does not depend on the number of keys.
// Ownership:  the caller owns the struct. Responses belong to the arena; a visit borrows them.
// Thread:     one; calls block, and are retried during an outage.
// See:        api/cli/etcd/README.md; tests/cluster/etcd/import_test.py
#pragma once

#include "api/cli/base/cli.h"
#include "api/rpc/outbound.h"
#include "txn/etcd/etcd.pb-c.h"

enum { ETCD_SOURCE_MEMBERS_MAX = 16 };

struct etcd_source {
    struct cli *cli;
    const char *members[ETCD_SOURCE_MEMBERS_MAX];  // HOST:PORT
    size_t member_count;
    const struct rpc_outbound_tls *tls;  // NULL = plaintext
    const char *user;                    // NULL = none
    const char *password;
    int64_t revision;  // read-only: as of etcd_source_refresh
    // Private, and zero at first.
    struct rpc_outbound *link;
    size_t member;
    char *token;
    uint64_t cluster_id;
};

void etcd_source_deinit(struct etcd_source *self);

// Reads the current revision.
NODISCARD enum status etcd_source_refresh(struct etcd_source *self, struct err *err);

typedef enum status (*etcd_source_key_fn)(void *ctx, const Etcdpb__KeyValue *kv);
// Visits all keys in order, until a visit fails. With revision 0, each page has the newest values.
// SNAPSHOT_TOO_OLD: the revision was compacted.
NODISCARD enum status etcd_source_keys(struct etcd_source *self, int64_t revision,
                                       etcd_source_key_fn visit, void *ctx, struct err *err);

typedef enum status (*etcd_source_lease_fn)(void *ctx, int64_t id, int64_t ttl_s);
// Visits each lease with the TTL that it was granted.
NODISCARD enum status etcd_source_leases(struct etcd_source *self, etcd_source_lease_fn visit,
                                         void *ctx, struct err *err);

// Watches all keys, with their previous values. Any other call ends the watch.
NODISCARD enum status etcd_source_watch(struct etcd_source *self, int64_t after, struct err *err);
// Sets *out to NULL if nothing arrives for a moment. After UNAVAILABLE, start another watch.
// SNAPSHOT_TOO_OLD: the next changes were compacted.
NODISCARD enum status etcd_source_changes(struct etcd_source *self, Etcdpb__WatchResponse **out,
                                          struct err *err);

static inline struct slice etcd_source_slice(ProtobufCBinaryData bytes) {
    return slice_make(bytes.data, bytes.len);
}
