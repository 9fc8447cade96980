// SPDX-License-Identifier: Apache-2.0
// What the cipher of backups and the reader of S3 listings must refuse.
#include "api/toolkit/store/s3_internal.h"
#include "api/toolkit/store/store.h"
#include "tests/lib/test.h"

#include <stddef.h>

// Goal: a block does not decrypt at another position, in another file, or in a rewritten file.
TEST(test_backup_cipher_binds_a_block_to_its_place) {
    const struct store_key key = {.size = STORE_KEY_SIZE};
    char salt[STORE_SALT_TEXT_SIZE];
    struct store_cipher cipher;
    struct buf block;
    struct buf rows;
    buf_init(&block, 1024);
    buf_init(&rows, 1024);
    store_salt_make(salt);
    store_cipher_init(&cipher, &key, salt, "a/1");
    store_cipher_encrypt(&cipher, SLICE_LITERAL("rows"), &block);
    store_cipher_init(&cipher, &key, salt, "a/1");
    assert_int_equal(store_cipher_decrypt(&cipher, buf_slice(&block), &rows), STATUS_OK);
    assert_int_equal(store_cipher_decrypt(&cipher, buf_slice(&block), &rows), STATUS_CORRUPT);
    store_cipher_init(&cipher, &key, salt, "a/2");
    assert_int_equal(store_cipher_decrypt(&cipher, buf_slice(&block), &rows), STATUS_CORRUPT);
    store_salt_make(salt);
    store_cipher_init(&cipher, &key, salt, "a/1");
    assert_int_equal(store_cipher_decrypt(&cipher, buf_slice(&block), &rows), STATUS_CORRUPT);
    assert_true(slice_equal(buf_slice(&rows), SLICE_LITERAL("rows")));
    buf_deinit(&block);
    buf_deinit(&rows);
}

// Goal: a listing that may lack backups is an error.
TEST(test_s3_xml_refuses_an_incomplete_listing) {
    const char *pages[] = {"", "<html/>", "<ListBucketResult><IsTruncated>false</IsTruncated>",
                           "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>"};
    json_t *names = json_object();
    struct buf token;
    buf_init(&token, 1024);
    for (size_t i = 0; i < sizeof(pages) / sizeof(pages[0]); i++) {
        assert_int_equal(s3_xml_listing(slice_from_string(pages[i]), names, &token),
                         STATUS_CORRUPT);
    }
    buf_deinit(&token);
    json_decref(names);
}
