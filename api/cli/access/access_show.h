// SPDX-License-Identifier: Apache-2.0
// access_show.h - prints grants and tokens as text and JSON.
// Invariants: members of JSON objects are only ever added.
// Ownership:  messages are borrowed; the caller owns the JSON that it gets.
// Thread:     one.
// See:        api/cli/README.md; tests/cluster/security/grant_test.py
#pragma once

#include "api/toolkit/session/columns.h"

// Returns "reader" and so on; NULL for no role, "unknown" for one of a later release.
const char *access_show_role(Lightcone__V1__Role role);
struct columns *access_show_grants(struct cli *cli, Lightcone__V1__Grant *const *grants,
                                   size_t count);
#define ACCESS_GRANT_LAYOUT ">ID, USER, ROLE, KEYSPACE, PREFIX, TOPIC, AUDIT, ~BY, ~AT"
#define ACCESS_TOKEN_FIELDS \
    "id[ID] user[USER] expires:time[EXPIRES|never] expired by[BY|-] at:time[AT]"

// Warns of each node that has not confirmed a change.
void access_show_behind(struct cli *cli, const uint32_t *nodes, size_t count);

// Ends a change. With --format json it prints the object with the change's members. It also
// warns of the nodes that are behind. Drops the object.
void access_show_change(struct cli *cli, json_t *object, const void *response);
