// SPDX-License-Identifier: Apache-2.0
// A ledger's files, without a cluster. This program replaces the C library's syncs.
#include "api/tools/ledger/ledger.h"

#include "api/toolkit/base/text.h"
#include "tests/lib/test.h"

#include <errno.h>
#include <ftw.h>
#include <limits.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define OK(call) assert_string_equal((call) == STATUS_OK ? "ok" : err.message, "ok")
#define FAILS(call, text)                                                  \
    assert_string_equal((call) == STATUS_OK                 ? "ok"         \
                        : strstr(err.message, text) != NULL ? (text)       \
                                                            : err.message, \
                        text)
#define FIRST_FILE "records/00000000000000000000.jsonl"

static char path[PATH_MAX];
static struct ledger_key key;
static struct ledger_store *store;
static int dir;
static struct ledger_writer writer;
static struct ledger_source source = {"c1", 1, .epoch = 7};
static struct ledger_report report;
static struct buf text;
static struct err err;
static uint64_t now;
static uint64_t erased;
static bool syncfs_fails;
static int failing_fsync;  // counts down

int syncfs(int fd) {
    (void)fd;
    errno = ENOSPC;
    return syncfs_fails ? -1 : 0;
}

int fsync(int fd) {
    (void)fd;
    errno = EIO;
    return --failing_fsync == 0 ? -1 : 0;
}

static void add(enum ledger_kind kind, const char *name, int count) {
    for (int i = 0; i < count; i++) {
        json_t *members = json_pack("{s:s,s:i}", "key", name, "value", i);
        OK(ledger_writer_add(&writer, (struct ledger_entry){kind, ++now}, members, &err));
    }
}

static enum status seal(void) {
    return ledger_writer_seal(&writer, source, now, &err);
}

static void start(void) {
    source.started_at = ++now;
    json_t *members = ledger_source_json(&source);
    cli_json_string(members, "reason", "test");
    OK(ledger_writer_add(&writer, (struct ledger_entry){LEDGER_START, now}, members, &err));
    OK(seal());
}

// The old writer gets no chance to clean up.
static enum status restart(void) {
    writer.is_ready = false;
    ledger_writer_close(&writer);
    const enum status st = ledger_writer_open(&writer, store, &key, &err);
    return st == STATUS_OK ? ledger_writer_clean(&writer, &err) : st;
}

static enum status erase(const char *name, const char *reason) {
    const struct ledger_erasure request = {slice_from_string(name), reason, false};
    return ledger_erase(&writer, request, &erased, &err);
}

static enum status verify_at(const char *checkpoint) {
    struct ledger_tree *tree = ledger_tree_create(store);
    report = (struct ledger_report){0};
    enum status st = ledger_tree_open(tree, checkpoint, &key, &err);
    if (st == STATUS_OK) { st = ledger_verify(tree, &key, &report, &err); }
    json_decref(report.gaps);
    ledger_tree_destroy(tree);
    return st;
}

static enum status verify(void) {
    return verify_at(LEDGER_CHECKPOINT);
}

static bool has(const char *name) {
    return faccessat(dir, name, F_OK, 0) == 0;
}

static void copy(const char *from, const char *to) {
    OK(ledger_file_read(dir, from, &text, &err));
    OK(ledger_file_write(dir, to, buf_slice(&text), 0, &err));
}

static int set_up(void **state) {
    (void)state;
    const char *root = getenv("TEST_TMPDIR");
    (void)snprintf(path, sizeof(path), "%s/ledger-XXXXXX", root != NULL ? root : "/tmp");
    assert_non_null(mkdtemp(path));
    syncfs_fails = false;
    buf_init(&text, TEXT_BUF_MAX);
    OK(ledger_key_generate("example.com/test", &key, &err));
    OK(ledger_dir_open(path, LEDGER_FOLLOWER, &store, &err));
    dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    OK(ledger_writer_open(&writer, store, &key, &err));
    OK(ledger_writer_clean(&writer, &err));
    start();
    return 0;
}

