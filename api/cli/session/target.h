// SPDX-License-Identifier: Apache-2.0
// target.h - which cluster a command talks to, and the keyspace of its URL.
// Invariants: $LIGHTCONE_URL comes last, because releases ignored it: a command that reached a
//             cluster then still reaches the same one. Only the KEYSPACE operand "." changes that.
// Ownership:  results point into the caller's struct, the command line or the environment.
// Thread:     any.
// See:        docs/how-to/use-the-cli.md "Connect"; tests/cluster/cli/url_test.py
#pragma once

#include "api/cli/base/cli.h"
#include "api/client/url.h"

struct target {
    const char *origin;     // "--address", or the name of a variable
    const char *addresses;  // "host:port,host:port"; not checked yet
    const char *certs;      // NULL = the library's default
    const char *keyspace;   // NULL = no URL is in use
    // Private.
    struct lc_url url;
    char dev_addresses[LC_URL_ADDRESSES_SIZE];
    char dev_certs[PATH_MAX];
};

// Tries --address, $LIGHTCONE_ADDRESS, a running development cluster, a listener on 127.0.0.1:7401
// and $LIGHTCONE_URL. Certificates come from --certs, the URL, $LIGHTCONE_CERTS or the development
// cluster. Warns once if it passes over $LIGHTCONE_URL for a cluster that the user did not name.
NODISCARD enum cli_exit target_choose(struct cli *cli, struct target *out);
// Call before the command runs. Replaces a KEYSPACE operand of "." with the URL's keyspace, and
// warns about one that differs from it.
NODISCARD enum cli_exit target_resolve_keyspace(struct cli *cli);
