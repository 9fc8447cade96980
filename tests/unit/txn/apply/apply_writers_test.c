// SPDX-License-Identifier: Apache-2.0
// Stamps become the writers of versions. Each commit's user is one letter, which is also its id.
#include "dataplane/shard/shard_home.h"
#include "tests/lib/test.h"
#include "tests/unit/txn/apply/apply_fixture.h"
#include "txn/command/command_context.h"
#include "txn/command/command_merge.h"

#include <string.h>

#define KEY(text) SLICE_LITERAL("\0\0\0\1" text)

static const uint8_t note[COMMAND_STAMP_NOTE_SIZE_MAX] = "why";
static struct fixture f;
static struct buf commit;
static struct buf entry;
static uint64_t charged_size;  // to the turn, by the last run

static int setup(void **state) {
    (void)state;
    fixture_open(&f, sim_engine_create(&(struct sim_engine_options){0}));
    buf_init(&commit, COMMAND_PAYLOAD_SIZE_MAX);
    buf_init(&entry, COMMAND_PAYLOAD_SIZE_MAX);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    f.machine->end(f.machine->ctx);
    fixture_close(&f);
    engine_close(f.engine);
    buf_deinit(&commit);
    buf_deinit(&entry);
    return 0;
}

TEST_FIXTURE(setup, teardown);

// A digit stands for a commit without a stamp.
static struct slice stamped(uint8_t user, struct slice bare) {
    struct command_stamp stamp = {0};
    if (user > '9') {
        command_stamp_init(&stamp, slice_make(&user, 1), slice_make(note, sizeof(note)));
    }
    struct codec_writer w = codec_rewrite(&commit);
    command_stamp_encode(&w, &stamp);
    codec_put_raw(&w, bare);
    return buf_slice(&commit);
}

static struct hlc_ts run(uint8_t user, uint8_t id, const struct op *ops) {
    const struct apply_result result =
        fixture_apply(&f, 1, stamped(user, fixture_commit(&f, fixture_id(id), ops)));
    assert_int_equal(result.status, STATUS_OK);
    charged_size = result.merged_size;
    return fixture_outcome(&result).timestamp;
}

// Returns the users of the version at `ts`, with "?" for the unknown writer.
static const char *users(struct slice key, struct hlc_ts ts) {
    static char text[COMMAND_WRITERS_SIZE_MAX];
    struct mvcc_version version;
    struct codec_reader r;
    size_t count = 0;
    f.machine->end(f.machine->ctx);
    assert_int_not_equal(mvcc_read(apply_reader(f.apply), key, ts, &version), STATUS_CORRUPT);
    assert_int_equal(version.ts.v, ts.v);
    codec_reader_init(&r, version.writers);
    for (struct command_writer writer; command_writers_next(&r, &writer); count++) {
        text[count] = '?';
        if (txn_id_is_zero(writer.txn)) { continue; }
        text[count] = (char)writer.user.data[0];
        assert_true(txn_id_equal(writer.txn, fixture_id(writer.user.data[0])));
        assert_true(slice_equal(writer.note, slice_make(note, sizeof(note))));
    }
    text[count] = 0;
    return text;
}

TEST(test_writers_of_each_mutation) {
    const struct hlc_ts a =
        run('a', 'a', OPS(PUT("k", "v"), PUT_UNTIL("t", "v", 5000), COUNT_UP("n")));
    const struct hlc_ts plain = run('0', '0', OPS(COUNT_UP("n")));
    const struct hlc_ts b =
        run('b', 'b', OPS(DELETE_RANGE("k", "l"), DELETE("n"), PUT_UNTIL("x", "v", 1)));
    assert_true(charged_size >= 3 * sizeof(note));
    assert_string_equal(users(KEY("k"), a), "a");
    assert_string_equal(users(KEY("n"), a), "a");
    assert_string_equal(users(KEY("t"), a), "a");
    assert_string_equal(users(KEY("n"), plain), "");
    assert_string_equal(users(KEY("k"), b), "b");
    assert_string_equal(users(KEY("n"), b), "b");
    assert_string_equal(users(KEY("x"), b), "b");
    assert_string_equal(users(KEY("t"), (struct hlc_ts){5000}), "");
}

TEST(test_writers_survive_a_retry) {
    const struct hlc_ts first = run('a', 'a', OPS(PUT("k", "v")));
    assert_int_equal(run('b', 'a', OPS(PUT("k", "v"))).v, first.v);
    assert_int_equal(run('0', 'a', OPS(PUT("k", "v"))).v, first.v);
    assert_string_equal(users(KEY("k"), first), "a");
}

