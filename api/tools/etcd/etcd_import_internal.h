// SPDX-License-Identifier: Apache-2.0
// etcd_import_internal.h - the source and the steps of `lightcone etcd import`.
// See:        api/tools/etcd/README.md; tests/cluster/etcd/import_test.py
#pragma once

#include "api/etcd/core/etcd.pb-c.h"
#include "api/rpc/outbound.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/bulk/pipeline.h"
#include "api/toolkit/session/session.h"

// --- Reads the etcd cluster that is imported, through any of its members.
// Invariants: it never writes. All responses come from one cluster, and none is older than the last
//             revision that was read. Memory use does not depend on the number of keys.
// Ownership:  the caller owns the struct. Responses belong to the arena; a visit borrows them.
// Thread:     one; calls block, and are retried during an outage.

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

// --- Writes etcd's keys and leases into a record keyspace, and compares the two.
// Invariants: every function can be repeated, also by a later run. Of two writes of a key, the
//             later one wins.
// Ownership:  the caller owns the struct, which borrows the source, the session and `err`.

struct etcd_copy {
    struct etcd_source *source;
    const struct session *session;
    struct err *err;  // describes any failure
    // Read-only. These count the latest pass over the keys or leases.
    uint64_t key_count;
    uint64_t difference_count;
    uint64_t lease_count;
    // Private.
    struct pipeline *pipeline;
    struct buf record;
};

// The caller sets the first three fields, and zeroes the rest.
void etcd_copy_init(struct etcd_copy *self);
void etcd_copy_deinit(struct etcd_copy *self);

// Compares all keys with those at a revision (0 = the newest of each page), and corrects the
// differences. Fails if any key does not fit, after naming it. With a revision, it also replaces
// the reserved keys by the index of the keys that have leases.
NODISCARD enum status etcd_copy_keys(struct etcd_copy *self, int64_t revision);
NODISCARD enum status etcd_copy_event(struct etcd_copy *self, const Etcdpb__Event *event);
// Writes each lease with its full TTL. Call it after etcd_copy_keys with a revision.
NODISCARD enum status etcd_copy_leases(struct etcd_copy *self);
// Waits until all writes so far are committed.
NODISCARD enum status etcd_copy_flush(struct etcd_copy *self);

// --- The phases of `lightcone etcd import`.
// Invariants: the keyspace is served only after a full comparison has found no difference, and only
//             if etcd has since changed by nothing but the end of leases.
// Thread:     the main thread, because it handles SIGINT.

// Reports the result or the failure.
enum cli_exit etcd_import(struct etcd_source *source, const char *keyspace, bool follows);
