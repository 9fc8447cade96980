// SPDX-License-Identifier: Apache-2.0
// sso_internal.h - the state that the cache and the reloading of files share.
// Invariants: `generation` rises whenever `providers` is replaced.
// Thread:     as marked.
// See:        api/sso/README.md
#pragma once

#include "api/sso/provider.h"

#include <pthread.h>

enum { SSO_CACHE_WAYS = 8, SSO_CACHE_SLOTS = 8192 };

struct sso_slot {
    uint64_t hash;
    uint64_t used;  // the value of `uses` at the last hit; 0 = the slot is empty
    struct sso_identity *identity;
};

struct sso_file {
    char *path;
    struct bytes *valid;  // the last valid contents; NULL = none yet
    struct err problem;   // as last logged
    uint64_t warn_ns;     // when to log it again
};

struct sso {
    uint64_t seed;
    _Atomic uint64_t generation;  // written under mu
    pthread_mutex_t mu;           // guards the next group
    struct sso_providers *providers;
    struct sso_slot slots[SSO_CACHE_SLOTS];
    uint64_t uses;
    uint32_t hand;  // the next slot to clear when the cache is too large
    struct sso_stats stats;
    // The owner's.
    struct sso_file file;
    struct sso_file key_files[SSO_PROVIDERS_MAX];  // indexed like the providers
};

// Empties the cache. Only for sso_destroy.
void sso__cache_clear(struct sso *self);
