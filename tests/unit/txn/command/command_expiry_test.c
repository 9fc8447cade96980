// SPDX-License-Identifier: Apache-2.0
// Expiries in commits, rows and answers: their bytes, their limits, and what names a request.
#include "tests/lib/test.h"
#include "txn/command/command_context.h"
#include "txn/command/command_txn.h"
#include "txn/command/command_versions.h"

#include <string.h>

#define KEY(text)   SLICE_LITERAL("\0\0\0\1" text)
#define NEVER       ((struct command_expiry){.kind = COMMAND_EXPIRES_NEVER})
#define AFTER(ms)   ((struct command_expiry){COMMAND_EXPIRES_AFTER, .ttl_ms = (ms)})
#define AT(ts)      ((struct command_expiry){COMMAND_EXPIRES_AT, .at = {ts}})
#define DEFAULT(ms) ((struct command_expiry){COMMAND_EXPIRES_BY_DEFAULT, .ttl_ms = (ms)})

static struct buf bytes;

static int setup(void **state) {
    (void)state;
    buf_init(&bytes, 1 << 10);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    buf_deinit(&bytes);
    return 0;
}

TEST_FIXTURE(setup, teardown);

static struct codec_writer writer(struct buf *buf) {
    struct codec_writer w;
    buf_reset(buf);
    codec_writer_init(&w, buf);
    return w;
}

static struct codec_reader reader(void) {
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&bytes));
    return r;
}

// A put of "a", and with `count` 2 a delete of "b" behind it.
static struct slice encode(struct command_expiry expiry, uint32_t count) {
    const struct command_mutation mutations[] = {
        {COMMAND_PUT, KEY("a"), SLICE_LITERAL("v"), .expiry = expiry},
        {COMMAND_DELETE, .key = KEY("b")}};
    struct codec_writer w = writer(&bytes);
    command_commit_encode(
        &w, &(struct command_commit){{{1}}, .mutation_count = count, .mutations = mutations});
    return buf_slice(&bytes);
}

TEST(test_an_expiry_comes_back_and_a_plain_put_keeps_its_bytes) {
    const struct command_expiry all[] = {NEVER, AFTER(1), AT(UINT64_MAX - 1),
                                         DEFAULT(COMMAND_TTL_MS_MAX)};
    for (uint32_t i = 0; i < 2 * (sizeof(all) / sizeof(all[0])); i++) {
        const struct slice commit = encode(all[i / 2], 1 + i % 2);
        struct command_mutation put;
        assert_int_equal(command_commit_verify(commit), STATUS_OK);
        struct command_commit_reader mutations = command_commit_mutations(commit);
        assert_true(command_commit_each(&mutations, &put));
        assert_int_equal(put.expiry.kind, all[i / 2].kind);
        assert_int_equal(put.expiry.ttl_ms, all[i / 2].ttl_ms);
    }
    const struct slice released = SLICE_LITERAL("\1\1\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0"
                                                "\0\1\1\5\0\0\0\1a\1v");
    assert_true(slice_equal(encode(NEVER, 1), released));
    // An older release meets a byte that begins no mutation.
    assert_true(encode(AFTER(1), 1).data[released.size] >= COMMAND_MUTATION_KIND_COUNT);
}

static void assert_refused(struct command_mutation mutation, const char *text) {
    const struct command_commit commit = {{{1}}, .mutation_count = 1, .mutations = &mutation};
    struct codec_writer w = writer(&bytes);
    struct err err = {0};
    assert_int_equal(command_commit_check(&commit, &err), STATUS_INVALID_ARGUMENT);
    assert_non_null(strstr(err.message, text));
    command_commit_encode(&w, &commit);
    assert_int_equal(command_commit_verify(buf_slice(&bytes)), STATUS_CORRUPT);
}

TEST(test_admission_and_decoding_refuse_the_same) {
    struct command_mutation put = {COMMAND_PUT, KEY("a"), .expiry = AFTER(0)};
    assert_refused(put, "mutation 0: ttl_ms is 0");
    put.expiry = DEFAULT(COMMAND_TTL_MS_MAX + 1);
    assert_refused(put, "3660 days");
    put.expiry = AT(0);
    assert_refused(put, "expires_at 0");
    put.expiry = AT(UINT64_MAX);
    assert_refused(put, "is not a valid timestamp");
    put.expiry.kind = COMMAND_EXPIRY_KIND_COUNT;
    assert_refused(put, "unknown kind of expiry");
    assert_refused((struct command_mutation){COMMAND_DELETE, KEY("a"), .expiry = AFTER(1)},
                   "only a put");
    const struct slice whole = encode(AFTER(1), 1);
    assert_int_equal(command_commit_verify(slice_make(whole.data, whole.size - 1)), STATUS_CORRUPT);
}

