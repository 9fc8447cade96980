// SPDX-License-Identifier: Apache-2.0
// A key that cannot be used is skipped, as RFC 7517 section 5 asks. Rejecting the whole set would
// keep the previous one in use, along with any key that the provider has just withdrawn.
#include "api/sso/jose.h"
#include "dataplane/base/mem.h"

#include <openssl/bn.h>
#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>

#include <string.h>

enum { RSA_BITS_MIN = 2048, RSA_BITS_MAX = 8192, EXPONENT_BITS_MAX = 64 };
enum { COORDINATE_SIZE_MAX = 66, POINT_UNCOMPRESSED = 4 };

static const struct curve {
    const char *name;
    enum jose_key_type type;
    size_t coordinate_size;
} CURVES[] = {{"P-256", JOSE_P256, 32}, {"P-384", JOSE_P384, 48}, {"P-521", JOSE_P521, 66}};

static const char *text_of(const json_t *jwk, const char *name) {
    return json_string_value(json_object_get(jwk, name));
}

static bool has_text(const json_t *jwk, const char *name, const char *expected) {
    const char *text = text_of(jwk, name);
    return text != NULL && strcmp(text, expected) == 0;
}

static struct bytes *bytes_of(const json_t *jwk, const char *name) {
    const char *text = text_of(jwk, name);
    return text != NULL ? jose_decode(slice_from_string(text)) : NULL;
}

static BIGNUM *number_of(const json_t *jwk, const char *name) {
    struct bytes *bytes = bytes_of(jwk, name);
    BIGNUM *number = bytes != NULL ? BN_bin2bn(bytes->data, (int)bytes->size, NULL) : NULL;
    bytes_unref(bytes);
    return number;
}

static EVP_PKEY *key_from(const char *type, OSSL_PARAM *params) {
    EVP_PKEY *key = NULL;
    EVP_PKEY_CTX *ctx = EVP_PKEY_CTX_new_from_name(NULL, type, NULL);
    if (ctx != NULL && params != NULL && EVP_PKEY_fromdata_init(ctx) == 1) {
        (void)EVP_PKEY_fromdata(ctx, &key, EVP_PKEY_PUBLIC_KEY, params);
    }
    EVP_PKEY_CTX_free(ctx);
    return key;
}

// With an exponent of 1, anybody could sign.
static EVP_PKEY *rsa_key(const json_t *jwk) {
    BIGNUM *n = number_of(jwk, "n");
    BIGNUM *e = number_of(jwk, "e");
    OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
    OSSL_PARAM *params = NULL;
    if (n != NULL && BN_num_bits(n) >= RSA_BITS_MIN && BN_num_bits(n) <= RSA_BITS_MAX &&
        e != NULL && BN_is_odd(e) && !BN_is_one(e) && BN_num_bits(e) <= EXPONENT_BITS_MAX &&
        builder != NULL && OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_N, n) == 1 &&
        OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_E, e) == 1) {
        params = OSSL_PARAM_BLD_to_param(builder);
    }
    EVP_PKEY *key = key_from("RSA", params);
    OSSL_PARAM_free(params);
    OSSL_PARAM_BLD_free(builder);
    BN_free(e);
    BN_free(n);
    return key;
}

// Some providers drop leading zeros. `out` is zeroed.
static bool put_coordinate(const json_t *jwk, const char *name, uint8_t *out, size_t size) {
    struct bytes *bytes = bytes_of(jwk, name);
    const bool fits = bytes != NULL && bytes->size <= size;
    if (fits) { memcpy(out + size - bytes->size, bytes->data, bytes->size); }
    bytes_unref(bytes);
    return fits;
}

// OpenSSL rejects a point that is not on the curve.
static EVP_PKEY *ec_key(const json_t *jwk, const struct curve *curve) {
    const size_t size = curve->coordinate_size;
    uint8_t point[1 + 2 * COORDINATE_SIZE_MAX] = {POINT_UNCOMPRESSED};
    if (!put_coordinate(jwk, "x", point + 1, size) ||
        !put_coordinate(jwk, "y", point + 1 + size, size)) {
        return NULL;
    }
    OSSL_PARAM params[] = {
        OSSL_PARAM_construct_utf8_string(OSSL_PKEY_PARAM_GROUP_NAME, (char *)curve->name, 0),
        OSSL_PARAM_construct_octet_string(OSSL_PKEY_PARAM_PUB_KEY, point, 1 + 2 * size),
        OSSL_PARAM_construct_end()};
    return key_from("EC", params);
}

