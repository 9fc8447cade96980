// SPDX-License-Identifier: Apache-2.0
// Every node sums the sizes in heartbeats by itself, so no alarm has to be raised or cleared.
#include "controlplane/node/node_quota.h"

#include "controlplane/node/node_core_internal.h"

const struct shard_options *node_core__options_of(void *ctx, uint32_t keyspace) {
    const struct node_core *self = ctx;
    const struct catalog_keyspace *found = catalog_keyspace_by_id(self->catalog, keyspace);
    return found != NULL ? &found->options : NULL;
}
