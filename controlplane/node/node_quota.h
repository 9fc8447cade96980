// SPDX-License-Identifier: Apache-2.0
// node_quota.h - the options of keyspaces, and their usage of storage quotas.
// Invariants: usage is an estimate from heartbeats. It affects only what a leader proposes.
// Ownership:  the core owns one entry per keyspace with a quota.
// Thread:     the shard loop.
// See:        docs/how-to/quotas.md; tests/e2e/quota_test.py
#pragma once

#include "controlplane/node/node_core.h"

// As in gateway_config.
const struct shard_options *node_core__options_of(void *ctx, uint32_t keyspace);
