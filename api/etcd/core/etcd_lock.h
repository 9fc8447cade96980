// SPDX-License-Identifier: Apache-2.0
// etcd_lock.h - the Lock and Election services.
// Invariants: a contender's key is the name, a slash and its lease id in hexadecimal. The key with
//             the lowest create revision holds the lock or leads, as in the Go client's recipes.
// Ownership:  see etcd_call.h.
// Thread:     the shard loop.
// See:        docs/internals/protocols/etcd.md
#pragma once

#include "txn/etcd/etcd_call.h"

// LockRequest -> LockResponse. May have no deadline.
void etcd_lock(struct etcd *self, struct etcd_call *call);
// UnlockRequest -> HeaderResponse
void etcd_unlock(struct etcd *self, struct etcd_call *call);
// CampaignRequest -> CampaignResponse. May have no deadline.
void etcd_election_campaign(struct etcd *self, struct etcd_call *call);
// ProclaimRequest -> HeaderResponse
void etcd_election_proclaim(struct etcd *self, struct etcd_call *call);
// LeaderRequest -> LeaderResponse
void etcd_election_leader(struct etcd *self, struct etcd_call *call);
// ResignRequest -> HeaderResponse
void etcd_election_resign(struct etcd *self, struct etcd_call *call);
// One LeaderRequest -> a LeaderResponse for each leader and each value that it proclaims.
extern const struct etcd_stream_method etcd_election_observe;
