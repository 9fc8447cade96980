// SPDX-License-Identifier: Apache-2.0
// node_quota.h - tracks how much of its storage quota each keyspace uses.
// Invariants: usage is an estimate from heartbeats. It affects only what a leader proposes.
// Ownership:  it keeps one entry per keyspace with a quota; all in the config is borrowed.
// Thread:     the shard loop.
// See:        docs/how-to/quotas.md; tests/cluster/admin/quota_test.py
#pragma once

#include "controlplane/catalog/catalog.h"
#include "controlplane/operations/operations.h"
#include "dataplane/replica/replica.h"
#include "txn/apply/apply.h"

struct node_quotas;

struct node_quotas_config {
    const struct env *env;
    struct catalog *catalog;
    const struct operations *operations;
    struct apply *apply;
};

struct node_quotas *node_quotas_create(const struct node_quotas_config *config);
void node_quotas_destroy(struct node_quotas *self);
// Recomputes the usage of all quotas; call it about once per second. Returns whether the data store
// should be flushed, so that its sizes are up to date.
bool node_quotas_update(struct node_quotas *self);
// Returns the bytes that count toward the keyspace's quota.
uint64_t node_quotas_used(const struct node_quotas *self, uint32_t keyspace);
// Implements participant_config.quota_refusal.
const char *node_quotas_refusal(const struct node_quotas *self, const struct replica *replica,
                                size_t size);
