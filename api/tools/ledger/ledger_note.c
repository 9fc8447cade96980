// SPDX-License-Identifier: Apache-2.0
#include "api/tools/ledger/ledger.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/hex.h"

#include <openssl/evp.h>
#include <openssl/rand.h>

#include <inttypes.h>
#include <string.h>

#define SIGNING_PREFIX   "PRIVATE+KEY+"
#define SIGNATURE_PREFIX "\xe2\x80\x94 "  // an em dash

enum { ED25519 = 1, ID_SIZE = 4, SIGNATURE_SIZE = 64 };

// --- Keys

static bool set_name(struct ledger_key *self, struct slice name) {
    for (size_t i = 0; i < name.size; i++) {
        if (name.data[i] <= ' ' || name.data[i] > '~' || name.data[i] == '+') { return false; }
    }
    if (name.size == 0 || name.size >= sizeof(self->name)) { return false; }
    *self = (struct ledger_key){0};
    memcpy(self->name, name.data, name.size);
    return true;
}

static EVP_PKEY *private_key(const struct ledger_key *self) {
    return EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, self->seed, LEDGER_KEY_SIZE);
}

static void derive(struct ledger_key *self, bool signing) {
    size_t size = LEDGER_KEY_SIZE;
    EVP_PKEY *pair = signing ? private_key(self) : NULL;
    if (signing &&
        (pair == NULL || EVP_PKEY_get_raw_public_key(pair, self->public_key, &size) != 1)) {
        FATAL("OpenSSL does not support Ed25519");
    }
    EVP_PKEY_free(pair);
    uint8_t rest[2 + LEDGER_KEY_SIZE] = {'\n', ED25519};
    memcpy(rest + 2, self->public_key, LEDGER_KEY_SIZE);
    self->id = ledger_hash_of(slice_from_string(self->name), slice_make(rest, sizeof(rest)));
}

enum status ledger_key_generate(const char *name, struct ledger_key *out, struct err *err) {
    if (!set_name(out, slice_from_string(name))) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "expected 1 to 127 ASCII characters without spaces or plus signs");
    }
    if (RAND_priv_bytes(out->seed, LEDGER_KEY_SIZE) != 1) { FATAL("no random bytes for a key"); }
    derive(out, true);
    return STATUS_OK;
}

void ledger_key_format(const struct ledger_key *self, bool signing, struct buf *out) {
    char id[TEXT_SIZE];
    uint8_t bytes[1 + LEDGER_KEY_SIZE] = {ED25519};
    memcpy(bytes + 1, signing ? self->seed : self->public_key, LEDGER_KEY_SIZE);
    text_addf(out, "%s%s+%s+", signing ? SIGNING_PREFIX : "", self->name,
              hex_format(self->id.bytes, ID_SIZE, id));
    text_base64(out, slice_make(bytes, sizeof(bytes)));
    text_add_string(out, "\n");
}

enum status ledger_key_parse(struct slice text, bool signing, struct ledger_key *out,
                             struct err *err) {
    struct slice name;
    struct slice id;
    char expected[TEXT_SIZE];
    uint8_t bytes[1 + LEDGER_KEY_SIZE];
    if (ledger_take_prefix(&text, SIGNING_PREFIX) == signing &&
        ledger_take_field(&text, '+', &name) && set_name(out, name) &&
        ledger_take_field(&text, '+', &id) &&
        ledger_unbase64(text_trim(text), bytes, sizeof(bytes)) && bytes[0] == ED25519) {
        memcpy(signing ? out->seed : out->public_key, bytes + 1, LEDGER_KEY_SIZE);
        derive(out, signing);
        if (slice_equal(id, slice_from_string(hex_format(out->id.bytes, ID_SIZE, expected)))) {
            return STATUS_OK;
        }
    }
    return err_set(err, STATUS_CORRUPT, "not a valid %s file of `ledger keygen`",
                   signing ? "signing key: use the .key" : "public key: use the .pub");
}

// --- Checkpoints

void ledger_checkpoint_sign(const struct ledger_checkpoint *self, const struct ledger_key *key,
                            struct buf *out) {
    const size_t start = out->size;
    text_addf(out, "%s\n%" PRIu64 "\n", key->name, self->count);
    text_base64(out, slice_make(self->root.bytes, LEDGER_HASH_SIZE));
    text_add_string(out, "\n");
    uint8_t bytes[ID_SIZE + SIGNATURE_SIZE];
    size_t size = SIGNATURE_SIZE;
    memcpy(bytes, key->id.bytes, ID_SIZE);
    EVP_PKEY *pair = private_key(key);
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    if (ctx == NULL || EVP_DigestSignInit(ctx, NULL, NULL, NULL, pair) != 1 ||
        EVP_DigestSign(ctx, bytes + ID_SIZE, &size, out->data + start, out->size - start) != 1) {
        FATAL("OpenSSL cannot sign with Ed25519");
    }
    EVP_MD_CTX_free(ctx);
    EVP_PKEY_free(pair);
    text_addf(out, "\n" SIGNATURE_PREFIX "%s ", key->name);
    text_base64(out, slice_make(bytes, sizeof(bytes)));
    text_add_string(out, "\n");
}

static bool is_signature(const struct ledger_key *key, struct slice line, struct slice body) {
    uint8_t bytes[ID_SIZE + SIGNATURE_SIZE];
    if (!ledger_take_prefix(&line, key->name) || !ledger_take_prefix(&line, " ") ||
        !ledger_unbase64(line, bytes, sizeof(bytes)) ||
        memcmp(bytes, key->id.bytes, ID_SIZE) != 0) {
        return false;
    }
    EVP_PKEY *pkey =
        EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, key->public_key, LEDGER_KEY_SIZE);
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    const bool valid =
        ctx != NULL && EVP_DigestVerifyInit(ctx, NULL, NULL, NULL, pkey) == 1 &&
        EVP_DigestVerify(ctx, bytes + ID_SIZE, SIGNATURE_SIZE, body.data, body.size) == 1;
    EVP_MD_CTX_free(ctx);
    EVP_PKEY_free(pkey);
    return valid;
}

enum status ledger_checkpoint_parse(struct slice text, const struct ledger_key *key,
                                    struct ledger_checkpoint *out, struct err *err) {
    struct slice rest = text;
    struct slice origin = SLICE_EMPTY;
    struct slice line;
    bool valid = text.size <= LEDGER_NOTE_SIZE_MAX && ledger_take_field(&rest, '\n', &origin) &&
                 ledger_take_number(&rest, '\n', &out->count) && out->count > 0 &&
                 out->count <= LEDGER_COUNT_MAX && ledger_take_field(&rest, '\n', &line) &&
                 ledger_unbase64(line, out->root.bytes, LEDGER_HASH_SIZE);
    const struct slice body = slice_make(text.data, text.size - rest.size);
    bool is_signed = false;
    valid = valid && ledger_take_prefix(&rest, "\n") && rest.size > 0;
    while (valid && rest.size > 0) {
        valid =
            ledger_take_prefix(&rest, SIGNATURE_PREFIX) && ledger_take_field(&rest, '\n', &line);
        is_signed |= valid && key != NULL && is_signature(key, line, body);
    }
    if (!valid) { return err_set(err, STATUS_CORRUPT, "not a valid checkpoint"); }
    if (key == NULL || (is_signed && slice_equal(origin, slice_from_string(key->name)))) {
        return STATUS_OK;
    }
    return err_set(err, STATUS_CORRUPT,
                   "not signed by this key: the file is damaged, or the key is another ledger's");
}
