// SPDX-License-Identifier: Apache-2.0
// Trust flows downward: from the checkpoint to the partial tiles of the right edge, from each tile
// to the full tiles below it, and from there to the entries. So a mismatch identifies its file.
#include "api/tools/ledger/ledger.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { HEIGHT = LEDGER_TILE_HEIGHT, WIDTH = LEDGER_TILE_WIDTH };

char *ledger_tile_path(struct ledger_tile tile, char out[LEDGER_PATH_SIZE]) {
    int size = tile.level == LEDGER_ENTRIES
                   ? snprintf(out, LEDGER_PATH_SIZE, "tile/entries")
                   : snprintf(out, LEDGER_PATH_SIZE, "tile/%d", tile.level);
    uint64_t unit = 1;
    while (tile.index / unit >= 1000) {
        unit *= 1000;
    }
    for (; unit > 0; unit /= 1000) {
        size += snprintf(out + size, (size_t)(LEDGER_PATH_SIZE - size), "/%s%03" PRIu64,
                         unit > 1 ? "x" : "", tile.index / unit % 1000);
    }
    if (tile.width < WIDTH) {
        (void)snprintf(out + size, (size_t)(LEDGER_PATH_SIZE - size), ".p/%" PRIu32, tile.width);
    }
    return out;
}

struct ledger_tile ledger_tile_edge(int level, uint64_t count) {
    ASSERT(level < LEDGER_LEVELS);
    if (level > 0) { count >>= level * HEIGHT; }
    return (struct ledger_tile){level, count / WIDTH, (uint32_t)(count % WIDTH)};
}

struct ledger_tree *ledger_tree_create(struct ledger_store *store) {
    struct ledger_tree *self = mem_alloc(sizeof(*self));
    self->store = store;
    buf_init(&self->note, LEDGER_NOTE_SIZE_MAX);
    buf_init(&self->bundle, LEDGER_TILE_SIZE_MAX);
    return self;
}

void ledger_tree_destroy(struct ledger_tree *self) {
    if (self == NULL) { return; }
    buf_deinit(&self->note);
    buf_deinit(&self->bundle);
    mem_free(self);
}

// --- Reading tiles, unchecked

static enum status damaged(struct ledger_tile tile, struct err *err) {
    char path[LEDGER_PATH_SIZE];
    return err_set(err, STATUS_CORRUPT, "%s: the file does not match the checkpoint",
                   ledger_tile_path(tile, path));
}

// Widens *tile if the writer has replaced it with the full one.
static enum status read_tile(const struct ledger_tree *self, struct ledger_tile *tile,
                             struct buf *out, struct err *err) {
    char path[LEDGER_PATH_SIZE];
    const struct ledger_tile full = {tile->level, tile->index, WIDTH};
    const enum status st = self->store->read(self->store, ledger_tile_path(*tile, path), out, err);
    if (st != STATUS_NOT_FOUND ||
        self->store->read(self->store, ledger_tile_path(full, path), out, NULL) != STATUS_OK) {
        return st;
    }
    *tile = full;
    return STATUS_OK;
}

static enum status read_hashes(const struct ledger_tree *self, struct ledger_tile tile,
                               struct ledger_hash out[WIDTH], struct err *err) {
    struct buf bytes;
    buf_init(&bytes, LEDGER_TILE_SIZE_MAX);
    enum status st = read_tile(self, &tile, &bytes, err);
    if (st == STATUS_OK && bytes.size != tile.width * sizeof(*out)) { st = damaged(tile, err); }
    if (st == STATUS_OK) { memcpy(out, bytes.data, bytes.size); }
    buf_deinit(&bytes);
    return st;
}

// Loads a bundle, and compares it with the hashes of its entries.
static enum status read_entries(struct ledger_tree *self, struct ledger_tile tile,
                                const struct ledger_hash *leaves, struct err *err) {
    const uint32_t wanted = tile.width;
    self->entries_end = 0;
    const enum status st = read_tile(self, &tile, &self->bundle, err);
    if (st != STATUS_OK) { return st; }
    struct slice rest = buf_slice(&self->bundle);
    for (uint32_t i = 0; i < wanted; i++) {
        const size_t size = rest.size >= 2 ? (size_t)rest.data[0] << 8 | rest.data[1] : 0;
        if (rest.size < 2 + size) { return damaged(tile, err); }
        self->entries[i] = slice_make(rest.data + 2, size);
        rest = slice_make(rest.data + 2 + size, rest.size - 2 - size);
        if (!ledger_hash_equal(ledger_hash_leaf(self->entries[i]), leaves[i])) {
            return damaged(tile, err);
        }
    }
    if (rest.size > 0 && tile.width == wanted) { return damaged(tile, err); }
    self->entries_start = tile.index * WIDTH;
    self->entries_end = self->entries_start + wanted;
    return STATUS_OK;
}

// --- Checked tiles

static enum status load_full(struct ledger_tree *self, int level, uint64_t index,
                             const struct ledger_hash *parent, struct err *err) {
    const struct ledger_tile tile = {level, index, WIDTH};
    if (self->full_number[level] == index + 1) { return STATUS_OK; }
    self->full_number[level] = 0;
    const enum status st = read_hashes(self, tile, self->full[level], err);
    if (st != STATUS_OK) { return st; }
    if (!ledger_hash_equal(ledger_hash_subtree(self->full[level], WIDTH), parent[index % WIDTH])) {
        return damaged(tile, err);
    }
    self->full_number[level] = index + 1;
    return STATUS_OK;
}

