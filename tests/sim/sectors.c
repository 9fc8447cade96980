// SPDX-License-Identifier: Apache-2.0
// Finds the sectors of each live record by watching which ones a cursor reads.
#include "tests/sim/sectors.h"

#include "dataplane/base/array.h"
#include "tests/sim/disk/sim_log.h"
#include "tests/sim/log_disk.h"
#include "tests/sim/world.h"

enum { KIND_OFFSET = 8, KIND_CHECKPOINT = 0, KIND_START = 2, RECORD_VERSION = 2, ATTEMPTS = 8 };

struct record {
    struct sim_sectors sectors;
    bool is_unflushed;
};

struct records {
    struct record *items;
    uint32_t count;
    uint32_t capacity;
};

static bool has_segments(const struct sim_node *node) {
    return node->segments != NULL;
}

static uint64_t checkpoint_index(struct slice record) {
    uint8_t version = 0;
    uint8_t kind = 0;
    struct slice payload;
    return codec_open(record, RECORD_VERSION, &version, &kind, &payload) == STATUS_OK
               ? codec_load_u64(payload.data)
               : 0;
}

static struct records list_records(struct sim_log *log) {
    struct records list = {0};
    uint64_t shard = 0;
    uint64_t flushed = 0;
    struct engine_cursor *cursor = engine_cursor_create(&log->engine, ENGINE_LOG);
    for (engine_cursor_seek(cursor, SLICE_EMPTY); engine_cursor_valid(cursor);
         engine_cursor_next(cursor)) {
        const struct slice key = engine_cursor_key(cursor);
        const struct slice value = engine_cursor_value(cursor);
        if (codec_load_u64(key.data) != shard) {
            shard = codec_load_u64(key.data);
            flushed = key.data[KIND_OFFSET] == KIND_CHECKPOINT ? checkpoint_index(value) : 0;
        }
        if (value.size == 0) { continue; }
        // Without a checkpoint, losing the start of a log costs a snapshot, like losing an entry.
        const bool is_unflushed =
            key.size == SIM_LOG_ENTRY_KEY_SIZE
                ? __builtin_bswap64(codec_load_u64(key.data + KIND_OFFSET + 1)) > flushed
                : key.data[KIND_OFFSET] == KIND_START && flushed == 0;
        ARRAY_RESERVE(list.items, list.count, list.capacity, 64);
        list.items[list.count++] = (struct record){sim_dir_last_read(log->dir), is_unflushed};
    }
    engine_cursor_destroy(cursor);
    return list;
}

static bool holds_unflushed(const struct records *list, struct sim_sectors sectors) {
    for (uint32_t i = 0; i < list->count; i++) {
        if (list->items[i].is_unflushed && sim_sectors_overlap(list->items[i].sectors, sectors)) {
            return true;
        }
    }
    return false;
}

static void break_sector(struct sim_node *node, struct prng *prng) {
    struct sim_log *log = node->segments;
    (void)sim_log_heal(log);
    const struct records list = list_records(log);
    for (uint32_t i = 0; i < ATTEMPTS && list.count > 0; i++) {
        struct sim_sectors bad = list.items[prng_below(prng, list.count)].sectors;
        bad.first += prng_below(prng, bad.count);
        bad.count = 1;
        bad.unreadable = prng_chance(prng, 1, 3);
        if (node->up && holds_unflushed(&list, bad)) { continue; }
        SIM_NOTE(node->world, node, SIM_TRACE_FAULT, "bad_sector", (uint64_t)bad.file, bad.first,
                 bad.unreadable);
        (void)sim_dir_set_bad(log->dir, bad);
        log->has_rotted = true;
        break;
    }
    mem_free(list.items);
}

void sim_sectors_break_all(struct sim_world *world, struct prng *prng) {
    for (uint32_t i = 0; i < world->plan.node_count; i++) {
        struct sim_node *node = &world->nodes[i];
        // A crash could undo a group in flight, and with it the checkpoint.
        if (!node->up || node->group != NULL || !has_segments(node)) { continue; }
        break_sector(node, prng);
        // Either a read meets it now, or it stays latent.
        if (prng_chance(prng, 1, 2)) { (void)sim_log_digest(&node->segments->engine); }
    }
}

bool sim_sectors_break_any(struct sim_node *node, struct prng *prng) {
    if (!has_segments(node)) { return false; }
    break_sector(node, prng);
    (void)sim_log_disk_crash(node);  // recovery has to run again
    return true;
}

bool sim_sectors_were_broken(const struct sim_node *node) {
    return node->segments != NULL && node->segments->has_rotted;
}

bool sim_sectors_heal(struct sim_node *node) {
    return node->segments != NULL && sim_log_heal(node->segments);
}
