// SPDX-License-Identifier: Apache-2.0
// etcd_kv.h - the KV service.
// Invariants: a response shows the state at its header's revision. A write that may have been
//             applied is never reported as refused.
// Ownership:  see etcd_call.h. `done` may free the call, or start another.
// Thread:     the shard loop, outside the callbacks of the gateway and the router.
// See:        docs/internals/protocols/etcd.md
#pragma once

#include "txn/etcd/etcd_call.h"

// RangeRequest -> RangeResponse
void etcd_kv_range(struct etcd *self, struct etcd_call *call);
// PutRequest -> PutResponse
void etcd_kv_put(struct etcd *self, struct etcd_call *call);
// DeleteRangeRequest -> DeleteRangeResponse
void etcd_kv_delete_range(struct etcd *self, struct etcd_call *call);
// TxnRequest -> TxnResponse
void etcd_kv_txn(struct etcd *self, struct etcd_call *call);
// CompactionRequest -> HeaderResponse
void etcd_kv_compact(struct etcd *self, struct etcd_call *call);
