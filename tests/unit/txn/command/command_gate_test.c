// SPDX-License-Identifier: Apache-2.0
// What a cluster must not log before its upgrade.
#include "dataplane/base/cluster_version.h"
#include "tests/lib/test.h"
#include "txn/command/command.h"
#include "txn/command/command_txn.h"

#define RECORD_KEY SLICE_LITERAL("\x13\0\0\1k")

// Returns whether a raw put, as a commit or inside a prepare, is too new for that version.
static bool is_too_new(enum command_kind kind, int64_t mod_revision, uint32_t version) {
    const struct command_mutation put = {
        COMMAND_PUT, RECORD_KEY,
        .meta = {.create_revision = 2, .version = 1, .mod_revision = mod_revision}};
    struct buf commit;
    struct buf prepare;
    buf_init(&commit, 1 << 10);
    buf_init(&prepare, 1 << 10);
    struct codec_writer w = codec_rewrite(&commit);
    command_commit_encode(
        &w, &(struct command_commit){.txn = {{1}}, .mutation_count = 1, .mutations = &put});
    assert_int_equal(command_commit_verify(buf_slice(&commit)), STATUS_OK);
    w = codec_rewrite(&prepare);
    command_prepare_encode(&w, &(struct command_prepare){.txn = {{1}},
                                                         .attempt = {.number = 1},
                                                         .participant_count = 1,
                                                         .participants = &put.key,
                                                         .part = buf_slice(&commit)});
    const struct slice payload = buf_slice(kind == COMMAND_COMMIT ? &commit : &prepare);
    const bool too_new = command_too_new(kind, payload, version) != NULL;
    buf_deinit(&commit);
    buf_deinit(&prepare);
    return too_new;
}

TEST(test_an_imported_mod_revision_needs_version_14) {
    const enum command_kind kinds[] = {COMMAND_COMMIT, COMMAND_PREPARE, COMMAND_PREPARE_ALONE};
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        assert_true(is_too_new(kinds[i], 2, CLUSTER_VERSION_MOD_REVISIONS - 1));
        assert_false(is_too_new(kinds[i], 2, CLUSTER_VERSION_MOD_REVISIONS));
        assert_false(is_too_new(kinds[i], 0, CLUSTER_VERSION_MOD_REVISIONS - 1));
    }
}

TEST(test_a_corrupt_commit_is_not_called_too_new) {
    assert_null(command_too_new(COMMAND_COMMIT, SLICE_LITERAL("no commit"), CLUSTER_VERSION_MIN));
}
