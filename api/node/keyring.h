// SPDX-License-Identifier: Apache-2.0
// keyring.h - the data key of an encrypted node, stored in two files under a master key.
// Invariants: an open keyring has the data key of its own directory, so a store that it cannot read
//             is corrupt. After a crash in a rotation, the old or the new master key opens it.
// Ownership:  the identity is borrowed. The cipher is valid until keyring_close.
// Thread:     one, except where noted. Opening and storing block on the disk.
// See:        api/node/README.md; tests/unit/api/node/keyring_test.c
#pragma once

#include "api/node/identity.h"
#include "api/node/master_keys.h"

#define KEYRING_FILE      "keys"
#define KEYRING_FILE_COPY "keys.copy"

struct keyring;

// Unwraps the data key with any of the master keys. If neither file exists and `may_create` is set,
// generates a key and stores it. Otherwise it changes nothing. STATUS_NOT_FOUND: both are missing.
// STATUS_FAILED_PRECONDITION: a wrong master key, or no usable file.
NODISCARD enum status keyring_open(const struct identity *identity, const struct master_keys *keys,
                                   bool may_create, struct keyring **out, struct err *err);
// NULL is allowed.
void keyring_close(struct keyring *self);

// Returns STATUS_FAILED_PRECONDITION unless `keys` has the present master key, or declares it lost.
// Any other file was probably installed by mistake, so nobody may have saved its key.
NODISCARD enum status keyring_check_rotation(const struct keyring *self,
                                             const struct master_keys *keys, struct err *err);
// Makes both files hold the data key under `master`. Writes only those that differ, so it also
// replaces a lost one. After STATUS_IO or STATUS_NO_SPACE, call it again.
NODISCARD enum status keyring_store(struct keyring *self, const struct cipher_key *master,
                                    struct err *err);

// Any thread.
const struct cipher *keyring_cipher(const struct keyring *self);
// Any thread. Identifies the master key that has opened the keyring, or was last stored in full.
uint32_t keyring_master_id(const struct keyring *self);
