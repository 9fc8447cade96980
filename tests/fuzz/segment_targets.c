// SPDX-License-Identifier: Apache-2.0
// The files of the Raft log. An input is a list of edits to a small valid log:
//
//   flags u8 | offset u16 | byte u8
#include "dataplane/base/checksum.h"
#include "dataplane/codec/codec.h"
#include "tests/fuzz/fuzz.h"
#include "tests/sim/disk/sim_engine.h"
#include "tests/sim/disk/sim_log.h"

enum {
    EDIT_SIZE = 4,
    EDITS_MAX = 64,
    FILE_MASK = 3,
    FIXES_CHECKSUM = 4,
    TRUNCATES = 0xf8,  // all of these bits
    MAGIC_SIZE = sizeof("lightcone log segments\n") - 1,
    SEGMENT_SIZE = 4096,
    GROUPS = 12,  // enough for three segments
};

static void write_group(struct engine *engine, uint8_t number) {
    static const uint8_t VALUE[600];
    const uint8_t first[17] = {[7] = 1, [8] = 3};
    const uint8_t key[17] = {[7] = 1, [8] = 3, [16] = number};
    struct engine_batch *batch = engine_batch_create(engine);
    engine_put(batch, ENGINE_LOG, slice_make(key, 17), slice_make(VALUE, number % 2 ? 600 : 9));
    engine_put(batch, ENGINE_LOG, slice_make(key, 9), slice_make(key, 17));
    if (number == 2) {
        engine_remove_range(batch, ENGINE_LOG, slice_make(first, 17), slice_make(key, 17));
    }
    if (number == 7) { engine_remove(batch, ENGINE_LOG, slice_make(key, 17)); }
    const enum status st = engine_write(engine, batch, true);
    ASSERT(st == STATUS_OK);
    engine_batch_destroy(batch);
}

static void fix_checksum(struct bytes *file, bool is_manifest, size_t offset) {
    const size_t position = offset / SEGLOG_SECTOR_SIZE;
    const size_t header_size = MAGIC_SIZE + CODEC_ENVELOPE_SIZE;
    if (is_manifest && file->size >= header_size) {
        const uint32_t crc = crc32c_extend(0, slice_make(file->data + MAGIC_SIZE, 2));
        const struct slice payload = {file->data + header_size, file->size - header_size};
        codec_store_u32(file->data + MAGIC_SIZE + 4, crc32c_extend(crc, payload));
    } else if (position < file->size / SEGLOG_SECTOR_SIZE) {
        uint8_t *sector = file->data + position * SEGLOG_SECTOR_SIZE;
        const uint32_t crc = crc32c_extend(0, slice_make(sector, SEGLOG_SECTOR_SIZE - 4));
        codec_store_u32(sector + SEGLOG_SECTOR_SIZE - 4, crc ^ (uint32_t)position);
    }
}

static void apply_edit(struct seglog_dir *dir, const uint8_t *edit) {
    static const char *const NAMES[] = {"CURRENT", "000001.seg", "000002.seg", "000003.seg"};
    const char *name = NAMES[edit[0] & FILE_MASK];
    struct bytes *file = bytes_copy(sim_dir_get(dir, name));
    ASSERT(file->size > 0);
    const size_t offset = (edit[1] + 256U * edit[2]) % file->size;
    file->data[offset] = edit[3];
    if ((edit[0] & TRUNCATES) == TRUNCATES) { file->size = (uint32_t)offset + 1; }
    if (edit[0] & FIXES_CHECKSUM) { fix_checksum(file, name == NAMES[0], offset); }
    sim_dir_put(dir, name, bytes_slice(file));
    bytes_unref(file);
}

static bool reopen(struct sim_log *sim) {
    engine_close(seglog_engine(sim->log));
    sim->log = NULL;
    return sim_log_open(sim, sim->dir, &sim->log) == STATUS_OK;
}

// A log that opens must take a write, and have the same contents after another recovery.
static void run_segments(struct slice in) {
    struct sim_log sim;
    sim_log_init(&sim, sim_engine_create(&(struct sim_engine_options){0}), SEGMENT_SIZE);
    for (uint32_t i = 1; i <= GROUPS; i++) {
        write_group(seglog_engine(sim.log), (uint8_t)i);
    }
    // Fixing the checksums of unchanged files must be harmless, or edits would not reach a parser.
    apply_edit(sim.dir, (const uint8_t[]){FIXES_CHECKSUM, 0, 0, 'l'});
    apply_edit(sim.dir, (const uint8_t[]){FIXES_CHECKSUM | 3, 0, 0, 0});
    for (size_t i = 0; i < in.size / EDIT_SIZE && i < EDITS_MAX; i++) {
        apply_edit(sim.dir, in.data + i * EDIT_SIZE);
    }
    if (reopen(&sim)) {
        const uint64_t digest = sim_log_digest(&sim.engine);
        const bool opens = reopen(&sim);
        ASSERT(opens);
        ASSERT(sim_log_digest(&sim.engine) == digest);
        write_group(seglog_engine(sim.log), GROUPS + 1);
        for (enum status step = STATUS_OK; step == STATUS_OK && seglog_wants_maintain(sim.log);) {
            step = seglog_maintain(sim.log);
        }
    } else {
        ASSERT(in.size >= EDIT_SIZE);
    }
    sim_log_deinit(&sim);
    engine_close(sim.model);
}

// Aims at the manifest's fields, a summary, and a group's operations and stamp.
static void seed_segments(const struct fuzz_seeds *seeds) {
    static const uint8_t EDITS[][EDIT_SIZE] = {{FIXES_CHECKSUM, 44, 0, 4},
                                               {FIXES_CHECKSUM | 1, 31, 20, 2},
                                               {1, 0, 20, 9},
                                               {FIXES_CHECKSUM | 3, 13, 2, 2},
                                               {FIXES_CHECKSUM | 3, 248, 3, 3}};
    fuzz_seed(seeds, SLICE_EMPTY);
    for (size_t i = 0; i < sizeof(EDITS) / sizeof(EDITS[0]); i++) {
        fuzz_seed(seeds, slice_make(EDITS[i], EDIT_SIZE));
    }
}

const struct fuzz_target fuzz_segment_targets[] = {
    {"segments", run_segments, seed_segments, false},
    {NULL, NULL, NULL, false},
};
