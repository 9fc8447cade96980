// SPDX-License-Identifier: Apache-2.0
// lightcone_url.h - liblightcone: connecting by URL, like the other clients.
// Invariants: an error never quotes a secret from the URL.
// Ownership:  the client is the caller's until lc_close.
// Thread:     any but a callback's; it blocks.
// See:        docs/reference/clients.md
#pragma once

#include "api/client/lightcone.h"

struct lc_url_options {
    const char *url;    // lightcone://HOST[:PORT][,...]/KEYSPACE[?tls=DIR]; NULL = $LIGHTCONE_URL
    const char *token;  // as for lc_connect_tls
    struct lc_config config;  // its addresses are ignored
    // Creates the keyspace unless it exists, with shards that are spread over text keys.
    bool create;
    uint32_t shard_count;  // 0 = 1
    bool *out_created;     // optional
};
// Calls lc_connect_tls and lc_keyspace. NOT_FOUND: there is no such keyspace.
NODISCARD enum status lc_connect_url(const struct lc_url_options *options,
                                     struct lc_client **out_client, uint32_t *out_keyspace,
                                     struct err *err);

enum {
    LC_URL_NO_STRICT = 1,  // a new keyspace is serializable, but not strictly
};
// Like lc_connect_url, with any of these flags.
NODISCARD enum status lc_connect_url_with(const struct lc_url_options *options, uint32_t flags,
                                          struct lc_client **out_client, uint32_t *out_keyspace,
                                          struct err *err);
