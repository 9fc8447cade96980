// SPDX-License-Identifier: Apache-2.0
// A rename is visible before it is durable. If an auditor copied the new checkpoint and a power cut
// then undid the rename, discarding its records would fork the ledger. So `checkpoint.next` is made
// durable first, and the next writer publishes it if it has a valid signature.
#include "api/cli/base/text.h"
#include "api/cli/ledger/ledger.h"
#include "dataplane/base/assert.h"

#include <string.h>
#include <sys/stat.h>

enum { WIDTH = LEDGER_TILE_WIDTH };

static enum status publish(const struct ledger_writer *self, struct err *err) {
    const int dir = self->dir->fd;
    return renameat(dir, LEDGER_NEXT_CHECKPOINT, dir, LEDGER_CHECKPOINT) == 0
               ? ledger_file_sync(dir, ".", err)
               : ledger_file_failed(LEDGER_CHECKPOINT, err);
}

static void add_to_bundle(struct ledger_writer *self, struct slice entry) {
    const uint8_t size[] = {(uint8_t)(entry.size >> 8), (uint8_t)entry.size};
    text_add(&self->bundle, slice_make(size, sizeof(size)));
    text_add(&self->bundle, entry);
}

// --- Opening

static enum status load(struct ledger_writer *self, const char *path, struct err *err) {
    ledger_tree_destroy(self->tree);
    self->tree = ledger_tree_create(self->dir->fd);
    return ledger_dir_has(self->dir, path) ? ledger_tree_open(self->tree, path, self->key, err)
                                           : STATUS_OK;
}

static enum status finish_commit(struct ledger_writer *self, struct err *err) {
    struct ledger_checkpoint next = {0};
    struct buf text;
    buf_init(&text, LEDGER_NOTE_SIZE_MAX);
    enum status st = ledger_file_read(self->dir->fd, LEDGER_NEXT_CHECKPOINT, &text, err);
    // A first checkpoint that another key signed must fail to load, rather than count as torn.
    const struct ledger_key *key = self->tree->count > 0 ? self->key : NULL;
    const bool is_whole =
        st == STATUS_OK && ledger_checkpoint_parse(buf_slice(&text), key, &next, NULL) == STATUS_OK;
    buf_deinit(&text);
    if (!is_whole || next.count <= self->tree->count) { return st == STATUS_IO ? st : STATUS_OK; }
    st = load(self, LEDGER_NEXT_CHECKPOINT, err);
    return st == STATUS_OK ? publish(self, err) : st;
}

enum status ledger_writer_open(struct ledger_writer *self, const struct ledger_dir *dir,
                               const struct ledger_key *key, struct err *err) {
    *self = (struct ledger_writer){.dir = dir, .key = key};
    buf_init(&self->bundle, TEXT_BUF_MAX);
    buf_init(&self->lines, LEDGER_FILE_SIZE_MAX);
    enum status st = ledger_dir_acquire(dir, err);
    if (st == STATUS_OK) { st = ledger_dir_sync(dir, err); }
    if (st == STATUS_OK) { st = load(self, LEDGER_CHECKPOINT, err); }
    if (st == STATUS_OK) { st = finish_commit(self, err); }
    if (st != STATUS_OK || self->tree->count == 0) { return st; }
    self->head = ledger_tree_head(self->tree);
    struct ledger_reader seal;
    st = ledger_reader_open(&seal, self->tree, err);
    if (st == STATUS_OK) { st = ledger_reader_last_seal(&seal, err); }
    self->sealed_until = seal.entry.timestamp;
    self->seal_index = seal.next_index - 1;
    self->source = seal.record.source;
    ledger_reader_close(&seal);
    for (uint64_t i = self->head.count / WIDTH * WIDTH; i < self->head.count && st == STATUS_OK;
         i++) {
        struct slice entry = SLICE_EMPTY;
        st = ledger_tree_entry(self->tree, i, &entry, err);
        add_to_bundle(self, entry);
    }
    return st;
}

enum status ledger_writer_clean(struct ledger_writer *self, struct err *err) {
    ASSERT(self->tree->count == self->head.count);
    char path[LEDGER_PATH_SIZE];
    struct stat file = {0};
    enum status st = ledger_clean(self->dir, self->tree, &self->file, err);
    if (st == STATUS_OK && self->head.count > 0 &&
        fstatat(self->dir->fd, ledger_records_path(self->file, path), &file, 0) != 0) {
        st = ledger_file_failed(path, err);
    }
    self->file_size = (size_t)file.st_size;
    self->is_ready = st == STATUS_OK;
    return st;
}

void ledger_writer_close(struct ledger_writer *self) {
    // The next writer would do this too, but the disk may be full.
    if (self->is_ready && self->tree->count > self->head.count &&
        load(self, LEDGER_CHECKPOINT, NULL) == STATUS_OK && self->tree->count == self->head.count) {
        (void)!ledger_writer_clean(self, NULL);
    }
    ledger_tree_destroy(self->tree);
    buf_deinit(&self->bundle);
    buf_deinit(&self->lines);
    ledger_dir_release(self->dir);
}

// --- Appending

static enum status write_tile(const struct ledger_writer *self, struct ledger_tile tile,
                              struct err *err) {
    char path[LEDGER_PATH_SIZE];
    const struct slice bytes =
        tile.level == LEDGER_ENTRIES
            ? buf_slice(&self->bundle)
            : slice_make(self->tree->edge[tile.level], (size_t)tile.width * LEDGER_HASH_SIZE);
    for (char *end = ledger_tile_path(tile, path); (end = strchr(end, '/')) != NULL; *end++ = '/') {
        *end = '\0';
        if (!ledger_dir_has(self->dir, path) && mkdirat(self->dir->fd, path, 0755) != 0) {
            return ledger_file_failed(path, err);
        }
    }
    return ledger_file_write(self->dir->fd, path, bytes, 0, err);
}

