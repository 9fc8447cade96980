// SPDX-License-Identifier: Apache-2.0
// The cache is set-associative, and holds only tokens with a valid signature, so a stranger cannot
// fill it. Its hash has a secret seed, and a token is compared only after the whole hash has
// matched, so the comparison's time reveals nothing.
//
// An identity keeps its token. After a reload, its first user verifies the token again, which
// covers removed keys and every changed setting with one rule.
#include "api/sso/sso_internal.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"

#include <openssl/crypto.h>

#include <string.h>

enum { ALLOCATION_OVERHEAD = 24 };
// A token is parsed before anything is known of its sender, and an etcd password can be far larger
// than a header.
enum { TOKEN_SIZE_MAX = 16 << 10 };
// A token is often used as soon as it is issued, and the provider's clock may be ahead.
#define NOT_BEFORE_LEEWAY_US UINT64_C(60000000)

struct sso_identity {
    atomic_uint_fast32_t refs;    // the last drop acquires what others released
    _Atomic uint64_t generation;  // of the providers that last confirmed it
    atomic_bool is_withdrawn;     // never cleared
    struct sso_claims claims;
    size_t size;  // of all its memory
    size_t token_size;
    uint8_t token[];
};

// --- Identities ---

static struct sso_identity *identity_create(struct slice token, struct sso_claims claims,
                                            uint64_t generation) {
    struct sso_identity *self = mem_alloc(sizeof(*self) + token.size);
    atomic_init(&self->refs, 1);
    atomic_init(&self->generation, generation);
    self->claims = claims;
    self->size = sizeof(*self) + token.size + strlen(claims.name) + ALLOCATION_OVERHEAD;
    for (uint32_t i = 0; i < claims.group_count; i++) {
        self->size += strlen(claims.groups[i]) + ALLOCATION_OVERHEAD;
    }
    self->token_size = token.size;
    memcpy(self->token, token.data, token.size);
    return self;
}

static struct sso_identity *identity_ref(struct sso_identity *self) {
    (void)atomic_fetch_add_explicit(&self->refs, 1, memory_order_relaxed);
    return self;
}

void sso_identity_unref(struct sso_identity *self) {
    if (self == NULL || atomic_fetch_sub_explicit(&self->refs, 1, memory_order_acq_rel) > 1) {
        return;
    }
    sso_claims_deinit(&self->claims);
    OPENSSL_cleanse(self->token, self->token_size);
    mem_free(self);
}

const struct sso_claims *sso_identity_claims(const struct sso_identity *self) {
    return &self->claims;
}

static struct slice token_of(const struct sso_identity *self) {
    return slice_make(self->token, self->token_size);
}

// --- Verifying ---

static enum sso_fault verify(struct sso *self, struct slice token, struct sso_claims *out,
                             uint64_t *out_generation) {
    (void)pthread_mutex_lock(&self->mu);
    struct sso_providers *providers = sso_providers_ref(self->providers);
    *out_generation = self->generation;
    self->stats.verifications++;
    (void)pthread_mutex_unlock(&self->mu);
    const enum sso_fault fault = sso_providers_verify(providers, token, out);
    sso_providers_unref(providers);
    return fault;
}

static bool have_same_names(const struct sso_claims *a, const struct sso_claims *b) {
    bool same = strcmp(a->name, b->name) == 0 && a->group_count == b->group_count;
    for (uint32_t i = 0; same && i < a->group_count; i++) {
        same = strcmp(a->groups[i], b->groups[i]) == 0;
    }
    return same;
}

// Two threads may race to store their generations. If the older one wins, the next check repeats.
static bool is_current(struct sso *self, struct sso_identity *identity) {
    if (identity->is_withdrawn) { return false; }
    if (identity->generation == self->generation) { return true; }
    struct sso_claims claims = {0};
    uint64_t generation = 0;
    const bool holds = verify(self, token_of(identity), &claims, &generation) == SSO_OK &&
                       have_same_names(&claims, &identity->claims);
    sso_claims_deinit(&claims);
    if (holds) {
        identity->generation = generation;
    } else {
        identity->is_withdrawn = true;
    }
    return holds;
}

