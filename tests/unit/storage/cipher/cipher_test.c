// SPDX-License-Identifier: Apache-2.0
// The hex constants pin the stored formats. They were computed with Python's `cryptography`, from
// the description in docs/internals/formats.md.
#include "storage/cipher/cipher.h"

#include "dataplane/base/hex.h"
#include "tests/lib/test.h"

#include <openssl/crypto.h>

#include <string.h>

enum { OWNER = 7, SECTOR = 512, PAYLOAD = 496 };

static const struct cipher_key MASTER = {{1}};
static const uint8_t HEADER[] = "lightcone e1ssssssssssssssssssssssssssssssss\xd6\xb1\x1a\x7c";
static struct cipher *cipher;

// The data key is the bytes 0 to 31.
static int setup(void **state) {
    (void)state;
    uint8_t wrapped[CIPHER_WRAPPED_SIZE];
    assert_true(OPENSSL_hexstr2buf_ex(wrapped, sizeof(wrapped), NULL,
                                      "6e6e6e6e6e6e6e6e6e6e6e6ecaa4c1bf2196e1859ed2a44960c4db7b"
                                      "4dc0ec3c83645728d05787ed92abb6b3fbf3de74f20ae00611aa82ea"
                                      "ab63b4a0",
                                      '\0'));
    cipher = cipher_unwrap(wrapped, &MASTER, OWNER);
    assert_non_null(cipher);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    cipher_destroy(cipher);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void assert_block(const uint8_t *block, const char *expected) {
    char text[33];
    assert_string_equal(hex_format(block, 16, text), expected);
}

static void apply(const struct cipher *key, const uint8_t *header, uint64_t offset, uint8_t *data,
                  size_t size) {
    struct cipher_stream *stream = cipher_stream_create(key, header, CIPHER_HEADER_SIZE);
    assert_non_null(stream);
    cipher_stream_apply(stream, offset, data, size);
    cipher_stream_destroy(stream);
}

TEST(test_cipher_matches_known_answers) {
    assert_int_equal(cipher_key_id(&MASTER), 0x01d0fabd);
    uint8_t data[2 * SECTOR] = {0};
    const struct cipher_sectors sectors = {data, 2, SECTOR, PAYLOAD, .file = 9, .position = 3};
    cipher_encrypt_sectors(cipher, &sectors);
    assert_block(data + SECTOR + PAYLOAD - 16, "b2867f1ea70b1ae1304eb5b257a26737");
    assert_block(data + PAYLOAD, "00000000000000000000000000000000");
    cipher_decrypt_sectors(cipher, &sectors);
    assert_memory_equal(data, (uint8_t[2 * SECTOR]){0}, sizeof(data));
    apply(cipher, HEADER, (UINT64_C(1) << 36) + 5, data, 16);
    assert_block(data, "44af0a5dcfbff57887e25ea266782b1f");
}

TEST(test_cipher_stream_is_the_same_in_any_pieces) {
    uint8_t whole[70] = {0};
    apply(cipher, HEADER, 0, whole, sizeof(whole));
    for (size_t cut = 0; cut <= sizeof(whole); cut++) {
        uint8_t pieces[sizeof(whole)] = {0};
        apply(cipher, HEADER, cut, pieces + cut, sizeof(pieces) - cut);
        apply(cipher, HEADER, 0, pieces, cut);
        assert_memory_equal(pieces, whole, sizeof(whole));
    }
}

TEST(test_cipher_new_files_and_new_keys_share_no_keystream) {
    uint8_t headers[2][CIPHER_HEADER_SIZE];
    uint8_t by_header[2][16] = {{0}};
    uint8_t by_key[2][16] = {{0}};
    for (size_t i = 0; i < 2; i++) {
        cipher_header_generate(headers[i]);
        apply(cipher, headers[i], 0, by_header[i], 16);
        struct cipher *fresh = cipher_create();
        apply(fresh, HEADER, 0, by_key[i], 16);
        cipher_destroy(fresh);
    }
    assert_memory_not_equal(by_header[0], by_header[1], 16);
    assert_memory_not_equal(by_key[0], by_key[1], 16);
}

TEST(test_cipher_rejects_any_short_or_corrupt_header) {
    for (size_t i = 0; i < CIPHER_HEADER_SIZE; i++) {
        uint8_t header[CIPHER_HEADER_SIZE];
        memcpy(header, HEADER, sizeof(header));
        assert_null(cipher_stream_create(cipher, header, i));
        header[i] ^= 1;
        assert_null(cipher_stream_create(cipher, header, sizeof(header)));
    }
}

TEST(test_cipher_unwraps_only_what_it_has_wrapped) {
    const struct cipher_key other = {{2}};
    uint8_t wrapped[CIPHER_WRAPPED_SIZE];
    uint8_t again[CIPHER_WRAPPED_SIZE];
    cipher_wrap(cipher, &other, OWNER, wrapped);
    cipher_wrap(cipher, &other, OWNER, again);
    assert_memory_not_equal(wrapped, again, sizeof(wrapped));
    assert_null(cipher_unwrap(wrapped, &MASTER, OWNER));
    assert_null(cipher_unwrap(wrapped, &other, OWNER + 1));
    for (size_t i = 0; i < sizeof(wrapped); i++) {
        wrapped[i] ^= 1;
        assert_null(cipher_unwrap(wrapped, &other, OWNER));
        wrapped[i] ^= 1;
    }
    struct cipher *same = cipher_unwrap(wrapped, &other, OWNER);
    uint8_t data[16] = {0};
    apply(same, HEADER, (UINT64_C(1) << 36) + 5, data, sizeof(data));
    assert_block(data, "44af0a5dcfbff57887e25ea266782b1f");
    cipher_destroy(same);
}
