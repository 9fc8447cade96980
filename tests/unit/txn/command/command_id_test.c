// SPDX-License-Identifier: Apache-2.0
// A registration travels with a commit without being part of its request.
#include "txn/command/command_id.h"

#include "tests/lib/test.h"
#include "txn/command/command_context.h"
#include "txn/command/command_txn.h"

#include <stddef.h>
#include <stdint.h>

static const struct txn_id txn = {{1, 2, 3}};

static struct buf encode(struct command_registration registration) {
    const struct command_mutation put = {COMMAND_PUT, .key = SLICE_LITERAL("\0\0\0\1k")};
    struct command_stamp stamp;
    struct buf encoded;
    command_stamp_init(&stamp, SLICE_LITERAL("ann"), SLICE_LITERAL("why"));
    buf_init(&encoded, 1 << 10);
    struct codec_writer w = codec_rewrite(&encoded);
    command_stamp_encode(&w, &stamp);
    command_registration_encode(&w, &registration);
    command_commit_encode(&w,
                          &(struct command_commit){txn, .mutation_count = 1, .mutations = &put});
    return encoded;
}

// Otherwise a retry across an upgrade, or by another user, would look like another request.
TEST(test_a_registration_changes_no_hash) {
    uint8_t key[COMMAND_ID_KEY_SIZE];
    struct buf plain = encode((struct command_registration){0});
    struct buf registered = encode((struct command_registration){7, command_id_key(1, txn, key)});
    const struct slice commit = buf_slice(&registered);
    assert_int_equal(command_registration_of(commit).user, 7);
    assert_memory_equal(command_registration_of(commit).key.data, key, sizeof(key));
    assert_int_equal(command_commit_name(commit), command_commit_name(buf_slice(&plain)));
    assert_int_equal(command_commit_sent_hash(commit), command_commit_sent_hash(buf_slice(&plain)));
    assert_true(slice_equal(command_registration_remove(registered.data, registered.size),
                            buf_slice(&plain)));
    buf_deinit(&plain);
    buf_deinit(&registered);
}

TEST(test_a_commit_takes_a_private_id) {
    struct buf encoded = encode((struct command_registration){.user = 7});
    const struct txn_id own = command_id_private(txn, 7);
    assert_false(txn_id_equal(own, command_id_private(txn, 9)));
    command_commit_set_id(encoded.data, encoded.size, own);
    assert_int_equal(command_commit_verify(buf_slice(&encoded)), STATUS_OK);
    assert_true(txn_id_equal(command_commit_mutations(buf_slice(&encoded)).txn, own));
    buf_deinit(&encoded);
}

TEST(test_outcomes_and_resolutions_keep_their_user) {
    struct buf encoded;
    struct codec_reader r;
    struct command_outcome outcome = {STATUS_CANCELLED, .user = 7};
    buf_init(&encoded, 1 << 10);
    struct codec_writer w = codec_rewrite(&encoded);
    command_outcome_encode(&w, &outcome);
    codec_reader_init(&r, buf_slice(&encoded));
    assert_int_equal(command_outcome_decode(&r, &outcome), STATUS_OK);
    assert_int_equal(outcome.user, 7);

    struct command_resolve_reader reader;
    struct command_resolution item = {txn, .decision = COMMAND_DECIDE_SETTLE, .user = 9};
    w = codec_rewrite(&encoded);
    command_resolve_begin(&w, 1);
    command_resolution_encode(&w, &item);
    assert_int_equal(command_resolve_open(&reader, buf_slice(&encoded)), STATUS_OK);
    assert_int_equal(command_resolve_next(&reader, &item), STATUS_OK);
    assert_int_equal(item.user, 9);
    buf_deinit(&encoded);
}

#define RANGE(start, end) \
    { SLICE_LITERAL("\0\0\0\1" start), SLICE_LITERAL("\0\0\0\1" end) }

TEST(test_a_range_is_reserved_by_the_prefix_of_all_its_keys) {
    const struct {
        struct command_span range;
        const char *prefix;
    } cases[] = {
        {RANGE("a/1", "a/5"), "a/"},
        {RANGE("a/", "a0"), "a/"},
        {RANGE("a/7", "a0"), "a/"},
        {RANGE("a/", "a00"), "a"},
        {RANGE("a\xff", "b"), "a\xff"},
        {RANGE("a", "c"), ""},
        {{SLICE_LITERAL("\0\0\0\1k"), SLICE_LITERAL("\0\0\0\2")}, ""},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const struct slice prefix = slice_from_string(cases[i].prefix);
        const struct txn_id found = command_id_span_reservation(txn, cases[i].range);
        assert_true(txn_id_equal(found, command_id_reservation(txn, prefix, true)));
        assert_false(txn_id_equal(found, command_id_reservation(txn, prefix, false)));
    }
}
