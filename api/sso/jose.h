// SPDX-License-Identifier: Apache-2.0
// jose.h - JSON Web Key Sets (RFC 7517), and signed tokens in compact form (RFC 7515).
// Invariants: only public-key algorithms exist here, and a key verifies only those of its type.
//             A token can select a key by its ID, but never supply one.
// Ownership:  inputs are borrowed. A key set is counted.
// Thread:     any.
// See:        api/sso/README.md; tests/unit/api/sso/sso_test.c; tests/fuzz/sso_targets.c
#pragma once

#include "api/sso/sso.h"

#include <jansson.h>
#include <openssl/types.h>

// Decodes unpadded base64url. Returns NULL for any other text.
struct bytes *jose_decode(struct slice text);
// Returns NULL unless the text is one JSON object without duplicate names. All numbers are reals.
json_t *jose_parse_object(struct slice text);

// --- Keys ---

enum { JOSE_KEYS_MAX = 64 };

enum jose_key_type { JOSE_RSA, JOSE_P256, JOSE_P384, JOSE_P521, JOSE_ED25519 };

struct jose_key {
    enum jose_key_type type;
    char *id;         // NULL = none
    char *algorithm;  // NULL = any of its type
    EVP_PKEY *key;
};

struct jose_keys {
    atomic_uint_fast32_t refs;  // the last drop acquires what others released
    uint32_t count;
    uint32_t skipped_count;  // for encryption, or weak, unknown, incomplete or extra
    struct jose_key items[JOSE_KEYS_MAX];
};

// Takes the first JOSE_KEYS_MAX usable keys, which may be none. INVALID_ARGUMENT without a list.
NODISCARD enum status jose_keys_parse(struct slice text, struct jose_keys **out, struct err *err);
// Both allow NULL.
struct jose_keys *jose_keys_ref(struct jose_keys *self);
void jose_keys_unref(struct jose_keys *self);

// --- Tokens ---

struct jose_algorithm;

struct jose_token {
    json_t *payload;  // not to be trusted before jose_token_verify
    // Private.
    json_t *header;
    const struct jose_algorithm *algorithm;
    struct slice signed_part;
    struct bytes *signature;
};

// Borrows the text until jose_token_deinit, which must also follow a failure.
NODISCARD enum sso_fault jose_token_init(struct jose_token *self, struct slice text);
void jose_token_deinit(struct jose_token *self);
// NULL stands for no keys.
NODISCARD enum sso_fault jose_token_verify(const struct jose_token *self,
                                           const struct jose_keys *keys);