static EVP_PKEY *ed25519_key(const json_t *jwk) {
    struct bytes *x = bytes_of(jwk, "x");
    EVP_PKEY *key =
        x != NULL ? EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, x->data, x->size) : NULL;
    bytes_unref(x);
    return key;
}

static EVP_PKEY *public_key(const json_t *jwk, enum jose_key_type *out_type) {
    if (has_text(jwk, "kty", "RSA")) {
        *out_type = JOSE_RSA;
        return rsa_key(jwk);
    }
    if (has_text(jwk, "kty", "OKP") && has_text(jwk, "crv", "Ed25519")) {
        *out_type = JOSE_ED25519;
        return ed25519_key(jwk);
    }
    for (size_t i = 0; i < sizeof(CURVES) / sizeof(CURVES[0]); i++) {
        if (has_text(jwk, "kty", "EC") && has_text(jwk, "crv", CURVES[i].name)) {
            *out_type = CURVES[i].type;
            return ec_key(jwk, &CURVES[i]);
        }
    }
    return NULL;
}

static bool is_for_signatures(const json_t *jwk) {
    if (json_object_get(jwk, "use") != NULL && !has_text(jwk, "use", "sig")) { return false; }
    const json_t *operations = json_object_get(jwk, "key_ops");
    for (size_t i = 0; i < json_array_size(operations); i++) {
        const char *operation = json_string_value(json_array_get(operations, i));
        if (operation != NULL && strcmp(operation, "verify") == 0) { return true; }
    }
    return operations == NULL;
}

static char *copy_of(const json_t *jwk, const char *name) {
    const char *text = text_of(jwk, name);
    return text != NULL ? mem_strdup(text) : NULL;
}

static void add_key(struct jose_keys *self, const json_t *jwk) {
    enum jose_key_type type = JOSE_RSA;
    const bool has_room = self->count < JOSE_KEYS_MAX;
    EVP_PKEY *key = has_room && is_for_signatures(jwk) ? public_key(jwk, &type) : NULL;
    if (key == NULL) {
        ERR_clear_error();
        self->skipped_count++;
        return;
    }
    self->items[self->count++] =
        (struct jose_key){type, copy_of(jwk, "kid"), copy_of(jwk, "alg"), key};
}

static enum status take_keys(struct jose_keys *self, const json_t *list, struct err *err) {
    if (!json_is_array(list)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "expected a JSON object with a list \"keys\"");
    }
    for (size_t i = 0; i < json_array_size(list); i++) {
        add_key(self, json_array_get(list, i));
    }
    return STATUS_OK;
}

enum status jose_keys_parse(struct slice text, struct jose_keys **out, struct err *err) {
    json_t *root = jose_parse_object(text);
    struct jose_keys *self = mem_alloc(sizeof(*self));
    atomic_init(&self->refs, 1);
    const enum status st = take_keys(self, json_object_get(root, "keys"), err);
    json_decref(root);
    if (st == STATUS_OK) {
        *out = self;
    } else {
        jose_keys_unref(self);
    }
    return st;
}

struct jose_keys *jose_keys_ref(struct jose_keys *self) {
    if (self != NULL) { (void)atomic_fetch_add_explicit(&self->refs, 1, memory_order_relaxed); }
    return self;
}

void jose_keys_unref(struct jose_keys *self) {
    if (self == NULL || atomic_fetch_sub_explicit(&self->refs, 1, memory_order_acq_rel) > 1) {
        return;
    }
    for (uint32_t i = 0; i < self->count; i++) {
        mem_free(self->items[i].id);
        mem_free(self->items[i].algorithm);
        EVP_PKEY_free(self->items[i].key);
    }
    mem_free(self);
}
