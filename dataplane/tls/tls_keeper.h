// SPDX-License-Identifier: Apache-2.0
// tls_keeper.h - a node's current certificates and revocations.
// See:        dataplane/tls/README.md; tests/cluster/etcd/revocation_test.py
#pragma once

#include "dataplane/tls/tls_name.h"
#include "dataplane/tls/tls_set.h"

// --- Revocation list ---
// The revocations that a node enforces on all of its ports.
// Invariants: the generation rises with each new list; the cache of certificates is under 1 MiB.
// Ownership:  the node's keeper owns it.
// Thread:     any; a mutex inside, which is not held while a certificate is parsed.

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

// --- Certificates ---
// A node's current set of certificates, which a reload replaces.
// Invariants: there is always a set; all sets have one name; the number rises with each new one.
// Ownership:  the keeper holds one reference of its set.
// Thread:     create, reload, destroy: the owner. The others: any.

NODISCARD enum status tls_keeper_create(const char *dir, int64_t now_s, struct tls_keeper **out,
                                        struct err *err);
// The same for the sets of tls_set_load_unnamed.
NODISCARD enum status tls_keeper_create_unnamed(const char *dir, int64_t now_s,
                                                struct tls_keeper **out, struct err *err);
// NULL is allowed.
void tls_keeper_destroy(struct tls_keeper *self);
// Reads the folder again. The set stays when the files are the same, or on an error.
NODISCARD enum status tls_keeper_reload(struct tls_keeper *self, int64_t now_s, struct err *err);
// Loads another directory, which later reloads then read. An error changes nothing.
NODISCARD enum status tls_keeper_set_dir(struct tls_keeper *self, const char *dir, int64_t now_s,
                                         struct err *err);
// Returns a new reference of the set, and its number.
struct tls_set *tls_keeper_get(struct tls_keeper *self, uint64_t *out_number);
// From 1.
uint64_t tls_keeper_number(const struct tls_keeper *self);
const struct tls_name *tls_keeper_name(const struct tls_keeper *self);
