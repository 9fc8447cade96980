// SPDX-License-Identifier: Apache-2.0
// signer.h - generates keys, and signs tokens as an identity provider would.
// Ownership:  the caller frees tokens with mem_free, and keys with EVP_PKEY_free.
// Thread:     any.
// See:        tests/unit/api/sso/sso_test.c
#pragma once

#include "dataplane/base/bytes.h"

#include <jansson.h>
#include <openssl/evp.h>

// Takes "RSA-BITS", a curve such as "P-256", or "Ed25519".
EVP_PKEY *signer_key(const char *type);
// Returns the public key as a JWK.
json_t *signer_jwk(EVP_PKEY *key, const char *id);
// Signs with the algorithm, whatever the header says. With NULL, the signature is empty.
char *signer_token(EVP_PKEY *key, const char *algorithm, struct slice header, struct slice payload);
