// SPDX-License-Identifier: Apache-2.0
// url.h - parses lightcone://HOST[:PORT][,HOST[:PORT]...]/KEYSPACE[?tls=DIR].
// Invariants: accepts the same URLs as the other clients. An error never quotes a password or the
//             value of an option, which may be a secret.
// Ownership:  the result holds copies.
// Thread:     pure.
// See:        docs/reference/clients.md; tests/clients/libraries/urls.json
#pragma once

#include "dataplane/base/err.h"

#include <limits.h>

#define LC_URL_SCHEME "lightcone://"

enum { LC_URL_ADDRESSES_SIZE = 1024, LC_URL_KEYSPACE_SIZE = 128 };

struct lc_url {
    char addresses[LC_URL_ADDRESSES_SIZE];  // "host:port,host:port"
    char keyspace[LC_URL_KEYSPACE_SIZE];    // NAME or NAME@REGION
    char certs[PATH_MAX];                   // as lc_connect_tls takes them; empty = not given
};

// INVALID_ARGUMENT says what is wrong.
NODISCARD enum status lc__url_parse(const char *text, struct lc_url *out, struct err *err);