// Returns the tile of a level that covers a record.
static enum status find_tile(struct ledger_tree *self, int level, uint64_t record,
                             const struct ledger_hash **out, struct err *err) {
    enum status st = STATUS_OK;
    *out = self->edge[LEDGER_LEVELS - 1];
    for (int at = LEDGER_LEVELS - 2; at >= level && st == STATUS_OK; at--) {
        const uint64_t index = ledger_tile_edge(at, record).index;
        const bool is_full = index < ledger_tile_edge(at, self->count).index;
        if (is_full) { st = load_full(self, at, index, *out, err); }
        *out = is_full ? self->full[at] : self->edge[at];
    }
    return st;
}

enum status ledger_tree_hash(struct ledger_tree *self, uint64_t start, uint64_t end,
                             struct ledger_hash *out, struct err *err) {
    ASSERT(start < end);
    ASSERT(end <= self->count);
    for (uint64_t at = end; at > start;) {
        const int height = __builtin_ctzll(at - start);
        const bool is_rightmost = at == end;
        const struct ledger_hash *tile = NULL;
        at -= UINT64_C(1) << height;
        const enum status st = find_tile(self, height / HEIGHT, at, &tile, err);
        if (st != STATUS_OK) { return st; }
        const struct ledger_hash hash = ledger_hash_subtree(
            tile + ledger_tile_edge(height / HEIGHT, at).width, (size_t)1 << (height % HEIGHT));
        *out = is_rightmost ? hash : ledger_hash_node(hash, *out);
    }
    return STATUS_OK;
}

struct ledger_checkpoint ledger_tree_head(struct ledger_tree *self) {
    struct ledger_checkpoint head = {.count = self->count};
    const enum status st =
        self->count > 0 ? ledger_tree_hash(self, 0, self->count, &head.root, NULL) : STATUS_OK;
    ASSERT(st == STATUS_OK);  // it needs only the edge
    return head;
}

enum status ledger_tree_extends(struct ledger_tree *self, const struct ledger_checkpoint *older,
                                struct err *err) {
    struct ledger_hash root = {0};
    if (older->count > self->count) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "%" PRIu64 " records were sealed, but this copy has only %" PRIu64,
                       older->count, self->count);
    }
    const enum status st = ledger_tree_hash(self, 0, older->count, &root, err);
    if (st != STATUS_OK || ledger_hash_equal(root, older->root)) { return st; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "the directory's first %" PRIu64 " records differ from those that were sealed",
                   older->count);
}

enum status ledger_tree_entry(struct ledger_tree *self, uint64_t index, struct slice *out,
                              struct err *err) {
    ASSERT(index < self->count);
    if (index < self->entries_start || index >= self->entries_end) {
        const struct ledger_tile edge = ledger_tile_edge(LEDGER_ENTRIES, self->count);
        const struct ledger_tile full = {LEDGER_ENTRIES, index / WIDTH, WIDTH};
        const struct ledger_hash *leaves = NULL;
        enum status st = find_tile(self, 0, index, &leaves, err);
        if (st == STATUS_OK) {
            st = read_entries(self, full.index < edge.index ? full : edge, leaves, err);
        }
        if (st != STATUS_OK) { return st; }
    }
    *out = self->entries[index % WIDTH];
    return STATUS_OK;
}

// --- Opening

// The edge's tiles are checked together. The damaged one also disagrees with the level below it.
static enum status blame_edge(struct ledger_tree *self, const char *path, struct err *err) {
    for (int level = 0; level < LEDGER_LEVELS; level++) {
        const struct ledger_tile tile = ledger_tile_edge(level, self->count);
        for (uint64_t i = tile.index * WIDTH; i < tile.index * WIDTH + tile.width; i++) {
            const enum status st = level > 0
                                       ? load_full(self, level - 1, i, self->edge[level], NULL)
                                       : ledger_tree_entry(self, i, &(struct slice){0}, NULL);
            if (st != STATUS_OK) { return damaged(tile, err); }
        }
    }
    return err_set(err, STATUS_CORRUPT, "%s: the tiles belong to a different tree", path);
}

enum status ledger_tree_open(struct ledger_tree *self, const char *path,
                             const struct ledger_key *key, struct err *err) {
    struct ledger_checkpoint checkpoint = {0};
    ASSERT(self->count == 0);
    enum status st = self->store->read(self->store, path, &self->note, err);
    if (st != STATUS_OK) { return st; }
    st = ledger_checkpoint_parse(buf_slice(&self->note), key, &checkpoint, err);
    if (st != STATUS_OK) { return ledger_file_blame(path, st, err); }
    self->count = checkpoint.count;
    for (int level = 0; level < LEDGER_LEVELS && st == STATUS_OK; level++) {
        const struct ledger_tile tile = ledger_tile_edge(level, self->count);
        if (tile.width > 0) { st = read_hashes(self, tile, self->edge[level], err); }
    }
    if (st != STATUS_OK || ledger_hash_equal(ledger_tree_head(self).root, checkpoint.root)) {
        return st;
    }
    return blame_edge(self, path, err);
}
