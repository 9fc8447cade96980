// SPDX-License-Identifier: Apache-2.0
// credentials.h - what a client shows and trusts: certificates, a token and a cluster.
// Invariants: with a folder there is always a checked set; files that fail the check are ignored.
// Ownership:  owns its copies of both texts, and a reference to the latest set.
// Thread:     any; `mu` guards `set`, `stamps` and `rejected_s`.
// See:        api/client/README.md "TLS and tokens"
#pragma once

#include "api/client/cluster.h"
#include "dataplane/tls/tls_set.h"

#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>

enum { LC_TOKEN_SIZE = 256, LC_FILE_COUNT = 7 };

// Changes whenever a file does.
struct lc_stamp {
    uint64_t inode;
    int64_t size;
    int64_t changed_ns;
};

struct lc_credentials {
    char dir[PATH_MAX];  // empty = plain text
    bool prefer;         // plain text where a node speaks no TLS
    char token[LC_TOKEN_SIZE];
    struct lc_cluster *cluster;
    pthread_mutex_t mu;
    struct tls_set *set;
    struct lc_stamp stamps[LC_FILE_COUNT];
    int64_t rejected_s;    // when the files with these stamps last failed the check, or 0
    atomic_uint refusals;  // counts UNAUTHENTICATED errors
};

// Takes certs and token as lc_connect_tls does. Call lc__credentials_deinit after a failure, too.
NODISCARD enum status lc__credentials_init(struct lc_credentials *self, const char *certs,
                                           const char *token, struct err *err);
void lc__credentials_deinit(struct lc_credentials *self);
// Returns a reference to the latest good set, after reading files that have changed. NULL without
// a folder.
struct tls_set *lc__credentials_set(struct lc_credentials *self);
