// SPDX-License-Identifier: Apache-2.0
// tls_revoked.h - the revocations that a node enforces on all of its ports.
// Invariants: the generation rises with each new list; the cache of certificates is under 1 MiB.
// Ownership:  the node's keeper owns it.
// Thread:     any; a mutex inside, which is not held while a certificate is parsed.
// See:        dataplane/tls/README.md; tests/cluster/etcd/revocation_test.py
#pragma once

#include "dataplane/tls/tls_revocation.h"

struct tls_keeper;
struct tls_revoked;
struct x509_st;

struct tls_revoked *tls_revoked_create(void);
void tls_revoked_destroy(struct tls_revoked *self);
struct tls_revoked *tls_keeper_revoked(const struct tls_keeper *self);
// Replaces the list with `items`, which must come from mem_alloc.
void tls_revoked_take(struct tls_revoked *self, struct tls_revocation *items, uint32_t count);
// Returns 0 if there has never been a list.
uint64_t tls_revoked_generation(const struct tls_revoked *self);
bool tls_revoked_has(struct tls_revoked *self, const struct tls_identity *identity);
// The same for the first certificate in `pem`. An unreadable one counts as revoked.
bool tls_revoked_has_pem(struct tls_revoked *self, struct slice pem);

void tls_identity_of(const struct x509_st *certificate, struct tls_identity *out);
// Returns false unless `pem` starts with a certificate.
bool tls_identity_parse(struct slice pem, struct tls_identity *out);
