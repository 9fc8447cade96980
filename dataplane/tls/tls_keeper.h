// SPDX-License-Identifier: Apache-2.0
// tls_keeper.h - a node's current set of certificates, which a reload replaces.
// Invariants: there is always a set; all sets have one name; the number rises with each new one.
// Ownership:  the keeper holds one reference of its set.
// Thread:     create, reload, destroy: the owner. The others: any.
// See:        dataplane/tls/README.md
#pragma once

#include "dataplane/tls/tls_set.h"

struct tls_keeper;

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
