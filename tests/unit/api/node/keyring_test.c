// SPDX-License-Identifier: Apache-2.0
// Key files as people save them, and the stored data key through rotations and lost files.
#include "api/node/keyring.h"

#include "tests/lib/test.h"
#include "tests/unit/storage/engine/scratch_dir.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define HEX    "fbffbf030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
#define BASE64 "+/+/AwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="
#define OTHER  "0100000000000000000000000000000000000000000000000000000000000000"

static const struct master_keys OLD = {.count = 1, .items = {{{1}}}};
static const struct master_keys NEW = {.count = 1, .items = {{{2}}}};
static const struct master_keys BOTH = {.count = 2, .items = {{{2}}, {{1}}}};

static struct scratch_dir dir;
static struct identity *identity;
static struct keyring *keyring;
static struct err err;

static int setup(void **state) {
    (void)state;
    scratch_dir_init(&dir);
    assert_int_equal(chdir(dir.path), 0);
    assert_int_equal(identity_open_encrypted("node", &identity, &err), STATUS_OK);
    assert_int_equal(keyring_open(identity, &OLD, true, &keyring, &err), STATUS_OK);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    keyring_close(keyring);
    identity_close(identity);
    assert_int_equal(chdir("/"), 0);
    scratch_dir_deinit(&dir);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static void assert_says(enum status st, enum status expected, const char *text) {
    assert_int_equal(st, expected);
    if (strstr(err.message, text) == NULL) { fail_msg("expected \"%s\": %s", text, err.message); }
    assert_in_range(strlen(err.message), 1, ERR_MESSAGE_SIZE - 2);
}

// --- Key files ---

TEST(test_master_keys_accepts_usual_spellings) {
    static const char *const files[] = {
        HEX,
        HEX "\n",
        BASE64,
        BASE64 "\r\n",
        "\ufeff" BASE64 "\r\n",
        "-_-_AwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=",
        "FBFFBF030405060708090A0B0C0D0E0F101112131415161718191A1B1C1D1E1F",
        "# Schl\u00fcssel\n\n \t" BASE64 "  # since March\n\n",
    };
    struct master_keys keys;
    assert_int_equal(master_keys_parse(SLICE_LITERAL(OTHER "\r\n" HEX), &keys, &err), STATUS_OK);
    assert_int_equal(keys.count, 2);
    assert_memory_equal(&keys.items[0], &OLD.items[0], CIPHER_KEY_SIZE);
    const struct cipher_key expected = keys.items[1];
    assert_int_equal(expected.bytes[0], 0xfb);
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        master_keys_deinit(&keys);
        assert_int_equal(master_keys_parse(slice_from_string(files[i]), &keys, &err), STATUS_OK);
        assert_int_equal(keys.count, 1);
        assert_memory_equal(&keys.items[0], &expected, CIPHER_KEY_SIZE);
    }
}

