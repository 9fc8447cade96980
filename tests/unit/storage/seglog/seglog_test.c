// SPDX-License-Identifier: Apache-2.0
// The segment log on a simulated directory: crashes, corruption and resource bounds.
// seglog_encrypted_test runs the same cases with a cipher.
#include "storage/seglog/seglog.h"

#include "dataplane/base/mem.h"
#include "storage/cipher/cipher.h"
#include "tests/lib/test.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/disk/sim_log.h"

#include <stddef.h>
#include <string.h>

#define FIRST  "000001.seg"
#define SECOND "000002.seg"

enum { SEGMENT_SIZE = 8192, SECTOR = SEGLOG_SECTOR_SIZE, SHARDS = 3, QUIET = 9, METADATA = 0 };

struct fixture {
    struct sim_log sim;
    struct engine_batch *batch;
    struct cipher *cipher;
    struct prng prng;
    uint64_t last[SHARDS + 1];
    uint64_t acknowledged;  // digest
};

// The first segment then has a header, an empty group, and six free sectors if it is small.
static void init(struct fixture *f, uint32_t segment_size, uint64_t seed) {
    *f = (struct fixture){0};
#ifdef ENCRYPTED
    f->cipher = cipher_create();
#endif
    sim_log_init_encrypted(&f->sim,
                           sim_engine_create(&(struct sim_engine_options){.deferred = true}),
                           segment_size, f->cipher);
    f->batch = engine_batch_create(&f->sim.engine);
    prng_init(&f->prng, seed);
    seglog_prepare(f->sim.log);
    sim_log_settle(&f->sim);
}

static void deinit(struct fixture *f) {
    engine_batch_destroy(f->batch);
    sim_log_deinit(&f->sim);
    engine_close(f->sim.model);
    cipher_destroy(f->cipher);
}

static void settle(struct fixture *f) {
    sim_log_settle(&f->sim);
    f->acknowledged = sim_log_digest(f->sim.model);
}

static void finish_background_work(struct fixture *f) {
    struct seglog *log = f->sim.log;
    for (uint32_t i = 0; seglog_wants_maintain(log) || seglog_wants_prepare(log); i++) {
        assert_in_range(i, 0, 1000);
        assert_int_equal(seglog_maintain(log), STATUS_OK);
        seglog_prepare(log);
    }
    sim_log_settle(&f->sim);
}

static struct slice make_key(uint64_t shard, uint64_t index, uint8_t out[17]) {
    for (unsigned i = 0; i < 8; i++) {
        out[i] = (uint8_t)(shard >> (56 - 8 * i));
        out[9 + i] = (uint8_t)(index >> (56 - 8 * i));
    }
    out[8] = index == METADATA ? 1 : 3;
    return slice_make(out, index == METADATA ? 9 : 17);
}
#define KEY(shard, index) make_key(shard, index, (uint8_t[17]){0})

static void put(struct fixture *f, uint64_t shard, uint64_t index, size_t size) {
    uint64_t *words = mem_alloc(size + 8);
    for (size_t i = 0; i <= size / 8; i++) {
        words[i] = prng_next(&f->prng);
    }
    engine_put(f->batch, ENGINE_LOG, KEY(shard, index), slice_make(words, size));
    mem_free(words);
}

static void commit(struct fixture *f) {
    assert_int_equal(engine_write(&f->sim.engine, f->batch, true), STATUS_OK);
    engine_batch_clear(f->batch);
}

static void write_one(struct fixture *f, uint64_t shard, uint64_t index, size_t size) {
    put(f, shard, index, size);
    commit(f);
    settle(f);
}

