// SPDX-License-Identifier: Apache-2.0
// etcd_watch.h - the Watch service.
// Invariants: a watch gets each event of its range once and in order, or is canceled. Only
//             fragments divide a revision. No event is sent before its commit is published.
// Ownership:  `struct etcd` owns the shared state; a stream owns its watches.
// Thread:     the shard loop.
// See:        docs/internals/protocols/etcd.md
#pragma once

#include "txn/etcd/etcd_call.h"

// Takes WatchRequests and sends WatchResponses. The stream outlives its last request.
//
// `caller.permits` is asked again before each message with events. If another keyspace takes the
// name, the transport must end the stream. Watches that resume there end as compacted.
extern const struct etcd_stream_method etcd_watch_method;
