// SPDX-License-Identifier: Apache-2.0
#include "api/cli/ledger/ledger.h"

#include <ctype.h>
#include <errno.h>
#include <fts.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define NEXT_RECORDS LEDGER_RECORDS "/next.tmp"

static enum status remove_file(int dir, const char *path, struct err *err) {
    return unlinkat(dir, path, 0) == 0 || errno == ENOENT ? STATUS_OK
                                                          : ledger_file_failed(path, err);
}

// --- Tiles

static bool is_obsolete(const char *path, uint64_t count) {
    char expected[LEDGER_PATH_SIZE];
    const char *level = strchr(path, '/');
    if (level == NULL) { return false; }
    struct ledger_tile tile = {isdigit((uint8_t)level[1]) ? level[1] - '0' : LEDGER_ENTRIES, 0,
                               LEDGER_TILE_WIDTH};
    const char *at = level + 2;
    for (; *at != '\0' && *at != '.'; at++) {
        if (isdigit((uint8_t)*at)) { tile.index = tile.index * 10 + (uint64_t)(*at - '0'); }
    }
    if (strncmp(at, ".p/", 3) == 0) { tile.width = (uint32_t)strtoul(at + 3, NULL, 10); }
    if (tile.level >= LEDGER_LEVELS || strcmp(ledger_tile_path(tile, expected), path) != 0) {
        return false;
    }
    const struct ledger_tile edge = ledger_tile_edge(tile.level, count);
    return tile.index < edge.index ? tile.width < LEDGER_TILE_WIDTH
                                   : tile.index > edge.index || tile.width > edge.width;
}

enum status ledger_clean_tiles(const struct ledger_dir *dir, const char *path, uint64_t count,
                               struct err *err) {
    char root[PATH_MAX + LEDGER_PATH_SIZE];
    (void)snprintf(root, sizeof(root), "%s/%s", dir->path, path);
    FTS *walk = fts_open((char *[]){root, NULL}, FTS_PHYSICAL | FTS_NOCHDIR | FTS_NOSTAT, NULL);
    if (walk == NULL) { return ledger_file_failed(path, err); }
    enum status st = STATUS_OK;
    for (const FTSENT *it; st == STATUS_OK && (it = fts_read(walk)) != NULL;) {
        const char *name = it->fts_path + strlen(dir->path) + 1;
        if (it->fts_info == FTS_DP) {
            (void)unlinkat(dir->fd, name, AT_REMOVEDIR);  // fails unless it is empty
        } else if (is_obsolete(name, count)) {
            st = remove_file(dir->fd, name, err);
        }
    }
    (void)fts_close(walk);
    return st;
}

// --- Records

static enum status cut_file(const struct ledger_reader *at, struct err *err) {
    const int fd = openat(at->tree->dir, at->path, O_WRONLY | O_CLOEXEC);
    const bool is_cut = fd >= 0 && ftruncate(fd, (off_t)(at->text.size - at->rest.size)) == 0;
    const enum status st = is_cut ? STATUS_OK : ledger_file_failed(at->path, err);
    if (fd >= 0) { (void)close(fd); }
    return st;
}

static bool continues_after_seal(struct slice text) {
    for (struct slice line; ledger_take_field(&text, '\n', &line);) {
        if (ledger_take_prefix(&line, "{\"kind\":\"seal\"") &&
            ledger_take_prefix(&text, "{\"kind\"")) {
            return true;
        }
    }
    return false;
}

// A record is written after a seal only once that seal is signed. So a crash cannot leave both.
static enum status check_unsigned(const struct ledger_reader *at, struct err *err) {
    char path[LEDGER_PATH_SIZE];
    struct buf text;
    bool was_signed = continues_after_seal(at->rest);
    buf_init(&text, LEDGER_FILE_SIZE_MAX);
    for (size_t i = at->next_file; i < at->file_count && !was_signed; i++) {
        (void)!ledger_file_read(at->tree->dir, ledger_records_path(at->files[i], path), &text,
                                NULL);
        was_signed = continues_after_seal(buf_slice(&text));
    }
    buf_deinit(&text);
    if (!was_signed) { return STATUS_OK; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   LEDGER_CHECKPOINT
                   ": later records were already sealed, so writing would fork the "
                   "ledger; use the latest checkpoint, or start a new ledger with a new key");
}

static enum status cut_records(const struct ledger_dir *dir, struct ledger_tree *tree,
                               uint64_t *out_last_file, struct err *err) {
    char path[LEDGER_PATH_SIZE];
    struct ledger_reader at;
    enum status st = ledger_reader_open(&at, tree, err);
    if (st == STATUS_OK && tree->count > 0) { st = ledger_reader_seek(&at, tree->count - 1, err); }
    if (st == STATUS_OK) { st = check_unsigned(&at, err); }
    if (st == STATUS_OK && at.rest.size > 0) { st = cut_file(&at, err); }
    *out_last_file = at.next_file > 0 ? at.files[at.next_file - 1] : 0;
    for (size_t i = at.next_file; i < at.file_count && st == STATUS_OK; i++) {
        st = remove_file(tree->dir, ledger_records_path(at.files[i], path), err);
    }
    // Otherwise a power cut could mix the removed lines with new ones.
    if (st == STATUS_OK && (at.rest.size > 0 || at.next_file < at.file_count)) {
        st = ledger_dir_sync(dir, err);
    }
    ledger_reader_close(&at);
    return st == STATUS_OK ? remove_file(tree->dir, NEXT_RECORDS, err) : st;
}

