// SPDX-License-Identifier: Apache-2.0
// etcd_lease.h - the Lease service.
// Invariants: a lease lasts for its TTL after the start of its grant, and of each acknowledged
//             keep-alive, unless it is revoked. Once it is reported gone, so are its keys.
// Ownership:  see etcd_call.h.
// Thread:     the shard loop.
// See:        docs/internals/protocols/etcd.md
#pragma once

#include "txn/etcd/etcd_call.h"

// LeaseGrantRequest -> LeaseGrantResponse
void etcd_lease_grant(struct etcd *self, struct etcd_call *call);
// LeaseRevokeRequest -> HeaderResponse
void etcd_lease_revoke(struct etcd *self, struct etcd_call *call);
// LeaseTimeToLiveRequest -> LeaseTimeToLiveResponse
void etcd_lease_time_to_live(struct etcd *self, struct etcd_call *call);
// Empty -> LeaseLeasesResponse
void etcd_lease_leases(struct etcd *self, struct etcd_call *call);
// LeaseKeepAliveRequest -> LeaseKeepAliveResponse, in order. Ends after the last response.
extern const struct etcd_stream_method etcd_lease_keep_alive;