static enum status add_entry(struct ledger_writer *self, struct slice entry, struct err *err) {
    struct ledger_tree *tree = self->tree;
    const uint64_t index = tree->count++;
    struct ledger_hash hash = ledger_hash_leaf(entry);
    add_to_bundle(self, entry);
    for (int level = 0;; level++) {
        struct ledger_tile tile = ledger_tile_edge(level, index);
        tree->edge[level][tile.width++] = hash;
        if (tile.width < WIDTH) { return STATUS_OK; }
        enum status st = write_tile(self, tile, err);
        if (st == STATUS_OK && level == 0) {
            st = write_tile(self, (struct ledger_tile){LEDGER_ENTRIES, tile.index, WIDTH}, err);
            buf_reset(&self->bundle);
        }
        if (st != STATUS_OK) { return st; }
        hash = ledger_hash_subtree(tree->edge[level], WIDTH);
    }
}

// Lines that follow a replaced or truncated file would be sealed in the wrong place.
static enum status write_lines(struct ledger_writer *self, struct err *err) {
    char path[LEDGER_PATH_SIZE];
    struct stat file;
    const enum status st =
        ledger_file_write(self->dir->fd, ledger_records_path(self->file, path),
                          buf_slice(&self->lines), LEDGER_FILE_APPEND | LEDGER_FILE_PRIVATE, err);
    self->file_size += self->lines.size;
    buf_reset(&self->lines);
    if (st != STATUS_OK ||
        (fstatat(self->dir->fd, path, &file, 0) == 0 && (size_t)file.st_size == self->file_size)) {
        return st;
    }
    return err_set(err, STATUS_CORRUPT, "%s: another program has changed the file", path);
}

enum status ledger_writer_add(struct ledger_writer *self, struct ledger_entry entry,
                              json_t *members, struct err *err) {
    ASSERT(self->is_ready);
    char text[LEDGER_ENTRY_SIZE];
    enum status st = STATUS_OK;
    if (self->file_size + self->lines.size >= LEDGER_FILE_SIZE) {
        st = write_lines(self, err);
        self->file = self->tree->count;
        self->file_size = 0;
    }
    const size_t start = self->lines.size;
    ledger_record_format(entry, members, &self->lines);
    json_decref(members);
    text_add_string(&self->lines, "\n");
    ASSERT(self->file_size + self->lines.size <= LEDGER_FILE_SIZE_MAX);
    const struct slice line = slice_make(self->lines.data + start, self->lines.size - start - 1);
    return st == STATUS_OK ? add_entry(self, ledger_entry_format(entry, line, text), err) : st;
}

// --- Committing

static enum status write_edge(const struct ledger_writer *self, struct err *err) {
    enum status st = STATUS_OK;
    for (int level = LEDGER_ENTRIES; level < LEDGER_LEVELS && st == STATUS_OK; level++) {
        const struct ledger_tile old = ledger_tile_edge(level, self->head.count);
        const struct ledger_tile tile = ledger_tile_edge(level, self->tree->count);
        if (tile.width > 0 && (tile.index != old.index || tile.width != old.width)) {
            st = write_tile(self, tile, err);
        }
    }
    return st;
}

static enum status sign(struct ledger_writer *self, struct err *err) {
    const int dir = self->dir->fd;
    const struct ledger_checkpoint head = ledger_tree_head(self->tree);
    struct buf *note = &self->tree->note;
    buf_reset(note);
    ledger_checkpoint_sign(&head, self->key, note);
    self->is_ready = false;
    enum status st =
        ledger_file_write(dir, LEDGER_NEXT_CHECKPOINT, buf_slice(note), LEDGER_FILE_SYNC, err);
    if (st != STATUS_OK) {
        // After a failed sync, the cache may hold text that the disk never gets.
        (void)!ledger_file_write(dir, LEDGER_NEXT_CHECKPOINT, SLICE_EMPTY, 0, NULL);
        return st;
    }
    st = ledger_file_sync(dir, ".", err);
    if (st == STATUS_OK) { st = publish(self, err); }
    if (st == STATUS_OK) { self->head = head; }
    self->is_ready = st == STATUS_OK;
    return st;
}

enum status ledger_writer_commit(struct ledger_writer *self, struct err *err) {
    const uint64_t before = self->head.count;
    ASSERT(self->tree->count > before);
    enum status st = write_lines(self, err);
    if (st == STATUS_OK) { st = write_edge(self, err); }
    if (st == STATUS_OK) { st = ledger_dir_sync(self->dir, err); }
    if (st == STATUS_OK) { st = sign(self, err); }
    for (int level = LEDGER_ENTRIES; level < LEDGER_LEVELS && st == STATUS_OK; level++) {
        char path[LEDGER_PATH_SIZE];
        const struct ledger_tile old = ledger_tile_edge(level, before);
        if (old.index == ledger_tile_edge(level, self->head.count).index) { break; }
        *strrchr(ledger_tile_path(old, path), '/') = '\0';
        st = ledger_clean_tiles(self->dir, path, self->head.count, err);
    }
    return st;
}

enum status ledger_writer_seal(struct ledger_writer *self, struct ledger_source source,
                               uint64_t timestamp, struct err *err) {
    const struct ledger_entry seal = {LEDGER_SEAL, timestamp};
    enum status st = ledger_writer_add(self, seal, ledger_source_json(&source), err);
    if (st == STATUS_OK) { st = ledger_writer_commit(self, err); }
    if (st != STATUS_OK) { return st; }
    self->source = source;
    self->sealed_until = timestamp;
    self->seal_index = self->head.count - 1;
    return STATUS_OK;
}
