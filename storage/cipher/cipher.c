// SPDX-License-Identifier: Apache-2.0
// HKDF-SHA256 derives every working key from the data key, so no key serves two modes.
//
//   header      = magic, 12 bytes | salt, 32 bytes | CRC32C of both
//   wrapped key = nonce, 12 bytes | data key in AES-256-GCM | tag, 16 bytes
//
// Each call has an OpenSSL context of its own, because several threads read one file. Algorithms
// are fetched once: an implicit fetch takes a lock, and as long as encrypting a block of a table.
#include "storage/cipher/cipher.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/codec/codec.h"
#include "dataplane/tls/openssl_init.h"

#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/kdf.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

#include <string.h>

#define MAGIC "lightcone e1"

enum {
    AES_BLOCK = 16,
    MAGIC_SIZE = sizeof(MAGIC) - 1,
    SALT_SIZE = 32,
    CHECKSUM_OFFSET = MAGIC_SIZE + SALT_SIZE,
    NONCE_SIZE = 12,
    TAG_OFFSET = NONCE_SIZE + CIPHER_KEY_SIZE,
    TAG_SIZE = CIPHER_WRAPPED_SIZE - TAG_OFFSET,
    UPDATE_SIZE_MAX = 1 << 30,  // OpenSSL takes an int
};
_Static_assert(CHECKSUM_OFFSET + sizeof(uint32_t) == CIPHER_HEADER_SIZE, "the header's layout");

struct cipher {
    struct cipher_key key;
    uint8_t sector_key[2 * CIPHER_KEY_SIZE];
    EVP_CIPHER *ctr;
    EVP_CIPHER *xts;
    EVP_KDF *hkdf;
};

struct cipher_stream {
    const EVP_CIPHER *ctr;
    struct cipher_key key;
};

static void require(bool succeeded) {
    if (succeeded) { return; }
    const char *reason = ERR_reason_error_string(ERR_get_error());
    FATAL("encryption failed in OpenSSL: %s", reason != NULL ? reason : "unknown error");
}

static EVP_CIPHER_CTX *context_create(const EVP_CIPHER *mode, const uint8_t *key, const uint8_t *iv,
                                      bool encrypts) {
    EVP_CIPHER_CTX *ctx = EVP_CIPHER_CTX_new();
    require(ctx != NULL && EVP_CipherInit_ex2(ctx, mode, key, iv, encrypts, NULL) == 1);
    return ctx;
}

static void update(EVP_CIPHER_CTX *ctx, uint8_t *data, size_t size) {
    int done = 0;
    require(EVP_CipherUpdate(ctx, data, &done, data, (int)size) == 1 && (size_t)done == size);
}

static void derive(const struct cipher *self, struct slice label, uint8_t *out, size_t size) {
    const OSSL_PARAM parameters[] = {
        OSSL_PARAM_construct_utf8_string(OSSL_KDF_PARAM_DIGEST, (char *)"SHA256", 0),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_KEY, (void *)self->key.bytes,
                                          CIPHER_KEY_SIZE),
        OSSL_PARAM_construct_octet_string(OSSL_KDF_PARAM_INFO, (void *)label.data, label.size),
        OSSL_PARAM_construct_end(),
    };
    EVP_KDF_CTX *ctx = EVP_KDF_CTX_new(self->hkdf);
    require(ctx != NULL && EVP_KDF_derive(ctx, out, size, parameters) == 1);
    EVP_KDF_CTX_free(ctx);
}

uint32_t cipher_key_id(const struct cipher_key *key) {
    uint8_t digest[SHA256_DIGEST_LENGTH];
    require(SHA256(key->bytes, CIPHER_KEY_SIZE, digest) != NULL);
    return __builtin_bswap32(codec_load_u32(digest));
}

// --- The data key ---

// Erases the caller's copy of the key.
static struct cipher *take_key(struct cipher_key *key) {
    struct cipher *self = mem_alloc(sizeof(*self));
    self->key = *key;
    explicit_bzero(key, sizeof(*key));
    self->ctr = EVP_CIPHER_fetch(NULL, "AES-256-CTR", NULL);
    self->xts = EVP_CIPHER_fetch(NULL, "AES-256-XTS", NULL);
    self->hkdf = EVP_KDF_fetch(NULL, "HKDF", NULL);
    require(self->ctr != NULL && self->xts != NULL && self->hkdf != NULL);
    derive(self, SLICE_LITERAL("lightcone sectors"), self->sector_key, sizeof(self->sector_key));
    return self;
}

struct cipher *cipher_create(void) {
    struct cipher_key key;
    require(RAND_priv_bytes(key.bytes, CIPHER_KEY_SIZE) == 1);
    return take_key(&key);
}

void cipher_destroy(struct cipher *self) {
    if (self == NULL) { return; }
    EVP_CIPHER_free(self->ctr);
    EVP_CIPHER_free(self->xts);
    EVP_KDF_free(self->hkdf);
    explicit_bzero(self, sizeof(*self));
    mem_free(self);
}

static EVP_CIPHER_CTX *begin_wrapping(const struct cipher_key *master, const uint8_t *nonce,
                                      uint64_t owner, bool encrypts) {
    uint8_t associated[sizeof(owner)];
    int size = 0;
    codec_store_u64(associated, owner);
    EVP_CIPHER_CTX *ctx = context_create(EVP_aes_256_gcm(), master->bytes, nonce, encrypts);
    require(EVP_CipherUpdate(ctx, NULL, &size, associated, sizeof(associated)) == 1);
    return ctx;
}