enum sso_fault sso_check(struct sso *self, struct sso_identity *identity, uint64_t now_us) {
    if (now_us >= identity->claims.expires_us) { return SSO_EXPIRED; }
    if (now_us + NOT_BEFORE_LEEWAY_US < identity->claims.not_before_us) {
        return SSO_NOT_YET_VALID;
    }
    return is_current(self, identity) ? SSO_OK : SSO_WITHDRAWN;
}

// --- The cache ---

// Returns the slot with this hash, or else the least recently used one of its set. Mutex held.
static struct sso_slot *slot_for(struct sso *self, uint64_t hash) {
    struct sso_slot *set = &self->slots[hash % (SSO_CACHE_SLOTS / SSO_CACHE_WAYS) * SSO_CACHE_WAYS];
    struct sso_slot *oldest = set;
    for (struct sso_slot *it = set; it < set + SSO_CACHE_WAYS; it++) {
        if (it->identity != NULL && it->hash == hash) { return it; }
        if (it->used < oldest->used) { oldest = it; }
    }
    return oldest;
}

// Mutex held.
static void clear_slot(struct sso *self, struct sso_slot *slot) {
    if (slot->identity != NULL) { self->stats.cache_size -= slot->identity->size; }
    sso_identity_unref(slot->identity);
    *slot = (struct sso_slot){0};
}

// Returns a new reference, or NULL.
static struct sso_identity *find(struct sso *self, uint64_t hash) {
    struct sso_identity *identity = NULL;
    (void)pthread_mutex_lock(&self->mu);
    struct sso_slot *slot = slot_for(self, hash);
    if (slot->identity != NULL && slot->hash == hash) {
        slot->used = ++self->uses;
        identity = identity_ref(slot->identity);
    }
    (void)pthread_mutex_unlock(&self->mu);
    return identity;
}

static void remember(struct sso *self, uint64_t hash, struct sso_identity *identity) {
    if (identity->size > SSO_CACHE_SIZE_MAX) { return; }
    (void)pthread_mutex_lock(&self->mu);
    struct sso_slot *slot = slot_for(self, hash);
    clear_slot(self, slot);
    while (self->stats.cache_size + identity->size > SSO_CACHE_SIZE_MAX) {
        clear_slot(self, &self->slots[self->hand++ % SSO_CACHE_SLOTS]);
    }
    *slot = (struct sso_slot){hash, ++self->uses, identity_ref(identity)};
    self->stats.cache_size += identity->size;
    (void)pthread_mutex_unlock(&self->mu);
}

enum sso_fault sso_sign_in(struct sso *self, struct slice token, struct sso_identity **out) {
    if (token.size > TOKEN_SIZE_MAX) { return SSO_MALFORMED; }
    const uint64_t hash = hash64(token, self->seed);
    struct sso_identity *cached = find(self, hash);
    if (cached != NULL && slice_equal(token_of(cached), token) && is_current(self, cached)) {
        *out = cached;
        return SSO_OK;
    }
    sso_identity_unref(cached);
    struct sso_claims claims;
    uint64_t generation = 0;
    const enum sso_fault fault = verify(self, token, &claims, &generation);
    if (fault != SSO_OK) { return fault; }
    *out = identity_create(token, claims, generation);
    remember(self, hash, *out);
    return SSO_OK;
}

void sso__cache_clear(struct sso *self) {
    for (uint32_t i = 0; i < SSO_CACHE_SLOTS; i++) {
        clear_slot(self, &self->slots[i]);
    }
}

struct sso_stats sso_stats(struct sso *self) {
    (void)pthread_mutex_lock(&self->mu);
    const struct sso_stats stats = self->stats;
    (void)pthread_mutex_unlock(&self->mu);
    return stats;
}
