// SPDX-License-Identifier: Apache-2.0
// admin_unchanged.h - answers administrative requests that change nothing, for users who are not
// administrators.
// Thread:     the shard loop.
// See:        api/access/README.md; tests/cluster/security/startup_test.py
#pragma once

#include "api/admin/admin_internal.h"

// If the user lacks the method's role, either answers that nothing needs to change or refuses the
// call. Returns false if the method's handler may run.
bool admin__answer_without_role(struct admin_call *call);

// admin_topic.c: describes a topic that exists.
Lightcone__V1__Topic *admin__topic(struct admin_call *call, const struct catalog_keyspace *keyspace,
                                   const char *name);
