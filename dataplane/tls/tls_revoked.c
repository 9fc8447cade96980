// SPDX-License-Identifier: Apache-2.0
// gRPC offers a client's certificate only as PEM, and has no state per connection. Parsing costs
// more than a call, so the result is cached under the hash of the text.
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/tls/tls_keeper.h"
#include "dataplane/tls/tls_set.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/sha.h>

#include <pthread.h>
#include <stdio.h>
#include <string.h>

enum { CACHE_SETS = 256, CACHE_WAYS = 16 };

struct cached {
    uint8_t digest[SHA256_DIGEST_LENGTH];
    struct tls_identity identity;
    uint64_t generation;  // of is_revoked
    bool is_revoked;
};

struct tls_revoked {
    pthread_mutex_t mu;  // guards all changes
    _Atomic uint64_t generation;
    struct tls_revocation *items;
    uint32_t count;
    uint32_t misses;
    struct cached *sets[CACHE_SETS];  // allocated on first use
};

static void take_common_name(const X509 *certificate, struct tls_identity *out) {
    const X509_NAME *names = X509_get_subject_name(certificate);
    const int index = X509_NAME_get_index_by_NID(names, NID_commonName, -1);
    if (index < 0) { return; }
    uint8_t *text = NULL;
    const int size =
        ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(names, index)));
    if (size > 0 && tls_word_is_valid(slice_make(text, (size_t)size))) {
        (void)snprintf(out->subject, sizeof(out->subject), TLS_SUBJECT_COMMON_NAME "%.*s", size,
                       (const char *)text);
    }
    OPENSSL_free(text);
}

void tls_identity_of(const X509 *certificate, struct tls_identity *out) {
    const int64_t start_s = tls_time_seconds(X509_get0_notBefore(certificate));
    *out = (struct tls_identity){.not_before_s = start_s > 0 ? (uint64_t)start_s : 1};
    uint8_t *key = NULL;
    const int size = i2d_X509_PUBKEY(X509_get_X509_PUBKEY(certificate), &key);
    if (size > 0) { (void)SHA256(key, (size_t)size, out->key); }
    OPENSSL_free(key);
    struct tls_name name;
    if (tls_name_of(certificate, &name)) {
        (void)snprintf(out->subject, sizeof(out->subject), "%s%s",
                       name.kind == TLS_NODE ? TLS_SUBJECT_NODE : TLS_SUBJECT_USER, name.name);
    } else {
        take_common_name(certificate, out);
    }
}

bool tls_identity_parse(struct slice pem, struct tls_identity *out) {
    if (pem.size == 0) { return false; }
    STACK_OF(X509) *chain = NULL;
    const bool is_valid = tls_read_certificates(BIO_new_mem_buf(pem.data, (int)pem.size), &chain) &&
                          sk_X509_num(chain) > 0;
    if (is_valid) { tls_identity_of(sk_X509_value(chain, 0), out); }
    sk_X509_pop_free(chain, X509_free);
    ERR_clear_error();
    return is_valid;
}

struct tls_revoked *tls_revoked_create(void) {
    struct tls_revoked *self = mem_alloc(sizeof(*self));
    const int error = pthread_mutex_init(&self->mu, NULL);
    ASSERT(error == 0);
    return self;
}

void tls_revoked_destroy(struct tls_revoked *self) {
    for (size_t i = 0; i < CACHE_SETS; i++) {
        mem_free(self->sets[i]);
    }
    (void)pthread_mutex_destroy(&self->mu);
    mem_free(self->items);
    mem_free(self);
}

void tls_revoked_take(struct tls_revoked *self, struct tls_revocation *items, uint32_t count) {
    (void)pthread_mutex_lock(&self->mu);
    mem_free(self->items);
    self->items = items;
    self->count = count;
    self->generation++;
    (void)pthread_mutex_unlock(&self->mu);
}

uint64_t tls_revoked_generation(const struct tls_revoked *self) {
    return self->generation;
}

static bool is_listed(const struct tls_revoked *self, const struct tls_identity *identity) {
    for (uint32_t i = 0; i < self->count; i++) {
        if (tls_revocation_covers(&self->items[i], identity)) { return true; }
    }
    return false;
}

bool tls_revoked_has(struct tls_revoked *self, const struct tls_identity *identity) {
    (void)pthread_mutex_lock(&self->mu);
    const bool is_revoked = is_listed(self, identity);
    (void)pthread_mutex_unlock(&self->mu);
    return is_revoked;
}

static struct cached *find(struct cached *set, const uint8_t *digest) {
    for (size_t i = 0; set != NULL && i < CACHE_WAYS; i++) {
        if (memcmp(set[i].digest, digest, sizeof(set[i].digest)) == 0) { return &set[i]; }
    }
    return NULL;
}

bool tls_revoked_has_pem(struct tls_revoked *self, struct slice pem) {
    struct cached fresh = {0};
    if (SHA256(pem.data, pem.size, fresh.digest) == NULL) { return true; }
    struct cached **set = &self->sets[fresh.digest[0]];
    (void)pthread_mutex_lock(&self->mu);
    struct cached *it = find(*set, fresh.digest);
    if (it == NULL) {
        (void)pthread_mutex_unlock(&self->mu);
        if (!tls_identity_parse(pem, &fresh.identity)) { return true; }
        (void)pthread_mutex_lock(&self->mu);
        if (*set == NULL) { *set = mem_alloc_array(CACHE_WAYS, sizeof(fresh)); }
        it = &(*set)[self->misses++ % CACHE_WAYS];
        *it = fresh;
    }
    if (it->generation != self->generation) {
        it->generation = self->generation;
        it->is_revoked = is_listed(self, &it->identity);
    }
    const bool is_revoked = it->is_revoked;
    (void)pthread_mutex_unlock(&self->mu);
    return is_revoked;
}
