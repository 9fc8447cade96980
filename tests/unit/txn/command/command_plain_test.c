// SPDX-License-Identifier: Apache-2.0
// Plain puts and deletes have a decoder of their own, which must be as strict as the general one.
#include "tests/lib/test.h"
#include "txn/command/command.h"

enum { SIZE_MAX_HERE = 1024, MUTATIONS_MAX = 8 };

// Returns whether the bytes decode. If so, they must be the encoding of valid mutations.
static bool decodes(struct slice bytes) {
    struct command_commit_reader reader;
    struct command_mutation mutations[MUTATIONS_MAX];
    if (command_commit_open(&reader, bytes) != STATUS_OK || reader.read_count > 0 ||
        reader.condition_count > 0 || reader.mutation_count > MUTATIONS_MAX) {
        return false;
    }
    for (uint32_t i = 0; i < reader.mutation_count; i++) {
        if (command_commit_next_mutation(&reader, &mutations[i]) != STATUS_OK) { return false; }
        assert_int_equal(command_mutation_check(&mutations[i], NULL), STATUS_OK);
    }
    const struct command_commit commit = {
        .txn = reader.txn, .mutation_count = reader.mutation_count, .mutations = mutations};
    struct buf again;
    buf_init(&again, SIZE_MAX_HERE);
    struct codec_writer w = codec_rewrite(&again);
    command_commit_encode(&w, &commit);
    assert_true(slice_equal(buf_slice(&again), bytes));
    buf_deinit(&again);
    return true;
}

TEST(test_command_plain_any_changed_byte_is_refused_or_encodes_valid_mutations) {
    const struct slice value = SLICE_LITERAL("\1\5\0\0\0\7z\0");  // looks like a put
    const struct command_mutation mutations[] = {
        {COMMAND_PUT, SLICE_LITERAL("\0\0\0\7p"), .value = value},
        {COMMAND_DELETE, SLICE_LITERAL("\0\0\0\7q"), .value = SLICE_EMPTY},
        {COMMAND_PUT, SLICE_LITERAL("\0\0\0\7r"), .value = value,
         .expiry = {.kind = COMMAND_EXPIRES_BY_DEFAULT, .ttl_ms = 5}},
        {COMMAND_PUT, SLICE_LITERAL("\0\0\0\7s"), .value = SLICE_EMPTY}};
    for (uint32_t count = 1; count <= sizeof(mutations) / sizeof(mutations[0]); count++) {
        struct buf buf;
        buf_init(&buf, SIZE_MAX_HERE);
        struct codec_writer w = codec_rewrite(&buf);
        command_commit_encode(&w, &(struct command_commit){.txn = {{1}},
                                                           .mutation_count = count,
                                                           .mutations = mutations});
        assert_true(decodes(buf_slice(&buf)));
        for (size_t at = 0; at < buf.size; at++) {
            const bool drops_only_the_expiry = count == 3 && at == buf.size - 2;
            assert_int_equal(decodes(slice_make(buf.data, at)), drops_only_the_expiry);
            for (unsigned i = 0; i <= UINT8_MAX; i++) {
                buf.data[at]++;  // ends at the original byte
                (void)decodes(buf_slice(&buf));
            }
        }
        codec_put_u8(&w, COMMAND_PUT);
        assert_false(decodes(buf_slice(&buf)));
        buf_deinit(&buf);
    }
}