// --- Merges ---

static void prepare(struct slice key, const char *letters) {
    for (const uint8_t *user = (const uint8_t *)letters; *user != 0; user++) {
        struct codec_writer w = codec_rewrite(&entry);
        command_merge_encode(&w, &(struct command_merge){COMMAND_MERGE_COUNTER, .amount = 1});
        const struct command_mutation merge = {COMMAND_MERGE, key, .value = buf_slice(&entry)};
        w = codec_rewrite(&f.payload);
        command_commit_encode(&w, &(struct command_commit){fixture_id(*user), .mutation_count = 1,
                                                           .mutations = &merge});
        w = codec_rewrite(&entry);
        command_prepare_encode(
            &w, &(struct command_prepare){.txn = fixture_id(*user),
                                          .attempt = {1, 1},
                                          .begin = f.clock,
                                          .participant_count = 1,
                                          .participants = &key,
                                          .part = stamped(*user, buf_slice(&f.payload))});
        assert_int_equal(fixture_apply(&f, 1, buf_slice(&entry)).status, STATUS_OK);
    }
}

static const char *resolve(struct slice key, const char *letters, struct hlc_ts ts) {
    struct codec_writer w = codec_rewrite(&entry);
    command_resolve_begin(&w, (uint32_t)strlen(letters));
    for (const uint8_t *user = (const uint8_t *)letters; *user != 0; user++) {
        command_resolution_encode(&w,
                                  &(struct command_resolution){.txn = fixture_id(*user),
                                                               .attempt = {1, 1},
                                                               .decision = COMMAND_DECIDE_COMMIT,
                                                               .commit = ts});
    }
    assert_int_equal(fixture_apply(&f, 1, buf_slice(&entry)).status, STATUS_OK);
    return users(key, ts);
}

static void check_merges(struct slice key) {
    prepare(key, "abcde012");
    const struct hlc_ts early = {f.clock.v++};
    const struct hlc_ts late = f.clock;
    assert_string_equal(resolve(key, "ab", late), "ab");
    assert_string_equal(resolve(key, "c", late), "abc");
    assert_string_equal(resolve(key, "01", early), "");
    assert_string_equal(resolve(key, "d", early), "d?");
    assert_string_equal(users(key, late), "abc");
    assert_string_equal(resolve(key, "2e", late), "abce?");
}

TEST(test_writers_of_merges) {
    check_merges(KEY("n"));
    assert_string_equal(fixture_get(&f, "n"), "8");
}

TEST(test_writers_of_merges_in_a_home) {
    uint8_t key[] = "\0\0\0\0n";
    while (!shard_key_is_in_home(slice_make(key, sizeof(key)))) {
        key[0]++;
    }
    check_merges(slice_make(key, sizeof(key)));
}

TEST(test_writers_are_bounded) {
    const char *many = "abcdefghijklmnopqrstuvwxyzABCDEF";
    prepare(KEY("n"), many);
    assert_string_equal(resolve(KEY("n"), many, f.clock), "abcdefghijklmnopqrstuvwxyzA?");
    assert_string_equal(fixture_get(&f, "n"), "32");
}

// --- Encoding ---

TEST(test_stamp_is_exempt_from_the_size_limit) {
    struct command_commit_reader reader;
    struct codec_writer w = codec_rewrite(&entry);
    codec_put_raw(&w, fixture_commit(&f, fixture_id(1), OPS(PUT("k", "v"))));
    while (entry.size <= SHARD_COMMIT_SIZE_MAX) {
        codec_put_raw(&w, slice_make(note, sizeof(note)));
    }
    struct slice bare = slice_make(entry.data, SHARD_COMMIT_SIZE_MAX);
    assert_int_equal(command_commit_open(&reader, stamped('a', bare)), STATUS_OK);
    bare.size++;
    assert_int_equal(command_commit_open(&reader, stamped('a', bare)), STATUS_CORRUPT);
}

TEST(test_damaged_stamp_is_rejected) {
    const struct slice whole = stamped('a', fixture_commit(&f, fixture_id(1), OPS(PUT("k", "v"))));
    for (size_t size = 0; size < whole.size; size++) {
        assert_int_equal(command_commit_verify(slice_make(whole.data, size)), STATUS_CORRUPT);
    }
    commit.data[3]++;  // the size of the note
    assert_int_equal(command_stamp_of(whole).size, 0);
    assert_int_equal(fixture_apply(&f, 1, whole).status, STATUS_INVALID_ARGUMENT);
}
