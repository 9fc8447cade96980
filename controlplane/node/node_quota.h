// SPDX-License-Identifier: Apache-2.0
// node_quota.h - tracks how much of its storage quota each keyspace uses.
// Invariants: usage is an estimate from heartbeats. It affects only what a leader proposes.
// Ownership:  the core owns one entry per keyspace with a quota.
// Thread:     the shard loop.
// See:        docs/how-to/quotas.md; tests/cluster/admin/quota_test.py
#pragma once

#include "controlplane/node/node_core.h"

// Returns the bytes that count toward the keyspace's quota.
uint64_t node_quota_used(const struct node_core *self, uint32_t keyspace);

// Recomputes the usage of all quotas. Called about once per second.
void node_core__quotas_update(struct node_core *self);
void node_core__quotas_deinit(struct node_core *self);
// As in participant_config.
const char *node_core__quota_refusal(void *ctx, const struct replica *replica, size_t size);