static void write_random(struct fixture *f) {
    for (uint64_t n = prng_between(&f->prng, 1, 4); n > 0; n--) {
        const uint64_t shard = prng_between(&f->prng, 1, SHARDS);
        const uint64_t last = ++f->last[shard];
        const uint64_t some = last - prng_below(&f->prng, last < 5 ? last : 5);
        put(f, shard, last, prng_below(&f->prng, prng_chance(&f->prng, 1, 50) ? 20000 : 500));
        const uint64_t choice = prng_below(&f->prng, 12);
        if (choice == 0) { put(f, shard, METADATA, 36); }
        if (choice == 1) { put(f, shard, some, 100); }
        if (choice == 2) { engine_remove(f->batch, ENGINE_LOG, KEY(shard, some)); }
        if (choice == 3) {
            engine_remove_range(f->batch, ENGINE_LOG, KEY(shard, some), KEY(shard + 1, 1));
        }
        if (choice > 9) {
            engine_remove_range(f->batch, ENGINE_LOG, KEY(shard, 1), KEY(shard, some + 1));
        }
    }
    commit(f);
}

// Consumes the directory.
static uint64_t recovered_digest(struct fixture *f, struct seglog_dir *dir) {
    struct seglog *log = NULL;
    if (sim_log_open(&f->sim, dir, &log) != STATUS_OK) { fail_msg("%s", f->sim.err.message); }
    const uint64_t digest = sim_log_digest(seglog_engine(log));
    engine_close(seglog_engine(log));
    sim_dir_destroy(dir);
    return digest;
}

static void assert_intact(struct fixture *f) {
    settle(f);
    assert_int_equal(sim_log_digest(&f->sim.engine), f->acknowledged);
    assert_int_equal(recovered_digest(f, sim_dir_clone(f->sim.dir)), f->acknowledged);
}

// Consumes the directory, which the attempt must not change.
static void assert_refused(struct fixture *f, struct seglog_dir *dir, const char *text) {
    struct seglog *log = NULL;
    sim_dir_settle(dir);
    assert_int_equal(sim_log_open(&f->sim, dir, &log), STATUS_CORRUPT);
    assert_non_null(strstr(f->sim.err.message, text));
    assert_int_equal(sim_dir_steps(dir), 0);
    sim_dir_destroy(dir);
}

static void reopen(struct fixture *f, struct seglog_dir *dir) {
    engine_close(seglog_engine(f->sim.log));
    sim_dir_destroy(f->sim.dir);
    f->sim.dir = dir;
    assert_int_equal(sim_log_open(&f->sim, dir, &f->sim.log), STATUS_OK);
    sim_dir_settle(dir);
}

// --- Crashes ---

static void crash_at_each_step(struct fixture *f) {
    const uint64_t written = sim_log_digest(f->sim.model);
    const uint32_t count = sim_dir_steps(f->sim.dir);
    assert_int_equal(sim_log_digest(&f->sim.engine), written);
    for (uint32_t steps = 1; steps <= count; steps++) {
        struct seglog_dir *dir = sim_dir_clone(f->sim.dir);
        sim_dir_crash(dir, steps, &f->prng);
        const uint64_t digest = recovered_digest(f, dir);
        assert_true(digest == written || (steps < count && digest == f->acknowledged));
    }
}

// Does one random thing, tries every crash in it, and sometimes continues from such a crash.
static void act(struct fixture *f) {
    const uint64_t choice = prng_below(&f->prng, 5);
    if (choice == 0) {
        seglog_prepare(f->sim.log);
    } else if (choice <= 2) {
        assert_int_equal(seglog_maintain(f->sim.log), STATUS_OK);
    } else {
        write_random(f);
    }
    crash_at_each_step(f);
    if (prng_chance(&f->prng, 1, 40) && !sim_log_crash(&f->sim, &f->prng)) {
        fail_msg("%s", f->sim.err.message);
    }
    settle(f);
}

TEST(test_seglog_crash_at_any_step_keeps_acknowledged_batches) {
    for (uint64_t seed = 1; seed <= 8; seed++) {
        struct fixture f;
        init(&f, SEGMENT_SIZE, seed);
        write_one(&f, QUIET, METADATA, 36);
        write_one(&f, QUIET, UINT64_MAX, 700);
        for (uint32_t i = 0; i < 400; i++) {
            act(&f);
        }
        deinit(&f);
    }
}