static int remove_one(const char *name, const struct stat *info, int type, struct FTW *walk) {
    (void)info;
    (void)type;
    (void)walk;
    return remove(name);
}

static int tear_down(void **state) {
    (void)state;
    ledger_writer_close(&writer);
    store->close(store);
    (void)close(dir);
    buf_deinit(&text);
    return nftw(path, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

TEST_FIXTURE(set_up, tear_down);

TEST(test_tile_paths_have_groups_of_three_digits) {
    char name[LEDGER_PATH_SIZE];
    assert_string_equal(ledger_tile_path((struct ledger_tile){1, 1234067, 8}, name),
                        "tile/1/x001/x234/067.p/8");
    assert_string_equal(ledger_tile_path((struct ledger_tile){LEDGER_ENTRIES, 1000, 256}, name),
                        "tile/entries/x001/000");
}

static enum status check_proof(void) {
    struct ledger_proof proof;
    const enum status st = ledger_proof_check(buf_slice(&text), &key, &proof, &err);
    if (st == STATUS_OK) { assert_int_equal(proof.record.entry.timestamp, now); }
    ledger_record_deinit(&proof.record);
    return st;
}

TEST(test_a_ledger_grows_across_tiles_and_files) {
    static const int counts[] = {4, 255, 257, 512, 515, 65536, 65539};
    for (size_t i = 0; i < sizeof(counts) / sizeof(counts[0]); i++) {
        struct ledger_checkpoint older = writer.head;
        add(LEDGER_PUT, "a", counts[i] - (int)older.count - 1);
        OK(seal());
        assert_int_equal(has("tile/0/000.p"), counts[i] < 256);
        OK(restart());
        OK(ledger_tree_extends(writer.tree, &older, &err));
        older.root.bytes[0]++;
        FAILS(ledger_tree_extends(writer.tree, &older, &err), "differ");
        buf_reset(&text);
        OK(ledger_prove(writer.tree, SLICE_LITERAL("a"), now, &text, &err));
        OK(check_proof());
    }
    for (size_t i = 0; i < text.size; i++) {
        text.data[i] ^= 1;
        assert_int_equal(check_proof(), STATUS_CORRUPT);
        text.data[i] ^= 1;
    }
    assert_true(writer.tail.file > 0);
    add(LEDGER_DELETE, "a", 1);
    OK(seal());
    OK(erase("a", "large"));
    OK(verify());
    assert_int_equal(report.erased, 65539 - 9 + 1);
}

TEST(test_a_damaged_or_missing_file_is_named) {
    static const char *const names[] = {
        LEDGER_CHECKPOINT, FIRST_FILE,         "tile/0/001",           "tile/0/002.p/91",
        "tile/1/000.p/2",  "tile/entries/000", "tile/entries/002.p/91"};
    add(LEDGER_PUT, "a", 600);
    OK(seal());
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        copy(names[i], "saved");
        OK(ledger_file_write(dir, names[i], slice_make(text.data, text.size - 1), 0, &err));
        FAILS(verify(), names[i]);
        text.data[text.size / 2] ^= 1;
        OK(ledger_file_write(dir, names[i], buf_slice(&text), 0, &err));
        FAILS(verify(), names[i]);
        assert_int_equal(unlinkat(dir, names[i], 0), 0);
        FAILS(verify(), names[i]);
        copy("saved", names[i]);
    }
    OK(verify());
    copy(FIRST_FILE, "records/00000000000000000007.jsonl");
    FAILS(verify(), "07.jsonl");
    copy(FIRST_FILE, "records/more.jsonl");
    FAILS(verify(), "more.jsonl");
}

TEST(test_unsynced_records_are_not_signed_and_are_removed) {
    add(LEDGER_PUT, "a", 300);
    syncfs_fails = true;
    FAILS(seal(), "No space");
    syncfs_fails = false;
    OK(verify());
    assert_true(report.has_tail);
    OK(restart());
    assert_int_equal(writer.head.count, 2);
    assert_false(has("tile/0/000") || has("tile/1"));
    add(LEDGER_PUT, "b", 1);
    OK(seal());
    OK(verify());
    assert_false(report.has_tail);
}

TEST(test_a_checkpoint_survives_the_loss_of_its_rename) {
    copy(LEDGER_CHECKPOINT, "old");
    add(LEDGER_PUT, "a", 300);
    OK(seal());
    const struct ledger_checkpoint seen = writer.head;
    copy(LEDGER_CHECKPOINT, LEDGER_NEXT_CHECKPOINT);
    copy("old", LEDGER_CHECKPOINT);
    OK(restart());
    OK(ledger_tree_extends(writer.tree, &seen, &err));
}

TEST(test_an_interrupted_erasure_is_finished_and_the_key_can_be_reused) {
    for (int step = 1; step <= 5; step++) {
        add(LEDGER_PUT, "a", 2);
        add(LEDGER_PUT, "ab", 1);
        add(LEDGER_DELETE, "a", 1);
        OK(seal());
        failing_fsync = step;
        FAILS(erase("a", "request"), "Input/output");
        OK(verify());
        assert_int_equal(report.unfinished, step == 3 || step == 4 ? 3 : 0);
        OK(restart());
        assert_int_equal(erase("a", "request"), step == 1 ? STATUS_OK : STATUS_NOT_FOUND);
        OK(verify());
        assert_int_equal(report.erased, 3 * step);
    }
    FAILS(erase("a", "another request"), "no record");
}

TEST(test_records_that_come_back_from_a_copy_can_be_erased_again) {
    add(LEDGER_DELETE, "a", 1);
    const struct ledger_entry entry = {LEDGER_PUT, now};
    json_t *filler =
        json_pack("{s:s,s:o}", "key", "b", "value", json_sprintf("%*s", LEDGER_FILE_SIZE, ""));
    OK(ledger_writer_add(&writer, entry, filler, &err));
    OK(seal());
    copy(FIRST_FILE, "saved");
    OK(erase("a", "request"));
    now++;
    OK(seal());
    copy("saved", FIRST_FILE);
    OK(verify());
    assert_int_equal(report.unfinished, 1);
    OK(erase("a", "request"));
    OK(verify());
    assert_int_equal(report.unfinished, 0);
    assert_int_equal(report.erased, 1);
}

TEST(test_only_a_key_that_is_gone_can_be_erased) {
    add(LEDGER_DELETE, "a", 1);
    add(LEDGER_PUT, "a", 1);
    add(LEDGER_DELETE, "b", 1);
    OK(seal());
    FAILS(erase("a", "request"), "still exists");
    start();
    OK(erase("b", "request"));
    OK(erase("a", "request"));
    OK(verify());
    assert_int_equal(report.erased, 3);
}

TEST(test_a_null_needs_an_erasure_which_may_come_during_the_check) {
    add(LEDGER_DELETE, "a", 1);
    OK(seal());
    copy(LEDGER_CHECKPOINT, "old");
    add(LEDGER_PUT, "b", 300);
    OK(seal());
    OK(erase("a", "request"));
    OK(verify_at("old"));
    copy("old", LEDGER_CHECKPOINT);
    FAILS(verify(), FIRST_FILE ": line 3 is null");
    FAILS(restart(), "would fork");
}

TEST(test_a_signed_change_below_a_seal_is_refused) {
    now--;
    add(LEDGER_PUT, "a", 2);
    OK(seal());
    FAILS(verify(), "line 3 is out of order");
}

TEST(test_nothing_is_sealed_into_a_file_that_was_removed) {
    add(LEDGER_PUT, "a", 1);
    assert_int_equal(unlinkat(dir, FIRST_FILE, 0), 0);
    FAILS(seal(), FIRST_FILE);
}

TEST(test_a_seal_cannot_be_erased) {
    json_t *members = json_pack("{s:[i],s:s}", "indexes", 1, "reason", "request");
    OK(ledger_writer_add(&writer, (struct ledger_entry){LEDGER_ERASE, now}, members, &err));
    OK(ledger_writer_commit(&writer, &err));
    FAILS(restart(), "line 3 lists an invalid index");
    FAILS(verify(), "line 3 lists an invalid index");
}