// Regression: a version 1 commit retried under a new default TTL was refused as different.
TEST(test_only_a_default_is_left_out_of_what_names_a_request) {
    for (uint32_t count = 1; count <= 2; count++) {
        const uint64_t plain = command_commit_name(encode(NEVER, count));
        const uint64_t after = command_commit_name(encode(AFTER(5), count));
        assert_int_equal(command_commit_name(encode(DEFAULT(5), count)), plain);
        assert_int_not_equal(after, plain);
        assert_int_not_equal(command_commit_name(encode(AFTER(6), count)), after);
        assert_int_not_equal(command_commit_name(encode(AT(5), count)), after);
        const uint64_t stored = command_commit_sent_hash(encode(NEVER, count));
        assert_int_equal(command_commit_plain_hash(encode(NEVER, count)), stored);
        assert_int_equal(command_commit_plain_hash(encode(DEFAULT(1 << 20), count)), stored);
        assert_int_not_equal(command_commit_plain_hash(encode(AFTER(5), count)), stored);
    }
    const uint64_t sent = command_commit_sent_hash(encode(NEVER, 1));
    assert_int_equal(command_commit_sent_hash(encode(DEFAULT(5), 1)), sent);
    assert_int_equal(command_commit_sent_hash(encode(DEFAULT(1 << 20), 1)), sent);
    assert_int_equal(command_commit_sent_hash(encode(DEFAULT(COMMAND_TTL_MS_MAX), 1)), sent);
    assert_int_not_equal(command_commit_sent_hash(encode(AFTER(5), 1)), sent);
}

// Encodes a row of version 7 in each form; all must decode alike.
static void assert_rows(uint64_t expires, enum status expected) {
    const struct command_row row = {true, KEY("a"), SLICE_LITERAL("v"),
                                    {7},  2,        .expires = {expires}};
    struct command_row read = {0};
    struct command_row scanned = {0};
    struct command_version_row version = {0};
    struct slice resume;
    bool flag = false;
    struct codec_writer w = writer(&bytes);
    command_read_row_encode(&w, &row);
    struct codec_reader r = reader();
    assert_int_equal(bytes.size, expires == 0 ? 11 : 19);
    assert_int_equal(command_read_row_decode(&r, &read), expected);
    w = writer(&bytes);
    command_scan_row_encode(&w, &row);
    r = reader();
    assert_int_equal(command_scan_row_decode(&r, &scanned, &flag, &resume), expected);
    w = writer(&bytes);
    command_version_row_encode(&w, &(struct command_version_row){1, {7}, .expires = {expires}});
    r = reader();
    assert_int_equal(command_version_row_decode(&r, &version, &flag, &flag), expected);
    if (expected != STATUS_OK) { return; }
    assert_int_equal(read.expires.v, expires);
    assert_int_equal(scanned.expires.v, expires);
    assert_int_equal(scanned.type, 2);
    assert_int_equal(version.expires.v, expires);
}

TEST(test_rows_say_when_they_expire) {
    assert_rows(0, STATUS_OK);
    assert_rows(8, STATUS_OK);
    assert_rows(7, STATUS_CORRUPT);
}

static enum status answer_again(enum command_txn_state txn_state, uint64_t until) {
    struct command_txn_answer back;
    struct codec_writer w = writer(&bytes);
    command_txn_answer_encode(
        &w, &(struct command_txn_answer){txn_state, .timestamp = {7}, .until = {until}});
    struct codec_reader r = reader();
    const enum status st = command_txn_answer_decode(&r, &back);
    if (st == STATUS_OK) { assert_int_equal(back.until.v, until); }
    return st;
}

TEST(test_only_a_prepared_answer_has_an_until) {
    assert_int_equal(answer_again(COMMAND_TXN_PREPARED, 0), STATUS_OK);
    assert_int_equal(answer_again(COMMAND_TXN_PREPARED, 8), STATUS_OK);
    assert_int_equal(answer_again(COMMAND_TXN_PREPARED, 7), STATUS_CORRUPT);
    assert_int_equal(answer_again(COMMAND_TXN_COMMITTED, 8), STATUS_CORRUPT);
}
