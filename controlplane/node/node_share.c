// SPDX-License-Identifier: Apache-2.0
// A quiet keyspace may never use the gateways of a greedy one, which learn of it from heartbeats.
#include "controlplane/node/node_core_internal.h"
#include "controlplane/node/node_limits.h"
#include "controlplane/operations/operations_load.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "txn/gateway/gateway_share.h"

// The usual estimate of distance rises with load, and would widen the windows that cause the load.
static uint64_t shortest_round_trip_ns(void *ctx, struct node_id node) {
    const struct node_core *self = ctx;
    const struct hlc_skew_peer *peer = hlc_skew_find(&self->skew, node.v);
    if (peer == NULL || peer->sample_count == 0) { return 0; }
    uint64_t shortest_us = UINT64_MAX;
    for (uint32_t i = 0; i < peer->sample_count; i++) {
        shortest_us = min_u64(shortest_us, peer->samples[i].round_trip_us);
    }
    return shortest_us * 1000;
}

void node_core_share_fairly(struct node_core *self, uint64_t window_size) {
    const struct gateway_share_config config = {window_size, shortest_round_trip_ns, self};
    gateway_share_configure(self->gateway, &config);
}

void node_core__share_note(struct node_core *self, const struct operations *operations) {
    for (uint32_t i = 0; i < catalog_shard_count(self->catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(self->catalog, i);
        if (shard_id_equal(shard->id, SHARD_CATALOG)) { continue; }
        const struct operations_usage usage = operations_usage_of(operations, shard);
        if (usage.known && usage.rate > 0) {
            ASSERT(shard->start != NULL);
            gateway_share_note(self->gateway, shard_keyspace_of(bytes_slice(shard->start)));
        }
    }
}

void node_core__set_rates(struct node_core *self) {
    for (uint32_t i = 0; i < catalog_keyspace_count(self->catalog); i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(self->catalog, i);
        if (keyspace->options.max_ops != 0 || keyspace->options.max_bandwidth != 0) {
            gateway_rate_set(self->gateway, keyspace->id, keyspace->name, &keyspace->options);
        }
    }
    gateway_rate_sweep(self->gateway);
}