// A restarted replica acknowledges whatever its log holds.
TEST(test_seglog_recovery_makes_what_it_found_durable) {
    struct fixture f;
    init(&f, SEGMENT_SIZE, 1);
    for (uint64_t index = 1; index <= 40; index++) {
        put(&f, 1, index, 1500);
        commit(&f);
        struct seglog_dir *dir = sim_dir_clone(f.sim.dir);
        sim_dir_kill(dir, sim_dir_steps(dir) - 1);  // before the final sync
        reopen(&f, dir);
        dir = sim_dir_clone(dir);
        sim_dir_crash(dir, 0, &f.prng);
        assert_int_equal(recovered_digest(&f, dir), sim_log_digest(f.sim.model));
    }
    deinit(&f);
}

// --- Corruption ---

static struct seglog_dir *replaced(struct fixture *f, const char *name, struct slice contents) {
    struct seglog_dir *dir = sim_dir_clone(f->sim.dir);
    sim_dir_put(dir, name, contents);
    return dir;
}

static struct seglog_dir *patched(struct fixture *f, const char *name, size_t offset,
                                  struct slice patch) {
    struct bytes *contents = bytes_copy(sim_dir_get(f->sim.dir, name));
    assert_true(offset + patch.size <= contents->size);
    memcpy(contents->data + offset, patch.data, patch.size);
    struct seglog_dir *dir = replaced(f, name, bytes_slice(contents));
    bytes_unref(contents);
    return dir;
}

static struct seglog_dir *flipped(struct fixture *f, const char *name, size_t offset) {
    const uint8_t byte = sim_dir_get(f->sim.dir, name).data[offset] ^ (uint8_t)(1U << offset % 8);
    return patched(f, name, offset, slice_make(&byte, 1));
}

// Groups of equal size at the same position have equal stamps. Each loses another sector here.
TEST(test_seglog_two_torn_groups_do_not_combine) {
    struct fixture f;
    init(&f, SEGMENT_SIZE, 1);
    for (size_t lost = 2; lost <= 3; lost++) {
        uint8_t old[SECTOR];
        memcpy(old, sim_dir_get(f.sim.dir, FIRST).data + lost * SECTOR, SECTOR);
        put(&f, 1, 1, 900);
        commit(&f);
        reopen(&f, patched(&f, FIRST, lost * SECTOR, slice_make(old, SECTOR)));
        assert_int_equal(sim_log_digest(&f.sim.engine), f.acknowledged);
    }
    deinit(&f);
}

TEST(test_seglog_corruption_in_the_last_segment_is_refused) {
    enum { USED = 6 * SECTOR };
    static const uint8_t ZEROS[USED];
    struct fixture f;
    init(&f, SEGMENT_SIZE, 1);
    write_one(&f, 1, METADATA, 36);
    write_one(&f, 1, 1, 1200);
    for (size_t at = 0; at < USED; at++) {
        assert_refused(&f, flipped(&f, FIRST, at), FIRST " is corrupt");
    }
    const struct slice misplaced = {sim_dir_get(f.sim.dir, FIRST).data + USED, SECTOR};
    for (size_t at = 0; at < USED; at += SECTOR) {
        assert_refused(&f, patched(&f, FIRST, at, slice_make(ZEROS, SECTOR)), FIRST);
        assert_refused(&f, patched(&f, FIRST, at, slice_make(ZEROS, USED - at)), FIRST);
        assert_refused(&f, patched(&f, FIRST, at, misplaced), FIRST);
    }
    assert_int_equal(recovered_digest(&f, flipped(&f, FIRST, USED + SECTOR)), f.acknowledged);
    for (size_t at = 0; at < sim_dir_get(f.sim.dir, "CURRENT").size; at++) {
        assert_refused(&f, flipped(&f, "CURRENT", at), "CURRENT");
    }
    deinit(&f);
}

TEST(test_seglog_lost_write_before_another_group_is_refused) {
    struct fixture f;
    init(&f, SEGMENT_SIZE, 1);
    struct bytes *before = bytes_copy(sim_dir_get(f.sim.dir, FIRST));
    write_one(&f, 1, 1, 1200);
    write_one(&f, 1, 2, 10);
    for (size_t sector = 2; sector < 5; sector++) {
        const struct slice old = {before->data + sector * SECTOR, SECTOR};
        assert_refused(&f, patched(&f, FIRST, sector * SECTOR, old), FIRST);
    }
    bytes_unref(before);
    deinit(&f);
}

