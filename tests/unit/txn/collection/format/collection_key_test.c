// SPDX-License-Identifier: Apache-2.0
#include "txn/collection/collection_key.h"

#include "tests/unit/txn/collection/format/format_kit.h"

static void expect_kind(struct slice key, enum collection_key_kind kind) {
    assert_int_equal(collection_key_classify(key).kind, kind);
}

TEST(test_key_classifies_what_it_builds) {
    struct buf root;
    struct buf key;
    buf_init(&root, SHARD_KEY_SIZE_MAX);
    buf_init(&key, SHARD_KEY_SIZE_MAX);
    assert_int_equal(collection_key_root(&root, 1, L("a\0b")), STATUS_OK);
    expect_bytes(buf_slice(&root), L("\0\0\0\1\2a\0\377b\0"));
    assert_int_equal(collection_key_index(&key, buf_slice(&root), 256), STATUS_OK);
    expect_kind(buf_slice(&key), COLLECTION_KEY_POSITION);
    assert_int_equal(buf_append(&key, L("\0\x14")), STATUS_OK);
    const struct collection_key entry = collection_key_classify(buf_slice(&key));
    assert_int_equal(entry.kind, COLLECTION_KEY_ENTRY);
    assert_int_equal(entry.index_id, 256);
    expect_bytes(entry.root, buf_slice(&root));
    expect_bytes(entry.rest, L("\0\x14"));
    buf_reset(&key);
    assert_int_equal(collection_key_document(&key, ROOT, L("\x15\7")), STATUS_OK);
    expect_bytes(buf_slice(&key), L("\0\0\0\1\2c\0\2doc\0\x15\7"));
    expect_kind(buf_slice(&key), COLLECTION_KEY_DOCUMENT);
    buf_reset(&key);
    assert_int_equal(collection_key_schema(&key, ROOT), STATUS_OK);
    expect_kind(buf_slice(&key), COLLECTION_KEY_SCHEMA);
    assert_int_equal(collection_key_root(&key, 1, L("\xff")), STATUS_INVALID_ARGUMENT);
    buf_deinit(&key);
    buf_deinit(&root);
}

TEST(test_key_lookalikes_are_other_keys) {
    expect_kind(L("\0\0\0\1"), COLLECTION_KEY_OTHER);
    expect_kind(L("\0\0\0\1users/doc"), COLLECTION_KEY_OTHER);
    expect_kind(L("\0\0\0\1\2c\0\377\2doc\0"), COLLECTION_KEY_OTHER);
    expect_kind(L("\0\0\0\1\2c\0\2doc\0\377x\0"), COLLECTION_KEY_OTHER);
    expect_kind(L("\0\0\0\1\2c\0\2schema\0\x14"), COLLECTION_KEY_OTHER);
    expect_kind(L("\0\0\0\1\2c\0\2index\0"), COLLECTION_KEY_OTHER);
    expect_kind(L("\0\0\0\1\2c\0\2index\0\2x\0"), COLLECTION_KEY_OTHER);
    expect_kind(L("\0\0\0\1\2c\0\2index\0\x16\1"), COLLECTION_KEY_OTHER);
    expect_kind(L("\0\0\0\1\2c\0\2index\0\x16\0\1"), COLLECTION_KEY_OTHER);
}

static void expect_form(struct slice primary, enum collection_form form, const char *shown) {
    struct buf scratch;
    struct buf packed;
    buf_init(&scratch, 100);
    buf_init(&packed, 100);
    const struct collection_doc_key key = collection_primary_unpack(primary, &scratch);
    assert_int_equal(key.form, form);
    assert_int_equal(collection_primary_pack(&packed, key), STATUS_OK);
    expect_bytes(buf_slice(&packed), primary);
    assert_string_equal(collection_show_tuple(primary).text, shown);
    buf_deinit(&packed);
    buf_deinit(&scratch);
}

TEST(test_key_primaries_survive_their_form) {
    expect_form(L("\2ann\0"), COLLECTION_FORM_TEXT, "\"ann\"");
    expect_form(L("\2\0\377\0"), COLLECTION_FORM_TEXT, "\"\\u0000\"");
    expect_form(L("\x14"), COLLECTION_FORM_INTEGER, "0");
    expect_form(L("\x0c\x7f\xff\xff\xff\xff\xff\xff\xff"), COLLECTION_FORM_INTEGER,
                "-9223372036854775808");
    expect_form(L("\x1c\x80\0\0\0\0\0\0\0"), COLLECTION_FORM_TUPLE, "0x8000000000000000");
    expect_form(L("\x16\0\1"), COLLECTION_FORM_TUPLE, "1");
    expect_form(L("\2eu\0\5\x15\7\x27\0"), COLLECTION_FORM_TUPLE, "[\"eu\", [7, true]]");
    assert_string_equal(collection_show_tuple(L("\2x")).text, "0x0278");
    struct collection_doc_key key = {.form = COLLECTION_FORM_TUPLE};
    assert_int_equal(collection_primary_pack(NULL, key), STATUS_INVALID_ARGUMENT);
    key.bytes = L("\2x");
    assert_int_equal(collection_primary_pack(NULL, key), STATUS_INVALID_ARGUMENT);
}