TEST(test_master_keys_names_the_mistake_without_quoting_the_key) {
    const struct {
        struct slice file;
        const char *says;
    } cases[] = {
        {SLICE_EMPTY, "has no key"},
        {SLICE_LITERAL("\r\n# later\n"), "has no key"},
        {SLICE_LITERAL("0123456789abcdef0123456789abcdef\n"), "line 1 (32 characters)"},
        {{(const uint8_t *)HEX, 43}, "(43 characters)"},
        {{(const uint8_t *)HEX, 44}, "(44 characters)"},
        {SLICE_LITERAL("AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHg=="), "not a 256-bit key"},
        {SLICE_LITERAL(HEX "\n\n" BASE64 BASE64), "line 3 (88 characters)"},
        {SLICE_LITERAL(HEX " " OTHER), "more than one word"},
        {SLICE_LITERAL("\"" BASE64 "\""), "quotation mark"},
        {SLICE_LITERAL("key1:" BASE64), "neither hex nor base64"},
        {SLICE_LITERAL("-----BEGIN PRIVATE KEY-----\n"), "PEM"},
        {SLICE_LITERAL("\x9c\x00\x17 raw bytes from /dev/urandom\xf0"), "is binary"},
        {SLICE_LITERAL("\xff\xfe"
                       "f\0b\0f\0f\0b\0f\0f\0b\0f\0f\0b\0f\0f\0b\0f\0f\0"),
         "UTF-16"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct master_keys keys;
        assert_says(master_keys_parse(cases[i].file, &keys, &err), STATUS_INVALID_ARGUMENT,
                    cases[i].says);
        assert_null(strstr(err.message, "fbffbf"));
        assert_null(strstr(err.message, "AwQFBg"));
    }
}

static void write_keys(const char *path, int count) {
    FILE *file = fopen(path, "we");
    for (int i = 0; i < count; i++) {
        assert_true(fputs(HEX "\n", file) >= 0);
    }
    assert_int_equal(fclose(file), 0);
}

TEST(test_master_keys_reads_only_a_small_file_outside_the_data) {
    struct master_keys keys;
    assert_says(master_keys_read("node.key", "node", &keys, &err), STATUS_IO,
                "encryption.key_file: node.key: No such file");
    write_keys("node.key", MASTER_KEYS_MAX);
    assert_int_equal(master_keys_read("node.key", "node", &keys, &err), STATUS_OK);
    write_keys("node.key", MASTER_KEYS_MAX + 1);
    assert_says(master_keys_read("node.key", "node", &keys, &err), STATUS_INVALID_ARGUMENT,
                "more than 64 keys");
    write_keys("node.key", 1000);
    assert_says(master_keys_read("node.key", "node", &keys, &err), STATUS_INVALID_ARGUMENT,
                "larger than");
    assert_int_equal(mkfifo("fifo", 0600), 0);
    assert_says(master_keys_read("fifo", "node", &keys, &err), STATUS_INVALID_ARGUMENT,
                "not a regular file");
    write_keys("node/key", 1);
    assert_int_equal(symlink("node/key", "link"), 0);
    assert_says(master_keys_read("link", "node/", &keys, &err), STATUS_INVALID_ARGUMENT,
                "inside the data directory");
}

// --- The data key ---

// On success, also checks that the data key is still the same.
static enum status reopen(const struct master_keys *keys) {
    struct keyring *again = NULL;
    const enum status st = keyring_open(identity, keys, false, &again, &err);
    if (st != STATUS_OK) { return st; }
    uint8_t data[16] = {0};
    const struct cipher_sectors sector = {data, 1, sizeof(data), sizeof(data), 0, 0};
    cipher_encrypt_sectors(keyring_cipher(keyring), &sector);
    cipher_decrypt_sectors(keyring_cipher(again), &sector);
    assert_memory_equal(data, (uint8_t[16]){0}, sizeof(data));
    keyring_close(again);
    return STATUS_OK;
}

TEST(test_keyring_rotation_retires_the_old_key) {
    assert_says(reopen(&NEW), STATUS_FAILED_PRECONDITION, "the data needs key 01d0fabd");
    struct keyring *fresh = NULL;
    assert_int_equal(keyring_open(identity, &NEW, true, &fresh, &err), STATUS_FAILED_PRECONDITION);
    assert_int_equal(reopen(&BOTH), STATUS_OK);
    assert_int_equal(keyring_store(keyring, &NEW.items[0], &err), STATUS_OK);
    assert_int_equal(keyring_master_id(keyring), cipher_key_id(&NEW.items[0]));
    assert_int_equal(reopen(&NEW), STATUS_OK);
    assert_says(reopen(&OLD), STATUS_FAILED_PRECONDITION, "wrong master key");
}

TEST(test_keyring_rotates_only_from_a_present_or_lost_key) {
    assert_int_equal(keyring_check_rotation(keyring, &OLD, &err), STATUS_OK);
    assert_int_equal(keyring_check_rotation(keyring, &BOTH, &err), STATUS_OK);
    assert_says(keyring_check_rotation(keyring, &NEW, &err), STATUS_FAILED_PRECONDITION,
                "`lost 01d0fabd`");
#define KEY "0202020202020202020202020202020202020202020202020202020202020202\n"
    struct master_keys keys;
    assert_int_equal(master_keys_parse(SLICE_LITERAL(KEY "lost 01d0fabe"), &keys, &err), STATUS_OK);
    assert_int_equal(keyring_check_rotation(keyring, &keys, &err), STATUS_FAILED_PRECONDITION);
    assert_int_equal(master_keys_parse(SLICE_LITERAL("lost 01d0fabd\n" KEY), &keys, &err),
                     STATUS_OK);
    assert_int_equal(keyring_check_rotation(keyring, &keys, &err), STATUS_OK);
    assert_says(master_keys_parse(SLICE_LITERAL("lost 01d0fabd"), &keys, &err),
                STATUS_INVALID_ARGUMENT, "has no key");
    assert_says(master_keys_parse(SLICE_LITERAL(KEY "lost 01d0fab"), &keys, &err),
                STATUS_INVALID_ARGUMENT, "line 2: expected `lost`");
#undef KEY
}

TEST(test_keyring_interrupted_rotation_opens_with_either_key) {
    assert_int_equal(mkdir("node/" KEYRING_FILE_COPY ".tmp", 0700), 0);
    assert_int_equal(keyring_store(keyring, &NEW.items[0], &err), STATUS_IO);
    assert_int_equal(keyring_master_id(keyring), cipher_key_id(&OLD.items[0]));
    assert_int_equal(reopen(&OLD), STATUS_OK);
    assert_int_equal(reopen(&NEW), STATUS_OK);
    assert_int_equal(keyring_check_rotation(keyring, &OLD, &err), STATUS_OK);
    assert_int_equal(keyring_check_rotation(keyring, &NEW, &err), STATUS_OK);
    assert_int_equal(rmdir("node/" KEYRING_FILE_COPY ".tmp"), 0);
    assert_int_equal(keyring_store(keyring, &NEW.items[0], &err), STATUS_OK);
    assert_int_equal(reopen(&OLD), STATUS_FAILED_PRECONDITION);
}

TEST(test_keyring_survives_and_replaces_the_loss_of_either_file) {
    for (size_t at = 0; at < scratch_file_size("node/" KEYRING_FILE); at++) {
        scratch_file_flip("node/" KEYRING_FILE, at);
        assert_int_equal(reopen(&OLD), STATUS_OK);
        scratch_file_flip("node/" KEYRING_FILE, at);
    }
    scratch_file_cut("node/" KEYRING_FILE, 0);
    assert_int_equal(keyring_store(keyring, &OLD.items[0], &err), STATUS_OK);
    assert_int_equal(unlink("node/" KEYRING_FILE_COPY), 0);
    assert_int_equal(reopen(&OLD), STATUS_OK);
    scratch_file_flip("node/" KEYRING_FILE, 30);
    assert_says(reopen(&OLD), STATUS_FAILED_PRECONDITION,
                "`keys` is corrupt, and `keys.copy` is m");
    assert_int_equal(unlink("node/" KEYRING_FILE), 0);
    assert_says(reopen(&OLD), STATUS_NOT_FOUND, "`keys` is missing");
}

TEST(test_keyring_writes_nothing_while_the_key_stays) {
    assert_int_equal(mkdir("node/" KEYRING_FILE ".tmp", 0700), 0);
    assert_int_equal(keyring_store(keyring, &OLD.items[0], &err), STATUS_OK);
}

// The same master key would unwrap it, and every store would then look corrupt.
TEST(test_keyring_refuses_the_file_of_another_node) {
    struct identity *stranger = NULL;
    struct keyring *theirs = NULL;
    assert_int_equal(identity_open_encrypted("other", &stranger, &err), STATUS_OK);
    assert_int_equal(keyring_open(stranger, &OLD, true, &theirs, &err), STATUS_OK);
    keyring_close(theirs);
    identity_close(stranger);
    assert_int_equal(rename("other/" KEYRING_FILE, "node/" KEYRING_FILE), 0);
    assert_int_equal(reopen(&OLD), STATUS_OK);
    assert_int_equal(unlink("node/" KEYRING_FILE_COPY), 0);
    assert_says(reopen(&OLD), STATUS_FAILED_PRECONDITION, "`keys` is another node's");
}

TEST(test_identity_is_encrypted_from_its_creation_or_never) {
    struct identity *other = NULL;
    assert_int_equal(identity_open("plain", &other, &err), STATUS_OK);
    identity_close(other);
    assert_says(identity_open_encrypted("plain", &other, &err), STATUS_FAILED_PRECONDITION,
                "was created without encryption.key_file");
    assert_int_equal(identity_open_encrypted("other", &other, &err), STATUS_OK);
    const uint64_t id = identity_encryption_id(other);
    assert_int_equal(identity_bind(other, "host:1", &err), STATUS_OK);
    identity_close(other);
    assert_says(identity_open("other", &other, &err), STATUS_FAILED_PRECONDITION,
                "is encrypted, but encryption.key_file is not set");
    assert_int_equal(identity_open_encrypted("other", &other, &err), STATUS_OK);
    assert_int_equal(identity_encryption_id(other), id);
    assert_int_equal(identity_boot(other), 2);
    assert_int_equal(identity_check_version(other, CLUSTER_VERSION_13, &err), STATUS_NOT_SUPPORTED);
    identity_close(other);
}
