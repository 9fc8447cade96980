// SPDX-License-Identifier: Apache-2.0
// admin_access.h - access control in admin calls.
// Ownership:  everything lives in the call's arena.
// Thread:     the shard loop.
// See:        api/admin/README.md; tests/cluster/security/users_test.py
#pragma once

#include "api/access/access.h"
#include "api/admin/admin_internal.h"
#include "controlplane/catalog/catalog_access.h"

// --- Changing grants and tokens ---
// Invariants: a change that the catalog has made is answered OK, from its receipt alone.

struct admin_access {
    struct catalog_access_change command;
    struct catalog_receipt receipt;
    char secret[CATALOG_SECRET_DIGITS + 1];  // of a new token
};

// Makes the state of a change, which call->progress holds from then on.
struct admin_access *admin__access_begin(struct admin_call *call, enum catalog_access_step step);
// Checks and proposes the change, and calls reply when all reachable nodes hold it. `st`
// other than OK fails the call with *err instead.
void admin__access_change(struct admin_call *call, enum status st, struct err *err,
                          void (*reply)(struct admin_call *call));
// Runs call->finish once all reachable nodes have confirmed call->version, or time runs out.
void admin__access_await(struct admin_call *call);
// Returns the nodes that are not known to hold the change.
uint32_t *admin__access_behind(struct admin_call *call, size_t *out_count);
// Copies a user's name from the request. INVALID_ARGUMENT: it is not a valid name.
NODISCARD enum status admin__access_user(const char *text, char out[CATALOG_USER_SIZE],
                                         struct err *err);

// Returns the grants of a user, or of all for "". With `claims`, it includes the groups'.
Lightcone__V1__Grant **admin__grants(struct admin_call *call, const char *user,
                                     const struct sso_claims *claims, size_t *out_count);
Lightcone__V1__Token *admin__token(struct admin_call *call, const struct catalog_token *token);

// --- Checking grants, in methods that do not require the operator role ---
// Invariants: a keyspace is checked by the id that the handler then uses, in the same turn.

// As admin__keyspace_of, for an operator or a caller with a grant on the keyspace.
const struct catalog_keyspace *admin__keyspace_granted(struct admin_call *call, const char *name,
                                                       uint32_t id);
// False: the call has failed.
bool admin__permit(struct admin_call *call, struct access_span span, enum access_use use);
// See the access_view functions with these names.
bool admin__is_operator(struct admin_call *call);
bool admin__oversees(struct admin_call *call);
bool admin__sees_catalog(struct admin_call *call);
// Returns whether the caller's grants cover the span. It records and logs nothing.
bool admin__covers(struct admin_call *call, struct access_span span, enum access_use use);
bool admin__shows(struct admin_call *call, uint32_t keyspace);