// Sector 2 gets metadata, sectors 3 to 8 the entries of those indexes, and sector 9 the summary.
// The summary has no copy of the metadata, as in old segments, because it is unreadable meanwhile.
static void fill_first_segment(struct fixture *f) {
    write_one(f, QUIET, METADATA, 36);
    (void)sim_log_digest(&f->sim.engine);
    (void)sim_dir_set_bad(f->sim.dir, sim_dir_last_read(f->sim.dir));
    for (uint64_t index = 3; index <= 8; index++) {
        write_one(f, QUIET, index, 400);
    }
    write_one(f, QUIET, 9, 400);  // in the second segment
    assert_true(sim_log_heal(&f->sim));
}

TEST(test_seglog_corruption_in_a_sealed_segment_hits_only_its_values) {
    for (size_t sector = 0; sector <= 9; sector++) {
        struct fixture f;
        init(&f, SEGMENT_SIZE, 1);
        fill_first_segment(&f);
        reopen(&f, flipped(&f, FIRST, sector * SECTOR + 30));
        if (sector == 2) {
            struct engine_cursor *cursor = engine_cursor_create(&f.sim.engine, ENGINE_LOG);
            engine_cursor_seek(cursor, SLICE_EMPTY);
            assert_int_equal(engine_cursor_status(cursor), STATUS_CORRUPT);
            engine_cursor_destroy(cursor);
            write_one(&f, QUIET, METADATA, 36);
        } else if (sector == 9) {
            assert_refused(&f, flipped(&f, FIRST, (size_t)8 * SECTOR), FIRST);
        } else if (sector > 2) {
            assert_int_equal(sim_engine_overwrite(f.sim.model, ENGINE_LOG, KEY(QUIET, sector),
                                                  SLICE_LITERAL("")),
                             STATUS_OK);
        }
        assert_intact(&f);
        // Copying forward neither hides the damage nor stops at it.
        write_one(&f, 1, 1, 20000);
        write_one(&f, 1, 1, 1);
        finish_background_work(&f);
        assert_int_equal(sim_dir_get(f.sim.dir, FIRST).size, 0);
        assert_intact(&f);
        deinit(&f);
    }
}

TEST(test_seglog_missing_or_truncated_file_is_refused) {
    static const char *const NAMES[] = {SECOND, FIRST, "CURRENT"};
    struct fixture f;
    init(&f, SEGMENT_SIZE, 1);
    fill_first_segment(&f);
    for (size_t i = 0; i < sizeof(NAMES) / sizeof(NAMES[0]); i++) {
        struct seglog_dir *dir = sim_dir_clone(f.sim.dir);
        dir->remove(dir, NAMES[i]);
        assert_refused(&f, dir, NAMES[i]);
        const struct slice whole = sim_dir_get(f.sim.dir, NAMES[i]);
        for (size_t size = 0; size < whole.size; size += 32) {
            assert_refused(&f, replaced(&f, NAMES[i], slice_make(whole.data, size)), NAMES[i]);
        }
    }
    deinit(&f);
}

TEST(test_seglog_outdated_file_is_refused) {
    struct fixture f;
    init(&f, SEGMENT_SIZE / 2, 1);
    struct bytes *manifest = bytes_copy(sim_dir_get(f.sim.dir, "CURRENT"));
    fill_first_segment(&f);
    assert_refused(&f, replaced(&f, "CURRENT", bytes_slice(manifest)), "older than segment");
    assert_refused(&f, replaced(&f, SECOND, sim_dir_get(f.sim.dir, FIRST)), SECOND " is corrupt");
    bytes_unref(manifest);
    deinit(&f);
}

// --- Resources ---

static struct engine_pressure pressure(struct fixture *f) {
    struct engine_pressure result;
    engine_pressure(seglog_engine(f->sim.log), &result);
    return result;
}

// The disk runs out of space at random calls, also in the middle of a write.
static struct seglog_dir roomy_dir;
static struct prng space_prng;