// --- Erased lines

struct rewrite {
    struct ledger_reader at;
    struct buf text;  // the new contents of the current file, so far
    size_t consumed;  // bytes of the old contents
};

static enum status replace_file(struct rewrite *self, struct err *err) {
    const struct ledger_reader *at = &self->at;
    const int dir = at->tree->dir;
    if (self->consumed == 0) { return STATUS_OK; }
    text_add(&self->text,
             slice_make(at->text.data + self->consumed, at->text.size - self->consumed));
    const enum status st = ledger_file_write(dir, NEXT_RECORDS, buf_slice(&self->text),
                                             LEDGER_FILE_PRIVATE | LEDGER_FILE_SYNC, err);
    buf_reset(&self->text);
    self->consumed = 0;
    if (st != STATUS_OK) { return st; }
    return renameat(dir, NEXT_RECORDS, dir, at->path) == 0
               ? ledger_file_sync(dir, LEDGER_RECORDS, err)
               : ledger_file_failed(at->path, err);
}

static enum status erase_lines(struct rewrite *self, const struct ledger_reader *order,
                               struct err *err) {
    const json_t *indexes = json_object_get(order->record.json, "indexes");
    struct ledger_reader *at = &self->at;
    for (size_t i = 0; i < json_array_size(indexes); i++) {
        const uint64_t index = (uint64_t)json_integer_value(json_array_get(indexes, i));
        if (index < at->next_index || index >= order->next_index) {
            return ledger_reader_fail(order, "lists an invalid index", err);
        }
        enum status st = index >= at->file_end ? replace_file(self, err) : STATUS_OK;
        if (st == STATUS_OK) { st = ledger_reader_seek(at, index, err); }
        if (st != STATUS_OK) { return st; }
        if (!ledger_kind_has_key(at->entry.kind)) {
            return ledger_reader_fail(order, "lists an invalid index", err);
        }
        if (at->is_erased) { continue; }
        const size_t offset = (size_t)(at->line.data - at->text.data);
        text_add(&self->text, slice_make(at->text.data + self->consumed, offset - self->consumed));
        text_add_string(&self->text, LEDGER_ERASED);
        self->consumed = offset + at->line.size;
    }
    return STATUS_OK;
}

// Every writer cleans before it appends, so only an erasure at the very end can be unfinished.
// Returns the index of its first record, or the tree's count if there is none.
static enum status find_last_erasure(struct ledger_tree *tree, uint64_t *out, struct err *err) {
    struct ledger_reader at;
    *out = tree->count;
    enum status st = ledger_reader_open(&at, tree, err);
    if (st == STATUS_OK && tree->count > 0) { st = ledger_reader_last_seal(&at, err); }
    for (uint64_t i = at.next_index; i < tree->count && st == STATUS_OK; i++) {
        st = ledger_reader_seek(&at, i, err);
        if (st == STATUS_OK) { st = ledger_reader_parse(&at, err); }
        if (!json_is_true(json_object_get(at.record.json, "continued"))) { *out = i; }
    }
    ledger_reader_close(&at);
    return st;
}

static enum status finish_erasure(struct ledger_tree *tree, struct err *err) {
    struct rewrite rewrite = {0};
    struct ledger_reader order = {0};
    uint64_t first = 0;
    buf_init(&rewrite.text, TEXT_BUF_MAX);
    enum status st = find_last_erasure(tree, &first, err);
    if (st == STATUS_OK) { st = ledger_reader_open(&order, tree, err); }
    if (st == STATUS_OK) { st = ledger_reader_open(&rewrite.at, tree, err); }
    for (uint64_t i = first; i < tree->count && st == STATUS_OK; i++) {
        st = ledger_reader_seek(&order, i, err);
        if (st == STATUS_OK) { st = ledger_reader_parse(&order, err); }
        if (st == STATUS_OK) { st = erase_lines(&rewrite, &order, err); }
    }
    if (st == STATUS_OK) { st = replace_file(&rewrite, err); }
    ledger_reader_close(&rewrite.at);
    ledger_reader_close(&order);
    buf_deinit(&rewrite.text);
    return st;
}

enum status ledger_clean(const struct ledger_dir *dir, struct ledger_tree *tree,
                         uint64_t *out_last_file, struct err *err) {
    const enum status st = cut_records(dir, tree, out_last_file, err);
    if (st != STATUS_OK) { return st; }
    const enum status tiles = ledger_clean_tiles(dir, "tile", tree->count, err);
    return tiles == STATUS_OK ? finish_erasure(tree, err) : tiles;
}
