// SPDX-License-Identifier: Apache-2.0
// AES-256-GCM under a key from HKDF-SHA256. The salt cannot follow from the file's name, because
// --resume writes the same file again, perhaps with other contents.
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/secrets.h"
#include "api/toolkit/store/store.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/hex.h"
#include "dataplane/codec/codec.h"

#include <openssl/evp.h>
#include <openssl/kdf.h>
#include <openssl/rand.h>

#include <string.h>

enum { NONCE_SIZE = 12, TAG_SIZE = 16 };

static const char key_advice[] =
    "expected one line with 32 to 64 bytes in base64; generate one with `openssl rand -base64 32`";

static const char *take_key(void *ctx, char *line) {
    struct store_key *key = ctx;
    struct buf bytes;
    buf_init(&bytes, TEXT_BUF_MAX);
    const bool valid = key->size == 0 &&
                       text_unbase64(&bytes, slice_from_string(line)) == STATUS_OK &&
                       bytes.size >= STORE_KEY_SIZE && bytes.size <= sizeof(key->bytes);
    if (valid) {
        memcpy(key->bytes, bytes.data, bytes.size);
        key->size = bytes.size;
    }
    buf_deinit(&bytes);
    return valid ? NULL : key_advice;
}

enum status store_key_read(const char *path, struct store_key *out, struct err *err) {
    out->size = 0;
    const enum status st = secrets_read(path, take_key, out, err);
    if (st != STATUS_OK || out->size > 0) { return st; }
    return err_set(err, STATUS_INVALID_ARGUMENT, "%s", key_advice);
}

void store_salt_make(char out[STORE_SALT_TEXT_SIZE]) {
    uint8_t salt[STORE_SALT_TEXT_SIZE / 2] = {0};
    if (RAND_bytes(salt, sizeof(salt)) != 1) { FATAL("OpenSSL cannot generate random bytes"); }
    (void)hex_format(salt, sizeof(salt), out);
}

void store_cipher_init(struct store_cipher *self, const struct store_key *key, const char *salt,
                       const char *context) {
    ASSERT(key->size >= STORE_KEY_SIZE);
    size_t size = sizeof(self->key);
    EVP_PKEY_CTX *kdf = EVP_PKEY_CTX_new_id(EVP_PKEY_HKDF, NULL);
    if (kdf == NULL || EVP_PKEY_derive_init(kdf) != 1 ||
        EVP_PKEY_CTX_set_hkdf_md(kdf, EVP_sha256()) != 1 ||
        EVP_PKEY_CTX_set1_hkdf_key(kdf, key->bytes, (int)key->size) != 1 ||
        EVP_PKEY_CTX_set1_hkdf_salt(kdf, (const uint8_t *)salt, (int)strlen(salt)) != 1 ||
        EVP_PKEY_CTX_add1_hkdf_info(kdf, (const uint8_t *)context, (int)strlen(context)) != 1 ||
        EVP_PKEY_derive(kdf, self->key, &size) != 1) {
        FATAL("OpenSSL cannot compute HKDF-SHA256");
    }
    EVP_PKEY_CTX_free(kdf);
    self->block = 0;
}

// Transforms the next block into the free space of `out`. The caller handles the tag.
static EVP_CIPHER_CTX *transform(struct store_cipher *self, bool encrypt, struct slice in,
                                 struct buf *out) {
    uint8_t nonce[NONCE_SIZE] = {0};
    int size = 0;
    codec_store_u64(nonce, self->block++);
    if (buf_reserve(out, in.size + TAG_SIZE) != STATUS_OK) { FATAL("out of memory"); }
    EVP_CIPHER_CTX *gcm = EVP_CIPHER_CTX_new();
    if (gcm == NULL || EVP_CipherInit(gcm, EVP_aes_256_gcm(), self->key, nonce, encrypt) != 1 ||
        EVP_CipherUpdate(gcm, buf_room(out, in.size), &size, in.data, (int)in.size) != 1) {
        FATAL("OpenSSL cannot compute AES-256-GCM");
    }
    return gcm;
}

void store_cipher_encrypt(struct store_cipher *self, struct slice in, struct buf *out) {
    uint8_t tag[TAG_SIZE];
    int size = 0;
    EVP_CIPHER_CTX *gcm = transform(self, true, in, out);
    if (EVP_CipherFinal(gcm, tag, &size) != 1 ||
        EVP_CIPHER_CTX_ctrl(gcm, EVP_CTRL_GCM_GET_TAG, TAG_SIZE, tag) != 1) {
        FATAL("OpenSSL cannot compute AES-256-GCM");
    }
    EVP_CIPHER_CTX_free(gcm);
    buf_filled(out, in.size);
    text_add(out, slice_make(tag, sizeof(tag)));
}

enum status store_cipher_decrypt(struct store_cipher *self, struct slice in, struct buf *out) {
    uint8_t tag[TAG_SIZE];
    int size = 0;
    if (in.size < TAG_SIZE) { return STATUS_CORRUPT; }
    in.size -= TAG_SIZE;
    memcpy(tag, in.data + in.size, sizeof(tag));
    EVP_CIPHER_CTX *gcm = transform(self, false, in, out);
    const bool authentic = EVP_CIPHER_CTX_ctrl(gcm, EVP_CTRL_GCM_SET_TAG, TAG_SIZE, tag) == 1 &&
                           EVP_CipherFinal(gcm, tag, &size) == 1;
    EVP_CIPHER_CTX_free(gcm);
    if (!authentic) { return STATUS_CORRUPT; }
    buf_filled(out, in.size);
    return STATUS_OK;
}