static enum status create_if_space(struct seglog_dir *dir, const char *name, int *out_file) {
    return prng_chance(&space_prng, 1, 4) ? STATUS_NO_SPACE : roomy_dir.create(dir, name, out_file);
}

static enum status rename_if_space(struct seglog_dir *dir, const char *from, const char *to) {
    return prng_chance(&space_prng, 1, 4) ? STATUS_NO_SPACE : roomy_dir.rename(dir, from, to);
}

static enum status write_if_space(struct seglog_dir *dir, int file, uint64_t offset,
                                  struct slice data) {
    if (prng_chance(&space_prng, 3, 4)) { return roomy_dir.write(dir, file, offset, data); }
    data.size = data.size / SECTOR / 2 * SECTOR;
    assert_int_equal(roomy_dir.write(dir, file, offset, data), STATUS_OK);
    return STATUS_NO_SPACE;
}

TEST(test_seglog_write_resumes_wherever_space_ran_out) {
    struct fixture f;
    init(&f, SEGMENT_SIZE, 1);
    write_one(&f, QUIET, 1, 900);
    prng_init(&space_prng, 1);
    roomy_dir = *f.sim.dir;
    f.sim.dir->create = create_if_space;
    f.sim.dir->rename = rename_if_space;
    f.sim.dir->write = write_if_space;
    for (uint64_t i = 0; i < 500; i++) {
        put(&f, 1, 1 + i % 3, prng_below(&f.prng, 5000));
        uint64_t with_batch = 0;
        for (enum status st = STATUS_NO_SPACE; st != STATUS_OK;) {
            assert_int_equal(st, STATUS_NO_SPACE);
            seglog_set_space(f.sim.log, i / 50 % 2 == 0 ? 1 << 20 : 1 << 30, 1 << 20);
            seglog_prepare(f.sim.log);
            assert_int_equal(seglog_maintain(f.sim.log), STATUS_OK);
            st = engine_write(&f.sim.engine, f.batch, true);
            struct seglog_dir *dir = sim_dir_clone(f.sim.dir);
            sim_dir_crash(dir, sim_dir_steps(dir), &f.prng);
            sim_dir_set_full(dir, true);
            const uint64_t digest = recovered_digest(&f, dir);
            if (st == STATUS_OK || digest != f.acknowledged) {
                assert_true(with_batch == 0 || with_batch == digest);
                with_batch = digest;
            }
        }
        assert_int_equal(with_batch, sim_log_digest(f.sim.model));
        engine_batch_clear(f.batch);
        assert_intact(&f);
    }
    assert_in_range(pressure(&f).files, 1, 30);
    deinit(&f);
}

TEST(test_seglog_full_disk_postpones_reclaiming) {
    struct fixture f;
    init(&f, SEGMENT_SIZE, 1);
    write_one(&f, 1, 1, 20000);
    write_one(&f, 1, 1, 1);
    sim_dir_set_full(f.sim.dir, true);
    finish_background_work(&f);
    write_one(&f, 1, METADATA, 36);
    sim_dir_set_full(f.sim.dir, false);
    seglog_set_space(f.sim.log, SEGMENT_SIZE, 1 << 20);
    finish_background_work(&f);
    assert_int_equal(sim_dir_get(f.sim.dir, FIRST).size, 0);
    assert_intact(&f);
    deinit(&f);
}

TEST(test_seglog_ten_thousand_idle_shards_do_not_pin_segments) {
    struct fixture f;
    init(&f, 1 << 20, 1);
    for (uint64_t shard = 2; shard <= 10001; shard++) {
        put(&f, shard, METADATA, 36);
        put(&f, shard, 1, 60);
    }
    for (uint32_t i = 0; i < 300; i++) {
        put(&f, 1, 1, 100000);
        commit(&f);
        finish_background_work(&f);
        assert_in_range(pressure(&f).files_size, 1, 10 << 20);
    }
    assert_in_range(pressure(&f).memtable_size, 1, 1 << 20);
    // Some 40 segments were written, in reused files.
    for (uint32_t i = 0; sim_dir_name(f.sim.dir, i) != NULL; i++) {
        const char *name = sim_dir_name(f.sim.dir, i);
        assert_true(strcmp(name, "CURRENT") == 0 || strcmp(name, "000015.seg") < 0);
    }
    assert_intact(&f);
    deinit(&f);
}

