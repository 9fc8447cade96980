// SPDX-License-Identifier: Apache-2.0
// tls_name.h - the identity in a certificate: lightcone://CLUSTER/node/NAME or .../user/NAME.
// Invariants: a word has 1 to 63 letters, digits and ._-@; only a node may be named "*".
// Ownership:  values.
// Thread:     any.
// See:        dataplane/tls/README.md
#pragma once

#include "dataplane/base/bytes.h"

#include <stdbool.h>

// The host name in every node's certificate. Clients verify it in place of the address.
#define TLS_HOST "node.lightcone"

enum { TLS_WORD_SIZE = 64, TLS_URI_SIZE = 2 * TLS_WORD_SIZE + 20 };

enum tls_kind { TLS_NONE, TLS_NODE, TLS_USER };

struct tls_name {
    enum tls_kind kind;
    char cluster[TLS_WORD_SIZE];
    char name[TLS_WORD_SIZE];
};

bool tls_word_is_valid(struct slice word);
// Returns false, with *out zeroed, for any other URI.
bool tls_name_parse(struct slice uri, struct tls_name *out);
// Writes the URI, and returns out.
const char *tls_name_format(const struct tls_name *self, char out[TLS_URI_SIZE]);
bool tls_name_equal(const struct tls_name *a, const struct tls_name *b);
