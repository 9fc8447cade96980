// SPDX-License-Identifier: Apache-2.0
// admin_options.h - converts the provenance setting and the limits of a keyspace.
// Invariants: only methods that need the cluster's admin role change them, so no tenant can.
// Ownership:  messages live as long as the call.
// Thread:     the shard loop.
// See:        docs/how-to/quotas.md; tests/cluster/admin/quota_test.py
#pragma once

#include "api/admin/admin_internal.h"
#include "controlplane/catalog/catalog_orders.h"

// Returns NULL if the keyspace has none.
Lightcone__V1__KeyspaceOptions *admin__options(struct admin_call *call,
                                               const struct catalog_keyspace *keyspace);
// Adds the options of a request, which may be NULL, to the command.
NODISCARD enum status admin__take_options(const Lightcone__V1__KeyspaceOptions *given,
                                          struct catalog_alter_keyspace *out, struct err *err);
// Adds a warning if the keyspace has used 80% of its quota.
void admin__warn_of_quota(struct admin_call *call, const struct catalog_keyspace *keyspace,
                          char ***warnings, size_t *count);
