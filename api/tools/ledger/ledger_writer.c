// SPDX-License-Identifier: Apache-2.0
// A checkpoint is committed before it is published, and the next writer publishes a committed one
// that has a valid signature.
#include "api/toolkit/base/text.h"
#include "api/tools/ledger/ledger.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <string.h>

enum { WIDTH = LEDGER_TILE_WIDTH };

static void add_to_bundle(struct ledger_writer *self, struct slice entry) {
    const uint8_t size[] = {(uint8_t)(entry.size >> 8), (uint8_t)entry.size};
    text_add(&self->bundle, slice_make(size, sizeof(size)));
    text_add(&self->bundle, entry);
}

// --- Opening

static enum status load(struct ledger_writer *self, const char *path, struct err *err) {
    ledger_tree_destroy(self->tree);
    self->tree = ledger_tree_create(self->store);
    const enum status st = ledger_tree_open(self->tree, path, self->key, err);
    return st == STATUS_NOT_FOUND && self->tree->note.size == 0 ? STATUS_OK : st;
}

static enum status finish_commit(struct ledger_writer *self, struct err *err) {
    struct ledger_checkpoint next = {0};
    struct buf text;
    buf_init(&text, LEDGER_NOTE_SIZE_MAX);
    enum status st = self->store->read(self->store, LEDGER_NEXT_CHECKPOINT, &text, err);
    // A first checkpoint that another key signed must fail to load, rather than count as torn.
    const struct ledger_key *key = self->tree->count > 0 ? self->key : NULL;
    const bool is_whole =
        st == STATUS_OK && ledger_checkpoint_parse(buf_slice(&text), key, &next, NULL) == STATUS_OK;
    buf_deinit(&text);
    if (!is_whole || next.count <= self->tree->count) { return st == STATUS_IO ? st : STATUS_OK; }
    st = load(self, LEDGER_NEXT_CHECKPOINT, err);
    return st == STATUS_OK ? self->store->publish(self->store, buf_slice(&self->tree->note), err)
                           : st;
}

enum status ledger_writer_open(struct ledger_writer *self, struct ledger_store *store,
                               const struct ledger_key *key, struct err *err) {
    *self = (struct ledger_writer){.store = store, .key = key};
    buf_init(&self->bundle, TEXT_BUF_MAX);
    buf_init(&self->lines, LEDGER_FILE_SIZE_MAX);
    enum status st = store->acquire(store, err);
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
    const enum status st = ledger_clean(self->tree, &self->tail, err);
    self->is_ready = st == STATUS_OK;
    return st;
}

void ledger_writer_close(struct ledger_writer *self) {
    // The next writer would do this too, but the disk may be full.
    if (self->is_ready && self->tree->count > self->head.count &&
        self->store->confirm(self->store, NULL) == STATUS_OK &&
        load(self, LEDGER_CHECKPOINT, NULL) == STATUS_OK && self->tree->count == self->head.count) {
        (void)!ledger_writer_clean(self, NULL);
    }
    ledger_tree_destroy(self->tree);
    buf_deinit(&self->bundle);
    buf_deinit(&self->lines);
    mem_free(self->tail.placeholders);
    self->store->release(self->store);
}

// --- Appending

static enum status write_tile(const struct ledger_writer *self, struct ledger_tile tile,
                              struct err *err) {
    char path[LEDGER_PATH_SIZE];
    const struct slice bytes =
        tile.level == LEDGER_ENTRIES
            ? buf_slice(&self->bundle)
            : slice_make(self->tree->edge[tile.level], (size_t)tile.width * LEDGER_HASH_SIZE);
    return self->store->write_tile(self->store, ledger_tile_path(tile, path), bytes, err);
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

static enum status write_lines(struct ledger_writer *self, struct err *err) {
    struct ledger_tail *tail = &self->tail;
    if (self->lines.size == 0) { return STATUS_OK; }
    const enum status st =
        self->store->append(self->store, tail->file, tail->size, buf_slice(&self->lines), err);
    tail->size += self->lines.size;
    buf_reset(&self->lines);
    return st;
}

// Returns whether the next record starts a file.
static bool ends_file(struct ledger_writer *self) {
    struct ledger_tail *tail = &self->tail;
    if (tail->placeholder_count > 0 &&
        tail->placeholders[tail->placeholder_count - 1] == self->tree->count) {
        tail->placeholder_count--;
        return true;
    }
    return tail->size >= self->store->append_size_max ||
           tail->size + self->lines.size >= LEDGER_FILE_SIZE;
}

enum status ledger_writer_add(struct ledger_writer *self, struct ledger_entry entry,
                              json_t *members, struct err *err) {
    ASSERT(self->is_ready);
    char text[LEDGER_ENTRY_SIZE];
    enum status st = STATUS_OK;
    if (ends_file(self)) {
        st = write_lines(self, err);
        self->tail.file = self->tree->count;
        self->tail.size = 0;
    }
    const size_t start = self->lines.size;
    ledger_record_format(entry, members, &self->lines);
    json_decref(members);
    text_add_string(&self->lines, "\n");
    ASSERT(self->tail.size + self->lines.size <= LEDGER_FILE_SIZE_MAX);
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
    struct ledger_store *store = self->store;
    const struct ledger_checkpoint head = ledger_tree_head(self->tree);
    struct buf *note = &self->tree->note;
    buf_reset(note);
    ledger_checkpoint_sign(&head, self->key, note);
    self->is_ready = false;
    enum status st = store->commit(store, buf_slice(note), err);
    if (st == STATUS_OK) { st = store->publish(store, buf_slice(note), err); }
    if (st == STATUS_OK) { self->head = head; }
    self->is_ready = st == STATUS_OK;
    return st;
}

enum status ledger_writer_commit(struct ledger_writer *self, struct err *err) {
    const uint64_t before = self->head.count;
    ASSERT(self->tree->count > before);
    enum status st = write_lines(self, err);
    if (st == STATUS_OK) { st = write_edge(self, err); }
    if (st == STATUS_OK) { st = self->store->sync(self->store, err); }
    if (st == STATUS_OK) { st = sign(self, err); }
    for (int level = LEDGER_ENTRIES; level < LEDGER_LEVELS && st == STATUS_OK; level++) {
        char path[LEDGER_PATH_SIZE];
        const struct ledger_tile old = ledger_tile_edge(level, before);
        if (old.index == ledger_tile_edge(level, self->head.count).index) { break; }
        *strrchr(ledger_tile_path(old, path), '/') = '\0';
        st = self->store->clean_tiles(self->store, path, self->head.count, err);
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
