// SPDX-License-Identifier: Apache-2.0
// lookup.h - resolves a DNS name to all its addresses, on a thread that nobody has to wait for.
// Invariants: a lookup that is abandoned frees itself when the resolver returns.
// Ownership:  the caller owns a lookup until lc__lookup_release.
// Thread:     any.
// See:        api/client/README.md "Choosing a node"
#pragma once

#include "api/client/lightcone.h"

enum { LC_NUMERIC_ADDRESS_SIZE = 80 };

struct lc_addresses {
    char items[LC_ADDRESSES_MAX][LC_NUMERIC_ADDRESS_SIZE];
    uint32_t count;
};

struct lc_lookup;

// Returns whether the host of "host:port" is a name rather than an IP address.
bool lc__is_name(const char *address);
struct lc_lookup *lc__lookup_start(const char *address);
// Returns NULL until the lookup has ended. The list is empty unless there are several addresses.
const struct lc_addresses *lc__lookup_result(const struct lc_lookup *self);
// NULL is allowed.
void lc__lookup_release(struct lc_lookup *self);
