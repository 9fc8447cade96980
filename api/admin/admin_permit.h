// SPDX-License-Identifier: Apache-2.0
// admin_permit.h - grants, for the methods that users without the role operator may call.
// Invariants: a keyspace is judged by the id that the handler goes on with, in the same turn.
// Ownership:  as in admin_internal.h.
// Thread:     the loop.
// See:        api/admin/README.md; tests/cluster/security/users_test.py
#pragma once

#include "api/access/access_caller.h"
#include "api/access/access_view.h"
#include "api/admin/admin_internal.h"

// As admin__keyspace_of, for an operator or a caller with a grant on the keyspace.
const struct catalog_keyspace *admin__keyspace_granted(struct admin_call *call, const char *name,
                                                       uint32_t id);
// False: the call has failed.
bool admin__permit(struct admin_call *call, struct access_span span, enum access_use use);
// See the functions of access_view.h with these names.
bool admin__is_operator(struct admin_call *call);
bool admin__oversees(struct admin_call *call);
bool admin__shows(struct admin_call *call, uint32_t keyspace);
