// SPDX-License-Identifier: Apache-2.0
// admin_access.h - what the methods of grants and tokens share: the way of a change, the messages.
// Invariants: a change that the catalogue has made is answered OK, from its receipt alone.
// Ownership:  everything lives in the call's arena.
// Thread:     the shard loop.
// See:        api/admin/README.md
#pragma once

#include "api/admin/admin_internal.h"
#include "controlplane/catalog/catalog_access.h"

struct admin_access {
    struct catalog_access_change command;
    struct catalog_receipt receipt;
    char secret[CATALOG_SECRET_DIGITS + 1];  // of a new token
};

// Makes the state of a change, which call->progress holds from then on.
struct admin_access *admin__access_begin(struct admin_call *call, enum catalog_access_step step);
// Checks and proposes the change, and calls reply when all nodes that can be heard hold it. `st`
// other than OK fails the call with *err instead.
void admin__access_change(struct admin_call *call, enum status st, struct err *err,
                          void (*reply)(struct admin_call *call));
// Runs call->finish once all reachable nodes have confirmed call->version, or time runs out.
void admin__access_await(struct admin_call *call);
// Returns the nodes that are not known to hold the change.
uint32_t *admin__access_behind(struct admin_call *call, size_t *out_count);
// Copies a user's name from the request. INVALID_ARGUMENT: it is no name.
NODISCARD enum status admin__access_user(const char *text, char out[CATALOG_USER_SIZE],
                                         struct err *err);

// Returns the grants of a user, or of all for "".
Lightcone__V1__Grant **admin__grants(struct admin_call *call, const char *user, size_t *out_count);
Lightcone__V1__Token *admin__token(struct admin_call *call, const struct catalog_token *token);
