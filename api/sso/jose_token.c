// SPDX-License-Identifier: Apache-2.0
// Follows RFC 8725. The header's `jwk`, `jku`, `x5c` and `x5u` are never read.
#include "api/sso/jose.h"

#include <openssl/bn.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/rsa.h>

#include <string.h>
#include <strings.h>

// Anybody can send a token, so one without a key ID must not cost a check for each of 64 keys.
enum { ATTEMPTS_MAX = 4 };

struct jose_algorithm {
    const char *name;
    const char *digest;
    enum jose_key_type key_type;
    bool uses_pss;
    uint32_t coordinate_size;  // ECDSA only
};

static const struct jose_algorithm ALGORITHMS[] = {
    {"RS256", "SHA256", JOSE_RSA, false, 0},   {"RS384", "SHA384", JOSE_RSA, false, 0},
    {"RS512", "SHA512", JOSE_RSA, false, 0},   {"PS256", "SHA256", JOSE_RSA, true, 0},
    {"PS384", "SHA384", JOSE_RSA, true, 0},    {"PS512", "SHA512", JOSE_RSA, true, 0},
    {"ES256", "SHA256", JOSE_P256, false, 32}, {"ES384", "SHA384", JOSE_P384, false, 48},
    {"ES512", "SHA512", JOSE_P521, false, 66}, {"EdDSA", NULL, JOSE_ED25519, false, 0},
};

// --- Parsing ---

// Moves `rest` past the next dot. Returns false if there is none.
static bool take_part(struct slice *rest, struct slice *out) {
    const uint8_t *dot = rest->size > 0 ? memchr(rest->data, '.', rest->size) : NULL;
    if (dot == NULL) { return false; }
    *out = slice_make(rest->data, (size_t)(dot - rest->data));
    *rest = slice_make(dot + 1, rest->size - out->size - 1);
    return true;
}

static json_t *object_of(struct slice part) {
    struct bytes *text = jose_decode(part);
    json_t *object = text != NULL ? jose_parse_object(bytes_slice(text)) : NULL;
    bytes_unref(text);
    return object;
}

enum sso_fault jose_token_init(struct jose_token *self, struct slice text) {
    struct slice header;
    struct slice payload;
    *self = (struct jose_token){0};
    if (!take_part(&text, &header) || !take_part(&text, &payload)) { return SSO_MALFORMED; }
    self->signed_part = slice_make(header.data, header.size + 1 + payload.size);
    self->header = object_of(header);
    self->payload = object_of(payload);
    self->signature = jose_decode(text);
    const char *name = json_string_value(json_object_get(self->header, "alg"));
    const json_t *id = json_object_get(self->header, "kid");
    // `crit` lists extensions that must be understood, and none is.
    if (name == NULL || self->payload == NULL || self->signature == NULL ||
        (id != NULL && !json_is_string(id)) || json_object_get(self->header, "crit") != NULL) {
        return SSO_MALFORMED;
    }
    if (strcasecmp(name, "none") == 0 || self->signature->size == 0) { return SSO_UNSIGNED; }
    for (size_t i = 0; i < sizeof(ALGORITHMS) / sizeof(ALGORITHMS[0]); i++) {
        if (strcmp(name, ALGORITHMS[i].name) == 0) { self->algorithm = &ALGORITHMS[i]; }
    }
    return self->algorithm != NULL ? SSO_OK : SSO_WRONG_ALGORITHM;
}

void jose_token_deinit(struct jose_token *self) {
    json_decref(self->header);
    json_decref(self->payload);
    bytes_unref(self->signature);
}

// --- Verifying ---

// A token has the two numbers side by side, whereas OpenSSL takes DER. Returns NULL on failure.
static struct bytes *ecdsa_der(const struct bytes *raw, uint32_t size) {
    if (raw->size != 2 * size) { return NULL; }
    ECDSA_SIG *signature = ECDSA_SIG_new();
    BIGNUM *r = BN_bin2bn(raw->data, (int)size, NULL);
    BIGNUM *s = BN_bin2bn(raw->data + size, (int)size, NULL);
    uint8_t *der = NULL;
    int der_size = 0;
    if (signature != NULL && ECDSA_SIG_set0(signature, r, s) == 1) {
        der_size = i2d_ECDSA_SIG(signature, &der);
    } else {
        BN_free(r);
        BN_free(s);
    }
    struct bytes *result = der_size > 0 ? bytes_copy(slice_make(der, (size_t)der_size)) : NULL;
    OPENSSL_free(der);
    ECDSA_SIG_free(signature);
    return result;
}

static bool is_signed_by(const struct jose_token *self, EVP_PKEY *key) {
    const struct jose_algorithm *algorithm = self->algorithm;
    struct bytes *signature = algorithm->coordinate_size > 0
                                  ? ecdsa_der(self->signature, algorithm->coordinate_size)
                                  : bytes_ref(self->signature);
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    EVP_PKEY_CTX *key_ctx = NULL;
    bool is_valid =
        signature != NULL && ctx != NULL &&
        EVP_DigestVerifyInit_ex(ctx, &key_ctx, algorithm->digest, NULL, NULL, key, NULL) == 1;
    if (is_valid && algorithm->uses_pss) {
        is_valid = EVP_PKEY_CTX_set_rsa_padding(key_ctx, RSA_PKCS1_PSS_PADDING) == 1 &&
                   EVP_PKEY_CTX_set_rsa_pss_saltlen(key_ctx, RSA_PSS_SALTLEN_DIGEST) == 1;
    }
    is_valid = is_valid && EVP_DigestVerify(ctx, signature->data, signature->size,
                                            self->signed_part.data, self->signed_part.size) == 1;
    EVP_MD_CTX_free(ctx);
    bytes_unref(signature);
    ERR_clear_error();  // TLS on this thread would take a leftover error for its own
    return is_valid;
}

static bool suits(const struct jose_key *key, const struct jose_algorithm *algorithm) {
    return key->type == algorithm->key_type &&
           (key->algorithm == NULL || strcmp(key->algorithm, algorithm->name) == 0);
}

enum sso_fault jose_token_verify(const struct jose_token *self, const struct jose_keys *keys) {
    const char *id = json_string_value(json_object_get(self->header, "kid"));
    bool has_key = false;
    uint32_t attempts = 0;
    for (uint32_t i = 0; keys != NULL && i < keys->count && attempts < ATTEMPTS_MAX; i++) {
        const struct jose_key *key = &keys->items[i];
        if (id != NULL && key->id != NULL && strcmp(id, key->id) != 0) { continue; }
        has_key = true;
        if (!suits(key, self->algorithm)) { continue; }
        if (is_signed_by(self, key->key)) { return SSO_OK; }
        attempts++;
    }
    if (attempts > 0) { return SSO_WRONG_SIGNATURE; }
    return has_key ? SSO_WRONG_ALGORITHM : SSO_UNKNOWN_KEY;
}
