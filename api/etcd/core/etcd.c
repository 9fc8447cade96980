// SPDX-License-Identifier: Apache-2.0
// Creates and destroys the modules.
#include "api/etcd/core/etcd.h"

#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

struct etcd *etcd_create(const struct etcd_config *config) {
    ASSERT(config->timers != NULL && config->table != NULL && config->map != NULL);
    ASSERT(config->memory_size > 0);
    struct etcd *self = mem_alloc(sizeof(*self));
    self->config = *config;
    self->memory.capacity = config->memory_size;
    etcd__keeper_create(self);
    etcd__history_create(self);
    return self;
}

void etcd_destroy(struct etcd *self) {
    if (self == NULL) { return; }
    if (self->destroy_contenders != NULL) { self->destroy_contenders(self); }
    etcd__keep_alives_destroy(self);
    etcd__history_destroy(self);
    etcd__keeper_destroy(self);
    etcd_counts_clear(self);
    ASSERT(self->memory.used == 0);
    fair_pool_deinit(&self->memory);
    mem_free(self);
}

void etcd_set_keyspace(struct etcd *self, uint32_t keyspace) {
    if (keyspace == self->keyspace) { return; }
    self->keyspace = keyspace;
    self->mark_fresh_until_ns = 0;
    self->isolated_until_ns = 0;
    etcd_counts_clear(self);
}