TEST(test_seglog_truncation_returns_memory_and_space) {
    struct fixture f;
    init(&f, SEGMENT_SIZE, 1);
    for (uint64_t index = 1; index <= 2000; index++) {
        put(&f, 1, index, 100);
        if (index % 10 == 0) { commit(&f); }
    }
    assert_in_range(engine_memtable_percent(seglog_engine(f.sim.log)), 580, 740);
    engine_remove_range(f.batch, ENGINE_LOG, KEY(1, 1), KEY(1, 2000));
    commit(&f);
    finish_background_work(&f);
    assert_in_range(pressure(&f).memtable_size, 1, 100);
    assert_in_range(pressure(&f).files, 6, 8);
    seglog_set_space(f.sim.log, 1 << 20, 1 << 20);
    finish_background_work(&f);
    assert_null(sim_dir_name(f.sim.dir, 3));
    assert_intact(&f);
    deinit(&f);
}

TEST(test_seglog_starts_small_and_takes_the_largest_entry) {
    struct fixture f;
    init(&f, 16 << 20, 1);
    assert_int_equal(pressure(&f).files_size, 256 << 10);
    write_one(&f, 1, 1, 18 << 20);
    assert_intact(&f);
    deinit(&f);
}

// --- Purges ---

TEST(test_seglog_purge_replaces_every_file_and_survives_crashes) {
    for (uint64_t seed = 1; seed <= 12; seed++) {
        struct fixture f;
        init(&f, SEGMENT_SIZE, seed);
        write_one(&f, QUIET, 1, 7000);
        for (uint64_t i = 0; i < 7 * seed; i++) {
            write_random(&f);
            finish_background_work(&f);
        }
        settle(&f);
        struct seglog *log = f.sim.log;
        const uint32_t ticket = seglog_purge(log);
        assert_false(seglog_is_purged(log, ticket));
        for (uint32_t i = 0; !seglog_is_purged(log, ticket); i++) {
            assert_in_range(i, 0, 300);
            assert_int_equal(seglog_maintain(log), STATUS_OK);
            seglog_prepare(log);
            if (seed % 2 == 0) { write_random(&f); }
            crash_at_each_step(&f);
            settle(&f);
        }
        finish_background_work(&f);
        assert_intact(&f);
        deinit(&f);
    }
}

// --- Encryption ---

TEST(test_seglog_with_the_other_kind_of_manifest_is_refused) {
    struct fixture f;
    init(&f, SEGMENT_SIZE, 1);
    struct cipher *other = f.cipher == NULL ? cipher_create() : NULL;
    struct seglog *log = NULL;
    f.sim.cipher = other;
    assert_int_equal(sim_log_open(&f.sim, f.sim.dir, &log), STATUS_FAILED_PRECONDITION);
    assert_int_equal(sim_dir_steps(f.sim.dir), 0);
    cipher_destroy(other);
    deinit(&f);
}

// Equal values then give equal sectors, unless the cipher depends on their place.
TEST(test_seglog_sectors_repeat_only_without_a_cipher) {
    static const uint8_t zeros[4 * SECTOR];
    struct fixture f;
    init(&f, SEGMENT_SIZE, 1);
    engine_put(f.batch, ENGINE_LOG, KEY(1, 1), slice_make(zeros, sizeof(zeros)));
    commit(&f);
    uint8_t sectors[2][SECTOR];
    int file = -1;
    uint64_t size = 0;
    struct seglog_dir *dir = f.sim.dir;
    assert_int_equal(dir->open(dir, FIRST, &file, &size), STATUS_OK);
    assert_int_equal(dir->read(dir, file, (uint64_t)3 * SECTOR, sizeof(sectors), sectors[0]),
                     STATUS_OK);
    dir->close(dir, file);
    assert_int_equal(memcmp(sectors[0], sectors[1], 16) == 0, f.cipher == NULL);
    deinit(&f);
}
