// SPDX-License-Identifier: Apache-2.0
// probe.h - finds out why a connection failed, which gRPC does not tell, by short ones of its own.
// Invariants: a finding other than ABSENT and SILENT rests on what the node sent, never on a closed
//             connection alone. No call and no token is sent.
// Ownership:  borrows all that it is given.
// Thread:     any that blocks SIGPIPE; waits for up to three seconds, and for the name's lookup.
// See:        api/client/README.md "TLS and tokens"
#pragma once

#include "dataplane/tls/tls_set.h"

enum lc_finding {
    LC_FOUND_ABSENT,     // nothing listens, or nothing that speaks gRPC
    LC_FOUND_SILENT,     // the time ran out
    LC_FOUND_PLAIN,      // the node speaks plain text
    LC_FOUND_TLS,        // it speaks TLS, and with a set: both ends accept each other
    LC_FOUND_UNTRUSTED,  // the set does not accept its certificate
    LC_FOUND_REFUSED,    // it does not accept the set's certificate
};

struct lc_probe {
    const char *address;
    const struct tls_set *set;  // NULL = find out only whether the node speaks TLS
    int stop_fd;                // ends the probe when it is readable
};

// Returns the addresses of "host:port" or "[host]:port", or NULL. Free them with freeaddrinfo.
struct addrinfo *lc__resolve(const char *address);
// Sets `why` with UNTRUSTED and REFUSED, to a sentence that goes behind the address.
enum lc_finding lc__probe(const struct lc_probe *probe, struct err *why);
