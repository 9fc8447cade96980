// SPDX-License-Identifier: Apache-2.0
// ledger_note.h - keys and signed checkpoints, as in C2SP's signed-note and tlog-checkpoint.
// Invariants: parsers accept any bytes, and return CORRUPT for malformed ones.
// Ownership:  values. Text is appended to the caller's buffer.
// Thread:     any.
// See:        docs/how-to/ledger.md; tests/unit/api/cli/ledger_test.c
#pragma once

#include "api/cli/ledger/ledger_hash.h"
#include "dataplane/base/err.h"

enum { LEDGER_NAME_SIZE = 128, LEDGER_KEY_SIZE = 32, LEDGER_NOTE_SIZE_MAX = 64 << 10 };

struct ledger_key {
    char name[LEDGER_NAME_SIZE];
    uint8_t public_key[LEDGER_KEY_SIZE];
    uint8_t seed[LEDGER_KEY_SIZE];  // only in a signing key
    struct ledger_hash id;          // of the name and the public key
};

NODISCARD enum status ledger_key_generate(const char *name, struct ledger_key *out,
                                          struct err *err);
void ledger_key_format(const struct ledger_key *self, bool signing, struct buf *out);
NODISCARD enum status ledger_key_parse(struct slice text, bool signing, struct ledger_key *out,
                                       struct err *err);

struct ledger_checkpoint {
    uint64_t count;  // of records
    struct ledger_hash root;
};

void ledger_checkpoint_sign(const struct ledger_checkpoint *self, const struct ledger_key *key,
                            struct buf *out);
// Checks the signature, unless `key` is NULL. Ignores the signatures of other keys.
NODISCARD enum status ledger_checkpoint_parse(struct slice text, const struct ledger_key *key,
                                              struct ledger_checkpoint *out, struct err *err);
