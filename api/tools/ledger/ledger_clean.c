// SPDX-License-Identifier: Apache-2.0
#include "api/tools/ledger/ledger.h"
#include "dataplane/base/mem.h"

// --- Unsealed records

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
    struct ledger_store *store = at->tree->store;
    struct buf text;
    bool was_signed = continues_after_seal(at->rest);
    bool is_unknown = false;
    buf_init(&text, LEDGER_FILE_SIZE_MAX);
    for (size_t i = at->next_file; i < at->file_count && !was_signed && !is_unknown; i++) {
        const enum status st =
            store->read(store, ledger_records_path(at->files[i], path), &text, err);
        is_unknown = st == STATUS_IO || st == STATUS_UNAVAILABLE;
        was_signed = continues_after_seal(buf_slice(&text));
    }
    buf_deinit(&text);
    if (is_unknown) { return err->status; }
    if (!was_signed) { return STATUS_OK; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   LEDGER_CHECKPOINT
                   ": later records were already sealed, so writing would fork the "
                   "ledger; use the latest checkpoint, or start a new ledger with a new key");
}

static enum status cut_records(struct ledger_tree *tree, struct ledger_tail *tail,
                               struct err *err) {
    struct ledger_store *store = tree->store;
    char path[LEDGER_PATH_SIZE];
    struct ledger_reader at;
    enum status st = ledger_reader_open(&at, tree, err);
    if (st == STATUS_OK && tree->count > 0) { st = ledger_reader_seek(&at, tree->count - 1, err); }
    if (st == STATUS_OK) { st = check_unsigned(&at, err); }
    mem_free(tail->placeholders);
    *tail = (struct ledger_tail){
        at.next_file > 0 ? at.files[at.next_file - 1] : 0, at.text.size - at.rest.size,
        .placeholders = mem_alloc_array(at.file_count - at.next_file + 1, sizeof(uint64_t))};
    if (st == STATUS_OK && at.rest.size > 0) {
        st = store->truncate(store, at.path, slice_make(at.text.data, tail->size), err);
    }
    for (size_t i = at.file_count; i > at.next_file && st == STATUS_OK; i--) {
        st = store->discard(store, ledger_records_path(at.files[i - 1], path), err);
        if (store->is_bucket) { tail->placeholders[tail->placeholder_count++] = at.files[i - 1]; }
    }
    // Otherwise a power cut could mix the removed lines with new ones.
    if (st == STATUS_OK && (at.rest.size > 0 || at.next_file < at.file_count)) {
        st = store->sync(store, err);
    }
    ledger_reader_close(&at);
    return st;
}

// --- Erased lines

struct rewrite {
    struct ledger_tail *tail;
    struct ledger_reader at;
    struct buf text;  // the new contents of the current file, so far
    size_t consumed;  // bytes of the old contents
};

static enum status replace_file(struct rewrite *self, struct err *err) {
    const struct ledger_reader *at = &self->at;
    struct ledger_store *store = at->tree->store;
    if (self->consumed == 0) { return STATUS_OK; }
    text_add(&self->text,
             slice_make(at->text.data + self->consumed, at->text.size - self->consumed));
    const enum status st = store->replace(store, at->path, buf_slice(&self->text), err);
    if (at->files[at->next_file - 1] == self->tail->file) { self->tail->size = self->text.size; }
    buf_reset(&self->text);
    self->consumed = 0;
    return st;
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
// Returns the index of its first record.
static enum status find_last_erasure(struct ledger_tree *tree, uint64_t *out, struct err *err) {
    struct ledger_reader at;
    enum status st = ledger_reader_open(&at, tree, err);
    if (st == STATUS_OK) { st = ledger_reader_last_seal(&at, err); }
    for (uint64_t i = at.next_index; i < tree->count && st == STATUS_OK; i++) {
        st = ledger_reader_seek(&at, i, err);
        if (st == STATUS_OK) { st = ledger_reader_parse(&at, err); }
        if (!json_is_true(json_object_get(at.record.json, "continued"))) { *out = i; }
    }
    ledger_reader_close(&at);
    return st;
}

static enum status finish_erasure(struct ledger_tree *tree, struct ledger_tail *tail,
                                  struct err *err) {
    struct rewrite rewrite = {.tail = tail};
    struct ledger_reader order = {0};
    uint64_t first = tree->count;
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

enum status ledger_clean(struct ledger_tree *tree, struct ledger_tail *tail, struct err *err) {
    struct ledger_store *store = tree->store;
    struct slice last = SLICE_EMPTY;
    enum status st = cut_records(tree, tail, err);
    if (st == STATUS_OK) { st = store->clean_tiles(store, LEDGER_TILES, tree->count, err); }
    if (st != STATUS_OK || tree->count == 0) { return st; }
    st = ledger_tree_entry(tree, tree->count - 1, &last, err);
    return st != STATUS_OK || ledger_take_prefix(&last, "seal ") ? st
                                                                 : finish_erasure(tree, tail, err);
}