void cipher_wrap(const struct cipher *self, const struct cipher_key *master, uint64_t owner,
                 uint8_t out[CIPHER_WRAPPED_SIZE]) {
    int size = 0;
    require(RAND_bytes(out, NONCE_SIZE) == 1);
    memcpy(out + NONCE_SIZE, self->key.bytes, CIPHER_KEY_SIZE);
    EVP_CIPHER_CTX *ctx = begin_wrapping(master, out, owner, true);
    update(ctx, out + NONCE_SIZE, CIPHER_KEY_SIZE);
    require(EVP_CipherFinal_ex(ctx, out + TAG_OFFSET, &size) == 1 &&
            EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_AEAD_GET_TAG, TAG_SIZE, out + TAG_OFFSET) == 1);
    EVP_CIPHER_CTX_free(ctx);
}

struct cipher *cipher_unwrap(const uint8_t wrapped[CIPHER_WRAPPED_SIZE],
                             const struct cipher_key *master, uint64_t owner) {
    struct cipher_key key;
    uint8_t tag[TAG_SIZE];
    int size = 0;
    memcpy(key.bytes, wrapped + NONCE_SIZE, CIPHER_KEY_SIZE);
    memcpy(tag, wrapped + TAG_OFFSET, TAG_SIZE);
    EVP_CIPHER_CTX *ctx = begin_wrapping(master, wrapped, owner, false);
    update(ctx, key.bytes, CIPHER_KEY_SIZE);
    require(EVP_CIPHER_CTX_ctrl(ctx, EVP_CTRL_AEAD_SET_TAG, TAG_SIZE, tag) == 1);
    const bool is_authentic = EVP_CipherFinal_ex(ctx, tag, &size) == 1;
    EVP_CIPHER_CTX_free(ctx);
    if (is_authentic) { return take_key(&key); }
    ERR_clear_error();
    explicit_bzero(&key, sizeof(key));
    return NULL;
}

// --- Files that are only appended to ---

static uint32_t header_checksum(const uint8_t *header) {
    return crc32c_extend(0, slice_make(header, CHECKSUM_OFFSET));
}

void cipher_header_generate(uint8_t out[CIPHER_HEADER_SIZE]) {
    memcpy(out, MAGIC, MAGIC_SIZE);
    require(RAND_bytes(out + MAGIC_SIZE, SALT_SIZE) == 1);
    codec_store_u32(out + CHECKSUM_OFFSET, header_checksum(out));
}

struct cipher_stream *cipher_stream_create(const struct cipher *cipher, const uint8_t *header,
                                           size_t size) {
    if (size != CIPHER_HEADER_SIZE || memcmp(header, MAGIC, MAGIC_SIZE) != 0 ||
        codec_load_u32(header + CHECKSUM_OFFSET) != header_checksum(header)) {
        return NULL;
    }
    struct cipher_stream *self = mem_alloc(sizeof(*self));
    self->ctr = cipher->ctr;
    derive(cipher, slice_make(header, CHECKSUM_OFFSET), self->key.bytes, CIPHER_KEY_SIZE);
    return self;
}

void cipher_stream_destroy(struct cipher_stream *self) {
    if (self == NULL) { return; }
    explicit_bzero(self, sizeof(*self));
    mem_free(self);
}

void cipher_stream_apply(const struct cipher_stream *self, uint64_t offset, uint8_t *data,
                         size_t size) {
    uint8_t counter[AES_BLOCK] = {0};
    uint8_t skipped[AES_BLOCK] = {0};
    codec_store_be64(counter + sizeof(uint64_t), offset / AES_BLOCK);
    EVP_CIPHER_CTX *ctx = context_create(self->ctr, self->key.bytes, counter, true);
    update(ctx, skipped, offset % AES_BLOCK);
    for (size_t done = 0; done < size; done += UPDATE_SIZE_MAX) {
        update(ctx, data + done, min_u64(size - done, UPDATE_SIZE_MAX));
    }
    EVP_CIPHER_CTX_free(ctx);
}

// --- Files that are overwritten ---

static void apply_xts(const struct cipher *self, const struct cipher_sectors *sectors,
                      bool encrypts) {
    ASSERT(sectors->payload_size >= AES_BLOCK);
    ASSERT(sectors->payload_size <= sectors->sector_size);
    EVP_CIPHER_CTX *ctx = context_create(self->xts, self->sector_key, NULL, encrypts);
    uint8_t tweak[AES_BLOCK];
    codec_store_u64(tweak + sizeof(uint64_t), sectors->file);
    for (uint32_t i = 0; i < sectors->count; i++) {
        codec_store_u64(tweak, sectors->position + i);
        require(EVP_CipherInit_ex2(ctx, NULL, NULL, tweak, encrypts, NULL) == 1);
        update(ctx, sectors->data + (size_t)i * sectors->sector_size, sectors->payload_size);
    }
    EVP_CIPHER_CTX_free(ctx);
}

void cipher_encrypt_sectors(const struct cipher *self, const struct cipher_sectors *sectors) {
    apply_xts(self, sectors, true);
}

void cipher_decrypt_sectors(const struct cipher *self, const struct cipher_sectors *sectors) {
    apply_xts(self, sectors, false);
}
