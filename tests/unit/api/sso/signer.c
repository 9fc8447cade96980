// SPDX-License-Identifier: Apache-2.0
#include "tests/unit/api/sso/signer.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <openssl/bn.h>
#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/rsa.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { NUMBER_SIZE_MAX = 1024 };

static void must(bool succeeded) {
    ASSERT(succeeded);
}

// Returns the new end of the text.
static char *encode(char *out, struct slice bytes) {
    char *end = out + EVP_EncodeBlock((uint8_t *)out, bytes.data, (int)bytes.size);
    while (end > out && end[-1] == '=') {
        *--end = '\0';
    }
    for (char *c = out; c < end; c++) {
        if (*c == '+') { *c = '-'; }
        if (*c == '/') { *c = '_'; }
    }
    return end;
}

static void set_bytes(json_t *jwk, const char *name, struct slice bytes) {
    char text[2 * NUMBER_SIZE_MAX];
    (void)encode(text, bytes);
    must(json_object_set_new(jwk, name, json_string(text)) == 0);
}

static void set_number(json_t *jwk, const char *name, EVP_PKEY *key, const char *parameter) {
    BIGNUM *number = NULL;
    uint8_t bytes[NUMBER_SIZE_MAX];
    must(EVP_PKEY_get_bn_param(key, parameter, &number) == 1);
    set_bytes(jwk, name, slice_make(bytes, (size_t)BN_bn2bin(number, bytes)));
    BN_free(number);
}

EVP_PKEY *signer_key(const char *type) {
    if (type[0] == 'R') { return EVP_RSA_gen(strtoul(type + strlen("RSA-"), NULL, 10)); }
    return type[0] == 'P' ? EVP_EC_gen(type) : EVP_PKEY_Q_keygen(NULL, NULL, "ED25519");
}

json_t *signer_jwk(EVP_PKEY *key, const char *id) {
    if (EVP_PKEY_is_a(key, "RSA")) {
        json_t *jwk = json_pack("{s:s,s:s}", "kty", "RSA", "kid", id);
        set_number(jwk, "n", key, OSSL_PKEY_PARAM_RSA_N);
        set_number(jwk, "e", key, OSSL_PKEY_PARAM_RSA_E);
        return jwk;
    }
    if (EVP_PKEY_is_a(key, "EC")) {
        json_t *jwk = json_pack("{s:s,s:s,s:o}", "kty", "EC", "kid", id, "crv",
                                json_sprintf("P-%d", EVP_PKEY_get_bits(key)));
        set_number(jwk, "x", key, OSSL_PKEY_PARAM_EC_PUB_X);
        set_number(jwk, "y", key, OSSL_PKEY_PARAM_EC_PUB_Y);
        return jwk;
    }
    uint8_t bytes[NUMBER_SIZE_MAX];
    size_t size = sizeof(bytes);
    json_t *jwk = json_pack("{s:s,s:s,s:s}", "kty", "OKP", "kid", id, "crv", "Ed25519");
    must(EVP_PKEY_get_raw_public_key(key, bytes, &size) == 1);
    set_bytes(jwk, "x", slice_make(bytes, size));
    return jwk;
}

// Replaces DER with the two numbers side by side, and returns their size.
static size_t flatten_ecdsa(EVP_PKEY *key, uint8_t *signature, size_t size) {
    const int half = (EVP_PKEY_get_bits(key) + 7) / 8;
    const uint8_t *at = signature;
    ECDSA_SIG *numbers = d2i_ECDSA_SIG(NULL, &at, (long)size);
    must(BN_bn2binpad(ECDSA_SIG_get0_r(numbers), signature, half) == half);
    must(BN_bn2binpad(ECDSA_SIG_get0_s(numbers), signature + half, half) == half);
    ECDSA_SIG_free(numbers);
    return 2 * (size_t)half;
}

static size_t sign(EVP_PKEY *key, const char *algorithm, const char *text,
                   uint8_t out[NUMBER_SIZE_MAX]) {
    char digest[sizeof("SHA256")];
    (void)snprintf(digest, sizeof(digest), "SHA%.3s", algorithm + 2);
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    EVP_PKEY_CTX *key_ctx = NULL;
    must(EVP_DigestSignInit_ex(ctx, &key_ctx, algorithm[1] == 'S' ? digest : NULL, NULL, NULL, key,
                               NULL) == 1);
    if (algorithm[0] == 'P') {
        must(EVP_PKEY_CTX_set_rsa_padding(key_ctx, RSA_PKCS1_PSS_PADDING) == 1);
        must(EVP_PKEY_CTX_set_rsa_pss_saltlen(key_ctx, RSA_PSS_SALTLEN_DIGEST) == 1);
    }
    size_t size = NUMBER_SIZE_MAX;
    must(EVP_DigestSign(ctx, out, &size, (const uint8_t *)text, strlen(text)) == 1);
    EVP_MD_CTX_free(ctx);
    return EVP_PKEY_is_a(key, "EC") ? flatten_ecdsa(key, out, size) : size;
}

char *signer_token(EVP_PKEY *key, const char *algorithm, struct slice header,
                   struct slice payload) {
    char *token = mem_alloc(2 * (header.size + payload.size + NUMBER_SIZE_MAX));
    char *end = encode(token, header);
    *end++ = '.';
    end = encode(end, payload);
    uint8_t signature[NUMBER_SIZE_MAX];
    const size_t size = algorithm != NULL ? sign(key, algorithm, token, signature) : 0;
    *end++ = '.';
    (void)encode(end, slice_make(signature, size));
    return token;
}
